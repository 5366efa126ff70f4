package httpx

import (
	"errors"

	"github.com/valyala/fasthttp"

	"queend/internal/engine"
)

// Family names the error responses of the key-value, lock and timer routes, which have their code in
// the member error. It is empty for all other routes.
type Family string

// The values of Family. Locks belong to that of the key-value store.
const (
	FamilyKV     Family = "kv"
	FamilyTimers Family = "timers"
)

// RejectionStatus maps the code of a engine.Rejection to an HTTP status.
func RejectionStatus(code engine.ErrorCode) int {
	switch code {
	case engine.CodePreconditionFailed:
		return fasthttp.StatusPreconditionFailed
	case engine.CodePayloadTooLarge:
		return fasthttp.StatusRequestEntityTooLarge
	case engine.CodeHorizonExceeded, engine.CodeKVQuotaExceeded:
		return fasthttp.StatusForbidden
	case engine.CodeRateLimited:
		return fasthttp.StatusTooManyRequests
	case engine.CodeKVDisabled, engine.CodeTimersDisabled:
		return fasthttp.StatusServiceUnavailable
	}
	return fasthttp.StatusBadRequest
}

// Reject writes the error response for err in the shape of the route's Family. Refusals that any route
// may get, such as that of a full disk, keep the standard shape.
func (r *Request) Reject(err error) {
	if rejected, ok := errors.AsType[*engine.Rejection](err); ok {
		r.Code = string(rejected.Code)
		r.reject(RejectionStatus(rejected.Code), r.Code, rejected.Reason, rejected.Detail)
		return
	}
	family := string(r.Route.Family)
	status, code, text := r.Classify(err, r.Route.Operation)
	r.Code = code // the dispatcher of a cluster member reads it
	switch engine.ErrorCode(code) {
	case engine.CodeInternal:
		r.reject(status, family+"_error", family+"_error", text)
	case engine.CodeTimeout:
		r.reject(status, family+"_unavailable", family+"_timeout", text)
	case engine.CodeRetry, engine.CodeOutcomeUnknown:
		r.reject(status, family+"_unavailable", family+"_retry", text)
	case engine.CodeNoLeader:
		if r.Route.Family == FamilyKV {
			code = "kv_no_leader"
		}
		r.reject(status, family+"_unavailable", code, text)
	default:
		r.fail(status, code, text)
	}
}

func (r *Request) reject(status int, code, reason, detail string) {
	if status == fasthttp.StatusTooManyRequests || status == fasthttp.StatusServiceUnavailable {
		r.SetHeader("Retry-After", "1")
	}
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = AppendString(append(dst, `{"error":`...), code)
		return append(AppendText(AppendText(dst, "reason", reason), "detail", detail), '}')
	})
}
