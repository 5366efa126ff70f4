package lock

import (
	"strings"
	"unicode"

	"queend/internal/engine"
	"queend/internal/kv"
)

// Kind is the kind of an operation. Its value is the name on the wire.
type Kind string

// The kinds of operations.
const (
	Acquire Kind = "acquire"
	Renew   Kind = "renew"
	Release Kind = "release"
	Get     Kind = "get"
)

// grants reports whether the operation starts the lifetime of a permit.
func (k Kind) grants() bool { return k == Acquire || k == Renew }

// Op is one operation. Fields that its kind does not use are ignored.
type Op struct {
	Kind       Kind
	Name       string
	Owner      *string // nil: none
	TTLSeconds int64
	Limit      int64 // how many permits the lock has
	Slot       int64
	Token      int64
}

// Result is the result of one operation.
type Result struct {
	OK      bool // it has succeeded; for Get, the lock is held
	Already bool // the owner had the permit before (L3)
	Slot    int64
	Token   int64
	Holders []Holder // of Get, and of an operation that has failed

	expires int64 // when the granted permit expires, or 0
}

// Holder describes a live permit.
type Holder struct {
	Slot    int64
	Owner   *string
	Token   int64
	Since   int64 // when it was acquired, in wall time
	Renewed int64 // when its current lifetime began
	Expires int64
}

// Limits of one call.
const (
	MaxOps        = 64
	maxSlots      = 1024 // the most permits of one lock
	maxSlotsNamed = 4096
	slotsOfGet    = 1000 // how many slots a Get counts as, towards maxSlotsNamed
	maxNameBytes  = 256  // the longest name of a lock or an owner
)

// Invalid returns the rejection of a call that has the wrong shape.
func Invalid(reason, format string, args ...any) error {
	return engine.Reject(engine.CodeLocksBadRequest, reason, format, args...)
}

func checkAll(ops []Op) error {
	if len(ops) > MaxOps {
		return Invalid("locks_too_many_ops", "a call may have %d operations", MaxOps)
	}
	names, slots := map[string]bool{}, int64(0)
	for i := range ops {
		op := &ops[i]
		if err := op.check(); err != nil {
			return kv.InOperation(i, err)
		}
		if names[op.Name] {
			return Invalid("locks_duplicate_in_call", "the lock %q is in two operations", op.Name)
		}
		names[op.Name], slots = true, slots+op.slotsNamed()
	}
	if slots > maxSlotsNamed {
		return Invalid("locks_too_many_keys", "a call may name %d slots; acquire counts as its limit, and get as %d", maxSlotsNamed, slotsOfGet)
	}
	return nil
}

func (op *Op) slotsNamed() int64 {
	switch op.Kind {
	case Acquire:
		return op.Limit
	case Get:
		return slotsOfGet
	}
	return 1
}

func (op *Op) check() error {
	presentsToken := op.Kind == Renew || op.Kind == Release
	switch {
	case op.Kind != Acquire && op.Kind != Get && !presentsToken:
		return Invalid("locks_unknown_op", "op must be acquire, renew, release or get")
	case !isName(op.Name) || strings.Contains(op.Name, "#"):
		return Invalid("locks_bad_name", "name must have 1 to %d bytes, without # or a control character", maxNameBytes)
	case op.Kind.grants() && op.Owner != nil && !isName(*op.Owner):
		return Invalid("locks_bad_owner", "owner must be null, or have 1 to %d bytes without a control character", maxNameBytes)
	case op.Kind.grants() && op.TTLSeconds <= 0:
		return Invalid("locks_bad_ttl", "ttlSeconds must be a whole number above 0")
	case op.Kind == Acquire && (op.Limit < 1 || op.Limit > maxSlots):
		return Invalid("locks_bad_limit", "limit must be a whole number from 1 to %d", maxSlots)
	case presentsToken && op.Token <= 0:
		return Invalid("locks_bad_token", "token must be a whole number above 0")
	case presentsToken && (op.Slot < 0 || op.Slot >= maxSlots):
		return Invalid("locks_bad_slot", "slot must be a whole number from 0 to %d", maxSlots-1)
	}
	return nil
}

func isName(text string) bool {
	return text != "" && len(text) <= maxNameBytes && !strings.ContainsFunc(text, unicode.IsControl)
}
