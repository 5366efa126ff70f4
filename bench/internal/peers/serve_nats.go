package peers

import (
	"context"
	"errors"
	"flag"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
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
	routes := flags.String("routes", "", "addresses at which the servers of a cluster reach each other, separated by commas")
	member := flags.Int("member", 0, "which of those is this server's, counted from 0")
	if err := flags.Parse(args); err != nil {
		return &cli.UsageError{Err: err}
	}
	// Fail at once if the port is taken, so that the parent process can try another.
	ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(*port)))
	if err != nil {
		return err
	}
	if err := ln.Close(); err != nil {
		return err
	}
	options := &server.Options{
		Host: "127.0.0.1", Port: *port, NoSigs: true, NoLog: true,
		JetStream: true, StoreDir: *store, SyncAlways: *always,
	}
	if *routes != "" {
		options.Routes = server.RoutesFromStr("nats://" + strings.ReplaceAll(*routes, ",", ",nats://"))
		own, err := netip.ParseAddrPort(options.Routes[*member].Host)
		if err != nil {
			return err
		}
		options.ServerName = strconv.Itoa(*member)
		options.Cluster = server.ClusterOpts{Name: "bench", Host: "127.0.0.1", Port: int(own.Port())}
	}
	s, err := server.NewServer(options)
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
