package timer

import (
	"bytes"
	"cmp"
	"errors"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Op schedules or cancels one timer. Its byte slices are not kept after the call.
type Op struct {
	Cancel     bool
	Queue, Key string
	TxnID      []byte // the message's transaction id; optional for a cancel, which only echoes it

	// The rest is for a schedule.
	Delay     int64                  // microseconds; 0 or less is due at once
	Instant   bool                   // Delay is a wall time instead
	Partition string                 // "" is DefaultPartition
	Payload   []byte                 // normally JSON
	Zstd      bool                   // Payload is compressed
	Encrypted bool                   // the client has encrypted Payload
	Headers   []byte                 // a validated JSON object; nil: none
	Cron      string                 // makes the timer recur, from the first slot after Delay on
	TimeZone  string                 // of Cron; "" is UTC
	Options   produce.MessageOptions // of the message; its lifetime begins when the timer fires
	Jobs      bool                   // a queue that does not exist is created at once, with the preset for jobs
	Follow    bool                   // see state.TimerBody.Follows
}

func (op *Op) delay() produce.Delay { return produce.Delay{Micros: op.Delay, Absolute: op.Instant} }

// start returns the wall time after which a recurring timer has its first slot.
func (op *Op) start(wallNow int64) int64 {
	if op.Instant {
		return max(op.Delay, wallNow)
	}
	return wallNow + max(op.Delay, 0)
}

// Status is the outcome of an Op, as clients see it.
type Status string

// The values of Status.
const (
	Scheduled   Status = "scheduled"
	Rescheduled Status = "rescheduled"
	Cancelled   Status = "cancelled"
	Absent      Status = "absent"
)

// Result is the result of an Op.
type Result struct {
	Status     Status
	Queue, Key string
	TxnID      []byte    // nil: unknown
	MessageID  queend.ID // after a schedule
	DeliverAt  int64     // after a schedule; in wall time
	Cron       string    // after the cancel of a recurring timer
}

// The reasons of rejections, besides those in package produce.
const (
	ReasonBadOp             = "timers_bad_op"
	ReasonQueueRequired     = "timers_queue_required"
	ReasonTooManyOps        = "timers_too_many_ops"
	ReasonCallTooLarge      = "timers_call_too_large"
	ReasonEncryptedConflict = "timers_encrypted_conflict"
)

func badOp(i int, format string, args ...any) error {
	return engine.Reject(engine.CodeTimersBadRequest, ReasonBadOp, "timer %d: "+format, append([]any{i}, args...)...)
}

// checkOps makes the checks that need no state but the clock.
func (svc *Service) checkOps(ops []Op) error {
	if limit := svc.engine.Config.TimersMaxOps; len(ops) > limit {
		return engine.Reject(engine.CodeTimersBadRequest, ReasonTooManyOps, "a call may have at most %d timers (QUEEN_TIMERS_MAX_OPS_PER_CALL)", limit)
	}
	named := make(map[[2]string]bool, len(ops))
	for i := range ops {
		op := &ops[i]
		if err := svc.checkOp(i, op); err != nil {
			return err
		}
		if named[[2]string{op.Queue, op.Key}] {
			return badOp(i, "the call names the timerKey %q of queue %q twice", op.Key, op.Queue)
		}
		named[[2]string{op.Queue, op.Key}] = true
	}
	return nil
}

// MaxCronTxnBytes bounds the transaction id of a recurring timer, to which each message adds its slot.
const MaxCronTxnBytes = produce.MaxTxnBytes - len(queend.SlotLayout)

func (svc *Service) checkOp(i int, op *Op) error {
	maxTxn := produce.MaxTxnBytes
	if op.Cron != "" {
		maxTxn = MaxCronTxnBytes
	}
	switch {
	case op.Queue == "":
		return engine.Reject(engine.CodeTimersBadRequest, ReasonQueueRequired, "timer %d: queue is required", i)
	case op.Key == "":
		return badOp(i, "timerKey is required")
	case len(op.Queue)+max(len(op.Key), len(cmp.Or(op.Partition, state.DefaultPartition))) > state.MaxNameBytes:
		return engine.Refuse(engine.CodeNameTooLong, "name too long: queue plus the longer of timerKey and partition may have 411 bytes")
	case strings.Contains(op.Queue, "\x00"):
		return badOp(i, "queue has a control character")
	case len(op.TxnID) > maxTxn:
		return badOp(i, "txn is longer than %d bytes", maxTxn)
	case op.Cancel:
		return nil
	case len(op.TxnID) == 0:
		return badOp(i, "txn is required")
	case op.Follow && !svc.engine.IsUpgraded():
		return svc.engine.CheckUpgraded("follow")
	case op.Cron == "" && op.TimeZone != "":
		return badOp(i, "timeZone needs cron")
	}
	delay := op.Delay
	if op.Instant {
		svc.engine.Locked(func() { delay = svc.producer.Remaining(op.delay(), svc.engine.Now()) })
	}
	return cmp.Or(svc.producer.CheckHorizon(delay), svc.producer.CheckTimerPayload(len(op.Payload), op.Headers))
}

// inflater fails instead of growing its destination, which bounds the memory of a call.
var inflater = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true))
})

// inflate decompresses the payload of operation i. scratch has the largest allowed size.
func (svc *Service) inflate(i int, compressed, scratch []byte) ([]byte, error) {
	decoder, err := inflater()
	if err != nil {
		return nil, err
	}
	payload, err := decoder.DecodeAll(compressed, scratch[:0])
	switch {
	case errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return nil, svc.producer.CheckTimerPayload(len(scratch)+1, nil)
	case err != nil:
		return nil, badOp(i, "payloadZstd is set, but the payload is not zstd: %v", err)
	}
	return bytes.Clone(payload), nil
}
