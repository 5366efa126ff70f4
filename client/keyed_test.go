package client

import (
	"encoding/json"
	"errors"
	"testing"
	"time"
)

func TestOnlyKeyedCallsThatAreSafeAreRepeated(t *testing.T) {
	r := newRig(t)
	c, ctx := r.proxied, t.Context()
	incr := KVOp{Op: KVIncr, Namespace: "n", Key: "k", Delta: "1", Forever: true}
	r.loseNext("/kv")
	_, err := c.KV(ctx, incr)
	r.is(err, ErrOutcomeUnknown)
	r.loseNext("/transaction")
	_, err = c.Commit(ctx, Transaction{KV: []KVOp{incr}})
	r.is(err, ErrOutcomeUnknown)
	r.loseNext("/kv")
	got, err := c.KV(ctx, KVOp{Op: KVGet, Namespace: "n", Key: "k"})
	r.ok(err)
	r.equal(string(got[0].Value), "2")

	r.loseNext("/locks")
	_, err = c.AcquireLock(ctx, Lock{Name: "anonymous", TTL: time.Hour})
	r.is(err, ErrOutcomeUnknown)
	r.loseNext("/locks")
	p, err := c.AcquireLock(ctx, Lock{Name: "l", Owner: "me", TTL: time.Hour})
	r.ok(err)
	r.loseNext("/locks")
	p, err = c.RenewLock(ctx, p, time.Hour)
	r.ok(err)
	r.loseNext("/locks")
	r.is(c.ReleaseLock(ctx, p), ErrOutcomeUnknown)
	r.is(c.ReleaseLock(ctx, p), ErrPermitLost)

	r.loseNext("/timers")
	_, err = c.ApplyTimers(ctx, TimerOp{Queue: "q", Key: "a/../b?", TransactionID: "t", Payload: []byte("1"), Delay: time.Hour})
	r.ok(err)
	timer, err := c.Timer(ctx, "q", "a/../b?")
	r.ok(err)
	r.equal(string(timer.Payload), "1")
	r.loseNext("/timers")
	_, err = c.ApplyTimers(ctx, TimerOp{Cancel: true, Queue: "q", Key: timer.Key})
	r.is(err, ErrOutcomeUnknown)
	_, err = c.Timer(ctx, "q", timer.Key)
	r.is(err, ErrNotFound)

	// A switch has refused the call for certain, and waiting does not help.
	_, err = c.SetSwitches(ctx, SwitchChange{KV: new(false)})
	r.ok(err)
	_, err = c.KV(ctx, incr)
	r.is(err, ErrUnavailable)
	r.equal(errors.Is(err, ErrOutcomeUnknown), false)
}

func TestRidersCommitOnlyWhileTheGuardHolds(t *testing.T) {
	r := newRig(t)
	c, ctx := r.direct, t.Context()
	p, err := c.AcquireLock(ctx, Lock{Name: "l", Owner: "me", TTL: time.Hour})
	r.ok(err)
	_, err = c.AcquireLock(ctx, Lock{Name: "l", Owner: "other", TTL: time.Hour})
	r.is(err, ErrLockHeld)
	step := Transaction{
		Items:     []Item{{Queue: "q", Payload: []byte("1")}, {Queue: "q", Payload: []byte("2"), DelayMs: 3_600_000}},
		KV:        []KVOp{{Op: KVPut, Namespace: "n", Key: "k", Value: []byte("7"), TTLSeconds: 60}, p.Guard()},
		Timers:    []TimerOp{{Queue: "q", Key: "daily", TransactionID: "t", Payload: []byte("3"), Cron: "@yearly"}},
		Positions: []GroupPosition{{Queue: "q", Group: "g", Offset: new(int64(1))}},
	}
	done, err := c.Commit(ctx, step)
	r.ok(err)
	r.equal([]any{len(done.Messages), string(done.KV[0].Value), done.KV[1].Applied, done.Timers[0].Status}, []any{2, "7", true, "scheduled"})

	positions, err := c.Positions(ctx, "g")
	r.ok(err)
	r.equal(*positions[0].Offset, int64(1))

	renewed, err := c.RenewLock(ctx, p, time.Hour)
	r.ok(err)
	_, inTransaction := c.Commit(ctx, step)
	_, inCall := c.KV(ctx, step.KV...)
	for _, err := range []error{inTransaction, inCall} {
		r.is(err, ErrPrecondition)
		lost, _ := errors.AsType[*PreconditionError](err)
		r.equal([]any{lost.Index, lost.Reason, lost.Version}, []any{1, "version", renewed.Token})
	}

	pushed, err := c.Push(ctx, []Item{{Queue: "q", Payload: []byte("4"), DeliverAt: time.Now().Add(time.Hour)}})
	r.ok(err)
	r.equal([]any{pushed[0].Status, pushed[0].TimerKey}, []any{"scheduled", pushed[0].MessageID})
	queues, err := c.TimerQueues(ctx)
	r.ok(err)
	r.equal(queues[0].Timers, int64(3))

	_, err = c.KV(ctx, KVOp{Op: KVPut, Namespace: "n", Key: "k", Value: json.RawMessage("1")})
	r.equal(err.Error(), "operation 0: give either ttlSeconds or forever:true (400 kv_bad_request)")
	refusal, _ := errors.AsType[*Error](err)
	r.equal(refusal.Reason, "kv_expiry_not_specified")
	_, err = c.KV(ctx, KVOp{Op: KVGet, Namespace: "n", Key: "\xff"})
	r.is(err, ErrBadRequest)
}
