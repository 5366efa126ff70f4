package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestALockOutlastsALostRenewalAndTheEndOfItsContext(t *testing.T) {
	r := newRig(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	lock, declined := Lock{Name: "l", TTL: 3 * time.Second}, errors.New("declined")
	err := r.proxied.WithLock(ctx, lock, func(_ context.Context, p Permit) error {
		r.is(r.direct.WithLock(ctx, lock, nil), ErrLockHeld)
		r.loseNext("/locks")
		cancel()
		for r.requests("/locks") < 3 { // the acquire, the lost renewal and its repetition
			_, err := r.direct.KV(t.Context(), p.Guard())
			r.ok(err)
		}
		return declined
	})
	r.equal(err, declined)
	holders, err := r.direct.LockHolders(t.Context(), "l")
	r.ok(err)
	r.equal(len(holders), 0)
}

func TestALockThatCannotBeRenewedIsLost(t *testing.T) {
	r := newRig(t)
	err := r.direct.WithLock(t.Context(), Lock{Name: "l", TTL: time.Second}, func(ctx context.Context, _ Permit) error {
		r.broker.Kill()
		receive(r, ctx.Done())
		r.is(context.Cause(ctx), ErrPermitLost)
		return nil
	})
	r.is(err, ErrPermitLost)
}

func TestTwoBlocksWithTheSameOwnerDoNotBothRun(t *testing.T) {
	r := newRig(t)
	lock := Lock{Name: "l", Owner: "host", TTL: time.Minute}
	r.ok(r.direct.WithLock(t.Context(), lock, func(ctx context.Context, p Permit) error {
		r.equal(strings.HasPrefix(p.Owner, "host"), true)
		r.is(r.direct.WithLock(ctx, lock, func(context.Context, Permit) error { return nil }), ErrLockHeld)
		return nil
	}))
}
