package kv

import (
	"cmp"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Sealed is a value as it is stored.
type Sealed struct {
	Value     string
	Encrypted bool
}

// Seal encrypts a value if the broker has a key. Callers do that before they take the lock, if they
// know the value by then.
func (svc *Service) Seal(value string) (Sealed, error) {
	if !svc.engine.Keys.HasKey {
		return Sealed{Value: value}, nil
	}
	envelope, err := svc.engine.Keys.Encrypt([]byte(value))
	if err != nil {
		return Sealed{}, fmt.Errorf("encrypting a value: %w", err)
	}
	return Sealed{Value: string(envelope), Encrypted: true}, nil
}

// Plain returns the value of a row. If no key decrypts it, it returns the envelope, and ok is false.
func (svc *Service) Plain(row *state.Row) (value string, ok bool) {
	if !row.Encrypted {
		return row.Value, true
	}
	plain, ok := svc.engine.Keys.Decrypt([]byte(row.Value))
	if !ok {
		svc.engine.Keys.NoteUndecryptable("the key-value store")
	}
	return string(plain), ok
}

// Writer adds changes of rows to one record, and reads rows as they will be after it. It is used under
// the state lock. The record must be discarded unless Check has passed.
type Writer struct {
	svc     *Service
	rec     *state.Record
	changed changedRows
	growth  int64 // how much the record adds to State.Rows.Bytes
	// SawExpired means that Live has ignored an expired row, so the response depends on the clock.
	SawExpired bool
}

// changedRows are the rows of a record, in which a deleted one has version 0. Most records have one, and need no map.
type changedRows struct {
	any     bool
	last    state.Row
	earlier map[state.Key]state.Row
}

func (c *changedRows) get(k state.Key) (row state.Row, found bool) {
	if c.any && c.last.Key == k {
		return c.last, true
	}
	row, found = c.earlier[k]
	return row, found
}

func (c *changedRows) put(row state.Row) {
	if c.any {
		if c.earlier == nil {
			c.earlier = map[state.Key]state.Row{}
		}
		c.earlier[c.last.Key] = c.last
	}
	c.any, c.last = true, row
}

func (svc *Service) NewWriter(rec *state.Record) *Writer { return &Writer{svc: svc, rec: rec} }

// Reserve makes room in the record for rows whose keys and values have some bytes together. Growing it
// row by row would copy it several times under the lock.
func (w *Writer) Reserve(rows int, bytes int64) {
	const eventBytes = 128 // besides key and value, erring high
	w.rec.Encoder.Grow(rows*eventBytes + int(bytes))
}

// Now returns the time of the record.
func (w *Writer) Now() int64 { return w.rec.Timestamp }

// Get returns a row, even if it has expired.
func (w *Writer) Get(k state.Key) (row state.Row, found bool) {
	row, changed := w.changed.get(k)
	switch {
	case !changed:
		return w.svc.state.Rows.Get(k)
	case row.Version == 0:
		return state.Row{}, false
	}
	return row, true
}

// Live returns a row, or the zero value if there is none or it has expired (K2).
func (w *Writer) Live(k state.Key) (row state.Row, live bool) {
	row, found := w.Get(k)
	if found && !row.Live(w.Now()) {
		w.SawExpired = true
		return state.Row{}, false
	}
	return row, found
}

// Set creates or replaces a row with a new version, and returns it. expires is state.Never for a row
// that does not expire. The key must not exceed state.MaxRowKey.
func (w *Writer) Set(k state.Key, value Sealed, expires int64) state.Row {
	row := state.Row{
		Key: k, Version: w.svc.state.ReserveVersion(w.rec), Expires: expires, Updated: w.Now(),
		Encrypted: value.Encrypted, Value: value.Value,
	}
	if old, found := w.Get(k); found {
		w.growth -= old.Size()
	}
	w.growth += row.Size()
	w.add(row, &state.RowSet{Row: row})
	return row
}

// Extend is Set for a row that exists and grows by a few bytes at most. It succeeds even if the store is full.
func (w *Writer) Extend(k state.Key, value Sealed, expires int64) state.Row {
	defer func(growth int64) { w.growth = growth }(w.growth)
	return w.Set(k, value, expires)
}

// Delete removes a row, and reports whether there was one.
func (w *Writer) Delete(k state.Key) (found bool) {
	old, found := w.Get(k)
	if found {
		w.growth -= old.Size()
		w.add(state.Row{Key: k}, &state.RowGone{Key: k})
	}
	return found
}

func (w *Writer) add(row state.Row, ev state.Event) {
	w.changed.put(row)
	w.rec.Add(ev)
}

// Check refuses changes that a cluster may not write yet, or that would grow the store beyond its
// bound. Changes that do not grow it always fit.
func (w *Writer) Check() error {
	if !w.changed.any {
		return nil
	}
	if limit := w.svc.engine.Config.KVMaxBytes; w.growth > 0 && w.svc.state.Rows.Bytes+w.growth > limit {
		return engine.Reject(engine.CodeKVQuotaExceeded, "kv_store_full",
			"the key-value store is full: delete keys, or raise QUEEN_KV_MAX_MB above %d", limit>>20)
	}
	return nil
}

// checkMemory refuses growth while the memory is exhausted (A20). The cycles of streams need only Check, because they
// drain their sources.
func (w *Writer) checkMemory() error {
	if w.growth <= 0 {
		return nil
	}
	return w.svc.engine.Memory.CheckRoomFor("more keys or larger values", w.rec)
}

// Commit checks the record and commits it. The caller responds after Await.
func (w *Writer) Commit() (queend.LSN, error) {
	if err := cmp.Or(w.Check(), w.checkMemory()); err != nil {
		return 0, err
	}
	if w.SawExpired {
		return w.svc.engine.CommitWithTime(w.rec), nil
	}
	return w.svc.engine.Commit(w.rec), nil
}

// Discard replaces the record by an empty one.
func (w *Writer) Discard() { w.rec, w.changed, w.growth = state.NewRecord(w.Now()), changedRows{}, 0 }

// ExpiryAfter returns the expiry of a row that lives for some seconds from now, or for 0 forever.
func (w *Writer) ExpiryAfter(seconds int64) int64 {
	if seconds == 0 {
		return state.Never
	}
	return min(w.Now()+min(seconds, state.LastInstant/state.Second)*state.Second, state.LastInstant)
}
