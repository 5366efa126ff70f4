package peers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/process"
)

// natsCluster is NATS JetStream on three servers, with three replicas of every stream. The load goes
// to the first server, and the leaders of the streams are where NATS has put them.
type natsCluster struct{ *natsPeer }

func newNATSCluster(dir string, mode natsMode) (load.System, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	routes, err := process.FreeAddresses(clusterSize)
	if err != nil {
		return nil, err
	}
	var members []*process.Process
	for i := range routes {
		own := filepath.Join(dir, strconv.Itoa(i))
		members = append(members, &process.Process{Dir: own, Target: client.NewTarget(), Args: func(port string) (string, []string, []string) {
			return self, []string{ServeNATSName, "-port", port, "-store", filepath.Join(own, "store"), "-sync-always",
				"-routes", strings.Join(routes, ","), "-member", strconv.Itoa(i)}, nil
		}})
	}
	mode.replicas = clusterSize
	c := &natsCluster{&natsPeer{mode: mode}}
	c.process = process.NewCluster(dir, members, func(ctx context.Context) (*process.Process, error) {
		_, err := c.Leader(ctx)
		return members[0], err
	})
	return c, nil
}

// probeStream is the stream whose leader the failover row kills.
const probeStream = "probe"

// probeLimit is how long one attempt waits. NATS does not answer a write that reaches no leader.
const probeLimit = 100 * time.Millisecond

// onServer runs one exchange with a server on a connection of its own.
func onServer(ctx context.Context, m *process.Process, limit time.Duration, do func(context.Context, jetstream.JetStream) error) error {
	addr, err := m.Target.Wait(ctx)
	if err != nil {
		return err
	}
	nc, err := nats.Connect("nats://"+addr, nats.NoReconnect())
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return do(ctx, js)
}

// Leader makes the stream for probes if it is missing, and returns the server that leads it.
func (c *natsCluster) Leader(ctx context.Context) (leader *process.Process, err error) {
	members := c.process.Members
	for _, m := range members {
		err = onServer(ctx, m, 2*time.Second, func(ctx context.Context, js jetstream.JetStream) error {
			stream, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: probeStream, Storage: jetstream.FileStorage, Replicas: clusterSize})
			if err != nil {
				return err
			}
			info, err := stream.Info(ctx)
			if err != nil {
				return err
			}
			at, err := strconv.Atoi(info.Cluster.Leader)
			if err != nil || slices.ContainsFunc(info.Cluster.Replicas, func(r *jetstream.PeerInfo) bool { return !r.Current }) {
				return fmt.Errorf("the stream %s has no leader, or a replica is behind", probeStream)
			}
			leader = members[at]
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return leader, nil
}

func (c *natsCluster) Probe(ctx context.Context, through *process.Process) error {
	return onServer(ctx, through, probeLimit, func(ctx context.Context, js jetstream.JetStream) error {
		_, err := js.Publish(ctx, probeStream, []byte("1"), jetstream.WithRetryAttempts(0))
		return err
	})
}
