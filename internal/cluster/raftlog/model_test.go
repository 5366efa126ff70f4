package raftlog

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"gotest.tools/v3/assert"

	"queend"
	"queend/log"
)

// model runs random operations on a Log and on raft.MemoryStorage.
type model struct {
	t      *testing.T
	rng    *rand.Rand
	config Config
	log    *Log

	storage            *raft.MemoryStorage
	base               Base
	term, commit, last uint64
	lsns               map[uint64]queend.LSN // the expected LSNAt
}

func TestLogAgreesWithMemoryStorage(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			m := newModel(t, seed)
			for range 150 {
				m.step()
				m.compare()
			}
			m.reopen()
			m.compare()
		})
	}
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rng: rand.New(rand.NewPCG(seed, 0)), storage: raft.NewMemoryStorage(), term: 3}
	if seed%2 == 1 {
		m.base = Base{Index: chunkSlots - 20, Term: 3, LSN: 77, Config: []byte("first")}
		assert.NilError(t, m.storage.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(m.base.Index), Term: new(m.base.Term)}}))
	}
	m.commit, m.last, m.lsns = m.base.Index, m.base.Index, map[uint64]queend.LSN{m.base.Index: m.base.LSN}
	m.config = created(t, m.base)
	m.config.CacheBytes = []int64{1, 2000, 100_000, 0}[seed/2%4]
	m.config.SegmentBytes = 128 << 10
	if seed%3 == 0 { // selects the direct writer where it works
		m.config.Sync, m.config.SparesAhead = log.SyncAlways, 2
	}
	m.log = opened(t, m.config)
	return m
}

// between returns a random number from lo through hi.
func (m *model) between(lo, hi uint64) uint64 { return lo + m.rng.Uint64N(hi-lo+1) }

func (m *model) step() {
	switch n := m.rng.IntN(100); {
	case n < 50:
		m.append(m.last+1, m.between(1, 8))
	case n < 68:
		m.term++
		m.append(m.between(m.commit+1, m.last+1), m.between(1, 4))
	case n < 76:
		m.append(m.last+1, 0)
	case n < 86:
		m.log.Roll()
	case n < 95:
		m.compact(m.between(m.base.Index, min(m.commit+2, m.last)))
	default:
		m.reopen()
	}
}

func (m *model) append(from, count uint64) {
	var entries []*raftpb.Entry
	for i := from; i < from+count; i++ {
		e := &raftpb.Entry{Index: new(i), Term: new(m.term)}
		m.lsns[i] = m.lsns[i-1]
		switch n := m.rng.IntN(20); n {
		case 0, 1:
		case 2:
			e.Type, e.Data = raftpb.EntryConfChange.Enum(), []byte("change")
		case 3:
			e.Type = raftpb.EntryConfChangeV2.Enum()
		default:
			records, size := 1+m.rng.IntN(3), m.rng.IntN(200)
			if n == 4 {
				size = m.rng.IntN(50_000)
			}
			e = batchEntry(i, m.term, m.lsns[i]+1, records, size)
			m.lsns[i] += queend.LSN(records)
		}
		entries = append(entries, e)
	}
	m.last = from + count - 1
	commit := m.between(0, m.commit)
	if m.rng.IntN(3) == 0 {
		commit = m.between(m.commit, m.last)
	}
	m.commit = max(m.commit, commit)
	assert.NilError(m.t, m.log.Append(entries, commit))
	assert.NilError(m.t, m.storage.Append(entries))
}

func (m *model) compact(index uint64) {
	config := fmt.Append(nil, "members at ", index)
	assert.NilError(m.t, m.log.Compact(index, config))
	if index > m.base.Index {
		term, err := m.storage.Term(index)
		assert.NilError(m.t, err)
		assert.NilError(m.t, m.storage.Compact(index))
		m.base, m.commit = Base{index, term, m.lsns[index], config}, max(m.commit, index)
	}
}

// reopen closes the log, checks what the offline tools see, and opens it again.
func (m *model) reopen() {
	assert.NilError(m.t, m.log.Close())
	base, last, commit, err := Verify(m.config.Dir)
	assert.NilError(m.t, err)
	assert.DeepEqual(m.t, []any{base, last, commit}, []any{m.base, m.last, m.commit})
	var read []*raftpb.Entry
	assert.NilError(m.t, Read(m.config.Dir, func(e *raftpb.Entry) error {
		read = append(read, e)
		return nil
	}))
	sameEntries(m.t, read, m.entries())
	m.log = opened(m.t, m.config)
}

// entries returns the expected entries.
func (m *model) entries() []*raftpb.Entry {
	if m.last == m.base.Index {
		return nil
	}
	entries, err := m.storage.Entries(m.base.Index+1, m.last+1, math.MaxUint64)
	assert.NilError(m.t, err)
	return entries
}

func (m *model) compare() {
	t, l := m.t, m.log
	assert.DeepEqual(t, l.Base(), m.base)
	assert.Equal(t, l.Commit(), m.commit)
	assert.Equal(t, fmt.Sprint(l.FirstIndex()), fmt.Sprint(m.storage.FirstIndex()))
	assert.Equal(t, fmt.Sprint(l.LastIndex()), fmt.Sprint(m.storage.LastIndex()))
	all := m.entries()
	if len(all) > 0 {
		holds(t, l, all)
	}
	sameEntries(t, l.ConfChanges(), slices.DeleteFunc(slices.Clone(all), func(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryNormal }))
	var cached int64
	for _, e := range l.cache.entries {
		cached += cachedBytes(e)
	}
	assert.Assert(t, cached == l.cache.bytes && cached <= l.cache.limit)
	for range 5 {
		m.compareAt(m.between(max(m.base.Index, 2)-2, m.last+2), all)
	}
}

// compareAt compares the results for one index, which may lie outside the log.
func (m *model) compareAt(index uint64, all []*raftpb.Entry) {
	t, l := m.t, m.log
	assert.Equal(t, fmt.Sprint(l.Term(index)), fmt.Sprint(m.storage.Term(index)))
	lsn := m.lsns[min(max(index, m.base.Index), m.last)]
	assert.Equal(t, l.LSNAt(index), lsn)

	lsn -= min(lsn, queend.LSN(m.rng.IntN(2)))
	through, after := m.base.Index, 0
	for _, e := range all {
		if m.lsns[e.GetIndex()] <= lsn {
			through = e.GetIndex()
		}
		if e.GetIndex() > index {
			after += proto.Size(e)
		}
	}
	assert.Equal(t, l.IndexThrough(lsn), through)
	assert.Equal(t, l.BytesAfter(index), int64(after))

	if index > m.last+1 { // MemoryStorage panics
		_, err := l.Entries(m.last+1, index, 0)
		assert.Equal(t, err, raft.ErrUnavailable)
		return
	}
	// The limit is at or just below the end of an entry.
	hi, maxSize := m.between(index, m.last+1), uint64(l.BytesAfter(index-1)-l.BytesAfter(index+m.between(0, 9)))-m.between(0, 1)
	want, wantErr := m.storage.Entries(index, hi, maxSize)
	got, err := l.Entries(index, hi, maxSize)
	assert.Equal(t, err, wantErr)
	sameEntries(t, got, want)
}
