package kv

import (
	"strings"
	"unicode"

	"queend/internal/engine"
)

// LockKind is the kind of an operation. Its value is the name on the wire.
type LockKind string

// The kinds of operations.
const (
	LockAcquire LockKind = "acquire"
	LockRenew   LockKind = "renew"
	LockRelease LockKind = "release"
	LockGet     LockKind = "get"
)

// grants reports whether the operation starts the lifetime of a permit.
func (k LockKind) grants() bool { return k == LockAcquire || k == LockRenew }

// LockOp is one operation. Fields that its kind does not use are ignored.
type LockOp struct {
	Kind       LockKind
	Name       string
	Owner      *string // nil: none
	TTLSeconds int64
	Limit      int64 // how many permits the lock has
	Slot       int64
	Token      int64
}

// LockResult is the result of one operation.
type LockResult struct {
	OK      bool // it has succeeded; for Get, the lock is held
	Already bool // the owner had the permit before (L3)
	Slot    int64
	Token   int64
	Holders []LockHolder // of Get, and of an operation that has failed

	expires int64 // when the granted permit expires, or 0
}

// LockHolder describes a live permit.
type LockHolder struct {
	Slot    int64
	Owner   *string
	Token   int64
	Since   int64 // when it was acquired, in wall time
	Renewed int64 // when its current lifetime began
	Expires int64
}

// Limits of one call.
const (
	MaxLockOps    = 64
	maxSlots      = 1024 // the most permits of one lock
	maxSlotsNamed = 4096
	slotsOfGet    = 1000 // how many slots a Get counts as, towards maxSlotsNamed
	maxNameBytes  = 256  // the longest name of a lock or an owner
)

// InvalidLock returns the rejection of a call that has the wrong shape.
func InvalidLock(reason, format string, args ...any) error {
	return engine.Reject(engine.CodeLocksBadRequest, reason, format, args...)
}

func checkAll(ops []LockOp) error {
	if len(ops) > MaxLockOps {
		return InvalidLock("locks_too_many_ops", "a call may have %d operations", MaxLockOps)
	}
	names, slots := map[string]bool{}, int64(0)
	for i := range ops {
		op := &ops[i]
		if err := op.check(); err != nil {
			return InOperation(i, err)
		}
		if names[op.Name] {
			return InvalidLock("locks_duplicate_in_call", "the lock %q is in two operations", op.Name)
		}
		names[op.Name], slots = true, slots+op.slotsNamed()
	}
	if slots > maxSlotsNamed {
		return InvalidLock("locks_too_many_keys", "a call may name %d slots; acquire counts as its limit, and get as %d", maxSlotsNamed, slotsOfGet)
	}
	return nil
}

func (op *LockOp) slotsNamed() int64 {
	switch op.Kind {
	case LockAcquire:
		return op.Limit
	case LockGet:
		return slotsOfGet
	}
	return 1
}

func (op *LockOp) check() error {
	presentsToken := op.Kind == LockRenew || op.Kind == LockRelease
	switch {
	case op.Kind != LockAcquire && op.Kind != LockGet && !presentsToken:
		return InvalidLock("locks_unknown_op", "op must be acquire, renew, release or get")
	case !isName(op.Name) || strings.Contains(op.Name, "#"):
		return InvalidLock("locks_bad_name", "name must have 1 to %d bytes, without # or a control character",
			maxNameBytes)
	case op.Kind.grants() && op.Owner != nil && !isName(*op.Owner):
		return InvalidLock("locks_bad_owner", "owner must be null, or have 1 to %d bytes without a control character", maxNameBytes)
	case op.Kind.grants() && op.TTLSeconds <= 0:
		return InvalidLock("locks_bad_ttl", "ttlSeconds must be a whole number above 0")
	case op.Kind == LockAcquire && (op.Limit < 1 || op.Limit > maxSlots):
		return InvalidLock("locks_bad_limit", "limit must be a whole number from 1 to %d", maxSlots)
	case presentsToken && op.Token <= 0:
		return InvalidLock("locks_bad_token", "token must be a whole number above 0")
	case presentsToken && (op.Slot < 0 || op.Slot >= maxSlots):
		return InvalidLock("locks_bad_slot", "slot must be a whole number from 0 to %d", maxSlots-1)
	}
	return nil
}

func isName(text string) bool {
	return text != "" && len(text) <= maxNameBytes && !strings.ContainsFunc(text, unicode.IsControl)
}
