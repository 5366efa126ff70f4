package engine

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

const aStep = state.Millisecond

func TestTheBudgetFollowsTheWaitOfRequests(t *testing.T) {
	b, now := cpuBudget{cpus: 1}, state.Hour
	assert.Equal(t, b.RestAfter(TaskMerge, aStep, now, false), int64(0))
	b.NoteWait(LongWait / 2)
	b.NoteWait(1)
	assert.Equal(t, b.RestAfter(TaskMerge, aStep, now, false), aStep)
	b.NoteWait(100 * LongWait)
	assert.Equal(t, b.RestAfter(TaskMerge, aStep, now, false), 2*aStep)
	assert.Equal(t, b.RestAfter(TaskMerge, aStep, now+waitMemory/2, false), aStep)
	assert.Equal(t, b.RestAfter(TaskMerge, aStep, now+waitMemory, false), int64(0))
}

func TestTheJobsAtWorkShareTheBudget(t *testing.T) {
	for cpus, want := range map[int]int64{1: 11 * aStep, 2: 5 * aStep, 8: 2 * aStep} {
		b, now := cpuBudget{cpus: cpus}, state.Hour
		b.NoteWait(LongWait)
		for _, job := range []TaskKind{TaskFlush, TaskCheckpoint, TaskRetention} {
			b.RestAfter(job, aStep, now, false)
		}
		assert.Equal(t, b.RestAfter(TaskMerge, aStep, now, false), want)
		assert.Equal(t, b.RestAfter(TaskMerge, aStep, now, true), aStep, "late")
		b.NoteWait(LongWait)
		assert.Equal(t, b.RestAfter(TaskMerge, aStep, now+state.Second, false), 2*aStep, "the others have ended")
	}
}
