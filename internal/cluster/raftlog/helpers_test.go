package raftlog

import (
	"bytes"
	"math"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"gotest.tools/v3/assert"

	"queend"
	"queend/log"
)

// created creates a log and returns a configuration for it that caches no entry.
func created(t testing.TB, base Base) Config {
	t.Helper()
	root := t.TempDir()
	c := Config{Dir: filepath.Join(root, "raft"), Quarantine: filepath.Join(root, "quarantine"), Sync: log.SyncNever, CacheBytes: 1}
	assert.NilError(t, Create(c.Dir, base))
	return c
}

// opened opens a log, which is closed at the end of the test at the latest.
func opened(t testing.TB, c Config) *Log {
	t.Helper()
	l, err := Open(c)
	assert.NilError(t, err)
	t.Cleanup(func() { assert.Check(t, l.Close()) })
	return l
}

// batchEntry returns an entry with count records of size bytes each.
func batchEntry(index, term uint64, first queend.LSN, count, size int) *raftpb.Entry {
	b := Batch{Version: 1, Term: term, First: first}
	for i := range count {
		b.Records = append(b.Records, bytes.Repeat([]byte{byte(index) + byte(term) + byte(i)}, size))
	}
	return &raftpb.Entry{Index: &index, Term: &term, Data: b.Encode()}
}

// run returns the entries from lo through hi, each with one record whose LSN is its index.
func run(lo, hi, term uint64) (entries []*raftpb.Entry) {
	for i := lo; i <= hi; i++ {
		entries = append(entries, batchEntry(i, term, queend.LSN(i), 1, 100))
	}
	return entries
}

func sameEntries(t testing.TB, got, want []*raftpb.Entry) {
	t.Helper()
	assert.Equal(t, len(got), len(want))
	for i, e := range got {
		if !proto.Equal(e, want[i]) {
			t.Fatalf("entry %d of term %d differs from the expected entry %d of term %d", e.GetIndex(), e.GetTerm(), want[i].GetIndex(), want[i].GetTerm())
		}
	}
}

// holds checks all entries of a log that is not empty.
func holds(t testing.TB, l *Log, want []*raftpb.Entry) {
	t.Helper()
	last, err := l.LastIndex()
	assert.NilError(t, err)
	got, err := l.Entries(l.Base().Index+1, last+1, math.MaxUint64)
	assert.NilError(t, err)
	sameEntries(t, got, want)
}
