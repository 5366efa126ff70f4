package httpx

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/metrics"
	"queend/api/internal/transport"
	"queend/internal/broker"
	"queend/internal/membudget"
)

const (
	// writeBufferBytes holds most responses whole, so the client is woken only once. A
	// connection has the buffer only while a response is written.
	writeBufferBytes = 128 << 10

	// idleReads is how many read timeouts a connection may stay idle between requests. That
	// is 180 s, longer than clients keep an idle connection.
	idleReads = 6

	// MaxDeadline caps PushTimeout, StatementTimeout and the wait of a long poll.
	MaxDeadline = 60 * time.Second
)

// Server holds the settings and services that all requests share, and dispatches the
// requests that fasthttp reads. Set the first group of fields, then call Start. No
// setting changes afterwards, so handlers read them without a lock.
type Server struct {
	Log              *slog.Logger
	Now              func() int64       // microseconds since 1970
	AdvanceClock     func(micros int64) // nil unless the broker is temporary
	Bodies           *transport.Bodies
	MemoryBytes      int64       // the memory limit of the process, or 0
	Auth             *AuthPolicy // nil disables authentication
	Origins          OriginList
	Dialect          Dialect
	Tenancy          bool          // read the x-queen-tenant header
	Version, Fsync   string        // shown by /health
	SlowRequest      time.Duration // longer requests are logged; 0 disables that
	PushTimeout      time.Duration // for push and pop (docs/rules/rules.md, S1)
	StatementTimeout time.Duration // for every other operation
	MaxClockSkew     time.Duration // the margin of a cluster's member, only for reports
	Settings         []Setting     // never nil

	// One of Broker and Member is set once the data directory has been opened.
	Broker atomic.Pointer[broker.Broker]
	Member atomic.Pointer[Member]
	// Awaited is what the start waits for until then, if that is not the directory.
	Awaited atomic.Pointer[string]
	// Restoring holds the progress of a restore from the bucket as a string, which is empty once that has ended.
	Restoring atomic.Value

	Port    atomic.Int32 // on which clients connect
	Closing atomic.Bool  // every response now closes its connection

	// Set by Start.
	HTTP               fasthttp.Server
	Slots              *transport.Slots
	Calls              transport.Slots   // counts the open calls of multiplexed connections
	Reads              *membudget.Budget // the memory of reads and responses
	Hostname           string
	Hangups            *transport.HangupWatcher
	Metrics            *metrics.Registry
	Process            metrics.ProcessHistory
	Pushes             sharedDeadline // of PushTimeout
	Statements         sharedDeadline // of StatementTimeout
	Actions            []string       // of the audited routes
	routes             router
	slowLines          logLimiter
	warned             nameSet
	idPrefix           string // of generated request ids; differs between starts
	lastID             atomic.Uint64
	Debugging          sync.Mutex    // held while a debug archive is made
	stopping           chan struct{} // closed by BeginShutdown
	stopped            chan struct{} // closed by EndShutdown
	beginOnce, endOnce sync.Once
}

// Setting has the fields of api.Setting, which converts to it.
type Setting struct {
	Name        string `json:"name"`
	Value       string `json:"value"`
	Default     string `json:"default"`
	IsSet       bool   `json:"isSet"`
	Secret      bool   `json:"secret"`
	Description string `json:"description"`
}

// Stopping returns a channel that BeginShutdown closes.
func (s *Server) Stopping() <-chan struct{} { return s.stopping }

// Start prepares the server for the given routes and starts its background goroutines.
// BeginShutdown and EndShutdown stop them.
func (s *Server) Start(routes []Route) error {
	maxConns, err := transport.ConnectionLimit(s.MemoryBytes)
	if err != nil {
		return err
	}
	s.Slots, s.stopping, s.stopped = &transport.Slots{Limit: int64(maxConns)}, make(chan struct{}), make(chan struct{})
	s.Calls.Limit = transport.WithinMemory(maxCalls, s.MemoryBytes/2)
	if s.Hangups, err = transport.NewHangupWatcher(); err != nil {
		return fmt.Errorf("watching for clients that hang up: %w", err)
	}
	s.Hostname, _ = os.Hostname() //nolint:errcheck // it is only displayed or compared, and may be empty
	s.idPrefix = fmt.Sprintf("%08x-", rand.Uint32())
	s.Pushes.d, s.Statements.d = s.PushTimeout, s.StatementTimeout
	s.Reads = s.newReadBudget()
	s.Metrics = metrics.NewRegistry(s.local, s.Bodies.Held, s.Reads.Held)
	for i := range routes {
		r := &routes[i]
		r.Operation = operationOf(r.Pattern)
		r.seconds = s.Metrics.Latency(r.Operation)
	}
	s.routes, s.Actions = NewRouter(routes), ActionsOf(routes)
	fasthttp.SetBodySizePoolLimit(-1, transport.PooledBody) // Upload keeps large request bodies out of their pool
	s.HTTP = fasthttp.Server{
		Handler:        s.Serve,
		ErrorHandler:   s.serveMalformed,
		HeaderReceived: transport.HideBody,
		Logger:         slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
		// Otherwise errors quote the request's headers, including tokens.
		SecureErrorLogMessage: true,
		// The listener enforces the limit itself, so that its response has a JSON body.
		Concurrency:                  maxConns + 1,
		ReadBufferSize:               transport.ReadBufferBytes,
		WriteBufferSize:              writeBufferBytes,
		ReadTimeout:                  s.Bodies.ReadTimeout,
		WriteTimeout:                 transport.WriteTimeout,
		IdleTimeout:                  idleReads * s.Bodies.ReadTimeout,
		ReduceMemoryUsage:            true,
		NoDefaultServerHeader:        true,
		NoDefaultContentType:         true,
		DisablePreParseMultipartForm: true, // no body is a form, whatever its Content-Type
		CloseOnShutdown:              true,
	}
	s.Process.Start(s.Now)
	return nil
}

// BeginShutdown ends every wait of a request, and makes each further response the last on
// its connection.
func (s *Server) BeginShutdown() {
	s.Process.Stop()
	s.Bodies.Close()
	s.Closing.Store(true)
	s.beginOnce.Do(func() { close(s.stopping) })
	if b := s.local(); b != nil { // a leader that is about to stop no longer counts as serving
		b.StopWaiting() // after Closing is set, so that the long polls get "Connection: close"
	}
}

// EndShutdown releases what requests have used, once they have their responses.
func (s *Server) EndShutdown() {
	s.Hangups.Close()
	s.endOnce.Do(func() { close(s.stopped) })
}

// Serve handles a request on the goroutine of its connection.
func (s *Server) Serve(ctx *fasthttp.RequestCtx) {
	r := &Request{Ctx: ctx, Server: s, Query: Query{Args: ctx.QueryArgs()}}
	if c := transport.Underlying(ctx.Conn()); c != nil {
		r.Memory = c.Memory.Load()
		if r.Memory == nil {
			r.Memory = s.Reads.NewShare()
			c.Memory.Store(r.Memory)
		}
		if c.Forwarded() {
			r.MarkForwarded()
		}
	}
	body := s.Bodies.NewUpload(ctx)
	defer body.Release()
	r.upload = &body
	began := s.Now()
	consumed := false // an unread rest of the body would be taken for the next request
	defer func() {
		if !consumed {
			r.closeUnread()
		} else if s.Closing.Load() {
			ctx.SetConnectionClose()
		}
		r.end(began)
		if r.Route != nil {
			r.countStreak(&body)
		}
	}()
	defer r.RecoverPanic()
	accepted := r.AcceptHead(body.Length, r.FindRoute())
	var err error
	if accepted {
		err = body.Read(r.coding)
		consumed = err == nil
	} else {
		consumed = body.Skip()
	}
	if body.Length != 0 {
		began = s.Now() // upload time is not the server's latency
	}
	if err != nil {
		r.failUnreadable(err)
	} else if accepted {
		r.Route.Serve(r)
	}
}

// end completes the response of a request on a goroutine, and records its time.
func (r *Request) end(began int64) {
	r.Finish()
	if response := &r.Ctx.Response; !response.IsBodyStream() { // a stream still needs what the request has read
		r.KeepResponse(len(response.Body()))
	}
	if r.Route != nil {
		a := r.Timing(began)
		r.Server.Observe(&a)
	}
}

// RecoverPanic is deferred around handlers. It turns a panic into a 500 for that request alone.
func (r *Request) RecoverPanic() {
	if reason := recover(); reason != nil {
		r.Server.Log.Error("a handler panicked", "request", r.ID(), "method", string(r.Ctx.Method()),
			"path", r.LoggedPath(), "reason", reason, "stack", string(debug.Stack()))
		r.Ctx.Response.Reset()
		r.fail(fasthttp.StatusInternalServerError, "internal", "internal error")
	}
}

// countStreak records whether the fast path could have served this request, which decides
// when its connection moves to an event loop. On a member that does not lead, a loop serves only
// what it can forward in a bundle.
func (r *Request) countStreak(body *transport.Upload) {
	if c := transport.Underlying(r.Ctx.Conn()); c != nil {
		header := &r.Ctx.Request.Header
		m := r.Server.Member.Load()
		serves := m == nil || m.Route().Broker != nil && !r.Route.Is(InMemory) ||
			r.FitsBundle(body.Length) && r.Server.BundlePool() != nil
		c.CountRequest(r.Route.Is(FastPath) && serves &&
			header.IsHTTP11() && !header.IsHead() && !header.ConnectionClose() && body.Length != transport.ChunkedLength &&
			body.Length <= transport.FastPathBytes && !body.Expects && r.coding == nil)
	}
}
