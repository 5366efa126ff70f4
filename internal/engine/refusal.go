package engine

import "errors"

// ErrorCode is the machine-readable kind of a Refusal (docs/rules.md, S1).
type ErrorCode string

// The kinds of refusals.
const (
	CodeBadRequest  ErrorCode = "bad_request"
	CodeNameTooLong ErrorCode = "name_too_long"
	CodeOverloaded  ErrorCode = "overloaded"
	CodeQueueFull   ErrorCode = "queue_full"
	CodeStorageFull ErrorCode = "storage_full"
	CodeTimeout     ErrorCode = "timeout"
	CodeRetry       ErrorCode = "retry"
	CodeMaintenance ErrorCode = "maintenance"
	CodeNotFound    ErrorCode = "not_found"
	CodeConflict    ErrorCode = "conflict"
	CodeInternal    ErrorCode = "internal"

	// Only in a cluster (CL17).
	CodeNoLeader       ErrorCode = "no_leader"
	CodeOutcomeUnknown ErrorCode = "outcome_unknown"
)

// Refusal is an error that the client may see. The request has changed nothing, except that after
// CodeTimeout and CodeOutcomeUnknown a write may have happened.
type Refusal struct {
	Code ErrorCode
	Text string
}

// Error returns the text for the client.
func (r *Refusal) Error() string { return r.Text }

func Refuse(code ErrorCode, text string) error { return &Refusal{Code: code, Text: text} }

// ErrReadDeadline ends a read whose deadline has passed.
var ErrReadDeadline = Refuse(CodeTimeout, "deadline passed")

// ErrMustWait means that an operation of a commit batch would have to wait for the disk or the
// write budget. Nothing has changed, and the caller repeats it with the Broker method of the same
// name.
var ErrMustWait = errors.New("broker: the operation must wait")

// ErrDeadline is the refusal of an operation that was not yet durable at its deadline.
var ErrDeadline = Refuse(CodeTimeout, "deadline passed; the write may have happened")

// ErrPushMaintenance refuses replays and imports while pushes go to the spool (R120).
var ErrPushMaintenance = Refuse(CodeMaintenance, "push maintenance is on")

// ErrRetired ends every wait for the log of a cluster member that has lost the lead.
var ErrRetired = Refuse(CodeOutcomeUnknown, "the leader has changed; the write may have happened")

// ErrNotLeader replaces ErrRetired for a request that is known to have done nothing.
var ErrNotLeader = Refuse(CodeNoLeader, "this member no longer leads; nothing was done")

// ErrLeaseOutlasted refuses a pop or an extension whose lease ended before it was committed (CL16).
var ErrLeaseOutlasted = Refuse(CodeTimeout, "the commit took longer than the lease; the write may have happened")
