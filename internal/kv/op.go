package kv

import (
	"cmp"
	"strings"

	"queend/internal/engine"
	"queend/internal/state"
)

// Kind is the kind of an operation. Its value is the name on the wire.
type Kind string

// The kinds of operations.
const (
	Get         Kind = "get"
	GetMany     Kind = "getMany"
	GetPrefix   Kind = "getPrefix"
	Put         Kind = "put"
	PutIfAbsent Kind = "putIfAbsent"
	Delete      Kind = "delete"
	Incr        Kind = "incr"
	Check       Kind = "check"
)

func (k Kind) readsMany() bool { return k == GetMany || k == GetPrefix }

// Reads reports whether the operation has no precondition and changes nothing.
func (k Kind) Reads() bool { return k == Get || k.readsMany() }

// Stores reports whether the operation gives its row a value and an expiry.
func (k Kind) Stores() bool { return k == Put || k == PutIfAbsent || k == Incr }

// Op is one operation. Fields that its kind does not use are ignored.
type Op struct {
	Kind      Kind
	Namespace string
	Key       string   // for GetPrefix, the prefix
	Keys      []string // of GetMany

	After    string // GetPrefix returns only later keys
	Limit    int64  // of GetPrefix; brought into the range from 1 to MaxPage
	KeysOnly bool

	Required   bool   // a failed precondition undoes the whole call
	Value      string // compact JSON
	TTLSeconds int64  // 0: the row does not expire
	Expect     *int64 // the version that the row must have, or 0 for no live row; nil: any

	// If is a further precondition of Put, PutIfAbsent, Delete and Check, which fails with the reason
	// "version". It gets the version of the live row, or 0. It runs under the state lock.
	If func(version int64) bool

	Delta, Min, Max string // of Incr, as JSON numbers; Min and Max may be empty
}

// Result is the result of one operation.
type Result struct {
	OK     bool   // for Get, the row exists; for the other operations on one key, it was applied
	Reason string // why it was not applied
	// Row is the row that was read, written or deleted, or the one that made the operation fail. Its
	// Version is 0 if there is none. Its Value is empty only then, or for a Check that has passed.
	Row state.Row

	Page             // of GetMany and GetPrefix
	Missing []string // of GetMany
}

// The values of Result.Reason.
const (
	reasonExists  = "exists"
	reasonAbsent  = "absent"
	reasonVersion = "version"
	reasonLimit   = "limit"
	reasonType    = "type"
)

// Limits that are not settings.
const (
	MaxKeyBytes = 512
	MaxPage     = 1000    // rows
	readBudget  = 4 << 20 // bytes of values that one call reads (K22)

	maxOpsInTransaction  = 64
	maxKeysInTransaction = 256
)

// Invalid returns the rejection of a call that has the wrong shape.
func Invalid(reason, format string, args ...any) error {
	return engine.Reject(engine.CodeKVBadRequest, reason, format, args...)
}

// check validates one operation, and returns the number of keys that it names.
func (op *Op) check(maxValueBytes int, inTransaction bool) (keys int, err error) {
	if !op.Kind.Reads() && !op.Kind.Stores() && op.Kind != Delete && op.Kind != Check {
		return 0, Invalid("kv_unknown_op", "op must be get, getMany, getPrefix, put, putIfAbsent, delete, incr or check")
	}
	if err := checkNamespace(op.Namespace); err != nil {
		return 0, err
	}
	switch {
	case op.Kind == GetMany:
		for _, key := range op.Keys {
			err = cmp.Or(err, checkKey(key))
		}
		return len(op.Keys), err
	case op.Kind != GetPrefix:
		return 1, cmp.Or(checkKey(op.Key), op.checkWrite(maxValueBytes))
	case inTransaction:
		return 0, Invalid("kv_get_prefix_not_allowed_in_transaction", "getPrefix is not allowed in a transaction")
	case op.Key == "":
		return 0, Invalid("kv_prefix_required", "getPrefix needs a prefix that is not empty")
	}
	return pageSize(op.Limit), checkKey(op.Key)
}

func (op *Op) checkWrite(maxValueBytes int) error {
	switch {
	case op.Kind.Stores() && op.TTLSeconds < 0:
		return Invalid("kv_bad_ttl", "ttlSeconds must be a whole number above 0")
	case op.Expect != nil && *op.Expect < 0:
		return Invalid("kv_bad_expect", "expect must be a whole number of at least 0")
	case op.Kind == Check && op.Expect == nil:
		return Invalid("kv_bad_expect", "check needs expect")
	case op.Kind == PutIfAbsent && op.Expect != nil && *op.Expect != 0:
		return Invalid("kv_bad_expect", "putIfAbsent takes no expect other than 0")
	case op.Kind == Incr && op.Expect != nil:
		return Invalid("kv_bad_request", "incr takes no expect")
	case op.Kind != Put && op.Kind != PutIfAbsent:
	case op.Value == "":
		return Invalid("kv_bad_request", "%s needs a value", op.Kind)
	case len(op.Value) > maxValueBytes:
		return engine.Reject(engine.CodePayloadTooLarge, "kv_value_too_large",
			"the value has %d bytes, and QUEEN_KV_MAX_VALUE_BYTES allows %d", len(op.Value), maxValueBytes)
	}
	return nil
}

func checkNamespace(name string) error {
	valid := name != "" && len(name) <= 64
	for i, c := range []byte(name[:min(len(name), 64)]) {
		valid = valid && ('a' <= c && c <= 'z' || '0' <= c && c <= '9' || i > 0 && (c == '.' || c == '_' || c == '-'))
	}
	if !valid {
		return Invalid("kv_bad_namespace", "the namespace (ns in an operation) must be given and match ^[a-z0-9][a-z0-9._-]{0,63}$")
	}
	return nil
}

func checkKey(key string) error {
	if key == "" || strings.Contains(key, "\x00") {
		return Invalid("kv_bad_key", "a key must be a string that is not empty and has no NUL")
	}
	if len(key) > MaxKeyBytes {
		return engine.Reject(engine.CodePayloadTooLarge, "kv_key_too_large", "the key has %d bytes, and %d are allowed", len(key), MaxKeyBytes)
	}
	return nil
}

func pageSize(limit int64) int { return int(min(max(limit, 1), MaxPage)) }

// TimeLayout is how the key-value and lock routes write a time in UTC.
const TimeLayout = "2006-01-02T15:04:05.999999-07:00"
