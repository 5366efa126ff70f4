package engine

import "errors"

// ErrorCode is the machine-readable word of a refusal (docs/rules.md, S1).
type ErrorCode string

// The codes the broker refuses with.
const (
	CodeBadRequest  ErrorCode = "bad_request"
	CodeNameTooLong ErrorCode = "name_too_long"
	CodeOverloaded  ErrorCode = "overloaded"
	CodeStorageFull ErrorCode = "storage_full"
	CodeTimeout     ErrorCode = "timeout"
	CodeRetry       ErrorCode = "retry"
	CodeMaintenance ErrorCode = "maintenance"
	CodeNotFound    ErrorCode = "not_found"
	CodeInternal    ErrorCode = "internal"
)

// Refusal is an error the client may see: it did nothing.
type Refusal struct {
	Code ErrorCode
	Text string
}

// Error prints the text meant for the client.
func (r *Refusal) Error() string { return r.Text }

func Refuse(code ErrorCode, text string) error { return &Refusal{Code: code, Text: text} }

// ErrReadDeadline ends a read whose deadline has passed.
var ErrReadDeadline = Refuse(CodeTimeout, "deadline passed")

// ErrMustWait says that an operation cannot be carried out without waiting for the
// disk or for room. Nothing has changed; the method of Broker with the same name waits.
var ErrMustWait = errors.New("broker: the operation must wait")

// ErrDeadline is the refusal for an operation that was not durable at its deadline. End
// has no deadline: it is for the caller who stops waiting for it.
var ErrDeadline = Refuse(CodeTimeout, "deadline passed; the write may have happened")

// ErrPushMaintenance refuses replays while pushes go to the spool (R120).
var ErrPushMaintenance = Refuse(CodeMaintenance, "push maintenance is on")
