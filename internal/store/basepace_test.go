package store

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/state"
)

// slowSink works for two milliseconds before each of two reads of a segment file, as a base verifies and uploads it.
type slowSink struct{ rig *storeRig }

func (slowSink) Begin(Moment) error { return nil }

func (s slowSink) Add(name string, size int64, r io.Reader) error {
	if !strings.HasPrefix(name, "segments/") {
		return nil
	}
	want, err := os.ReadFile(filepath.Join(s.rig.engine.Config.Dir, name))
	assert.NilError(s.rig.T, err)
	for _, r := range []io.Reader{io.NewSectionReader(r.(io.ReaderAt), 0, size), r} {
		s.rig.time.Add(2 * state.Millisecond)
		got, err := io.ReadAll(r)
		assert.NilError(s.rig.T, err)
		assert.Assert(s.rig.T, bytes.Equal(got, want), name)
	}
	return nil
}

func TestABaseIsLateAfterAnHourOrIfItIsUrgentOrTheDiskIsTight(t *testing.T) {
	r := newStoreRig(t)
	r.push("q", 2000, numberedIDs("m", 100)...)
	r.mustFlush()
	r.setDiskFull(false)
	r.keepRequestsWaiting()
	const lateRest = 2 * state.Millisecond
	var rests []int64
	r.rest = func(d int64) { rests = append(rests, d); r.time.Add(d) }
	never := func() bool { return false }

	assert.NilError(t, r.Snapshot(t.Context(), slowSink{r}))
	assert.NilError(t, r.Base(t.Context(), slowSink{r}, func() bool { return true }))
	assert.DeepEqual(t, rests, []int64{lateRest, lateRest})

	rests = nil
	const rest = engine.MaxRest * 2 * state.Millisecond
	assert.NilError(t, r.Base(t.Context(), slowSink{r}, never))
	assert.DeepEqual(t, rests, []int64{rest, rest})

	rests = nil
	assert.NilError(t, r.Base(t.Context(), slowSink{r}, func() bool { return len(rests) > 0 }))
	assert.DeepEqual(t, rests, []int64{rest, lateRest})

	rests = nil
	r.rest = func(d int64) { rests = append(rests, d); r.time.Add(state.Hour) }
	assert.NilError(t, r.Base(t.Context(), slowSink{r}, never))
	assert.DeepEqual(t, rests, []int64{rest, lateRest})

	rests = nil
	r.engine.Config.StatDisk = func(string) (uint64, uint64, error) { return 90 << 30, 100 << 30, nil }
	r.engine.Disk.Check()
	assert.Assert(t, r.engine.Disk.IsTight() && !r.engine.Disk.IsFull())
	assert.NilError(t, r.Base(t.Context(), slowSink{r}, never))
	assert.DeepEqual(t, rests, []int64{lateRest, lateRest})
}
