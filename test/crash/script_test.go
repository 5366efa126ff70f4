//go:build linux

package crash

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"queend/internal/queue/consume"
	"queend/log"
	"queend/test/fusedisk"
)

// scriptRounds is the number of rounds of the script.
const scriptRounds = 12

// script performs every kind of request, rounds times. With the small limits, that triggers
// flushes, merges, checkpoints, log truncation and retention.
func script(s *session, rounds int) {
	work(s, rounds)
	s.do(call{Op: "close"})
}

// work is the script without its end.
func work(s *session, rounds int) {
	s.do(call{Op: "configure", Queue: retainedQueue, Keep: 5, N: 60})
	for round := range rounds {
		id := func(what string, i int) string { return fmt.Sprintf("%s-%d-%d", what, round, i) }
		var items []item
		for i := range 9 {
			items = append(items, item{"work", fmt.Sprintf("p%d", i%3), id("work", i)})
		}
		items = append(items, item{retainedQueue, "p", id("kept", 0)}, item{retainedQueue, "p", id("kept", 1)})
		s.do(call{Op: "push", Items: items})
		s.do(call{Op: "push", Items: []item{{"in", "p", id("in", 0)}, {"in", "p", id("in", 1)}, {"bad", "p", id("bad", 0)}}})
		s.do(call{Op: "configure", Queue: optionsQueue, N: int64(round + 1)})

		got := s.do(call{Op: "pop", Queue: "work", Group: "g", Batch: 7})
		s.do(call{Op: "ack", Group: "g", Acks: acks(got, consume.Completed)})
		s.do(call{Op: "pop", Queue: "work", Group: "auto", Batch: 4, Auto: true})
		got = s.do(call{Op: "pop", Queue: retainedQueue, Group: "g", Batch: 100})
		s.do(call{Op: "ack", Group: "g", Acks: acks(got, consume.Completed)})

		got = s.do(call{Op: "pop", Queue: "in", Group: "g", Batch: 1})
		s.do(call{Op: "transaction", Group: "g", Acks: acks(got, consume.Completed),
			Items: []item{{"out", "a", id("out", 0)}, {"out", "b", id("out", 1)}, {"work", "p0", id("out", 2)}}})

		signal := consume.DLQ
		if round%2 == 1 {
			signal = consume.Failed
		}
		for range 4 {
			if got = s.do(call{Op: "pop", Queue: "bad", Group: "g", Batch: 1}); len(got.Messages) == 0 {
				break
			}
			s.do(call{Op: "ack", Group: "g", Acks: acks(got, signal)})
		}
		letters := s.do(call{Op: "letters"}).Letters
		if len(letters) > 2 {
			l := letters[len(letters)-1]
			s.do(call{Op: "replay", Group: l.Group, Of: l.ID, On: round%2 == 1, Items: []item{{l.Queue, l.Part, l.Txn}}})
		}
		if round%5 == 4 {
			s.intervene(id("skipped", 0), round < 5)
		}
		if round%4 == 3 && round >= rounds/2 {
			for _, c := range keyedCalls(id("keyed", 0)) {
				s.do(c)
			}
		}
		if round == rounds-1 {
			s.compactTimers(id("moved", 0))
			s.do(call{Op: "set-back", Name: id("set-back", 0)})
			s.useFlow()
			s.useFilter()
		}
		s.do(call{Op: "maintain"})
		if round%3 == 2 {
			s.do(call{Op: "spool", On: true})
			s.do(call{Op: "push", Items: []item{{spooledQueue, "p", id("spool", 0)}, {spooledQueue, "q", id("spool", 1)}}})
			s.do(call{Op: "push", Items: []item{{spooledQueue, "p", id("spool", 2)}, {spooledQueue, "p", id("spool", 3)}}})
			s.do(call{Op: "spool", On: false})
			s.do(call{Op: "drain"})
		}
		if round%4 == 3 {
			s.advance(8)
			s.do(call{Op: "maintain"})
		}
	}
}

// TestPowerCutAtEveryStep cuts the power after each step of the script, and
// of the starts that follow.
func TestPowerCutAtEveryStep(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for _, mode := range modes {
		for _, writer := range []log.Writer{log.WriterDirect, log.WriterTidwall} {
			if testing.Short() && writer == log.WriterDirect && mode.sync != log.SyncAlways {
				continue // never chosen automatically
			}
			t.Run(mode.name+"-"+writer.String(), func(t *testing.T) {
				cutEverywhere(t, m, mode.sync, writer, func(s *session) { script(s, scriptRounds) })
			})
		}
	}
}

// modes are the ways in which the log is synced.
var modes = []struct {
	name string
	sync log.SyncMode
}{{"always", log.SyncAlways}, {"interval", log.SyncInterval}, {"never", log.SyncNever}}

// checkNamesAreSyncedAtOnce checks the files of flushes and merges. A name that waited for its
// sync while the file is written could be lost in the failed sync of another job.
func checkNamesAreSyncedAtOnce(t *testing.T, d *fusedisk.Disk) {
	unsynced := map[string]string{} // by directory
	for _, step := range d.Ops {
		dir, suffix := path.Dir(step.Path), path.Ext(step.Path)
		switch {
		case step.Kind == fusedisk.OpLink && suffix == ".seg":
			unsynced[dir] = step.Path
		case step.Kind == fusedisk.OpSync:
			delete(unsynced, step.Path)
		case step.Kind == fusedisk.OpWrite && unsynced[dir] == step.Path:
			t.Fatalf("%s is written before its name is synced", step.Path)
		}
	}
}

func cutEverywhere(t *testing.T, m *fusedisk.Mount, sync log.SyncMode, writer log.Writer, script func(*session)) {
	d := fusedisk.New(fusedisk.EmptyDir())
	s := &session{t: t, d: d, h: &history{}, sync: sync, writer: writer}
	if !s.open(m, true) {
		t.Fatal("the broker does not start")
	}
	script(s)
	s.c.kill()
	d.Cut()
	logSteps(t, d)
	checkNamesAreSyncedAtOnce(t, d)
	total.add(countRounds, "script, "+t.Name(), 1)
	total.calls(s.h)

	c := newCampaign(t, sync)
	boots := 0
	type again struct {
		name  string
		image *fusedisk.Image
		past  *history
	}
	var second []again
	next := 0
	c.cutEverywhere("", d, s.h, s.ahead, func(k, i int, image *fusedisk.Image) {
		if k >= next && i == k/secondEvery()%len(fusedisk.Variants) {
			next = k + secondEvery()
			second = append(second, again{fmt.Sprintf("step %d, %s; ", k, fusedisk.Variants[i].Name), image, c.past(d, s.h, k).certain.rebase(k)})
		}
	})
	for _, a := range second {
		if c.failed.Load() >= maxFailures {
			break
		}
		boots++
		c.bootAgain(m, a.name, a.image, a.past, s.ahead, writerOf(boots))
	}
	c.end()
	t.Logf("%d steps, %d starts cut after every step", len(d.Trace()), boots)
}

// secondEvery returns n such that the recovery after every n-th cut is itself cut.
func secondEvery() int {
	if testing.Short() {
		return 200
	}
	return 20
}

// bootAgain starts a broker on an image, repeats the requests whose outcome was unknown, and
// cuts the power after every step of that run.
func (c *campaign) bootAgain(m *fusedisk.Mount, name string, image *fusedisk.Image, h *history, ahead int64, writer log.Writer) {
	d := fusedisk.New(image)
	s := &session{t: c.t, d: d, h: h, ahead: ahead, sync: c.sync, writer: writer}
	if !s.open(m, true) {
		c.t.Errorf("%sthe broker does not start", name)
		c.failed.Add(1)
		return
	}
	for _, e := range h.until(0).events {
		if e.Op == "push" && e.done == never && e.Items[0].Queue != spooledQueue {
			if q := e.Items[0].Queue; q == priorityQueue { // the weaker sync modes may have lost its options
				s.do(call{Op: "configure", Queue: q})
			}
			s.do(call{Op: "push", Items: e.Items})
		}
	}
	s.do(call{Op: "push", Items: []item{{"work", "p0", "after-the-cut"}}})
	s.do(call{Op: "pop", Queue: "work", Group: "g", Batch: 5})
	s.c.kill()
	d.Cut()
	c.cutEverywhere(name, d, s.h, ahead, nil)
}

// logSteps counts the steps by kind and place.
func logSteps(t *testing.T, d *fusedisk.Disk) {
	counts := map[string]int{}
	for _, o := range d.Trace() {
		parts := strings.Split(o.Path, "/")
		what, _, _ := strings.Cut(o.Where(), " ")
		counts[what+" "+strings.Join(parts[:min(len(parts), 3)], "/")]++
	}
	t.Logf("%d steps: %v", len(d.Trace()), counts)
}
