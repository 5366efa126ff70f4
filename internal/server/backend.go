package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"queend/api"
	"queend/internal/backup/restore"
	"queend/internal/broker"
	"queend/internal/cluster"
	"queend/internal/config"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

// backend is what the HTTP server serves: a single node's broker, or a member of a cluster.
type backend interface {
	// attach gives it to the server, and reports a later failure to serve on failed.
	attach(s *api.Server, failed chan<- error)
	// handOver runs first at a shutdown, while requests are still served.
	handOver()
	Close(ctx context.Context) error
}

// open opens the data directory, as a member of a cluster unless m is nil. It does not wait for a
// leader, or no member could be started by a supervisor that waits for one after the other.
func open(c engine.Config, m *cluster.Config) (backend, error) {
	if m == nil {
		b, err := broker.Open(c)
		return single{b}, err
	}
	m.Broker, m.Wall = c, c.Wall
	n, err := cluster.Start(*m)
	return member{n}, err
}

type single struct{ *broker.Broker }

func (b single) attach(s *api.Server, _ chan<- error) { s.Attach(b.Broker) }

func (single) handOver() {}

type member struct{ *cluster.Node }

func (m member) attach(s *api.Server, failed chan<- error) {
	go func() {
		if err := s.ServeMember(m.Node); err != nil {
			failed <- fmt.Errorf("serving forwarded requests: %w", err)
		}
	}()
}

// handOverTimeout bounds the passing of the lead, in addition to stopTimeout.
const handOverTimeout = 3 * time.Second

func (m member) handOver() {
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	m.HandOver(ctx)
}

// InitMember makes the data directory of c the first member of a new cluster. It opens a single
// node's data as Run would, and logs only what needs attention. It refuses an empty directory beside a
// backup, so that the backup can still be restored into it.
func InitMember(c *config.Config, advertise string, stderr io.Writer) (id cluster.Identity, created bool, err error) {
	format, err := datadir.ReadFormat(c.Broker.Dir)
	if bucket := c.Broker.Objects.Store; err == nil && format == 0 && bucket != nil {
		err = restore.RefuseBackup(context.Background(), bucket)
	}
	if err != nil {
		return id, false, err
	}
	return cluster.Init(offline(c, stderr), advertise)
}

// RecoverMember is cluster.Recover for the data directory of c.
func RecoverMember(c *config.Config, stderr io.Writer, confirm func(cluster.Survivor) error) (cluster.Identity, error) {
	return cluster.Recover(offline(c, stderr), confirm)
}

// offline returns the broker's settings for a command that opens its directory but does not serve.
func offline(c *config.Config, stderr io.Writer) engine.Config {
	b := c.Broker
	b.Log = slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	setClocks(&b)
	b.Objects.Off = b.Objects.Store == nil // it acknowledges no write that a backup would lack
	b.OnFail = func(error) {}              // the failure is returned too
	return b
}
