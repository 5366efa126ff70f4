package kv

import (
	"slices"

	"queend/internal/state"
)

// planStep decides one operation.
func (c *Call) planStep(w *Writer, s *step) (Result, error) {
	switch s.Kind {
	case GetPrefix: // see Call.run
		return Result{}, nil
	case GetMany:
		return c.getMany(w, s), nil
	}
	key := c.key(s.Namespace, s.Key)
	row, live := w.Live(key)
	switch s.Kind {
	case Get:
		c.budget -= len(row.Value)
		return Result{OK: live, Row: row}, nil
	case Incr:
		return c.incr(w, s, key, row)
	}
	if reason := s.verdict(row.Version); reason != "" {
		return Result{Reason: reason, Row: row}, nil
	}
	switch s.Kind {
	case Check:
		row = state.Row{Version: row.Version}
	case Delete:
		w.Delete(key)
	default:
		row = w.Set(key, s.value, w.ExpiryAfter(s.TTLSeconds))
		row.Value, row.Encrypted = s.Value, false
	}
	return Result{OK: true, Row: row}, nil
}

// verdict returns why the precondition of an operation fails, or "" (K6). version is that of the
// live row, or 0.
func (op *Op) verdict(version int64) string {
	var expect int64
	switch {
	case op.If != nil && !op.If(version):
		return reasonVersion
	case op.Expect != nil:
		expect = *op.Expect
	case op.Kind == Delete && version == 0:
		return reasonAbsent
	case op.Kind != PutIfAbsent:
		return ""
	}
	switch {
	case version == expect:
		return ""
	case expect == 0:
		return reasonExists
	case version == 0:
		return reasonAbsent
	}
	return reasonVersion
}

// getMany reads rows in the order of their keys until the budget is used up (K19).
func (c *Call) getMany(w *Writer, s *step) (res Result) {
	missing := map[string]bool{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(s.Keys))) {
		switch row, live := w.Live(c.key(s.Namespace, name)); {
		case !live:
			missing[name] = true
		case c.budget <= 0:
			res.Truncated = true
		default:
			c.budget -= len(row.Value)
			res.Rows = append(res.Rows, row)
		}
	}
	for _, name := range s.Keys {
		if missing[name] {
			res.Missing = append(res.Missing, name)
			delete(missing, name)
		}
	}
	return res
}

// maxCounterBytes bounds the stored values that incr decrypts and parses, because it holds the lock.
const maxCounterBytes = 4 << 10

// incr adds to the number in row, which is the zero value if no row is live (K9 to K12).
func (c *Call) incr(w *Writer, s *step, key state.Key, row state.Row) (Result, error) {
	current, expires := "0", w.ExpiryAfter(s.TTLSeconds)
	if len(row.Value) > maxCounterBytes {
		return Result{Reason: reasonType, Row: state.Row{Version: row.Version, Value: current}}, nil
	}
	if row.Version != 0 {
		var readable bool
		if current, readable = c.svc.Plain(&row); !readable {
			return Result{}, c.svc.engine.KeyRefusal(heldValue)
		}
		expires = row.Expires
	}
	sum, reason := s.increment.addTo(current)
	if reason == reasonType {
		current = "0"
	}
	if reason != "" {
		return Result{Reason: reason, Row: state.Row{Version: row.Version, Value: current}}, nil
	}
	value, err := c.svc.Seal(sum)
	if err != nil {
		return Result{}, err
	}
	row = w.Set(key, value, expires)
	row.Value, row.Encrypted = sum, false
	return Result{OK: true, Row: row}, nil
}
