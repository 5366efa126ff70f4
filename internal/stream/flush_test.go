package stream

import (
	"fmt"
	"slices"
	"testing"
)

// world is one window that counts messages, and two runners that flush it.
type world struct {
	reads   reads
	now     int64
	changed int64 // the time of the last batch
	count   int   // 0: the row does not exist
	lost    bool  // a response was lost, and its flush repeated; ST57 covers only one
	forgot  bool  // the broker has restarted
	runners [2]struct {
		count int  // what it has read; 0 if it has nothing to send
		sent  bool // a repeat is all that can follow
	}
}

func (w world) batch() world {
	w.now++
	w.count, w.changed = w.count+1, w.now
	return w
}

func (w world) read(runner int) world {
	w.runners[runner].count, w.runners[runner].sent = w.count, false
	w.reads = slices.Clone(w.reads).with(read{saw: w.now, time: w.now, closing: true, filtered: true})
	return w
}

// flush sends what a runner has read, and reports whether that has committed a wrong count.
func (w world) flush(runner int) (_ world, wrong bool) {
	r := &w.runners[runner]
	f := flush{content: uint64(r.count), pushes: true}
	if w.count > 0 {
		f.changed = w.changed
	}
	w.reads = slices.Clone(w.reads)
	if w.reads.admit(f, w.now, w.forgot) && w.count > 0 {
		wrong, w.count = r.count != w.count, 0
	}
	if r.sent {
		w.lost = true
	}
	r.sent = true
	return w, wrong
}

// explore tries every order of a number of requests, and returns one in which a stale flush commits, or "".
func (w world) explore(steps int) string {
	if steps == 0 {
		return ""
	}
	if found := w.batch().explore(steps - 1); found != "" {
		return "batch " + found
	}
	for runner, r := range w.runners {
		if w.count > 0 && (r.count == 0 || r.sent) {
			if found := w.read(runner).explore(steps - 1); found != "" {
				return fmt.Sprint("read", runner, " ", found)
			}
		}
		if r.count == 0 || r.sent && w.lost {
			continue
		}
		next, wrong := w.flush(runner)
		if wrong {
			return fmt.Sprint("flush", runner)
		}
		if found := next.explore(steps - 1); found != "" {
			return fmt.Sprint("flush", runner, " ", found)
		}
	}
	return ""
}

func TestST57_NoOrderOfReadsFlushesAndRepeatsCommitsAStaleFlush(t *testing.T) {
	for steps := range 14 { // the shortest order first
		if found := (world{}).batch().read(0).explore(steps); found != "" {
			t.Fatal("batch read0 " + found)
		}
	}
}

func TestST57_NoOrderCommitsAFlushFromBeforeARestart(t *testing.T) {
	w := world{}.batch().read(0)
	w.reads, w.forgot = nil, true
	for steps := range 12 {
		if found := w.explore(steps); found != "" {
			t.Fatal("batch read0 restart " + found)
		}
	}
}
