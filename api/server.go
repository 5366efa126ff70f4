// Package api serves the broker over HTTP. It has the server's life cycle; the rest is in packages under internal,
// each of which imports only those before it: transport (connections, request bodies and forwarding to a leader),
// metrics, httpx (routes, access control, JSON), and the handlers. A route is declared beside its handler, with
// httpx.Table.Add, and the handler calls a service of broker.Broker.
package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"time"

	"queend/api/eventloop"
	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/api/internal/sqs"
	"queend/api/internal/transport"
	"queend/internal/auth"
	"queend/internal/broker"
	"queend/internal/platform"
)

// Config configures a Server. The zero value is usable.
type Config struct {
	MaxBodyBytes     int           // a larger request body gets 413; 0 means 64 MiB
	BodyHold         time.Duration // how long a body may wait for memory before it gets 429; 0 means 15 s
	Log              *slog.Logger  // nil means slog.Default()
	Tenancy          bool          // read the x-queen-tenant header
	PushTimeout      time.Duration // for a push, and for a pop beyond its own wait; 0 means 30 s
	StatementTimeout time.Duration // for every other operation; 0 means 30 s
	Version          string        // shown by /health
	Fsync            string        // QUEEN_FSYNC as /health shows it
	Auth             *Auth         // nil disables authentication
	Now              func() int64  // the broker's clock, in microseconds since 1970; nil means the system clock
	SlowRequest      time.Duration // longer requests are logged; 0 disables that
	Origins          Origins       // web pages of other sites that may call the API
	Settings         []Setting     // shown to administrators
	MaxClockSkew     time.Duration // the margin of a cluster's member, only for reports
	NoConsole        bool          // do not serve the web console
	SQS              SQS           // the API of Amazon SQS

	// AdvanceClock moves Now forward. Only a temporary broker has it, and with it the routes for tests.
	AdvanceClock func(micros int64)

	readTimeout time.Duration // shortened by tests; 0 means 30 s

	Processors  int   // CPUs available, which sets the number of event loops; 0 means all
	MemoryBytes int64 // memory limit of the process, which bounds the budgets of bodies and reads; 0 means none
}

// SQS configures the API of Amazon SQS, which is served on the same port.
type SQS struct {
	Enabled bool
	URL     string // the base of queue URLs, without a final slash; "" means the scheme and Host of each request
	Account string // the 12 digits in queue URLs and ARNs; "" means zeros
}

// Setting is a setting of the process, as GET /api/v1/system/settings shows it.
type Setting struct {
	Name        string
	Value       string // secrets must be masked already
	Default     string
	IsSet       bool
	Secret      bool
	Description string
}

// Auth configures token authentication. A nil *Auth allows every request.
type Auth struct {
	Tokens *auth.Verifier
	// SkipPaths need no token. An entry that ends with /, other than / itself, covers
	// every path below it.
	SkipPaths []string
}

// Origins lists the origins of web pages that may call the API from another site (CORS).
// The zero value allows none.
type Origins struct{ list httpx.OriginList }

// ParseOrigins parses a list of origins such as https://app.example.com, separated by
// commas or spaces. * allows every origin.
func ParseOrigins(list string) (Origins, error) {
	parsed, err := httpx.ParseOrigins(list)
	return Origins{parsed}, err
}

// Server serves the API over HTTP/1.1. Its life cycle is New, Serve, Attach (before or after
// Serve) and Shutdown. It does not own the broker: close that after Shutdown has returned.
type Server struct {
	core   *httpx.Server
	loops  int            // number of event loops
	handed sync.WaitGroup // goroutines of the connections that have left an event loop

	mu       sync.Mutex          // guards the fields below
	listener *transport.Listener // nil before Serve
	peers    *transport.Listener // nil before ServeMember
	stopped  bool                // Shutdown has been called
}

// New returns a server that responds 503 on the routes that need a broker until Attach is
// called. The caller must call Shutdown, even if it never calls Serve.
func New(c Config) (*Server, error) {
	table := routes()
	for i, r := range table {
		table[i].Serve = httpx.WithBroker(r.Serve)
		table[i].Vocabulary = vocabularies()[templateOf(r.Name())]
	}
	if !c.NoConsole {
		table = append(table, consoleRoutes...)
	}
	return newServer(c, table)
}

func newServer(c Config, table httpx.Table) (*Server, error) {
	core := &httpx.Server{
		Log: cmp.Or(c.Log, slog.Default()), Now: c.Now, Version: c.Version, Fsync: c.Fsync,
		Auth: (*httpx.AuthPolicy)(c.Auth), Origins: c.Origins.list, Tenancy: c.Tenancy, SlowRequest: c.SlowRequest, MaxClockSkew: c.MaxClockSkew,
		Dialect: (*sqs.API)(&c.SQS), PushTimeout: boundedTimeout(c.PushTimeout), StatementTimeout: boundedTimeout(c.StatementTimeout),
		MemoryBytes: c.MemoryBytes, AdvanceClock: c.AdvanceClock,
		Bodies: transport.NewBodies(cmp.Or(c.MaxBodyBytes, 64<<20), c.MemoryBytes, cmp.Or(c.BodyHold, 15*time.Second), cmp.Or(c.readTimeout, 30*time.Second)),
	}
	core.Settings = make([]httpx.Setting, len(c.Settings))
	for i, s := range c.Settings {
		core.Settings[i] = httpx.Setting(s)
	}
	if core.Now == nil {
		core.Now = func() int64 { return time.Now().UnixMicro() }
	}
	if err := core.Start(table); err != nil {
		return nil, err
	}
	core.HTTP.Handler = data.WithBundles(core)
	return &Server{core: core, loops: c.loops()}, nil
}

// boundedTimeout applies the default and the upper bound of an operation's timeout.
func boundedTimeout(d time.Duration) time.Duration {
	if d <= 0 {
		d = 30 * time.Second
	}
	return min(d, httpx.MaxDeadline)
}

// Attach gives the server its broker, which enables the routes that need one.
func (s *Server) Attach(b *broker.Broker) { s.core.Broker.Store(b) }

// Await tells clients what the start is waiting for, until Attach or ServeMember is called.
func (s *Server) Await(what string) { s.core.Awaited.Store(&what) }

// Restoring tells clients how far the restore from a bucket has come that precedes the start. "" ends that.
func (s *Server) Restoring(progress string) { s.core.Restoring.Store(progress) }

// Progress describes the start, while that has not ended.
func (s *Server) Progress() string { return s.core.Progress("reading the data directory") }

// Member is a running member of a cluster, as the queend program provides it.
type Member = httpx.Node

// ServeMember is Attach for a member of a cluster. The server then passes requests on to the leader,
// and serves those that other members pass on. It returns nil after Shutdown.
func (s *Server) ServeMember(m Member) error {
	s.core.AttachNode(m)
	l := transport.NewListener(m.Forwarded(), s.core.Slots, s.core.Metrics.CountRefusedConnection)
	l.Forwarded = true
	s.mu.Lock()
	stopped := s.stopped
	s.peers = l
	s.mu.Unlock()
	if stopped {
		return l.Close()
	}
	return s.core.HTTP.Serve(l)
}

// Serve accepts connections on ln, which it takes ownership of. It returns nil after Shutdown.
func (s *Server) Serve(ln net.Listener) error { return s.ServeTLS(ln, nil) }

// ServeTLS is Serve with TLS, unless config is nil. A client that sends plain HTTP gets 400. Small
// requests cost less than with Serve and tls.NewListener, whose connections no event loop can take.
func (s *Server) ServeTLS(ln net.Listener, config *tls.Config) error {
	if address, ok := ln.Addr().(*net.TCPAddr); ok {
		s.core.Port.Store(int32(address.Port))
	}
	l := transport.NewListener(ln, s.core.Slots, s.core.Metrics.CountRefusedConnection)
	l.TLS = config
	s.mu.Lock()
	if s.stopped {
		s.mu.Unlock()
		return l.Close()
	}
	err := s.startLoops(l)
	s.listener = l
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return s.core.HTTP.Serve(l)
}

// processorsPerLoop leaves most CPUs to work that runs in parallel: large requests, disk reads and
// compression.
const processorsPerLoop = 4

// loops returns the number of event loops.
func (c *Config) loops() int {
	return max(1, cmp.Or(c.Processors, runtime.NumCPU())/processorsPerLoop)
}

// startLoops starts the event loops. On a system without them, fasthttp serves every request.
func (s *Server) startLoops(l *transport.Listener) error {
	if !platform.HasPoller {
		return nil
	}
	for range s.loops {
		loop, err := eventloop.New(&data.Relay{FastPath: data.NewFastPath(s.core, l, &s.handed)}, s.core.HTTP.IdleTimeout)
		if err != nil {
			return fmt.Errorf("event loop: %w", err)
		}
		l.Loops = append(l.Loops, loop)
	}
	return nil
}

// Shutdown closes the listener, ends long polls at once, and waits until every request has its
// response or ctx is done.
func (s *Server) Shutdown(ctx context.Context) error {
	s.core.BeginShutdown()
	s.mu.Lock()
	s.stopped = true
	l, peers := s.listener, s.peers
	s.mu.Unlock()
	var err error
	if l != nil {
		for _, loop := range l.Loops {
			err = cmp.Or(err, loop.Close(ctx))
		}
	}
	if err = cmp.Or(err, s.core.HTTP.ShutdownWithContext(ctx)); err == nil {
		err = s.awaitHanded(ctx)
	}
	for _, open := range []*transport.Listener{l, peers} {
		if open != nil {
			_ = open.Close() //nolint:errcheck // usually closed already, unless Serve had not reached fasthttp
		}
	}
	if err != nil {
		err = fmt.Errorf("waiting for open requests: %w", err)
	}
	s.core.EndShutdown()
	return err
}

// awaitHanded waits for the connections that have left an event loop. fasthttp cannot wait for
// those that are still sending the loop's responses, because it does not know them yet.
func (s *Server) awaitHanded(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		s.handed.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
