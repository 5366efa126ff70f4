package broker

import (
	"fmt"
	"testing"

	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
	"queend/test/shortcut"
)

// withHistory keeps the history of traffic for some days.
func withHistory(days int64) func(*engine.Config) {
	return func(c *engine.Config) { c.HistoryDays = days }
}

// pushedIn lists the messages pushed to q in the buckets of a stretch up to
// now, as "minutes ago:count".
func (r *rig) pushedIn(span, step int64) string {
	r.Helper()
	name, now := "q", r.now-r.now%state.Minute
	all, err := shortcut.TrafficSeries(r.Context(), r.b.Telemetry, inspect.TrafficQuery{Tenant: state.DefaultTenant, Queue: &name, From: r.now - span, To: r.now + state.Minute, Step: step})
	r.must(err)
	out := ""
	for i := range all {
		for _, p := range all[i].Points {
			out += fmt.Sprintf("%d:%d ", (now-p.At)/state.Minute, p.PushMessages)
		}
	}
	return out
}

func (r *rig) wantPushed(span, step int64, want string) {
	r.Helper()
	if got := r.pushedIn(span, step); got != want {
		r.Fatalf("pushed %q, want %q", got, want)
	}
}

// historyRig begins where buckets of every width do.
func historyRig(t *testing.T, change ...func(*engine.Config)) *rig {
	r := newRig(t, change...)
	r.later(2*state.Day - r.now%(2*state.Day))
	return r
}

func TestTrafficIsStillKnownAfterARestart(t *testing.T) {
	r := historyRig(t, withHistory(90))
	r.push("a", "b")
	r.later(state.Minute)
	r.must(r.b.Maintain())
	r.push("c")
	r.pop(1).ack("a=completed")
	before := r.traffic()
	for range 2 {
		r.reopen()
		r.wantPushed(state.Hour, state.Minute, "1:2 0:1 ")
		if got := r.traffic(); got != before {
			t.Fatalf("%+v, before it was %+v", got, before)
		}
	}
	// What the running minute counts after the restart is added to it.
	r.push("d")
	r.wantPushed(state.Hour, state.Minute, "1:2 0:2 ")
	r.reopen()
	r.wantPushed(state.Hour, state.Minute, "1:2 0:2 ")
}

func TestACrashLosesOnlyTheTrafficOfTheLastMinute(t *testing.T) {
	r := historyRig(t, withHistory(90))
	r.push("a")
	r.later(state.Minute)
	r.must(r.b.Maintain())
	r.push("b", "c")
	settled(t, r.b)
	r.cfg.Dir = copyDir(t, r.cfg.Dir)
	r.close()
	r.open()
	r.wantPushed(state.Hour, state.Minute, "1:1 ")
	r.pop(10).want("a b c")
}

func TestOldTrafficIsReadFromTheHistoryUntilItsDaysAreOver(t *testing.T) {
	t.Parallel()
	r := historyRig(t, withHistory(3))
	for range 3 * 24 { // each hour three messages, in different minutes
		for range 3 {
			r.push(fmt.Sprint(r.now))
			r.later(10 * state.Minute)
			r.must(r.b.Maintain())
		}
		r.later(30 * state.Minute)
	}
	check := func() {
		t.Helper()
		r.wantPushed(2*state.Hour, state.Hour, "120:3 60:3 ")
		r.wantPushed(6*state.Hour, state.Hour, "360:3 300:3 240:3 180:3 120:3 60:3 ")
		r.wantPushed(2*state.Day, state.Day, "2880:72 1440:72 ")
		r.wantPushed(4*state.Day, 2*state.Day, "4320:144 1440:72 ")
	}
	r.flushed()
	check()
	r.reopen()
	check()
	if n := len(traffic.Of(r.b.Engine.State.Queue(state.DefaultTenant, "q")).Minutes); n > 2*traffic.MinutesKept {
		t.Errorf("%d minutes are in memory", n)
	}
	r.later(state.Day)
	r.b.retention.Run()
	r.wantPushed(4*state.Day, state.Day, "4320:72 2880:72 ")
	r.cfg.HistoryDays = 2
	r.reopen()
	r.b.retention.Run()
	r.wantPushed(4*state.Day, state.Day, "2880:72 ")
}

func TestAnIdleBrokerWritesNoHistory(t *testing.T) {
	r := historyRig(t, withHistory(90))
	r.push("a")
	r.later(state.Minute)
	r.must(r.b.Maintain())
	last := r.b.Engine.Log.Last()
	for range 10 {
		r.later(state.Minute)
		r.b.Telemetry.SaveHistory(false)
	}
	if got := r.b.Engine.Log.Last(); got != last {
		t.Errorf("%d records were written", got-last)
	}
	if len(r.b.Traffic.Unsaved) != 0 {
		t.Error("a queue is still busy")
	}
}

func TestTheHistoryIsNoQueueAndHasNoMetrics(t *testing.T) {
	r := historyRig(t, withHistory(90))
	r.push("a")
	totals := r.b.Engine.State.Totals
	r.later(state.Minute)
	r.must(r.b.Maintain())
	if r.b.Engine.State.Queue(state.DefaultTenant, state.HistoryQueue) == nil {
		t.Fatal("nothing was written")
	}
	queues, err := shortcut.Queues(r.Context(), r.b.Query, state.DefaultTenant)
	r.must(err)
	if len(queues) != 1 || r.b.Engine.State.Totals != totals || len(r.b.Telemetry.QueueStats()) != 1 {
		t.Errorf("queues %+v, totals %+v", queues, r.b.Engine.State.Totals)
	}
	if len(r.b.Traffic.Unsaved) != 0 {
		t.Error("writing the history is counted")
	}
}

func TestTheHistoryOfADeletedQueueIsNotThatOfTheNextOne(t *testing.T) {
	r := historyRig(t, withHistory(90))
	r.push("a", "b")
	r.later(state.Minute)
	r.must(r.b.Maintain())
	_, err := r.b.Admin.DeleteQueue(t.Context(), state.DefaultTenant, "q")
	r.must(err)
	r.push("c")
	r.reopen()
	r.wantPushed(state.Hour, state.Minute, "0:1 ")
}

func TestAFullDiskPutsTheHistoryOff(t *testing.T) {
	r := historyRig(t, withHistory(90))
	r.push("a")
	r.later(state.Minute)
	setDiskFull(r.b.Engine, true)
	r.b.Telemetry.SaveHistory(false)
	if r.b.Engine.State.Queue(state.DefaultTenant, state.HistoryQueue) != nil {
		t.Error("written on a full disk")
	}
	setDiskFull(r.b.Engine, false)
	r.b.Telemetry.SaveHistory(false)
	r.reopen()
	r.wantPushed(state.Hour, state.Minute, "1:1 ")
}
