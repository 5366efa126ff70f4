package httpx

import (
	"errors"
	"math"
	"strconv"

	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/segment"
)

// Limits of message headers (A1).
const (
	maxHeaderKeys  = header.MaxKeys
	MaxHeaderBytes = header.MaxBytes
)

var errHeaderType = errors.New("must be an object of strings")

// CheckHeaders validates the headers of a message (A1). The error continues the word "headers".
//
// The origin of an SQS dead letter is beyond the limits, so that every message has room for it and can still be
// imported (SQ42).
func CheckHeaders(v jsonscan.Value) error {
	err := checkHeaders(v, MaxHeaderBytes, maxHeaderKeys)
	if err == nil || checkHeaders(v, MaxHeaderBytes+header.MaxSQSOriginBytes, maxHeaderKeys+2) != nil {
		return err
	}
	source, rest := header.CutSQSOrigin(v.Raw)
	if source == "" || rest == nil {
		return err
	}
	return checkHeaders(jsonscan.Value{Raw: rest, Kind: jsonscan.Object}, MaxHeaderBytes, maxHeaderKeys)
}

func checkHeaders(v jsonscan.Value, maxBytes, maxKeys int) error {
	if v.Kind != jsonscan.Object {
		return errHeaderType
	}
	if !header.Fit(v.Raw, maxBytes) {
		return errors.New("are larger than 16 KiB")
	}
	keys := 0
	s := v.Scanner()
	err := s.Object(func([]byte) error {
		keys++
		if s.Kind() != jsonscan.String {
			return errHeaderType
		}
		return nil
	})
	if err == nil && keys > maxKeys {
		return errors.New("have more than 64 keys")
	}
	return err
}

// DelayMicros converts a number of milliseconds. It rounds up, so that nothing is delivered early, and
// clamps to about a thousand years in each direction, so that no time overflows.
func DelayMicros(v jsonscan.Value) (micros int64, ok bool) {
	const limit = 1 << 55
	if v.Kind != jsonscan.Number {
		return 0, false
	}
	ms, _ := strconv.ParseFloat(string(v.Raw), 64) //nolint:errcheck // a number out of range gives an infinity, which is clamped
	return int64(math.Ceil(min(max(ms*1000, -limit), limit))), true
}

// ReadOption stores the member priority or ttlSeconds. The broker checks the ranges, because only it knows whether
// the queue ignores priorities. What is no whole number therefore becomes a value that is out of range.
func ReadOption(key string, v jsonscan.Value, into *produce.MessageOptions) {
	if v.Kind == jsonscan.Null {
		return
	}
	n, ok := ParseInteger(string(v.Raw))
	if !ok || n != int64(int32(n)) || n == 0 && key == "ttlSeconds" {
		n = -1
	}
	if key == "priority" {
		into.Priority = int32(n)
	} else {
		into.TTLSeconds = int32(n)
	}
}

// ErrNoPriorities refuses a message that would not be delivered as urgently as its sender has asked (FL35).
var ErrNoPriorities = errors.New("must be 0 unless the queue has the option priorities")

// CheckOptions returns ErrNoPriorities if a queue would ignore the priority in the options of a message. Consecutive
// messages for one queue take the state lock only once.
func (p Place) CheckOptions(queue string, options produce.MessageOptions) error {
	r := p.request
	if options.Priority == 0 || r == nil || r.Broker == nil || r.prioritiesOf == queue || !r.Scope().Allows(queue) {
		return nil
	}
	if !r.Broker.Producer.HasPriorities(r.Tenant, queue) {
		return ErrNoPriorities
	}
	r.prioritiesOf = queue
	return nil
}

// AppendHeaders appends headers, originalId and originalTransactionId if a message has them (A1, S6).
func AppendHeaders(dst, stored []byte) []byte {
	if stored == nil {
		return dst
	}
	own, origin := header.SplitOrigin(stored)
	if own != nil {
		dst = AppendRaw(dst, "headers", own)
	}
	if !origin.ID.IsZero() {
		dst = AppendText(dst, "originalId", origin.ID.String())
	}
	if origin.TxnID != nil {
		dst = AppendText(dst, "originalTransactionId", string(origin.TxnID))
	}
	return dst
}

// AppendOptions appends priority and expiresAt if a message has them (FL40, FL42). createdAt is in wall time.
func AppendOptions(dst []byte, m *segment.Message, createdAt int64) []byte {
	dst = AppendPriority(dst, m.Priority)
	if m.TTLSeconds != 0 {
		dst = AppendTime(dst, "expiresAt", createdAt+int64(m.TTLSeconds)*state.Second, wire.LayoutMicros)
	}
	return dst
}

// AppendPriority appends a priority above 0.
func AppendPriority(dst []byte, priority uint8) []byte {
	if priority == 0 {
		return dst
	}
	return AppendInt(dst, "priority", int64(priority))
}

// ErrErrorWithoutStatus refuses an ack that reports an error, but would complete its message by default.
var ErrErrorWithoutStatus = errors.New(`an ack with an error needs a status, such as "failed"`)

// ReportsError reports whether the member error of an ack, as JSON, says that something went wrong.
func ReportsError(raw []byte) bool {
	switch string(raw) {
	case "", "null", "false", `""`:
		return false
	}
	return true
}

// NotAPreset is what is wrong with a preset for which IsJobsPreset is false.
const NotAPreset = `must be "jobs"`

// IsJobsPreset reports whether the member preset of a message asks for a job queue (P10).
func IsJobsPreset(v jsonscan.Value) bool {
	text, err := v.Text()
	return err == nil && string(text) == state.PresetJobs
}
