package timer

import (
	"bytes"
	"cmp"
	"errors"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// DeadLetterGroup is the group of the dead letters that timers become (T16).
const DeadLetterGroup = deadletter.TimerGroup

// firing is a due timer, and the message that it pushes.
type firing struct {
	*stored
	item   produce.PushItem
	recurs bool
	next   int64      // the next slot of a recurring timer
	waits  bool       // its last plan has found the job that it follows unfinished
	run    *state.Run // whose job that plan has pushed, at pushed
	pushed state.Address
	idle   bool // the timer moves to next without pushing a message; see slots.current
}

// prepare does the work that needs no lock. A recurring timer fires for the latest slot until now, and
// skips those before it.
func (svc *Service) prepare(f *firing, t *stored, wallNow int64) {
	f.stored = t
	if t.err != nil {
		return
	}
	b := &t.body
	f.item = produce.PushItem{
		Queue: t.Space, Partition: b.Partition, TxnID: b.TxnID, TraceID: b.TraceID, Headers: b.Headers,
		Payload: PayloadOf(b), Options: produce.OptionsOf(&b.Message),
	}
	produce.SetID(&f.item, b.ID)
	produce.MarkFired(&f.item, b.Follows && b.Cron == "")
	if t.Wakes {
		produce.MarkWoken(&f.item)
	}
	if b.Encrypted {
		produce.MarkEncrypted(&f.item, true)
		produce.MarkConfidential(&f.item)
	}
	if b.Cron == "" {
		return
	}
	var r *recurrence
	if r, t.err = parseRecurrence(b.Cron, b.Zone); t.err == nil {
		all := svc.slotsOf(r, t.Created)
		slot, fires := all.current(t.Due, wallNow)
		f.item.TxnID = queend.SlotTxn(b.TxnID, slot)
		f.next, f.recurs = all.after(wallNow)
		f.idle = !fires && f.recurs
	}
}

// PayloadOf returns the payload that a timer pushes, which may be encrypted.
func PayloadOf(b *state.TimerBody) []byte {
	if b.Encrypted {
		return b.Payload
	}
	return asJSON(b.Payload)
}

// useNewestKey encrypts a payload again while keys are being rotated. A recurring timer would otherwise
// write messages with its old key forever. A payload that no key decrypts stays as it is.
func (svc *Service) useNewestKey(t *stored) {
	if t.err != nil || !t.body.Encrypted || len(svc.engine.Config.OldEncryptionKeys) == 0 {
		return
	}
	if payload, decrypted := svc.engine.Keys.Decrypt(t.body.Payload); decrypted {
		t.body.Payload, t.err = svc.engine.Keys.Encrypt(payload)
	}
}

// stepLength returns how many firings make the next step. One push plan has one tenant and producer,
// and one queue is full or not as a whole. A timer whose body is unknown is a step of its own.
func stepLength(firings []firing) (n int) {
	first, size := &firings[0], firings[0].BodyBytes
	for n = 1; n < len(firings) && first.err == nil; n++ {
		f := &firings[n]
		sameProducer := f.body.HasProducer == first.body.HasProducer && bytes.Equal(f.body.Producer, first.body.Producer)
		if size += f.BodyBytes; size > stepBytes || f.err != nil || f.Queue() != first.Queue() || !sameProducer {
			break
		}
	}
	return n
}

// errQueueFull is the only temporary refusal of a step. Any other one is permanent (T15).
var errQueueFull = errors.New("the queue is full")

// errRepeat splits a step in which two timers have the same partition and transaction id. A push plan
// stores only one of such items, but between timers only the queue's window decides that (T8).
var errRepeat = errors.New("two timers of a step have the same transaction id")

// fireStep fires timers in one record. If that is refused, it tries each half, so that only the
// timers that cause the refusal fail.
func (svc *Service) fireStep(step []firing) {
	err := step[0].err
	if err == nil {
		err = svc.push(step)
	}
	switch {
	case err == nil:
	case len(step) > 1:
		svc.fireStep(step[:len(step)/2])
		svc.fireStep(step[len(step)/2:])
	case err != errQueueFull:
		svc.fail(&step[0], err)
	}
}

// push commits the messages of a step and the ends of its timers in one record (T6). It leaves out the
// timers that have changed since they were read (T12).
func (svc *Service) push(step []firing) (refused error) {
	envelopes := svc.producer.EncryptAhead(engine.TaskTimers, step[0].Tenant, func(yield func(*produce.PushItem) bool) {
		for i := range step {
			if !yield(&step[i].item) {
				return
			}
		}
	})
	err := svc.store.NewLocalLookup().For(engine.TaskTimers).Plan(func(lookup *store.IDLookup) (ready bool) {
		if _, full := svc.full[step[0].Queue()]; full || svc.heldBack() {
			return true
		}
		var current []*firing
		for i := range step {
			if svc.unchanged(step[i].stored) {
				current = append(current, &step[i])
			}
		}
		if len(current) == 0 {
			return true
		}
		ready, refused = svc.planStep(current, lookup, envelopes)
		return ready
	})
	return cmp.Or(err, refused)
}

// planStep commits a step, unless it is refused or the lookup must load first. The caller holds the
// lock.
func (svc *Service) planStep(step []*firing, lookup *store.IDLookup, envelopes produce.Envelopes) (ready bool, refused error) {
	if hasTwins(step) {
		return true, errRepeat
	}
	rec := svc.engine.Begin()
	p := svc.producer.NewPushPlan(rec, lookup, step[0].Tenant, producerOf(&step[0].body))
	p.Size, p.Envelopes, ready = len(step), envelopes, true
	fired, duplicates := 0, 0
	for _, f := range step {
		f.run, f.waits = nil, false
		if svc.isOrphan(f) {
			continue
		}
		out, isRepeat, ok := svc.add(p, f)
		switch f.waits = out.Status == produce.PushScheduled; {
		case !ok:
			ready = false
		case out.Status == produce.PushFailed:
			return true, errors.New(out.Error)
		case isRepeat:
			return true, errRepeat
		case out.Status == produce.PushDuplicate:
			duplicates++
		case !f.waits:
			fired++
			svc.carryCancels(rec, f, func() state.Address { return p.AddressOf(&f.item, &out) })
			if run, found := svc.runOf(f); found {
				f.run, f.pushed = new(run), p.AddressOf(&f.item, &out)
			}
		}
	}
	if !ready {
		return false, nil
	}
	err := p.CheckRoom()
	if err == nil {
		err = p.CheckMemoryReserve()
	}
	if err != nil {
		if p.NeverFits() {
			return true, err
		}
		if len(step) == 1 { // in this hold of the lock, so that BacklogChanging misses no ack
			svc.full[step[0].Queue()] = hold{step[0].Body, rec.Timestamp + holdTime}
		}
		return true, errQueueFull
	}
	for _, f := range step {
		if f.waits {
			svc.postpone(rec, f.Timer)
		} else if f.run == nil {
			svc.end(rec, f)
		}
	}
	p.Finish()
	svc.resume(rec, step)
	svc.engine.Commit(rec)
	svc.producer.Capacity.MakeRoom()
	svc.producer.CountFired(fired)
	svc.counters.Fired += uint64(fired)
	svc.counters.Duplicates += uint64(duplicates)
	return true, nil
}

func producerOf(b *state.TimerBody) *string {
	if !b.HasProducer {
		return nil
	}
	return new(string(b.Producer))
}

// end adds the event that removes a timer, or moves a recurring one to its next slot. Its body moves
// too, so that it does not keep an old partition in use.
func (svc *Service) end(rec *state.Record, f *firing) {
	if !f.recurs {
		rec.Add(&state.TimerGone{Key: f.Key})
		return
	}
	body := f.body
	body.ID = svc.engine.MintID(rec.Timestamp)
	engine.AddTimer(svc.engine, rec, state.Timer{Key: f.Key, Due: f.next, Named: true, Created: f.Created}, &body)
}

// maxErrorBytes bounds the last error of a timer, which stays in memory.
const maxErrorBytes = 300

// fail counts an attempt, and after the last one files a dead letter (T15, T16). A timer whose body is
// unknown stays pending instead, because a dead letter without its payload could not be replayed. So does a run,
// which would lose its journal.
func (svc *Service) fail(f *firing, cause error) {
	svc.engine.LockedFor(engine.TaskTimers, func() {
		if !svc.unchanged(f.stored) || svc.heldBack() {
			return
		}
		svc.counters.FailedAttempts++
		t := f.Timer
		t.Attempts++
		t.LastError = strings.ToValidUTF8(cause.Error()[:min(len(cause.Error()), maxErrorBytes)], "")
		_, isRun := svc.state.RunOfTimer(t.Key)
		if t.Attempts >= svc.engine.Config.TimersMaxAttempts && f.err == nil && !isRun {
			svc.fileDeadLetter(f, deadletter.Failure{At: queend.NoOffset, Text: t.LastError, Retries: t.Attempts, Attempts: t.Attempts})
			return
		}
		rec := svc.engine.Begin()
		t.RetryAt = rec.Timestamp + backoff(t.Attempts)
		if t.Named {
			t.RetryAt += svc.state.Clock.Offset()
		}
		rec.Add(&state.TimerSet{Timer: t})
		svc.engine.Commit(rec)
	})
}

// backoff returns the time between a failed attempt, counted from 1, and the next.
func backoff(attempt int64) int64 { return min(state.Second<<min(attempt-1, 6), state.Minute) }

// fileDeadLetter ends a firing with a dead letter. The caller holds the lock.
func (svc *Service) fileDeadLetter(f *firing, failure deadletter.Failure) {
	p := svc.producer.EnsurePartition(f.Tenant, &f.item)
	m := f.body.Message
	m.Offset, m.TxnID, m.Payload = queend.NoOffset, f.item.TxnID, f.item.Payload
	if !m.Encrypted {
		// Without a key the payload stays as the timer has stored it.
		if payload, encrypted, reason := svc.producer.Protect(p.Queue.Options.EncryptionEnabled, m.Payload, nil); reason == "" {
			m.Payload, m.Encrypted = payload, encrypted
		}
	}
	rec := svc.engine.Begin()
	svc.deadLetters.FileTimer(rec, p, &deadletter.Entry{Failure: failure, Message: m})
	svc.end(rec, f)
	svc.engine.Commit(rec)
	svc.counters.DeadLetters++
}
