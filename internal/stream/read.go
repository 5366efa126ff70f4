package stream

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Read asks for the rows that pass all its filters (ST18).
type Read struct {
	Address
	Keys   []string // empty: any
	Prefix string
	RipeAt *float64 // only rows whose windowEnd is at most this; nil: any row, even one without it
}

// Row is a state row.
type Row struct {
	Key, Value string
	Updated    int64
}

// Snapshot is the result of a Read. It holds no lock and no copy of the rows, and later changes do
// not affect it.
type Snapshot struct {
	svc       *Service
	rows      state.View[state.Row]
	timestamp int64 // of the last record that rows reflect
	read      Read
	source    source
	partition *state.Key // prefix of the rows; nil if there can be none
}

var errUndecryptable = errors.New("a state row is encrypted with a key that the broker does not have")

// Read returns the rows of a query and partition, once they are durable (ST20).
func (svc *Service) Read(ctx context.Context, tenant queend.ID, read Read) (*Snapshot, error) {
	rows, timestamp, err := svc.durableRows(ctx)
	if err != nil {
		return nil, err
	}
	q, err := useQuery(engine.ScopeOf(ctx), rows, tenant, read.Query)
	if err != nil {
		return nil, err
	}
	s := &Snapshot{svc: svc, rows: rows, timestamp: timestamp, read: read}
	if partition, err := queend.ParseID(read.Partition); err == nil && q != nil && len(read.Prefix) <= MaxKeyBytes {
		s.partition, s.source = new(partitionKey(tenant, q.Generation, partition)), source{q.ID, partition}
	}
	return s, nil
}

// Each calls visit for the rows in the order of their keys, until it returns an error.
func (s *Snapshot) Each(ctx context.Context, visit func(Row) error) error {
	if s.partition == nil {
		return nil
	}
	returned, sessionEnd := false, math.Inf(1)
	for row := range s.candidates() {
		if ctx.Err() != nil {
			return engine.ErrReadDeadline
		}
		value, readable := s.svc.rows.Plain(&row)
		if !readable {
			return errUndecryptable // a runner would take the envelope for empty state, and overwrite it
		}
		if s.read.RipeAt != nil && !ripe(value, *s.read.RipeAt) {
			continue
		}
		key := row.Name[len(s.partition.Name):]
		returned, sessionEnd = true, min(sessionEnd, endOfSession(key, value))
		if err := visit(Row{key, value, row.Updated}); err != nil {
			return err
		}
	}
	if returned {
		s.remember(sessionEnd)
	}
	return nil
}

// remember notes the read for the flush that may follow. sessionEnd is the earliest end of a session
// that it has returned.
func (s *Snapshot) remember(sessionEnd float64) {
	svc, filtered := s.svc, s.read.RipeAt != nil
	svc.engine.Locked(func() {
		now := svc.engine.Now()
		closing := filtered || sessionEnd <= float64(svc.engine.WallNow()/state.Millisecond)
		added := read{saw: s.timestamp, time: now, closing: closing, filtered: filtered}
		svc.reads.put(s.source, svc.reads.get(s.source).with(added))
	})
}

// candidates yields the rows that pass the filters on keys.
func (s *Snapshot) candidates() iter.Seq[state.Row] {
	if len(s.read.Keys) == 0 {
		return s.rows.WithPrefix(within(*s.partition, s.read.Prefix), "")
	}
	return func(yield func(state.Row) bool) {
		for _, key := range slices.Compact(slices.Sorted(slices.Values(s.read.Keys))) {
			if len(key) > MaxKeyBytes || !strings.HasPrefix(key, s.read.Prefix) {
				continue
			}
			if row, found := s.rows.Get(within(*s.partition, key)); found && !yield(row) {
				return
			}
		}
	}
}

// ripe reports whether a value is an object whose windowEnd is a number not above at.
func ripe(value string, at float64) bool {
	end, ok := numberIn(value, "windowEnd")
	return ok && end <= at
}

// endOfSession returns when the session in a row of the SDKs ends, in milliseconds since 1970 (ST52).
// It is infinite for any other row.
func endOfSession(key, value string) float64 {
	tag, _, _ := strings.Cut(key, "\x1f")
	text, isSession := strings.CutPrefix(tag, "sess:")
	if !isSession {
		return math.Inf(1)
	}
	gap, err := strconv.ParseFloat(text, 64)
	last, ok := numberIn(value, "lastEventTime")
	if err != nil || !ok || math.IsNaN(gap) {
		return math.Inf(1)
	}
	return last + gap*1000
}

// numberIn returns a member of a JSON object, if it is a number.
func numberIn(object, name string) (number float64, ok bool) {
	var members map[string]json.RawMessage // a struct would match the name in any case
	if json.Unmarshal([]byte(object), &members) != nil {
		return 0, false
	}
	number, err := strconv.ParseFloat(string(members[name]), 64)
	return number, err == nil
}
