package broker

import (
	"crypto/rand"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/backup/fsck"
	"queend/internal/state"
	"queend/internal/timer"
)

// bulkyTimer has a payload that does not compress.
func bulkyTimer(key string, delay int64) timer.Op {
	op, noise := timerOp(key, delay), make([]byte, 48<<10)
	rand.Read(noise)
	op.Payload = []byte(`"` + base64.StdEncoding.EncodeToString(noise) + `"`)
	return op
}

func (r *rig) compactTimers() {
	r.Helper()
	for range 3 {
		r.pass(6 * state.Second)
		r.must(r.b.Timers.Compact())
	}
}

func (r *rig) segmentBytes() (n int64) {
	r.Helper()
	r.flushed()
	r.must(r.b.Maintain())
	r.checkpointed(false)
	r.must(r.b.Maintain())
	for _, path := range byName(r.T, filepath.Join(r.cfg.Dir, "segments")) {
		info, err := os.Stat(path)
		r.must(err)
		n += info.Size()
	}
	return n
}

func TestReplacedAndCancelledBodiesFreeTheirSpaceBesideALiveOne(t *testing.T) {
	r := newRig(t)
	r.applyTimers(timerOp("first", 30*state.Day))
	for _, key := range series("m", 20) {
		r.applyTimers(bulkyTimer("replaced", 30*state.Day), bulkyTimer(key, 30*state.Day))
	}
	assert.Assert(t, r.segmentBytes() > 1500<<10)
	for _, key := range series("m", 20) {
		r.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: key})
	}
	before := []*timer.Info{r.peekTimer("first"), r.peekTimer("replaced")}
	r.compactTimers()
	left := r.segmentBytes()
	assert.Assert(t, left < 200<<10, "%d bytes", left)

	last := r.b.Engine.Log.Last()
	r.compactTimers()
	assert.Equal(t, r.b.Engine.Log.Last(), last, "nothing is left to move")
	r.close()
	r.must(fsck.Verify(r.cfg.Dir, func(d fsck.Damage) { t.Errorf("%+v", d) }))
	r.open()
	assert.DeepEqual(t, []*timer.Info{r.peekTimer("first"), r.peekTimer("replaced")}, before)
	r.fireAfter(30 * state.Day)
	r.consumeAll().want("first replaced")
}

func TestCompactionKeepsABodyThatItCannotRead(t *testing.T) {
	r := newRig(t)
	r.applyTimers(timerOp("bad", state.Day))
	r.flushed()
	for range 3 {
		r.applyTimers(bulkyTimer("replaced", state.Day))
	}
	r.applyTimers(timerOp("replaced", state.Day))
	r.flushed()
	path := byName(t, filepath.Join(r.cfg.Dir, "segments"))[0]
	r.close()
	intact, err := os.ReadFile(path)
	r.must(err)
	flip(t, path, 30)
	r.open()
	r.compactTimers()
	last := r.b.Engine.Log.Last()
	r.compactTimers()
	assert.Equal(t, r.b.Engine.Log.Last(), last, "the other body is not moved again and again")
	r.close()
	r.must(os.WriteFile(path, intact, 0o600))
	r.open()
	r.fireAfter(state.Day)
	r.consumeAll().want("bad replaced")
}

func TestCompactionReportsAFailedReadAndTriesAgain(t *testing.T) {
	c := newClockRig(t, 0)
	c.applyTimers(timerOp("kept", state.Day))
	c.applyTimers(bulkyTimer("wasted", state.Day))
	assert.Assert(t, c.segmentBytes() > 40<<10)
	c.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: "wasted"})
	restore := c.hide(filepath.Join(c.cfg.Dir, "segments"))
	c.later(6 * state.Second)
	c.must(c.b.Timers.Compact())
	restore()
	assert.Assert(t, strings.Contains(c.logged.String(), "not a directory"), c.logged.String())
	c.compactTimers()
	left := c.segmentBytes()
	assert.Assert(t, left < 20<<10, "%d bytes", left)
}

// populateMovedTimer makes a timer whose body a compaction has moved.
func (r *rig) populateMovedTimer(queue string) {
	kept, wasted := timerOp("moved", 70*state.Day), bulkyTimer("wasted", 70*state.Day)
	kept.Queue, wasted.Queue, wasted.Payload = queue, queue, wasted.Payload[:8<<10]
	r.applyTimers(kept, wasted)
	r.applyTimers(timer.Op{Cancel: true, Queue: queue, Key: "wasted"})
	r.compactTimers()
}

// A firing leaves out a timer whose body has moved since it was read, and later timers would overtake it.
func TestCompactionKeepsTheOrderOfTimersThatAreFiring(t *testing.T) {
	r := newRig(t)
	keys := series("m", 5000)
	for from := 0; from < len(keys); from += 250 {
		var ops []timer.Op
		for i := from; i < from+250; i++ { // compaction goes by key, which is not the order of firing
			op := timerOp(keys[i], 0)
			op.Key, op.Instant, op.Delay = rand.Text(), true, r.now+state.Day+int64(i)*state.Millisecond
			ops = append(ops, op)
		}
		r.applyTimers(append(ops, bulkyTimer("wasted", state.Day))...)
		r.applyTimers(bulkyTimer("wasted", state.Day))
	}
	r.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: "wasted"})
	r.pass(state.Day + state.Minute)
	compacted := make(chan error)
	go func() { compacted <- r.b.Timers.Compact() }()
	r.must(r.b.Timers.Fire())
	r.must(<-compacted)
	r.consumeAll().want(strings.Join(keys, " "))
}

// populateWastefulTimers makes timers whose bodies a compaction must move, and returns their keys in firing order.
func (r *rig) populateWastefulTimers() []string {
	keys, delay := series("m", 2000), 30*state.Day
	for some := range slices.Chunk(keys, 250) {
		ops := []timer.Op{bulkyTimer("wasted", delay)}
		for _, key := range some {
			delay += state.Millisecond
			ops = append(ops, timerOp(key, delay))
		}
		r.applyTimers(ops...)
	}
	r.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: "wasted"})
	return keys
}

// watchMoves calls see whenever bodies are being moved, with their size. No timer can fire meanwhile.
func (r *rig) watchMoves(see func(bytes int64)) {
	e := r.b.Engine
	e.Config.Now = func() int64 {
		if bytes := e.Admission.Stats().Taken; bytes > 0 {
			see(bytes)
		}
		return r.cfg.Now()
	}
}

func TestCompactionHoldsUpFiringOnlyForAPartOfTheTimersUnlessItIsOverdue(t *testing.T) {
	largestMove := func(timeOfAStep int64) (largest int64) {
		r := newRig(t)
		keys := r.populateWastefulTimers()
		r.watchMoves(func(bytes int64) {
			largest = max(largest, bytes)
			r.now += timeOfAStep
		})
		r.compactTimers()
		r.watchMoves(func(int64) {})
		left := r.segmentBytes()
		assert.Assert(t, left < 200<<10, "%d bytes", left)
		r.fireAfter(31 * state.Day)
		r.consumeAll().want(strings.Join(keys, " "))
		return largest
	}
	usual, overdue := largestMove(0), largestMove(state.Minute)
	assert.Assert(t, 2*usual < overdue, "%d and %d bytes", usual, overdue)
}

func TestACompactionThatIsStoppedBetweenTwoPartsRemovesNoBody(t *testing.T) {
	r := newRig(t)
	keys := r.populateWastefulTimers()
	r.watchMoves(func(int64) { r.b.Engine.Tasks.Stop() })
	r.compactTimers()
	assert.Assert(t, r.b.Engine.Tasks.Stopping())
	r.close()
	r.open()
	r.fireAfter(31 * state.Day)
	r.consumeAll().want(strings.Join(keys, " "))
}
