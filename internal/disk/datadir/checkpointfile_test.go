package datadir

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"gotest.tools/v3/assert"
)

// fullEntry returns an entry that fills a frame with one byte value, without its length.
func fullEntry(value int) []byte { return bytes.Repeat([]byte{byte(value)}, CheckpointFrameBytes) }

// writeFile writes a checkpoint of frames with a full entry each, and then a frame that holds last, unless that is nil.
func writeFile(t *testing.T, frames int, last []byte) string {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "1.base"))
	assert.NilError(t, err)
	w, err := NewCheckpointWriter(f, CheckpointHeader{Serial: 1, Base: 1}, func(int) {})
	assert.NilError(t, err)
	for i := range frames {
		length := binary.LittleEndian.AppendUint32(nil, CheckpointFrameBytes)
		assert.NilError(t, w.Add(append(length, fullEntry(i)...)))
	}
	if last != nil {
		assert.NilError(t, w.frame(last))
	}
	assert.NilError(t, w.Finish(0))
	assert.NilError(t, f.Close())
	return f.Name()
}

// A broker reads back each checkpoint that it writes. Garbage of the state's size would keep an idle one from
// returning memory.
func TestReadingWithoutAVisitorAllocatesOnlyAFewFrames(t *testing.T) {
	path := writeFile(t, 64, nil)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := ReadCheckpoint(path, nil)
	runtime.ReadMemStats(&after)
	assert.NilError(t, err)
	allocated := after.TotalAlloc - before.TotalAlloc
	assert.Assert(t, allocated < 8*CheckpointFrameBytes, "%d bytes", allocated)
}

func TestReadingWithoutAVisitorChecksTheEntries(t *testing.T) {
	_, err := ReadCheckpoint(writeFile(t, 2, []byte{9, 0, 0, 0, 1}), nil)
	assert.ErrorIs(t, err, ErrDamaged)
	assert.ErrorContains(t, err, "an entry runs past its frame")
}

func TestAVisitorMayKeepItsEntries(t *testing.T) {
	var kept [][]byte
	_, err := ReadCheckpoint(writeFile(t, 8, nil), func(entry []byte) error {
		kept = append(kept, entry)
		return nil
	})
	assert.NilError(t, err)
	assert.Equal(t, len(kept), 8)
	for i, entry := range kept {
		assert.Assert(t, bytes.Equal(entry, fullEntry(i)), "entry %d", i)
	}
}
