package stream

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"strconv"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/state"
)

// Read asks for the rows that pass all its filters (ST18).
type Read struct {
	Address
	Keys   []string // empty: any
	Prefix string
	RipeAt *float64 // the latest windowEnd; nil: any row, even one without it
}

// Row is a state row.
type Row struct {
	Key, Value string
	Updated    int64
}

// Snapshot is the result of a Read. It holds no lock and no copy of the rows, and later changes do
// not affect it.
type Snapshot struct {
	store     *kv.Service
	rows      state.View[state.Row]
	read      Read
	partition *state.Key // prefix of the rows; nil if there can be none
}

var errUndecryptable = errors.New("a state row is encrypted with a key that the broker does not have")

// Read returns the rows of a query and partition, once they are durable (ST20).
func (svc *Service) Read(ctx context.Context, tenant queend.ID, read Read) (*Snapshot, error) {
	rows, err := svc.durableRows(ctx)
	if err != nil {
		return nil, err
	}
	q, err := useQuery(ctx, rows, tenant, read.Query)
	if err != nil {
		return nil, err
	}
	s := &Snapshot{store: svc.rows, rows: rows, read: read}
	if partition, err := queend.ParseID(read.Partition); err == nil && q != nil && len(read.Prefix) <= MaxKeyBytes {
		s.partition = new(partitionKey(tenant, q.Generation, partition))
	}
	return s, nil
}

// Each calls visit for the rows in the order of their keys, until it returns an error.
func (s *Snapshot) Each(ctx context.Context, visit func(Row) error) error {
	if s.partition == nil {
		return nil
	}
	for row := range s.candidates() {
		if ctx.Err() != nil {
			return engine.ErrReadDeadline
		}
		value, readable := s.store.Plain(&row)
		if !readable {
			return errUndecryptable // a runner would take the envelope for empty state, and overwrite it
		}
		if s.read.RipeAt != nil && !ripe(value, *s.read.RipeAt) {
			continue
		}
		if err := visit(Row{row.Name[len(s.partition.Name):], value, row.Updated}); err != nil {
			return err
		}
	}
	return nil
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
	var members map[string]json.RawMessage // a struct would match the name in any case
	if json.Unmarshal([]byte(value), &members) != nil {
		return false
	}
	end, err := strconv.ParseFloat(string(members["windowEnd"]), 64)
	return err == nil && end <= at
}
