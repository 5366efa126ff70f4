package httpx

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/transport"
	"queend/internal/engine"
	"queend/internal/stream"
)

// appendError appends the JSON body of an error response. An empty code is omitted.
func appendError(dst []byte, code, text string) []byte {
	dst = append(dst, `{"error":`...)
	dst = AppendString(dst, text)
	if code != "" {
		dst = append(dst, `,"code":`...)
		dst = AppendString(dst, code)
	}
	return append(dst, '}')
}

// serveMalformed handles a request whose head could not be read.
func (s *Server) serveMalformed(ctx *fasthttp.RequestCtx, err error) {
	r := &Request{Ctx: ctx, Server: s}
	r.failUnreadable(err)
	r.closeUnread()
	r.Finish()
}

// failUnreadable responds to a request whose head or body could not be read.
func (r *Request) failUnreadable(err error) {
	var header *fasthttp.ErrSmallBuffer
	var coding *transport.CodingError
	var network net.Error
	switch {
	case errors.Is(err, transport.ErrOverBudget):
		overBudget(r)
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		tooLarge(r)
	case errors.As(err, &coding):
		r.BadBody(err)
	case errors.As(err, &header):
		r.fail(fasthttp.StatusRequestHeaderFieldsTooLarge, "bad_request", "request line and headers too large")
	case errors.As(err, &network) && network.Timeout():
		r.fail(fasthttp.StatusRequestTimeout, "bad_request", "the request did not arrive in time")
	case errors.Is(err, transport.ErrLineEnd):
		r.BadRequest("malformed HTTP request: " + transport.ErrLineEnd.Error())
	default:
		r.BadRequest("malformed HTTP request")
	}
}

// closeUnread closes the connection after this response, because the rest of the request was not
// read.
func (r *Request) closeUnread() {
	r.Ctx.SetConnectionClose()
	transport.LingerOn(r.Ctx.Conn())
}

// overBudget responds 429 to a request that got no memory for its body in time.
func overBudget(r *Request) {
	r.SetHeader("Retry-After", strconv.Itoa(1+rand.IntN(5)))
	r.fail(fasthttp.StatusTooManyRequests, string(engine.CodeOverloaded), "too many large requests at once")
}

func tooLarge(r *Request) {
	r.fail(fasthttp.StatusRequestEntityTooLarge, "too_large", "request body too large")
}

// statusOf maps the code of a engine.Refusal to an HTTP status (docs/rules/rules.md, S1).
func statusOf(code engine.ErrorCode) int {
	switch code {
	case engine.CodeBadRequest, engine.CodeTooManyOverrides, codeBadBody, codeTooManyItems,
		engine.CodeBadWhere, engine.CodeWhereMismatch, engine.CodeNoQueueToFilter,
		engine.CodeEphemeralBadRequest:
		return fasthttp.StatusBadRequest
	case "forbidden", CodeNotMultiplexed:
		return fasthttp.StatusForbidden
	case engine.CodeNotFound, engine.CodeEphemeralNotFound:
		return fasthttp.StatusNotFound
	case engine.CodeConflict, engine.CodeNoFlowPolicy:
		return fasthttp.StatusConflict
	case engine.CodePreconditionFailed:
		return fasthttp.StatusPreconditionFailed
	case engine.CodeNameTooLong, engine.CodePayloadTooLarge:
		return fasthttp.StatusRequestEntityTooLarge
	case engine.CodeOverloaded, engine.CodeQueueFull, engine.CodeRateLimited:
		return fasthttp.StatusTooManyRequests
	case engine.CodeStorageFull:
		return fasthttp.StatusInsufficientStorage
	case engine.CodeTimeout, engine.CodeRetry, engine.CodeMaintenance, engine.CodeNoLeader, engine.CodeOutcomeUnknown, engine.CodeStorageUnavailable,
		engine.CodeEphemeralUnavailable, engine.CodeEphemeralDisabled, engine.CodeMemoryFull, engine.CodeUndecryptable:
		return fasthttp.StatusServiceUnavailable
	}
	return fasthttp.StatusInternalServerError
}

var errLeadLost = &engine.Refusal{Code: engine.CodeOutcomeUnknown, Text: "the leader changed during the request, which may have been carried out"}

// retired reports whether the member has lost the lead since the request was given its broker.
func (r *Request) retired() bool { return r.Broker != nil && !r.Route.Is(Local) && r.Broker.Retired() }

// Classify returns the status, code and message for err, and sets Retry-After where it applies. It
// decides by the kind of error, never by its text: anything but a engine.Refusal is logged and
// becomes a 500 whose message starts with operation (S4 to S6).
func (r *Request) Classify(err error, operation string) (status int, code, text string) {
	if err == engine.ErrMustWait {
		r.MustWait = true // the response is discarded
		return fasthttp.StatusServiceUnavailable, string(engine.CodeRetry), ""
	}
	var refused *engine.Refusal
	if !errors.As(err, &refused) && r.retired() {
		refused = errLeadLost // a retired broker is being closed, so its files may be gone
	}
	if refused != nil {
		switch refused.Code {
		case engine.CodeOverloaded, engine.CodeQueueFull, engine.CodeMemoryFull, engine.CodeUndecryptable:
			r.SetHeader("Retry-After", strconv.Itoa(1+rand.IntN(5)))
		case engine.CodeRetry, engine.CodeNoLeader, engine.CodeOutcomeUnknown, engine.CodeStorageUnavailable,
			engine.CodeRateLimited, engine.CodeEphemeralUnavailable, engine.CodeEphemeralDisabled:
			r.SetHeader("Retry-After", "1")
		}
		return statusOf(refused.Code), string(refused.Code), refused.Text
	}
	r.Server.Log.Error("a request failed", "request", r.ID(), "operation", operation, "error", err)
	return fasthttp.StatusInternalServerError, string(engine.CodeInternal), operation + " failed: " + err.Error()
}

// Refuse writes the route's error response for err.
func (r *Request) Refuse(err error, operation string) {
	switch {
	case errors.Is(err, ErrResponded):
	case errors.Is(err, stream.ErrScope):
		r.refuseID("the query")
	case r.Route != nil && r.Route.Family != "" || errors.As(err, new(*engine.Rejection)):
		r.Reject(err)
	default:
		r.fail(r.Classify(err, operation))
	}
}

// Invalid returns the error for a request that gets 400 with the given message.
func Invalid(text string) error { return &engine.Refusal{Code: engine.CodeBadRequest, Text: text} }

// Fail sets an error response that has a shape of its own, and returns ErrResponded.
func (r *Request) Fail(status int, response any) error {
	r.Respond(status, response)
	return ErrResponded
}
