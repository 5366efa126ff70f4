package engine

import (
	"errors"
	"fmt"
)

// ErrorCode is the machine-readable kind of a Refusal (docs/rules/rules.md, S1).
type ErrorCode string

// The kinds of refusals.
const (
	CodeBadRequest  ErrorCode = "bad_request"
	CodeNameTooLong ErrorCode = "name_too_long"
	CodeOverloaded  ErrorCode = "overloaded"
	CodeQueueFull   ErrorCode = "queue_full"
	CodeStorageFull ErrorCode = "storage_full"
	CodeMemoryFull  ErrorCode = "memory_full"
	CodeTimeout     ErrorCode = "timeout"
	CodeRetry       ErrorCode = "retry"
	CodeMaintenance ErrorCode = "maintenance"
	CodeNotFound    ErrorCode = "not_found"
	CodeConflict    ErrorCode = "conflict"
	CodeInternal    ErrorCode = "internal"

	CodeStorageUnavailable ErrorCode = "storage_unavailable" // OS25
	CodeUndecryptable      ErrorCode = "undecryptable"       // R101
	CodePreconditionFailed ErrorCode = "precondition_failed" // If-Match or If-None-Match does not hold

	// Only for the keys of a flow policy (FL12).
	CodeNoFlowPolicy     ErrorCode = "no_flow_policy"
	CodeTooManyOverrides ErrorCode = "too_many_overrides"

	// Only for filters (G3).
	CodeBadWhere        ErrorCode = "bad_where"
	CodeWhereMismatch   ErrorCode = "where_mismatch"
	CodeNoQueueToFilter ErrorCode = "queue_not_found"

	// Only for ephemeral queues.
	CodeEphemeralBadRequest  ErrorCode = "ephemeral_bad_request"
	CodeEphemeralNotFound    ErrorCode = "ephemeral_queue_not_found"
	CodeEphemeralUnavailable ErrorCode = "ephemeral_unavailable"
	CodeEphemeralDisabled    ErrorCode = "ephemeral_disabled"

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

// NoSuchQueue refuses a request that needs a queue to exist.
func NoSuchQueue(name string) error {
	return Refuse(CodeNotFound, fmt.Sprintf("there is no queue %.200q", name))
}

// Rejection is a refusal in the terms of the key-value, lock and timer routes, which give a finer
// reason beside the code. The request has changed nothing.
type Rejection struct {
	Code   ErrorCode
	Reason string
	Detail string
}

// The codes of rejections.
const (
	CodeKVBadRequest     ErrorCode = "kv_bad_request"
	CodeLocksBadRequest  ErrorCode = "locks_bad_request"
	CodeTimersBadRequest ErrorCode = "timers_bad_request"
	CodePayloadTooLarge  ErrorCode = "payload_too_large"
	CodeHorizonExceeded  ErrorCode = "timer_horizon_exceeded"
	CodeKVQuotaExceeded  ErrorCode = "kv_quota_exceeded"
	CodeRateLimited      ErrorCode = "rate_limited"
	CodeKVDisabled       ErrorCode = "kv_disabled"
	CodeTimersDisabled   ErrorCode = "timers_disabled"
)

// Error returns the text for the client.
func (r *Rejection) Error() string { return r.Detail }

// Reject returns a *Rejection whose detail is formatted as by fmt.Sprintf.
func Reject(code ErrorCode, reason, format string, args ...any) error {
	return &Rejection{Code: code, Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

// ErrReadDeadline ends a read whose deadline has passed.
var ErrReadDeadline = Refuse(CodeTimeout, "deadline passed")

// ErrMustWait means that an operation of a commit batch would have to wait for the disk or the
// write budget. Nothing has changed, and the caller repeats it outside the batch.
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

// IsNotFound reports whether an error is a refusal with CodeNotFound.
func IsNotFound(err error) bool {
	refusal, refused := errors.AsType[*Refusal](err)
	return refused && refusal.Code == CodeNotFound
}
