package client

import (
	"errors"
	"net/http"
	"strings"
)

// An [Error] matches one of these under errors.Is, according to its HTTP status.
var (
	ErrBadRequest   = errors.New("bad request")         // 400
	ErrUnauthorized = errors.New("unauthorized")        // 401
	ErrForbidden    = errors.New("forbidden")           // 403
	ErrNotFound     = errors.New("not found")           // 404
	ErrTooLarge     = errors.New("too large")           // 413
	ErrOverloaded   = errors.New("broker overloaded")   // 429
	ErrUnavailable  = errors.New("broker unavailable")  // 503
	ErrStorageFull  = errors.New("broker storage full") // 507
)

// These match an [Error] for an operation that the broker rejected with the status 200.
var (
	// ErrAckRejected means that an ack, alone or in a transaction, was not carried out.
	ErrAckRejected = errors.New("ack rejected")

	// ErrLeaseLost means that a lease has ended, so another worker may hold its messages.
	ErrLeaseLost = errors.New("lease lost")

	// ErrDuplicate means that a transaction was rolled back because one of its pushes
	// has the transaction id of a stored message.
	ErrDuplicate = errors.New("duplicate transaction id")

	// ErrPrecondition means that a required operation of the key-value store was not applied.
	// A [PreconditionError] has the details.
	ErrPrecondition = errors.New("precondition failed")
)

// ErrOutcomeUnknown means that a call of a client from [Open] failed, but the broker may
// have carried it out. The error also wraps the failure of the last attempt.
var ErrOutcomeUnknown = errors.New("the broker may have carried out the request")

const (
	codeRejectedAck        = "rejected_ack"
	codePrecondition       = "kv_precondition"
	codeStorageUnavailable = "storage_unavailable"
	textLeaseLost          = "invalid or expired lease"
)

var errorOfStatus = map[int]error{
	http.StatusBadRequest:            ErrBadRequest,
	http.StatusUnauthorized:          ErrUnauthorized,
	http.StatusForbidden:             ErrForbidden,
	http.StatusNotFound:              ErrNotFound,
	http.StatusRequestEntityTooLarge: ErrTooLarge,
	http.StatusTooManyRequests:       ErrOverloaded,
	http.StatusServiceUnavailable:    ErrUnavailable,
	http.StatusInsufficientStorage:   ErrStorageFull,
}

// Is reports whether target is an Err variable of this package that describes e.
func (e *Error) Is(target error) bool {
	onlyTheBrokerKnows := target == ErrNotFound || target == ErrBadRequest
	if e.Foreign && onlyTheBrokerKnows {
		return false
	}
	if e.Status == http.StatusConflict { // the response to progress
		return target == ErrLeaseLost && strings.HasPrefix(e.Text, textLeaseLost)
	}
	if e.Status != http.StatusOK {
		return target != nil && target == errorOfStatus[e.Status]
	}
	switch target {
	case ErrAckRejected:
		return e.Code == codeRejectedAck
	case ErrLeaseLost:
		return strings.Contains(e.Text, textLeaseLost)
	case ErrDuplicate:
		return e.Code == "duplicate"
	case ErrPrecondition:
		return e.Code == codePrecondition
	case ErrBadRequest:
		return e.Code == "bad_request"
	case ErrTooLarge:
		return e.Code == "too_large" || e.Code == "name_too_long"
	}
	return false
}
