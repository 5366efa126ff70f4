package datadir

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/log"
)

// replicated is a log that commits what is waited for, unless it has failed.
type replicated struct {
	durable queend.LSN
	err     error
}

func (r *replicated) Durable() queend.LSN { return r.durable }

func (r *replicated) Wait(_ context.Context, lsn queend.LSN) error {
	if r.err == nil {
		r.durable = max(r.durable, lsn)
	}
	return r.err
}

// records collects what a journal passes on, as "tag:record".
type records []string

func (r *records) add(tag queend.LSN, rec []byte) error {
	*r = append(*r, fmt.Sprintf("%d:%s", tag, rec))
	return nil
}

// start is the position after which the journals of these tests begin.
const start = 10

func createJournal(t *testing.T, r *replicated) (*Journal, log.Config) {
	t.Helper()
	c := log.Config{Dir: filepath.Join(t.TempDir(), "journal"), Quarantine: t.TempDir()}
	assert.NilError(t, CreateJournal(c, start))
	j, _, err := OpenJournal(c, start, r, nil)
	assert.NilError(t, err)
	return j, c
}

func replay(t *testing.T, c log.Config, after JournalPosition) (got records) {
	t.Helper()
	j, _, err := OpenJournal(c, after, &replicated{}, got.add)
	assert.NilError(t, err)
	assert.NilError(t, j.Close())
	return got
}

func TestRecordsAreReplayedInOrderWithTheirTagsAndWithoutCuts(t *testing.T) {
	r := &replicated{}
	j, c := createJournal(t, r)
	positions := []JournalPosition{j.Append(3, []byte("a")), j.Cut(3), j.Append(5, []byte("b"))}
	assert.DeepEqual(t, positions, []JournalPosition{11, 12, 13})
	assert.Equal(t, j.Last(), JournalPosition(13))
	assert.Equal(t, j.Durable(), JournalPosition(start))
	assert.NilError(t, j.Sync())
	assert.Equal(t, j.Durable(), JournalPosition(13))
	assert.Equal(t, r.durable, queend.LSN(5), "Sync waits for the last tag")
	assert.NilError(t, j.Close())
	assert.DeepEqual(t, replay(t, c, start), records{"3:a", "5:b"})
	assert.DeepEqual(t, replay(t, c, 12), records{"5:b"})
}

func TestARecordIsNeverWrittenBeforeItsTagIsDurable(t *testing.T) { // CL9
	r := &replicated{durable: 4, err: errors.New("the lead was lost")}
	j, c := createJournal(t, r)
	j.Append(4, []byte("committed"))
	j.Append(5, []byte("speculative"))
	assert.ErrorIs(t, j.Sync(), r.err)
	assert.NilError(t, j.Close())
	assert.DeepEqual(t, replay(t, c, start), records{"4:committed"})
}

func TestScanPassesExactlyItsSpanOrFails(t *testing.T) {
	j, c := createJournal(t, &replicated{})
	for i, rec := range []string{"a", "b", "", "c", "d"} {
		j.Append(queend.LSN(i), []byte(rec))
	}
	assert.NilError(t, j.Sync())
	var got records
	assert.NilError(t, ScanJournal(c.Dir, log.Span{First: 12, Last: 14}, got.add))
	assert.DeepEqual(t, got, records{"1:b", "3:c"})
	for _, missing := range []log.Span{{First: start, Last: 12}, {First: 15, Last: 16}} {
		assert.ErrorIs(t, ScanJournal(c.Dir, missing, got.add), log.ErrDamaged)
	}
	assert.NilError(t, j.Close())
}

func TestWhatPrecedesACutCanBeDropped(t *testing.T) {
	j, c := createJournal(t, &replicated{})
	j.Append(1, []byte("old"))
	cut := j.Cut(1)
	assert.NilError(t, j.Sync())
	j.Append(2, []byte("new"))
	assert.NilError(t, j.Sync())
	assert.NilError(t, j.DropThrough(cut))
	assert.NilError(t, j.Close())
	assert.DeepEqual(t, replay(t, c, cut), records{"2:new"})
	_, _, err := OpenJournal(c, start, &replicated{}, new(records).add)
	assert.ErrorIs(t, err, log.ErrDamaged)
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"", "1234567", "12345678", "12345678record"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		tag, rec, err := DecodeJournalRecord(raw)
		if len(raw) < tagBytes {
			assert.ErrorIs(t, err, log.ErrDamaged)
			return
		}
		assert.NilError(t, err)
		assert.Assert(t, bytes.Equal(append(binary.LittleEndian.AppendUint64(nil, uint64(tag)), rec...), raw))
	})
}
