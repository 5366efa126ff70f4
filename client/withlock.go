package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// WithLock runs work while it holds a permit, which it renews and then releases. It does not wait: if no permit
// is free, the error matches [ErrLockHeld]. l.Owner gets a random suffix of 27 bytes, so that two calls with the
// same one exclude each other too.
//
// The Guard of the permit stays valid through the renewals. If the permit is lost or cannot be renewed in time, the
// context of work ends with a cause that matches [ErrPermitLost], and so does the error of WithLock.
func (c *Client) WithLock(ctx context.Context, l Lock, work func(context.Context, Permit) error) (err error) {
	l.Owner = cmp.Or(l.Owner, "go") + ":" + rand.Text()
	k := &keptPermit{client: c, ttl: time.Duration(ttlSeconds(l.TTL)) * time.Second}
	k.expiry = time.Now().Add(k.ttl)
	if k.permit, err = c.AcquireLock(ctx, l); err != nil {
		return err
	}
	if k.permit.Already || time.Until(k.expiry) < k.ttl/2 { // it may end soon, or have ended
		if err := k.renew(ctx, time.Now().Add(k.ttl)); err != nil {
			return err
		}
	}
	permit := k.permit
	permit.kept = k

	working, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	keeping, stop := context.WithCancel(context.WithoutCancel(ctx))
	lost := make(chan error, 1)
	go func() { lost <- k.keep(keeping, lose) }()
	defer func() {
		stop()
		loss := <-lost
		if loss == nil {
			loss = k.release(context.WithoutCancel(ctx))
		}
		if loss != nil {
			err = errors.Join(loss, err)
		}
	}()
	return work(working, permit)
}

// keptPermit is the permit of one call of WithLock.
type keptPermit struct {
	client *Client
	ttl    time.Duration
	expiry time.Time // on the local clock, counted from the time at which the request was sent

	// A renewal makes the earlier token worthless. It therefore holds mu for writing, and each request with the
	// guard holds it for reading.
	mu     sync.RWMutex
	permit Permit
}

// keep renews the permit until ctx ends. It passes a loss to lose as soon as it is due, and returns it.
func (k *keptPermit) keep(ctx context.Context, lose func(error)) error {
	// A request with the guard may hold a renewal up beyond the expiry.
	expired := time.AfterFunc(time.Until(k.expiry), func() { lose(errNotRenewed) })
	defer expired.Stop()
	for k.client.sleep(ctx, time.Until(k.expiry)-k.ttl*2/3) {
		// The release needs the new token, so the end of ctx does not interrupt this.
		if err := k.renew(context.WithoutCancel(ctx), k.expiry); err != nil {
			lose(err)
			return err
		}
		if !expired.Reset(time.Until(k.expiry)) {
			return errNotRenewed
		}
	}
	if !expired.Stop() {
		return errNotRenewed
	}
	return nil
}

var errNotRenewed = fmt.Errorf("%w: it could not be renewed in time", ErrPermitLost)

// renew tries until deadline. It keeps mu between attempts, because one whose response is lost changes the token.
func (k *keptPermit) renew(ctx context.Context, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	k.mu.Lock()
	defer k.mu.Unlock()
	for failures := 1; ; failures++ {
		sent := time.Now()
		renewed, err := k.client.RenewLock(ctx, k.permit, k.ttl)
		switch {
		case err == nil:
			k.permit, k.expiry = renewed, sent.Add(k.ttl)
			return nil
		case errors.Is(err, ErrPermitLost):
			return err
		case !k.client.sleep(ctx, backoff(failures)):
			return fmt.Errorf("%w: %w", errNotRenewed, err)
		}
	}
}

// release frees the permit, and returns an error only if that was lost. Any other failure is a warning, because the
// work has had the permit to its end.
func (k *keptPermit) release(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleGrace)
	defer cancel()
	err := k.client.ReleaseLock(ctx, k.permit)
	if err != nil && !errors.Is(err, ErrPermitLost) {
		k.client.onWarning(fmt.Sprintf("lock %q may stay held until it expires: %v", k.permit.Name, err))
		return nil
	}
	return err
}

// pinGuards gives the guards of kept permits among ops their current tokens, which stay valid until sent is called.
func pinGuards(ops []KVOp) (pinned []KVOp, sent func()) {
	pinned = slices.Clone(ops)
	var guards []*KVOp
	for i := range pinned {
		if pinned[i].guards != nil {
			guards = append(guards, &pinned[i])
		}
	}
	// Taking a lock twice, or several in different orders, could deadlock with their renewals.
	slices.SortFunc(guards, func(a, b *KVOp) int { return cmp.Compare(a.Key, b.Key) })
	var held []*keptPermit
	for _, op := range guards {
		if !slices.Contains(held, op.guards) {
			op.guards.mu.RLock()
			held = append(held, op.guards)
		}
		op.Expect = new(op.guards.permit.Token)
	}
	return pinned, func() {
		for _, k := range held {
			k.mu.RUnlock()
		}
	}
}
