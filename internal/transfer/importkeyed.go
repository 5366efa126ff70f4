package transfer

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"queend/client"
	"queend/internal/cli/remote"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/internal/timer/crontab"
)

// keyedImport is the part of an importer that deals with timers and with the key-value store.
type keyedImport struct {
	rows   keyedBatch[client.KVOp]
	timers keyedBatch[dueTimer]

	lastDue  time.Time     // of the last timer that was sent
	lastLate time.Duration // the most by which that timer will be late

	scheduled, knownTimers, missedSlots int
	keys, knownKeys, expiredKeys        int
}

// dueTimer is a timer whose delay is computed when it is sent.
type dueTimer struct {
	op  client.TimerOp
	due time.Time
}

// keyedBatch collects the operations of one request.
type keyedBatch[Op any] struct {
	ops       []Op
	locations []string
	bytes     int
}

// KeyedOps is the broker's default for the most operations in one call.
const KeyedOps = 256

// add adds an operation, and reports whether the batch is full.
func (b *keyedBatch[Op]) add(op Op, location string, size int) (full bool) {
	b.ops, b.locations, b.bytes = append(b.ops, op), append(b.locations, location), b.bytes+size
	return len(b.ops) >= KeyedOps || b.bytes >= remote.MaxPushBytes
}

// flush sends the operations and empties the batch.
func (b *keyedBatch[Op]) flush(send func([]Op) error) error {
	ops, locations := b.ops, b.locations
	*b = keyedBatch[Op]{}
	return sendHalving(ops, locations, send)
}

// sendHalving sends operations, and sends them again in halves if the broker refuses the call,
// which then changes nothing. That fits them to its limits, and finds the line that is at fault.
func sendHalving[Op any](ops []Op, locations []string, send func([]Op) error) error {
	if len(ops) == 0 {
		return nil
	}
	err := send(ops)
	if half := len(ops) / 2; half > 0 && (errors.Is(err, client.ErrBadRequest) || errors.Is(err, client.ErrForbidden) || errors.Is(err, client.ErrTooLarge)) {
		if err = sendHalving(ops[:half], locations[:half], send); err == nil {
			err = sendHalving(ops[half:], locations[half:], send)
		}
	}
	if err != nil {
		return located(locations[0], err)
	}
	return nil
}

// addRow adds a row of the key-value store to its batch, unless it has expired.
func (m *importer) addRow(v *exportLine, size int) error {
	op := client.KVOp{Op: client.KVPutIfAbsent, Namespace: v.Namespace, Key: v.Key, Value: v.Value, Forever: v.Forever}
	switch expires, err := timeOfMember("expiresAt", v.ExpiresAt); {
	case v.Forever == (v.ExpiresAt != ""):
		return errors.New(`a key needs either "expiresAt" or "forever":true`)
	case v.Forever:
	case err != nil:
		return err
	case time.Until(expires) <= 0:
		m.expiredKeys++
		return nil
	default:
		op.TTLSeconds = secondsUntil(expires)
	}
	if timer.TooDeep(op.Value) {
		return m.storeDeepRow(&op)
	}
	if m.rows.add(op, m.location, size) {
		return m.flush()
	}
	return nil
}

// storeDeepRow uses the route of a single key, whose body leaves a value two more levels than a batch.
func (m *importer) storeDeepRow(op *client.KVOp) error {
	body := map[string]any{"value": op.Value, "expect": 0, "forever": op.Forever}
	if !op.Forever {
		body["ttlSeconds"] = op.TTLSeconds
	}
	ctx, cancel := m.Context(0)
	defer cancel()
	reply, err := m.Call(ctx, http.MethodPut, client.Path("api", "v1", "kv", op.Namespace, op.Key), nil, body)
	if err != nil {
		return err
	}
	var result client.KVResult
	if err := json.Unmarshal(reply, &result); err != nil {
		return err
	}
	m.countRow(&result)
	return nil
}

func (m *importer) countRow(result *client.KVResult) {
	if result.Applied {
		m.keys++
	} else {
		m.knownKeys++
	}
}

// secondsUntil returns the lifetime of what expires at a time, but at least 1. It rounds up, so that nothing
// expires early, and uses no Duration, which cannot reach the year 9999.
func secondsUntil(expires time.Time) int64 {
	return max((expires.UnixMicro()-time.Now().UnixMicro()+999_999)/1_000_000, 1)
}

func timeOfMember(member, text string) (time.Time, error) {
	if micros, ok := consume.ParseTime(text); ok {
		return time.UnixMicro(micros), nil
	}
	return time.Time{}, fmt.Errorf("%s: %q is not a time with its zone, such as 2026-01-31T09:30:00Z", member, text)
}

func (m *importer) storeRows(ops []client.KVOp) error {
	results, err := m.SendKV(ops)
	for i := range results {
		m.countRow(&results[i])
	}
	return err
}

// addTimer adds a timer to its batch. A recurring timer is sent by itself.
func (m *importer) addTimer(v *exportLine, size int) error {
	t, err := timerOfLine(v)
	if err != nil {
		return err
	}
	if known, err := m.knowsTimer(&t); err != nil {
		return err
	} else if known {
		m.knownTimers++
		return nil
	}
	t.op.Payload = m.withinDepth(t.op.Payload)
	if v.Cron != "" {
		return m.scheduleRecurring(t)
	}
	if m.timers.add(t, m.location, size) {
		return m.flush()
	}
	return nil
}

func timerOfLine(v *exportLine) (t dueTimer, err error) {
	t.op = client.TimerOp{
		Queue: v.Queue, Key: v.Key, Partition: v.Partition, TransactionID: v.TransactionID, Payload: v.Payload,
		Encrypted: v.Encrypted, Cron: v.Cron, TimeZone: v.TimeZone, Priority: v.Priority, TTLSeconds: v.TTLSeconds,
		Follow: v.Follow,
	}
	if t.due, err = timeOfMember("deliverAt", v.DeliverAt); err != nil {
		return t, err
	}
	if (v.Payload == nil) == (v.Base64 == nil) {
		return t, errors.New(`a timer needs either "payload" or "payloadBase64"`)
	} else if v.Base64 != nil {
		if t.op.Payload, err = base64.StdEncoding.DecodeString(*v.Base64); err != nil {
			return t, fmt.Errorf("payloadBase64: %w", err)
		}
	}
	if len(v.Headers) > 0 {
		err = json.Unmarshal(v.Headers, &t.op.Headers)
	}
	return t, err
}

// scheduleTimers sends timers that fire once. A due time of whole milliseconds was named by a user, and
// stays an instant. Any other is the end of a delay, and stays a delay.
//
// A request makes its delays late by the time that it needs to arrive, and those of a faster request
// could overtake them. Timers that are that close are postponed, which keeps their order.
func (m *importer) scheduleTimers(timers []dueTimer) error {
	from := time.Now()
	if gap := timers[0].due.Sub(m.lastDue); gap >= 0 && gap < m.lastLate {
		from = from.Add(gap - m.lastLate)
	}
	ops := make([]client.TimerOp, len(timers))
	for i, t := range timers {
		ops[i] = t.op
		if state.LooksNamed(t.due.UnixMicro()) {
			ops[i].At = t.due
		} else {
			ops[i].Delay = t.due.Sub(from.Truncate(time.Microsecond))
		}
	}
	results, err := m.SendTimers(ops...)
	m.scheduled += len(results)
	if err == nil {
		m.lastDue, m.lastLate = timers[len(timers)-1].due, time.Since(from)
	}
	return err
}

// scheduleRecurring keeps a start that was postponed. A timer starts at the first slot after an
// instant, so the instant is a minute before the slot that is due.
func (m *importer) scheduleRecurring(t dueTimer) error {
	if err := m.flush(); err != nil {
		return err
	}
	exported := t.op.Cron
	if crontab.Ambiguity(exported) != nil { // only a timer that already runs by it can have it (T24)
		t.op.Cron = crontab.Plain(exported)
	}
	t.op.At = t.due.Add(-time.Minute)
	_, err := m.SendTimers(t.op)
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Code == "timer_horizon_exceeded" {
		t.op.At = time.Time{} // a slot may be further away than a delay, as that of a yearly timer is
		_, err = m.SendTimers(t.op)
	}
	if err == nil && t.op.Cron != exported {
		t.op.Cron = exported
		_, err = m.SendTimers(t.op)
	}
	if err != nil {
		return err
	}
	m.scheduled++
	if time.Until(t.due) < 0 {
		m.missedSlots++
	}
	return nil
}

func (m *importer) flushKeyed() error {
	if err := m.rows.flush(m.storeRows); err != nil {
		return err
	}
	return m.timers.flush(m.scheduleTimers)
}
