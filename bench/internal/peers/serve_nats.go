package peers

import (
	"context"
	"errors"
	"flag"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"queend/bench/internal/cli"
)

// ServeNATSName is the hidden command with which bench starts itself as a NATS server.
const ServeNATSName = "serve-nats"

// RunServeNATS runs an embedded NATS server until ctx ends.
func RunServeNATS(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet(ServeNATSName, flag.ContinueOnError)
	flags.SetOutput(out)
	port := flags.Int("port", 0, "where to listen on loopback")
	store := flags.String("store", "", "directory of the streams")
	always := flags.Bool("sync-always", false, "sync every write before it is acknowledged")
	if err := flags.Parse(args); err != nil {
		return &cli.UsageError{Err: err}
	}
	// Fail at once if the port is taken, so that the parent process can try another.
	ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(*port)))
	if err != nil {
		return err
	}
	_ = ln.Close()
	s, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: *port, NoSigs: true, NoLog: true,
		JetStream: true, StoreDir: *store, SyncAlways: *always,
	})
	if err != nil {
		return err
	}
	s.Start()
	if !s.ReadyForConnections(10 * time.Second) {
		return errors.New("NATS does not accept connections")
	}
	<-ctx.Done()
	s.Shutdown()
	s.WaitForShutdown()
	return nil
}
