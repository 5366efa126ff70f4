package broker

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"

	"gotest.tools/v3/assert"
)

// windowRig runs a query that counts the messages of q in one window, as the SDKs' runners do.
type windowRig struct {
	*rig
	at       StreamAddress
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
			w.at = w.registerStream(DefaultTenant, "counts", "h")
			w.batch()
			test(w)
		})
	}
}

// count returns the count that the window's row holds, or 0.
func (w *windowRig) count(ripeAt *float64) int {
	snapshot, err := w.b.StreamState(w.Context(), DefaultTenant, StreamRead{Address: w.at, RipeAt: ripeAt})
	w.must(err)
	var value struct{ Acc int }
	w.must(snapshot.Each(w.Context(), func(row StreamRow) error { return json.Unmarshal([]byte(row.Value), &value) }))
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
	ack := &CycleAck{TxnID: []byte(txn), Lease: got.LeaseID.String()}
	w.streamCycle(DefaultTenant, &StreamCycle{Address: w.at, Ops: []StreamOp{{Key: w.key, Value: value}}, Ack: ack}, CycleCommitted)
}

// read is the first request of an idle flush.
func (w *windowRig) read() int {
	if w.filtered {
		return w.count(new(float64(w.now / Millisecond)))
	}
	return w.count(nil)
}

// flush is its second request.
func (w *windowRig) flush(count int, want CycleStatus) {
	w.Helper()
	result := PushItem{Queue: "totals", Payload: []byte(strconv.Itoa(count))}
	w.streamCycle(DefaultTenant, &StreamCycle{Address: w.at, Ops: []StreamOp{{Key: w.key}}, Pushes: []PushItem{result}}, want)
	if want == CycleCommitted {
		w.emitted += count
	}
}

// closes checks that undisturbed ticks close the window, after some that yield, with every message in it.
func (w *windowRig) closes(after int) {
	w.Helper()
	for range after {
		w.flush(w.read(), CycleSkipped)
	}
	w.flush(w.read(), CycleCommitted)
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
			w.batchEndingAt(w.now/Millisecond + 2000)
			w.read()
			w.count(nil)
			w.later(Second)
		}
		w.later(2 * Second)
		w.closes(0)
	})
}

func TestST57_AFlushYieldsIfItsRowHasChanged(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		w.flush(stale, CycleSkipped)
		w.flush(stale, CycleSkipped) // after a lost response
		w.closes(0)
	})
}

func TestST57_AFlushYieldsHoweverLongItWasDelayed(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.later(30 * Minute)
		w.must(w.b.Maintain())
		w.batch()
		w.flush(stale, CycleSkipped)
		w.closes(0)
	})
}

func TestST57_TheReadOfAnotherRunnerDoesNotAdmitAStaleFlush(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		fresh := w.read()
		w.flush(fresh, CycleSkipped) // it cannot be told from the other
		w.read()
		w.flush(stale, CycleSkipped)
		w.closes(1)
	})
}

func TestST57_TwoStaleFlushesDoNotConfirmEachOther(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		first, second := w.read(), w.read()
		w.batch()
		w.read()
		w.flush(first, CycleSkipped)
		w.read()
		w.flush(second, CycleSkipped)
		w.closes(3)
	})
}

func TestST57_ARepeatedFlushYieldsAfterAnotherRunnerHasRead(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		w.flush(stale, CycleSkipped)
		w.read()
		w.flush(stale, CycleSkipped)
		w.closes(0)
	})
}

func TestST57_ARepeatedFlushYieldsBetweenTheTicksOfAnotherRunner(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		fresh := w.read()
		w.flush(stale, CycleSkipped) // its response is lost
		w.flush(fresh, CycleSkipped)
		w.read()
		w.flush(stale, CycleSkipped)
		w.closes(2)
	})
}

func TestST57_ARowThatIsNoWindowCanAlwaysBeDeleted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	at := StreamAddress{Query: r.registerStream(DefaultTenant, "counts", "h").Query, Partition: streamPartition}
	set := &StreamCycle{Address: at, Ops: []StreamOp{{Key: "k", Value: []byte("1")}}}
	r.streamCycle(DefaultTenant, set, CycleCommitted)
	_, err := r.streamRows(at)
	r.must(err)
	r.streamCycle(DefaultTenant, set, CycleCommitted)
	r.streamCycle(DefaultTenant, &StreamCycle{Address: at, Ops: []StreamOp{{Key: "k"}}}, CycleCommitted)
}

func TestST57_AFlushYieldsIfItsRowWasClosedAndOpenedAgain(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		w.batch()
		stale := w.read()
		w.closes(0)
		w.batch()
		w.flush(stale, CycleSkipped)
		w.closes(2) // that flush may have been a repeat of the one that committed, so another may follow
	})
}

func TestST57_AStaleFlushYieldsAfterARestart(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		stale := w.read()
		w.batch()
		w.reopen()
		w.flush(stale, CycleSkipped)
		w.read() // by another runner
		w.flush(stale, CycleSkipped)
		w.closes(2)
	})
}

func TestST57_ARestartDoesNotDelayTheFlushOfAnOldRow(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		w.later(3 * Minute)
		w.reopen()
		w.closes(0)
	})
}

func TestST57_ARunnerThatDiedAfterItsReadDelaysAFlushForALimitedTime(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		w.read()
		w.batch()
		w.flush(-w.read(), CycleSkipped) // the results differ, as if they had a time in them
		w.later(3 * Minute)
		w.closes(0)
	})
}

func TestST57_AFlushWithoutPushesYieldsIfItsRowHasChanged(t *testing.T) {
	forWindowsAndSessions(t, func(w *windowRig) {
		flush := &StreamCycle{Address: w.at, Ops: []StreamOp{{Key: w.key}}}
		w.read()
		w.batch()
		w.streamCycle(DefaultTenant, flush, CycleSkipped)
		w.read()
		w.streamCycle(DefaultTenant, flush, CycleCommitted)
	})
}

func TestST9_TheRowsOfDeletedPartitionsAreRemoved(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.CleanupDays = 1 })
	query := r.registerStream(DefaultTenant, "counts", "h")
	on := func(partition string) StreamAddress {
		at := StreamAddress{Query: query.Query, Partition: partition}
		r.streamCycle(DefaultTenant, upserts(at, 700, 1), CycleCommitted)
		return at
	}
	wantRows := func(want int, addresses ...StreamAddress) {
		t.Helper()
		for _, at := range addresses {
			got, err := r.streamRows(at)
			assert.Assert(t, err == nil && got == want, "%d rows, %v", got, err)
		}
	}
	r.pushTo("q", "p", "a")
	r.pushTo("q", "other", "b")
	deleted := []StreamAddress{on(r.part("p").UUID.String()), on(r.part("other").UUID.String())}
	_, err := r.b.DeleteQueue(t.Context(), DefaultTenant, "q")
	r.must(err)
	r.pushTo("q", "p", "c")
	live, invented := on(r.part("p").UUID.String()), []StreamAddress{on(streamPartition), on(r.b.NewID().String())}
	r.reopen()
	r.must(r.b.Maintain())
	wantRows(0, deleted...)
	wantRows(700, append(invented, live)...)
	listed, _, err := r.b.StreamQueries(t.Context(), DefaultTenant, "", 1)
	assert.Assert(t, err == nil && listed[0].Rows == 3*700, "%+v, %v", listed, err)

	r.options(func(o *Options) { o.MaxWaitTimeSeconds = 1 })
	for range 3 { // the message expires, but the rows keep their partition
		r.pass(2 * Day)
		r.must(r.b.Maintain())
	}
	wantRows(700, live)
	_, err = r.b.DeleteQueue(t.Context(), DefaultTenant, "q")
	r.must(err)
	r.must(r.b.Maintain())
	wantRows(0, live)
	wantRows(700, invented...)
}
