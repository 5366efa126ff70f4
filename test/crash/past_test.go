//go:build linux

package crash

import (
	"bytes"
	"testing"

	"queend/internal/queue/consume"
	"queend/log"
	"queend/test/fusedisk"
)

// past is the history of a broker at a power cut, with the responses that must survive it.
//
// With log.SyncAlways every response is certain. In the other modes a response is certain once
// the log has been synced after it. Unsynced writes may be lost, but only as a suffix: if one is
// gone, so is every request that was sent after its response.
type past struct {
	certain *history // without the responses that the cut may undo
	told    *history // with all responses
}

// past returns the history for a power cut after step k of a disk.
func (c *campaign) past(d *fusedisk.Disk, h *history, k int) past {
	told := h.until(k)
	if c.sync == log.SyncAlways {
		return past{told, told}
	}
	return past{told.through(syncedThrough(d.Trace()[:k])), told}
}

// syncedThrough returns the last step up to which all responses are covered by a sync of the
// log. A log file is synced before the next one is written. The sync of a zero-filled spare
// file covers no response.
func syncedThrough(ops []fusedisk.Step) int {
	through := -1
	blank := map[fusedisk.NodeID]bool{}
	for i := range ops {
		switch o := &ops[i]; {
		case o.Kind == fusedisk.OpWrite:
			blank[o.Node] = len(bytes.TrimLeft(o.Data, "\x00")) == 0
		case o.Kind == fusedisk.OpSync && !o.IsDir && filesOf(o.Path) == "log file" && !blank[o.Node]:
			through = max(through, o.Begin)
		}
	}
	return through
}

// through returns the history without the responses that may be undone if the log is synced through step.
func (h *history) through(step int) *history {
	out := &history{}
	for _, e := range h.events {
		own := *e
		if e.done > step {
			own.done, own.reply = never, reply{}
		}
		out.events = append(out.events, &own)
	}
	return out
}

// checkSuffixLost checks that only a suffix of the history was lost: no surviving request may
// have been sent after the response of a lost one.
func (c *checker) checkSuffixLost() {
	newest, because := -1, ""
	for _, e := range c.told.events {
		if there, _ := c.traceOf(e); there && e.sent > newest {
			newest, because = e.sent, e.what()
		}
	}
	for _, e := range c.told.events {
		if _, gone := c.traceOf(e); gone && e.done <= newest {
			c.fail("%s was answered at step %d and is gone, %s was asked for at step %d and is there", e.what(), e.done, because, newest)
		}
	}
}

// traceOf reports whether the effect of a call is certainly present or certainly lost. Both can
// be false, because an effect that another call could also have had proves nothing.
func (c *checker) traceOf(e *event) (there, gone bool) {
	if e.done != never && e.Refused != "" {
		return false, false
	}
	switch e.Op {
	case "push", "transaction":
		for _, it := range e.Items {
			if it.Queue == retainedQueue {
				continue
			}
			_, ok := c.stored[partitionKey{it.Queue, it.Part}].byID[it.Txn]
			there, gone = there || ok, gone || !ok
		}
	case "ack":
		for i, a := range e.Acks {
			at, known := c.cursor[reader{partitionKey{a.Queue, a.Part}, e.Group}]
			moved := e.done != never && e.Acked[i].Success && (a.Signal == consume.Completed || e.Acked[i].DLQ)
			if known && moved && a.Queue != retainedQueue {
				gone = gone || at < a.Offset
			}
		}
	case "replay":
		it := e.Items[0]
		_, there = c.stored[partitionKey{it.Queue, it.Part}].byID[replayed+e.Of]
		gone = !there
	}
	return there, gone && e.done != never
}

// what describes a call for an error message.
func (e *event) what() string {
	if len(e.Items) > 0 {
		return e.Op + " of " + e.Items[0].Txn
	}
	return e.Op
}

func TestTheSyncOfAFileThatBecomesASpareMakesNoAnswerCertain(t *testing.T) {
	const (
		dropped = "/data/wal/00000000000000000001/00000000000000000031"
		current = "/data/wal/00000000000000000007/00000000000000000027"
	)
	ops := []fusedisk.Step{
		{Kind: fusedisk.OpWrite, Node: 2, Path: current, Data: []byte("entry")},
		{Kind: fusedisk.OpSync, Node: 2, Path: current, Begin: 1},
		{Kind: fusedisk.OpWrite, Node: 2, Path: current, Data: []byte("entry")},
		{Kind: fusedisk.OpWrite, Node: 1, Path: dropped, Data: []byte{0}},
		{Kind: fusedisk.OpSync, Node: 1, Path: dropped, Begin: 4},
		{Kind: fusedisk.OpSync, Node: 2, Path: current, Begin: 5},
		{Kind: fusedisk.OpWrite, Node: 1, Path: current, Data: []byte("entry")},
		{Kind: fusedisk.OpSync, Node: 1, Path: current, Begin: 7},
	}
	for steps, want := range map[int]int{5: 1, 6: 5, 8: 7} {
		if got := syncedThrough(ops[:steps]); got != want {
			t.Errorf("after %d steps the log is synced through %d, want %d", steps, got, want)
		}
	}
}
