package broker

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/stream"
)

// windowRig runs a query that counts the messages of q in one window, as the SDKs' runners do.
type windowRig struct {
	*rig
	at       stream.Address
	key      string
	filtered bool // the idle flush reads with a ripeness filter, which it does except for sessions
	acked    int
	emitted  int
}

func forWindowsAndSessions(t *testing.T, test func(w *windowRig)) {
	t.Parallel()
	for key, filtered := range map[string]bool{"tumb:1\x1f0\x1fk": true, "sess:1\x1fopen\x1fk": false} {
		t.Run(key[:4], func(t *testing.T) {
			w := &windowRig{rig: newRig(t), key: key, filtered: filtered}
			w.pushTo("q", "other", "o")
			w.pop(1).ack("o=completed")
			w.at = w.registerStream(state.DefaultTenant, "counts", "h")
			w.batch()
			test(w)
		})
	}
}

// count returns the count that the window's row holds, or 0.
func (w *windowRig) count(ripeAt *float64) int {
	snapshot, err := w.b.Streams.Read(w.Context(), state.DefaultTenant, stream.Read{Address: w.at, RipeAt: ripeAt})
	w.must(err)
	var value struct{ Acc int }
	w.must(snapshot.Each(w.Context(), func(row stream.Row) error { return json.Unmarshal([]byte(row.Value), &value) }))
	return value.Acc
}

// batch is a round of the main loop, for a window that ended long ago.
func (w *windowRig) batch() { w.batchEndingAt(1000) }

func (w *windowRig) batchEndingAt(millis int64) {
	w.acked++
	txn := strconv.Itoa(w.acked)
	w.push(txn)
	got := w.pop(1).want(txn)
	w.at.Partition = w.part("p").UUID.String()
	value := fmt.Appendf(nil, `{"acc":%d,"windowEnd":%d,"lastEventTime":%d}`, w.count(nil)+1, millis, millis-1000)
	ack := &consume.CycleAck{TxnID: []byte(txn), Lease: got.LeaseID.String()}
	w.streamCycle(state.DefaultTenant, &stream.Cycle{Address: w.at, Ops: []stream.Op{{Key: w.key, Value: value}}, Ack: ack}, consume.CycleCommitted)
}

// read is the first request of an idle flush.
func (w *windowRig) read() int {
	if w.filtered {
		return w.count(new(float64(w.now / state.Millisecond)))
	}
	return w.count(nil)
}

// flush is its second request.
func (w *windowRig) flush(count int, want consume.CycleStatus) {
	w.Helper()
	result := produce.PushItem{Queue: "totals", Payload: []byte(strconv.Itoa(count))}
	w.streamCycle(state.DefaultTenant, &stream.Cycle{Address: w.at, Ops: []stream.Op{{Key: w.key}}, Pushes: []produce.PushItem{result}}, want)
	if want == consume.CycleCommitted {
		w.emitted += count
	}
}

// closes checks that undisturbed ticks close the window, after some that yield, with every message in it.
func (w *windowRig) closes(after int) {
	w.Helper()
	for range after {
		w.flush(w.read(), consume.CycleSkipped)
	}
	w.flush(w.read(), consume.CycleCommitted)
	assert.Equal(w, w.emitted, w.acked)
}

func TestST57_AnUndisturbedFlushCommits(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		w.batch()
		w.closes(0)
		w.batch()
		w.batch()
		w.batch()
		w.closes(0)
	})
}

func TestST57_ReadsOfAnOpenWindowDoNotDelayItsFlush(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		w.closes(0)
		for range 5 {
			w.batchEndingAt(w.now/state.Millisecond + 2000)
			w.read()
			w.count(nil)
			w.later(state.Second)
		}
		w.later(2 * state.Second)
		w.closes(0)
	})
}

func TestST57_AFlushYieldsIfItsRowHasChanged(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		w.flush(stale, consume.CycleSkipped)
		w.flush(stale, consume.CycleSkipped) // after a lost response
		w.closes(0)
	})
}

func TestST57_AFlushYieldsHoweverLongItWasDelayed(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.later(30 * state.Minute)
		w.must(w.b.Maintain())
		w.batch()
		w.flush(stale, consume.CycleSkipped)
		w.closes(0)
	})
}

func TestST57_TheReadOfAnotherRunnerDoesNotAdmitAStaleFlush(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		fresh := w.read()
		w.flush(fresh, consume.CycleSkipped) // it cannot be told from the other
		w.read()
		w.flush(stale, consume.CycleSkipped)
		w.closes(1)
	})
}

func TestST57_TwoStaleFlushesDoNotConfirmEachOther(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		first, second := w.read(), w.read()
		w.batch()
		w.read()
		w.flush(first, consume.CycleSkipped)
		w.read()
		w.flush(second, consume.CycleSkipped)
		w.closes(3)
	})
}

func TestST57_ARepeatedFlushYieldsAfterAnotherRunnerHasRead(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		w.flush(stale, consume.CycleSkipped)
		w.read()
		w.flush(stale, consume.CycleSkipped)
		w.closes(0)
	})
}

func TestST57_ARepeatedFlushYieldsBetweenTheTicksOfAnotherRunner(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		fresh := w.read()
		w.flush(stale, consume.CycleSkipped) // its response is lost
		w.flush(fresh, consume.CycleSkipped)
		w.read()
		w.flush(stale, consume.CycleSkipped)
		w.closes(2)
	})
}

func TestST57_ARowThatIsNoWindowCanAlwaysBeDeleted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	at := stream.Address{Query: r.registerStream(state.DefaultTenant, "counts", "h").Query, Partition: streamPartition}
	set := &stream.Cycle{Address: at, Ops: []stream.Op{{Key: "k", Value: []byte("1")}}}
	r.streamCycle(state.DefaultTenant, set, consume.CycleCommitted)
	_, err := r.streamRows(at)
	r.must(err)
	r.streamCycle(state.DefaultTenant, set, consume.CycleCommitted)
	r.streamCycle(state.DefaultTenant, &stream.Cycle{Address: at, Ops: []stream.Op{{Key: "k"}}}, consume.CycleCommitted)
}

func TestST57_AFlushYieldsIfItsRowWasClosedAndOpenedAgain(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		w.batch()
		stale := w.read()
		w.closes(0)
		w.batch()
		w.flush(stale, consume.CycleSkipped)
		w.closes(2) // that flush may have been a repeat of the one that committed, so another may follow
	})
}

func TestST57_AStaleFlushYieldsAfterARestart(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		w.reopen()
		w.flush(stale, consume.CycleSkipped)
		w.read() // by another runner
		w.flush(stale, consume.CycleSkipped)
		w.closes(2)
	})
}

func TestST57_ARestartDoesNotDelayTheFlushOfAnOldRow(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		w.later(3 * state.Minute)
		w.reopen()
		w.closes(0)
	})
}

func TestST57_ARunnerThatDiedAfterItsReadDelaysAFlushForALimitedTime(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		w.read()
		w.batch()
		w.flush(-w.read(), consume.CycleSkipped) // the results differ, as if they had a time in them
		w.later(3 * state.Minute)
		w.closes(0)
	})
}

func TestST57_AFlushWithoutPushesYieldsIfItsRowHasChanged(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		flush := &stream.Cycle{Address: w.at, Ops: []stream.Op{{Key: w.key}}}
		w.read()
		w.batch()
		w.streamCycle(state.DefaultTenant, flush, consume.CycleSkipped)
		w.read()
		w.streamCycle(state.DefaultTenant, flush, consume.CycleCommitted)
	})
}

func TestST9_TheRowsOfDeletedPartitionsAreRemoved(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *engine.Config) { c.CleanupDays = 1 })
	query := r.registerStream(state.DefaultTenant, "counts", "h")
	on := func(partition string) stream.Address {
		at := stream.Address{Query: query.Query, Partition: partition}
		r.streamCycle(state.DefaultTenant, upserts(at, 700, 1), consume.CycleCommitted)
		return at
	}
	wantRows := func(want int, addresses ...stream.Address) {
		t.Helper()
		for _, at := range addresses {
			got, err := r.streamRows(at)
			assert.Assert(t, err == nil && got == want, "%d rows, %v", got, err)
		}
	}
	r.pushTo("q", "p", "a")
	r.pushTo("q", "other", "b")
	deleted := []stream.Address{on(r.part("p").UUID.String()), on(r.part("other").UUID.String())}
	_, err := r.b.Admin.DeleteQueue(t.Context(), state.DefaultTenant, "q")
	r.must(err)
	r.pushTo("q", "p", "c")
	live, invented := on(r.part("p").UUID.String()), []stream.Address{on(streamPartition), on(r.b.NewID().String())}
	r.reopen()
	r.must(r.b.Maintain())
	wantRows(0, deleted...)
	wantRows(700, append(invented, live)...)
	listed, _, err := r.b.Streams.Queries(t.Context(), state.DefaultTenant, "", 1)
	assert.Assert(t, err == nil && listed[0].Rows == 3*700, "%+v, %v", listed, err)

	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 1 })
	for range 3 { // the message expires, but the rows keep their partition
		r.pass(2 * state.Day)
		r.must(r.b.Maintain())
	}
	wantRows(700, live)
	_, err = r.b.Admin.DeleteQueue(t.Context(), state.DefaultTenant, "q")
	r.must(err)
	r.must(r.b.Maintain())
	wantRows(0, live)
	wantRows(700, invented...)
}
