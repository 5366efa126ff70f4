package api

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

const (
	// writeBufferBytes holds most responses whole, so the client is woken only once. A
	// connection has the buffer only while a response is written.
	writeBufferBytes = 128 << 10

	// idleReads is how many read timeouts a connection may stay idle between requests. That
	// is 180 s, longer than clients keep an idle connection.
	idleReads = 6

	// maxDeadline caps pushTimeout, statementTimeout and the wait of a long poll.
	maxDeadline = 60 * time.Second
)

// server holds the settings and services that all requests share, and dispatches the
// requests that fasthttp reads. Set the first group of fields, then call Start. No
// setting changes afterwards, so handlers read them without a lock.
type server struct {
	log              *slog.Logger
	now              func() int64 // microseconds since 1970
	bodies           *bodies
	auth             *authPolicy // nil disables authentication
	origins          originList
	tenancy          bool          // read the x-queen-tenant header
	version, fsync   string        // shown by /health
	slowRequest      time.Duration // longer requests are logged; 0 disables that
	pushTimeout      time.Duration // for push and pop (docs/rules.md, S1)
	statementTimeout time.Duration // for every other operation

	broker  atomic.Pointer[broker.Broker] // nil until the data directory has been opened
	closing atomic.Bool                   // every response now closes its connection

	// Set by Start.
	http       fasthttp.Server
	maxConns   int
	hostname   string
	hangups    *hangupWatcher
	metrics    *registry
	process    processHistory
	pushes     sharedDeadline // of PushTimeout
	statements sharedDeadline // of StatementTimeout
	routes     router
	slowLines  logLimiter
	idPrefix   string // of generated request ids; differs between starts
	lastID     atomic.Uint64
}

// start prepares the server for the given routes and starts its background goroutines.
// BeginShutdown and Hangups.Close stop them.
func (s *server) start(routes []compiled) (err error) {
	if s.maxConns, err = connectionLimit(); err != nil {
		return err
	}
	if s.hangups, err = newHangupWatcher(); err != nil {
		return fmt.Errorf("watching for clients that hang up: %w", err)
	}
	s.hostname, _ = os.Hostname() //nolint:errcheck // it is only displayed or compared, and may be empty
	s.idPrefix = fmt.Sprintf("%08x-", rand.Uint32())
	s.pushes.d, s.statements.d = s.pushTimeout, s.statementTimeout
	s.metrics = newRegistry(s.broker.Load, s.bodies.held)
	for i := range routes {
		r := &routes[i]
		r.operation = operationOf(r.pattern)
		r.seconds = s.metrics.latency(r.operation)
	}
	s.routes = newRouter(routes)
	s.http = fasthttp.Server{
		Handler:        s.serve,
		ErrorHandler:   s.serveMalformed,
		HeaderReceived: hideBody,
		Logger:         slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
		// Otherwise errors quote the request's headers, including tokens.
		SecureErrorLogMessage: true,
		// The listener enforces the limit itself, so that its response has a JSON body.
		Concurrency:                  s.maxConns + 1,
		ReadBufferSize:               readBufferBytes,
		WriteBufferSize:              writeBufferBytes,
		ReadTimeout:                  s.bodies.readTimeout,
		WriteTimeout:                 writeTimeout,
		IdleTimeout:                  idleReads * s.bodies.readTimeout,
		ReduceMemoryUsage:            true,
		NoDefaultServerHeader:        true,
		NoDefaultContentType:         true,
		DisablePreParseMultipartForm: true, // every body is JSON, whatever its Content-Type
		CloseOnShutdown:              true,
	}
	s.process.start(s.now)
	return nil
}

// beginShutdown ends every wait of a request, and makes each further response the last on
// its connection.
func (s *server) beginShutdown() {
	s.process.stop()
	s.bodies.close()
	s.closing.Store(true)
	if b := s.broker.Load(); b != nil {
		b.StopWaiting() // after Closing is set, so that the long polls get "Connection: close"
	}
}

// serve answers a request on the goroutine of its connection.
func (s *server) serve(ctx *fasthttp.RequestCtx) {
	r := &request{ctx: ctx, server: s, query: query{args: ctx.QueryArgs()}}
	body := s.bodies.newUpload(ctx)
	defer body.release()
	began := s.now()
	consumed := false // the whole body; else it would be taken for the next request
	defer func() {
		if !consumed {
			r.closeUnread()
		} else if s.closing.Load() {
			ctx.SetConnectionClose()
		}
		r.finish()
		if r.route != nil {
			a := r.timing(began)
			s.observe(&a)
			r.countStreak(&body)
		}
	}()
	defer r.recoverPanic()
	accepted := r.acceptHead(body.length, r.findRoute())
	var err error
	if accepted {
		err = body.read(r.coding)
		consumed = err == nil
	} else {
		consumed = body.skip()
	}
	if body.length != 0 {
		began = s.now() // the time that a body takes to arrive is the client's
	}
	if err != nil {
		r.failUnreadable(err)
	} else if accepted {
		r.route.handler(r)
	}
}

// recoverPanic is deferred around handlers: a panic costs its own request an answer, and
// no other one.
func (r *request) recoverPanic() {
	if reason := recover(); reason != nil {
		r.server.log.Error("a handler panicked", "request", r.id(), "method", string(r.ctx.Method()),
			"path", string(r.ctx.URI().PathOriginal()), "reason", reason, "stack", string(debug.Stack()))
		r.ctx.Response.Reset()
		r.fail(fasthttp.StatusInternalServerError, "internal", "internal error")
	}
}

// countStreak records whether the fast path could have served this request, which decides
// when its connection moves to an event loop.
func (r *request) countStreak(body *upload) {
	if c := underlying(r.ctx.Conn()); c != nil {
		header := &r.ctx.Request.Header
		c.countRequest(r.route.fastPath && header.IsHTTP11() && !header.ConnectionClose() &&
			body.length != chunkedLength && body.length <= fastPathBytes && !body.expects && r.coding == nil)
	}
}
