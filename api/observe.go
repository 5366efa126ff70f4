package api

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

// maxRequestID bounds the ids that clients may choose.
const maxRequestID = 128

// id returns the id of the request: the client's if it is fit for a line of
// the log, else one of ours.
func (r *request) id() string {
	if r.requestID == "" {
		if sent := r.ctx.Request.Header.Peek(requestIDHeader); isSafeID(sent) {
			r.requestID = string(sent)
		} else {
			r.requestID = r.server.idPrefix + strconv.FormatUint(r.server.lastID.Add(1), 16)
		}
	}
	return r.requestID
}

func isSafeID(id []byte) bool {
	for _, c := range id {
		alphanumeric := 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9'
		if !alphanumeric && strings.IndexByte("-_.:+/=@", c) < 0 {
			return false
		}
	}
	return len(id) > 0 && len(id) <= maxRequestID
}

// finish ends a request: the answer gets the request's id and is counted if
// it is a refusal.
func (r *request) finish() {
	r.setHeader(requestIDHeader, r.id())
	r.setBrowserHeaders()
	r.countError()
}

// timing is what the observer is told of a request that had its answer.
type timing struct {
	request       string
	route         *compiled
	path          string
	began         int64 // of the server's clock, microseconds
	requestedWait int64 // how long the client has asked to wait, microseconds
	status        int
	body          int // bytes
}

// observe tells how long a request took.
func (s *server) observe(a *timing) {
	slow, took := s.slowRequest.Microseconds(), s.now()-a.began
	if a.requestedWait == 0 {
		a.route.seconds.Observe(float64(took) / float64(broker.Second))
	}
	if took -= a.requestedWait; slow == 0 || took < slow {
		return
	}
	if ok, more := s.slowLines.take(s.now()); ok {
		s.log.Warn("slow request", "request", a.request, "method", a.route.method, "path", a.path,
			"status", a.status, "ms", took/broker.Millisecond, "body", a.body, "unlogged", more)
	}
}

// timing is what the observer is told of r.
func (r *request) timing(began int64) timing {
	return timing{
		request: r.id(), route: r.route, path: string(r.ctx.URI().PathOriginal()), began: began, requestedWait: r.requestedWait,
		status: r.ctx.Response.StatusCode(), body: len(r.body()),
	}
}

// countError counts an answer that is one by its reason.
func (r *request) countError() {
	status := r.ctx.Response.StatusCode()
	if status < fasthttp.StatusBadRequest {
		return
	}
	operation := unroutedOperation
	if r.route != nil {
		operation = r.route.operation
	}
	reason := r.code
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
	r.server.metrics.countRefusal(operation, reason)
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
