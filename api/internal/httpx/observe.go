package httpx

import (
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

// unroutedOperation is the operation of requests that no route has.
const unroutedOperation = "none"

// operationOf names a route in metrics: the part of the API it belongs to.
func operationOf(pattern string) string {
	name := strings.TrimPrefix(strings.TrimPrefix(pattern, "/"), "api/v1/")
	name, _, _ = strings.Cut(name, "/")
	return name
}

// requestIDHeader carries the id of a request, both ways.
const requestIDHeader = "X-Request-Id"

// MaxRequestID bounds the ids that clients may choose.
const MaxRequestID = 128

// ID returns the id of the request: the client's if it is fit for a line of
// the log, else one of ours.
func (r *Request) ID() string {
	if r.RequestID == "" {
		if sent := r.Ctx.Request.Header.Peek(requestIDHeader); isSafeID(sent) {
			r.RequestID = string(sent)
		} else {
			r.RequestID = r.Server.idPrefix + strconv.FormatUint(r.Server.lastID.Add(1), 16)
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

// Finish ends a request: the answer gets the request's id and is counted if
// it is a refusal.
func (r *Request) Finish() {
	r.SetHeader(requestIDHeader, r.ID())
	r.setBrowserHeaders()
	r.countError()
}

// Timing is what the observer is told of a request that had its answer.
type Timing struct {
	Request       string
	Route         *Route
	Path          string
	Began         int64 // of the server's clock, microseconds
	requestedWait int64 // how long the client has asked to wait, microseconds
	Status        int
	body          int // bytes
}

// Observe tells how long a request took.
func (s *Server) Observe(a *Timing) {
	slow, took := s.SlowRequest.Microseconds(), s.Now()-a.Began
	if a.requestedWait == 0 {
		a.Route.seconds.Observe(float64(took) / float64(broker.Second))
	}
	if took -= a.requestedWait; slow == 0 || took < slow {
		return
	}
	if ok, more := s.slowLines.take(s.Now()); ok {
		s.Log.Warn("slow request", "request", a.Request, "method", a.Route.Method, "path", a.Path,
			"status", a.Status, "ms", took/broker.Millisecond, "body", a.body, "unlogged", more)
	}
}

// Timing is what the observer is told of r.
func (r *Request) Timing(began int64) Timing {
	return Timing{
		Request: r.ID(), Route: r.Route, Path: string(r.Ctx.URI().PathOriginal()), Began: began, requestedWait: r.RequestedWait,
		Status: r.Ctx.Response.StatusCode(), body: len(r.Body()),
	}
}

// countError counts an answer that is one by its reason.
func (r *Request) countError() {
	status := r.Ctx.Response.StatusCode()
	if status < fasthttp.StatusBadRequest {
		return
	}
	operation := unroutedOperation
	if r.Route != nil {
		operation = r.Route.Operation
	}
	reason := r.Code
	switch {
	case reason != "":
	case status == fasthttp.StatusUnauthorized:
		reason = "unauthorized"
	case status == fasthttp.StatusForbidden:
		reason = "forbidden"
	case status == fasthttp.StatusNotFound:
		reason = string(broker.CodeNotFound)
	case status == fasthttp.StatusServiceUnavailable:
		reason = string(broker.CodeRetry)
	default:
		reason = string(broker.CodeInternal)
	}
	r.Server.Metrics.CountRefusal(operation, reason)
}

// logLimiter bounds the lines about requests, so that a disk that stands still
// does not fill the log too.
type logLimiter struct {
	second atomic.Int64
	lines  atomic.Int64
	left   atomic.Int64 // lines not written since the last one that was
}

const linesPerSecond = 10

// take says whether a line may be written now, and how many were not.
func (l *logLimiter) take(now int64) (ok bool, left int64) {
	if second := now / broker.Second; l.second.Swap(second) != second {
		l.lines.Store(0)
	}
	if l.lines.Add(1) > linesPerSecond {
		l.left.Add(1)
		return false, 0
	}
	return true, l.left.Swap(0)
}
