package timer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Fired is the result of firing a timer ahead of its time.
type Fired struct {
	TxnID     []byte
	MessageID queend.ID
	Duplicate bool  // the partition's window had TxnID, so no message was stored (T8)
	Next      int64 // the next slot of a recurring timer, in wall time; 0 if the timer has ended
}

// errChanged means that a timer has changed since it was read.
var errChanged = errors.New("the timer has changed")

// FireNow pushes the message of a timer at once (T31). A recurring timer keeps its next slot. If the
// message cannot be stored now, the call is refused and the timer stays as it is. It may run within a commit batch.
func (svc *Service) FireNow(ctx context.Context, tenant queend.ID, queue, key string) (Fired, error) {
	for ctx.Err() == nil {
		t, err := svc.readToFire(ctx, tenant, queue, key)
		if err != nil {
			return Fired{}, err
		}
		if t == nil {
			text := fmt.Sprintf("timer %q of queue %q is not pending; it may have fired", key, queue)
			return Fired{}, cmp.Or(svc.engine.AwaitAll(ctx), error(engine.Refuse(engine.CodeNotFound, text)))
		}
		if fired, err := svc.fireEarly(ctx, t); !errors.Is(err, errChanged) {
			return fired, err
		}
	}
	return Fired{}, engine.ErrDeadline
}

// readToFire is read, which within a commit batch takes only a small body that is still in memory.
func (svc *Service) readToFire(ctx context.Context, tenant queend.ID, queue, key string) (t *stored, err error) {
	if engine.MayWait(ctx) == nil {
		return svc.read(tenant, queue, key)
	}
	svc.engine.Locked(func() {
		timer, found := svc.find(tenant, queue, key)
		if !found {
			return
		}
		p := svc.state.Partitions.Get(timer.Body.Partition)
		if p == nil || !p.InTail(timer.Body.Offset) || timer.BodyBytes > engine.BatchPayloadBytes {
			err = engine.ErrMustWait
			return
		}
		t = &stored{Timer: timer}
		t.body, err = state.DecodeTimerBody(new(p.Tail.Message(timer.Body.Offset)))
	})
	if err != nil { // read also reports a damaged body
		return nil, engine.ErrMustWait
	}
	return t, nil
}

func (svc *Service) fireEarly(ctx context.Context, t *stored) (Fired, error) {
	release, err := svc.engine.Admission.Admit(ctx, t.BodyBytes)
	if err != nil {
		return Fired{}, err
	}
	defer release()
	var f firing
	due := svc.state.Clock.DeliverAt(&t.Timer)
	svc.useNewestKey(t)
	svc.prepare(&f, t, due)
	if t.err != nil {
		return Fired{}, t.err
	}
	fired := Fired{MessageID: t.body.ID}
	if t.body.Cron != "" {
		// This is no slot's transaction id, so deduplication drops neither this message nor a slot's.
		f.item.TxnID = fmt.Appendf(nil, "%s@now-%s", t.body.TxnID, t.body.ID)
		f.recurs, f.idle, f.next, fired.Next = true, false, due, due
	}
	fired.TxnID = bytes.Clone(f.item.TxnID)
	envelopes := svc.producer.EncryptAhead(engine.Request, t.Tenant, slices.Values([]*produce.PushItem{&f.item}))
	var refused error
	lookup := svc.store.NewLocalLookup()
	err = svc.engine.Plan(func() (ready bool) {
		if refused = svc.checkEarlyFiring(t); refused != nil {
			return true
		}
		duplicates := svc.counters.Duplicates
		ready, refused = svc.planStep([]*firing{&f}, lookup, envelopes)
		fired.Duplicate, refused = svc.counters.Duplicates > duplicates, asRefusal(refused)
		return ready
	}, engine.UnlessInBatch(ctx, lookup.Load))
	lookup.Release()
	if f.waits && refused == nil {
		refused = engine.Refuse(engine.CodeConflict,
			"the timer is due now, but waits for the unfinished job with its id")
	}
	if err = cmp.Or(err, refused); err != nil {
		return Fired{}, err
	}
	return fired, svc.engine.AwaitAll(ctx)
}

// checkEarlyFiring names what holds all timers back (T19). The caller holds the lock.
func (svc *Service) checkEarlyFiring(t *stored) error {
	switch {
	case !svc.unchanged(t):
		return errChanged
	case svc.state.Switches.NoFiring:
		return engine.Reject(engine.CodeTimersDisabled, "timers_fire_disabled", "an operator has switched the firing of timers off")
	case svc.state.Held():
		return engine.Refuse(engine.CodeMaintenance, `no timer fires after a restore until "queend maintenance -release"`)
	case svc.state.Maintenance:
		return engine.Refuse(engine.CodeMaintenance, "no timer fires during push maintenance")
	case svc.engine.Memory.Level() == engine.MemoryExhausted:
		return svc.engine.Memory.Refusal(t.Space)
	}
	return svc.engine.Disk.Refusal()
}

// asRefusal converts the refusal of a step, if there is one, for a client.
func asRefusal(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errQueueFull):
		return engine.Refuse(engine.CodeQueueFull, "the queue is at maxMessages or maxBytes; the timer stays pending")
	}
	return engine.Refuse(engine.CodeConflict, "the timer stays pending, because its message cannot be stored: "+err.Error())
}
