package restore

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/state"
)

// trace returns the loss of a queue with the partition p and the group g after some records, each a list of events.
func trace(t *testing.T, records ...[]state.Event) Loss {
	t.Helper()
	restored, setup := state.New(), state.NewRecord(1)
	setup.Add(&state.QueueSet{ID: 1, Name: "q", Options: state.DefaultOptions()})
	setup.Add(&state.PartitionNew{ID: 1, Queue: 1, Name: "p"})
	setup.Add(&state.GroupSet{ID: 1, Queue: 1, Name: "g"})
	restored.ApplyRecord(setup.Encoder.Buf)
	tracer := newTracer(&Mistake{Queue: "q", Entry: 1}, restored)
	for i, events := range records {
		rec := state.NewRecord(int64(2 + i))
		for _, ev := range events {
			rec.Add(ev)
		}
		_, err := tracer.record(queend.LSN(1+i), rec.Encoder.Buf)
		assert.NilError(t, err)
	}
	return tracer.loss
}

func TestAMessageIsCompletedOnlyIfItsGroupHasPassedItBeforeItsRemoval(t *testing.T) {
	type record = []state.Event
	cursor := func(committed queend.Offset) state.Event {
		return &state.CursorSet{Partition: 1, Cursor: state.Cursor{Group: 1, Committed: committed}}
	}
	jobs := func(first, last queend.Offset) state.Event {
		done := state.JobSpan{First: first, Last: last, JobState: state.JobState{Done: true}}
		return &state.JobsSet{Partition: 1, Group: 1, Next: last + 1, Spans: []state.JobSpan{done}}
	}
	remove := func(start queend.Offset) state.Event { return &state.LogStart{Partition: 1, Start: start} }
	f := func(want []state.DoneRange, records ...record) {
		t.Helper()
		p := trace(t, records...).Partitions["p"]
		assert.Assert(t, p.Purged && p.Start == 10)
		assert.DeepEqual(t, p.Completed["g"], want)
	}
	f(nil, record{remove(10), cursor(9)})
	f(nil, record{jobs(0, 9), remove(10)})
	f(nil, record{remove(10)}, record{cursor(9)})
	f([]state.DoneRange{{First: 0, Last: 3}}, record{cursor(3)}, record{remove(10), cursor(9)})
	f([]state.DoneRange{{First: 2, Last: 3}}, record{jobs(2, 3)}, record{jobs(0, 9), remove(10)})
	f([]state.DoneRange{{First: 5, Last: 6}}, record{remove(5)}, record{cursor(6)}, record{remove(10)})
}

func TestATimerThatFiresIsNotLost(t *testing.T) {
	gone := func(queue, key string) state.Event { return &state.TimerGone{Key: state.Key{Space: queue, Name: key}} }
	push := &state.Counted{Totals: state.Totals{PushMessages: 1}}
	loss := trace(t, []state.Event{gone("q", "cancelled"), gone("other", "k")}, []state.Event{gone("q", "fired"), push})
	assert.DeepEqual(t, loss.Timers, map[string]bool{"cancelled": true})
}
