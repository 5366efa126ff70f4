package fuzz

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"queend/internal/kv"
	"queend/internal/state"
)

// mKey names a row by its namespace, or a timer by its queue.
type mKey struct{ space, name string }

func sortedKeys[V any](all map[mKey]V) []mKey {
	return slices.SortedFunc(maps.Keys(all), func(a, b mKey) int {
		return strings.Compare(a.space+"\x00"+a.name, b.space+"\x00"+b.name)
	})
}

// mRow is a row of the key-value store, or a permit. The model never removes an expired one.
type mRow struct {
	value   string
	owner   string // of a permit
	version int64  // zero until the broker has reported it
	expires int64
}

// mRows is the key-value store. A call works on a copy, which replaces the original if it commits.
type mRows map[mKey]*mRow

// live returns a row, or an empty one if there is none or it has expired (K2).
func (rows mRows) live(k mKey, now int64) mRow {
	if r := rows[k]; r != nil && now < r.expires {
		return *r
	}
	return mRow{}
}

func expiry(now, seconds int64) int64 {
	if seconds == 0 {
		return state.Never
	}
	return now + seconds*second
}

// near reports whether a time of the broker matches one of the model.
func near(got, want int64) bool { return max(got-want, want-got) <= millisecond }

// version returns what a command means by "none", "latest" or "older": 0, the last version that the
// key was given even if that row is gone, and the one before that.
func (m *model) version(k mKey, ref string) int64 {
	past := append([]int64{1 << 40, 1 << 41}, m.versions[k]...) // two that no row has
	return map[string]int64{"latest": past[len(past)-1], "older": past[len(past)-2]}[ref]
}

// settleVersion records the version that the broker gave to a row. It must be new, and above those of
// all earlier commands (K3).
func (m *model) settleVersion(k mKey, version int64) error {
	for other, command := range m.versionGiven {
		if other == version || other > version && command < m.command {
			return fmt.Errorf("%v has got version %d, but command %d has given out %d", k, version, command, other)
		}
	}
	m.rows[k].version, m.versionGiven[version], m.versions[k] = version, m.command, append(m.versions[k], version)
	return nil
}

// mKVResult is the expected result of an operation on one key.
type mKVResult struct {
	ok     bool
	reason string
	row    mRow
}

// mKVCall is a planned call.
type mKVCall struct {
	ops     []kv.Op
	results []mKVResult
	after   mRows
	lost    int // the operation whose required precondition has failed, or -1
}

// planKV decides operations on different keys, and changes nothing. If several required preconditions
// fail, the one with the lowest key is reported (K17).
func (m *model) planKV(ops []kv.Op, now int64) *mKVCall {
	c := &mKVCall{ops: ops, results: make([]mKVResult, len(ops)), after: maps.Clone(m.rows), lost: -1}
	at := map[mKey]int{}
	for i := range ops {
		at[mKey{ops[i].Namespace, ops[i].Key}] = i
	}
	for _, k := range sortedKeys(at) {
		i := at[k]
		if c.results[i] = c.after.apply(k, &ops[i], now); ops[i].Required && c.results[i].reason != "" {
			c.lost = i
			break
		}
	}
	return c
}

func (rows mRows) apply(k mKey, op *kv.Op, now int64) mKVResult {
	old := rows.live(k, now)
	exists := old.version != 0
	wantsNone := op.Kind == kv.PutIfAbsent || op.Expect != nil && *op.Expect == 0
	switch {
	case op.Kind == kv.Get:
		return mKVResult{ok: exists, row: old}
	case op.Kind == kv.Incr:
		return rows.increment(k, op, now)
	case wantsNone && exists:
		return mKVResult{reason: "exists", row: old}
	case !wantsNone && !exists && (op.Expect != nil || op.Kind == kv.Delete):
		return mKVResult{reason: "absent"}
	case op.Expect != nil && *op.Expect != old.version:
		return mKVResult{reason: "version", row: old}
	case op.Kind == kv.Check:
		return mKVResult{ok: true, row: mRow{version: old.version}}
	case op.Kind == kv.Delete:
		delete(rows, k)
		return mKVResult{ok: true, row: old}
	}
	rows[k] = &mRow{value: op.Value, expires: expiry(now, op.TTLSeconds)}
	return mKVResult{ok: true, row: *rows[k]}
}

// counterMax is the max of every increment that has one.
const counterMax = 3

// increment adds 1. Only a new counter takes the operation's lifetime.
func (rows mRows) increment(k mKey, op *kv.Op, now int64) mKVResult {
	old := rows.live(k, now)
	if old.version == 0 {
		old = mRow{value: "0", expires: expiry(now, op.TTLSeconds)}
	}
	n, err := strconv.Atoi(old.value)
	if err != nil {
		return mKVResult{reason: "type", row: mRow{value: "0", version: old.version}}
	}
	if op.Max != "" && n >= counterMax {
		return mKVResult{reason: "limit", row: mRow{value: old.value, version: old.version}}
	}
	rows[k] = &mRow{value: itoa(n + 1), expires: old.expires}
	return mKVResult{ok: true, row: *rows[k]}
}

// settleKV compares the outcome of a call, and commits the call unless it has lost.
func (m *model) settleKV(c *mKVCall, got kv.Outcome) error {
	if got.Lost != c.lost {
		return fmt.Errorf("operation %d has lost, want %d", got.Lost, c.lost)
	}
	if c.lost < 0 {
		m.rows = c.after
	}
	for i, want := range c.results {
		if c.lost >= 0 && i != c.lost {
			continue
		}
		op, res := &c.ops[i], &got.Results[i]
		if want.ok && op.Kind.Stores() {
			if err := m.settleVersion(mKey{op.Namespace, op.Key}, res.Row.Version); err != nil {
				return err
			}
			want.row.version = res.Row.Version
		}
		if op.Namespace == kv.LockNamespace {
			want.row.value = res.Row.Value // the model has only the owner
		}
		if res.OK != want.ok || res.Reason != want.reason || !want.row.matches(&res.Row) {
			return fmt.Errorf("%s of %s: %+v, want %+v", op.Kind, op.Key, *res, want)
		}
	}
	return nil
}

func (r *mRow) matches(got *state.Row) bool {
	return got.Value == r.value && got.Version == r.version && near(got.Expires, r.expires)
}
