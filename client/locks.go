package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"queend/api/wire"
)

// LockNamespace is the namespace of the key-value store that holds the permits of locks.
const LockNamespace = "queen-locks"

// ErrLockHeld means that others hold every permit of a lock.
var ErrLockHeld = errors.New("the lock is held")

// ErrPermitLost means that a permit has expired, was released, or has a newer token.
var ErrPermitLost = errors.New("the permit has ended or has another token")

// Lock is a request for a permit of a lock or a semaphore.
type Lock struct {
	Name  string
	Owner string        // names one worker, and makes it safe to repeat the request
	TTL   time.Duration // rounded up to seconds
	Limit int           // the permits of a semaphore; 0 means 1
}

// Permit is one held slot of a lock.
type Permit struct {
	Name  string `json:"name"`
	Slot  int    `json:"slot"`
	Owner string `json:"owner,omitempty"`
	Token int64  `json:"token"` // higher than that of every earlier holder of the slot

	// Already is set by AcquireLock if the owner held the permit before, so that its expiry has not
	// moved. A request that the client had to repeat can cause that too.
	Already bool `json:"already,omitempty"`

	kept *keptPermit // set by WithLock
}

// Guard returns the operation that lets a [Transaction] commit only while p is held.
func (p Permit) Guard() KVOp {
	key := p.Name + "#" + strconv.Itoa(p.Slot)
	return KVOp{Op: KVCheck, Namespace: LockNamespace, Key: key, Expect: &p.Token, Required: true, guards: p.kept}
}

// LockHolder is a live permit with its times.
type LockHolder struct {
	Permit
	Since     string `json:"since"`
	RenewedAt string `json:"renewedAt"`
	ExpiresAt string `json:"expiresAt"`
}

type lockResult struct {
	Permit
	Reason  string // why the operation failed
	Holders []LockHolder
}

// lock carries out op on the permit p.
func (c *Client) lock(ctx context.Context, repeatable bool, p Permit, op wire.LockOperation) (lockResult, error) {
	if err := checkUTF8(p.Name, p.Owner); err != nil {
		return lockResult{}, err
	}
	op.Name, op.Owner, op.Slot, op.Token = p.Name, p.Owner, &p.Slot, &p.Token
	results, err := operate[lockResult](ctx, c, repeatable, "locks", []wire.LockOperation{op})
	if err != nil {
		return lockResult{}, err
	}
	switch res := results[0]; {
	case res.Reason == "":
		return res, nil
	case res.Reason == "lost":
		return lockResult{}, ErrPermitLost
	case len(res.Holders) == 1 && res.Holders[0].Owner != "":
		return lockResult{}, fmt.Errorf("%w by %q", ErrLockHeld, res.Holders[0].Owner)
	}
	return lockResult{}, ErrLockHeld
}

// ttlSeconds leaves a missing lifetime for the broker to reject.
func ttlSeconds(ttl time.Duration) int {
	if ttl <= 0 {
		return 0
	}
	return wholeSeconds(ttl)
}

// AcquireLock takes a permit, or returns the one that l.Owner holds already. It does not wait:
// if none is free, the error matches [ErrLockHeld].
func (c *Client) AcquireLock(ctx context.Context, l Lock) (Permit, error) {
	op := wire.LockOperation{Op: "acquire", TTLSeconds: ttlSeconds(l.TTL), Limit: l.Limit}
	res, err := c.lock(ctx, l.Owner != "", Permit{Name: l.Name, Owner: l.Owner}, op)
	return res.Permit, err
}

// RenewLock makes a permit last for ttl from now, and returns it with a new token. The old
// token is then worthless. If the permit has ended, the error is [ErrPermitLost].
func (c *Client) RenewLock(ctx context.Context, p Permit, ttl time.Duration) (Permit, error) {
	// The broker recognizes a repetition, whose token is outdated, by its owner (L5).
	res, err := c.lock(ctx, p.Owner != "", p, wire.LockOperation{Op: "renew", TTLSeconds: ttlSeconds(ttl)})
	if err != nil {
		return Permit{}, err
	}
	p.Token, p.Already = res.Token, false
	return p, nil
}

// ReleaseLock frees a permit. If it has ended, the error is [ErrPermitLost].
func (c *Client) ReleaseLock(ctx context.Context, p Permit) error {
	_, err := c.lock(ctx, false, p, wire.LockOperation{Op: "release"})
	return err
}

// LockHolders lists the live permits of a lock.
func (c *Client) LockHolders(ctx context.Context, name string) ([]LockHolder, error) {
	res, err := c.lock(ctx, true, Permit{Name: name}, wire.LockOperation{Op: "get"})
	for i := range res.Holders {
		res.Holders[i].Name = name
	}
	return res.Holders, err
}
