package httpx

import (
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/valyala/fasthttp"

	"queend/api/internal/transport"
	"queend/internal/engine"
	"queend/internal/state"
)

// unroutedOperation is the metrics label of requests that match no route.
const unroutedOperation = "none"

// operationOf returns the metrics label of a route: its first path segment after /api/v1.
func operationOf(pattern string) string {
	name := strings.TrimPrefix(strings.TrimPrefix(pattern, "/"), "api/v1/")
	if name, _, _ = strings.Cut(name, "/"); name == "" || name == "assets" {
		return "console"
	}
	return name
}

// requestIDHeader carries the request id, in both the request and the response.
const requestIDHeader = "X-Request-Id"

// MaxRequestID bounds the ids that clients may choose.
const MaxRequestID = 128

// RequestID identifies a request. A generated id stays a number until it is written, which saves
// an allocation. The zero value means that none has been chosen yet.
type RequestID struct {
	text   string // the client's id, or the prefix of a generated one
	number uint64 // 0 for the client's
}

func (id RequestID) append(dst []byte) []byte {
	dst = append(dst, id.text...)
	if id.number == 0 {
		return dst
	}
	return strconv.AppendUint(dst, id.number, 16)
}

func (id RequestID) String() string { return string(id.append(make([]byte, 0, MaxRequestID))) }

// ID returns the request id: the client's if it is safe to log, otherwise a generated one.
func (r *Request) ID() string { return r.id().String() }

func (r *Request) id() RequestID {
	if r.RequestID.text == "" {
		if sent := r.Ctx.Request.Header.PeekCanonical([]byte(requestIDHeader)); isSafeID(sent) {
			r.RequestID = RequestID{text: string(sent)}
		} else {
			r.RequestID = RequestID{r.Server.idPrefix, r.Server.lastID.Add(1)}
		}
	}
	return r.RequestID
}

func isSafeID(id []byte) bool {
	for _, c := range id {
		alphanumeric := 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9'
		if !alphanumeric && strings.IndexByte("-_.:+/=@", c) < 0 {
			return false
		}
	}
	return len(id) > 0 && len(id) <= MaxRequestID
}

// Finish adds the warnings, the code of an error and the headers that every response has, and counts an error
// response. For a forwarded request, the member that the client has called does the last two.
func (r *Request) Finish() {
	r.warn()
	code := r.markError()
	if r.Forwarded {
		if r.origin.Token == transport.TokenVerified {
			r.SetHeader(transport.AdoptsHeader, "1")
		}
		return
	}
	if r.Call == nil || code != "" { // the successes of calls have no headers to parse
		r.Ctx.Response.Header.SetCanonical([]byte(requestIDHeader), r.id().append(make([]byte, 0, MaxRequestID)))
	}
	if r.Call == nil {
		r.setBrowserHeaders()
	}
	if code != "" {
		r.countError(code)
	}
	if r.IsForeign() {
		r.Server.Dialect.Finish(r)
	}
}

// Timing holds the data for the latency metric and the slow-request log. It is a copy, because the
// fast path records it after the commit, when the request no longer exists.
type Timing struct {
	Request       RequestID
	Route         *Route
	Path          string
	Began         int64 // on the server's clock, microseconds
	requestedWait int64 // see Request.RequestedWait
	Status        int
	body          int // bytes
}

// Observe records the latency of a finished request, and logs it if it was slow. Long polls are
// left out of the histogram, and their requested wait does not count as slow.
func (s *Server) Observe(a *Timing) { s.ObserveAt(a, s.Now()) }

// ObserveAt is Observe for a request that has finished at now.
func (s *Server) ObserveAt(a *Timing, now int64) {
	slow, took := s.SlowRequest.Microseconds(), now-a.Began
	if a.requestedWait == 0 {
		seconds := a.Route.seconds
		if seconds == nil { // its series begins with its first request
			seconds = s.Metrics.Latency(a.Route.Operation)
		}
		seconds.Observe(float64(took) / float64(state.Second))
	}
	if took -= a.requestedWait; slow == 0 || took < slow {
		return
	}
	if ok, more := s.slowLines.take(now); ok {
		log := s.Log
		if a.Route.Is(foreign) { // the path does not tell
			log = log.With("operation", a.Route.Operation)
		}
		log.Warn("slow request", "request", a.Request.String(), "method", a.Route.Method, "path", a.Path,
			"status", a.Status, "ms", took/state.Millisecond, "body", a.body, "unlogged", more)
	}
}

// Timing returns the Timing of r, whose response is complete.
func (r *Request) Timing(began int64) Timing {
	return Timing{
		Request: r.id(), Route: r.Route, Path: r.LoggedPath(), Began: began, requestedWait: r.RequestedWait,
		Status: r.Ctx.Response.StatusCode(), body: len(r.Body()),
	}
}

// LoggedPath returns the path as the log may show it. The name of a trace is replaced by its
// placeholder, because it is encrypted on disk if its queue requires that.
func (r *Request) LoggedPath() string {
	path := r.Ctx.URI().PathOriginal()
	if r.Route != nil && (strings.HasSuffix(r.Route.Pattern, "/:name") || r.Route.Pattern == string(path)) {
		return r.Route.Pattern // for an equal path, this saves a copy
	}
	return string(path)
}

// markError gives an error response its code as a header, and returns that code.
func (r *Request) markError() (code string) {
	switch status := r.Ctx.Response.StatusCode(); {
	case status < fasthttp.StatusBadRequest:
		return ""
	case r.Code != "":
		code = r.Code
	case status == fasthttp.StatusUnauthorized:
		code = "unauthorized"
	case status == fasthttp.StatusForbidden:
		code = "forbidden"
	case status == fasthttp.StatusNotFound:
		code = string(engine.CodeNotFound)
	case status == fasthttp.StatusServiceUnavailable:
		code = string(engine.CodeRetry)
	default:
		code = string(engine.CodeInternal)
	}
	r.SetHeader(transport.CodeHeader, code)
	return code
}

// countError counts an error response by operation and code.
func (r *Request) countError(code string) {
	operation := unroutedOperation
	if r.Route != nil {
		operation = r.Route.Operation
	}
	r.Server.Metrics.CountError(operation, code)
}

// logLimiter rate-limits slow-request lines, so that a stalled disk does not also flood the log.
type logLimiter struct {
	second atomic.Int64
	lines  atomic.Int64
	left   atomic.Int64 // lines suppressed since the last one written
}

const linesPerSecond = 10

// take reports whether a line may be written now, and how many were suppressed before it.
func (l *logLimiter) take(now int64) (ok bool, left int64) {
	if second := now / state.Second; l.second.Swap(second) != second {
		l.lines.Store(0)
	}
	if l.lines.Add(1) > linesPerSecond {
		l.left.Add(1)
		return false, 0
	}
	return true, l.left.Swap(0)
}
