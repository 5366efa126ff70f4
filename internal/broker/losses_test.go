package broker

import (
	"bytes"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/shortcut"
)

// wantLosses runs the background work, and checks the losses as group/reason=messages.
func (r *rig) wantLosses(want string) {
	r.Helper()
	r.must(r.b.Maintain())
	var got []string
	for _, l := range r.b.Losses.All() {
		got = append(got, fmt.Sprintf("%s/%s=%d", strings.Replace(l.Group, state.QueueMode, "default", 1), l.Reason, l.Messages))
	}
	slices.Sort(got)
	if text := strings.Join(got, " "); text != want {
		r.Fatalf("losses %q, want %q", text, want)
	}
}

func TestEachGroupLosesWhatItHasNotConsumed(t *testing.T) {
	for reason, limit := range map[string]func(*state.Options){
		"maxWaitTimeSeconds": func(o *state.Options) { o.MaxWaitTimeSeconds, o.RetentionSeconds = 10, 5 },
		"retentionSeconds":   func(o *state.Options) { o.RetentionEnabled, o.RetentionSeconds, o.MaxWaitTimeSeconds = true, 10, 99 },
		"dropOldest":         func(o *state.Options) { o.MaxMessages, o.DropOldest = 1, true },
	} {
		t.Run(reason, func(t *testing.T) {
			r := newRig(t)
			r.push("a", "b", "c")
			r.register()
			r.popReq(func(q *consume.PopRequest) { q.Group, q.Batch, q.AutoAck = "slow", 1, true })
			r.popReq(func(q *consume.PopRequest) { q.Group, q.AutoAck = "fast", true })
			r.options(limit)
			r.pass(11 * state.Second)
			r.push("d")
			r.wantLosses(fmt.Sprintf("default/%s=3 slow/%[1]s=2", reason))
			for group, want := range map[string]int64{"slow": 2, "fast": 0} {
				var got int64
				for _, f := range r.diagnose(group).Findings {
					if f.Cause == "removed_unconsumed" && strings.Contains(f.Summary, reason) {
						got = f.Messages
					}
				}
				if got != want {
					t.Errorf("the diagnosis of %s names %d messages, want %d", group, got, want)
				}
			}
		})
	}
}

func TestAQueueWithoutAGroupLosesEveryMessage(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 10 })
	r.push("a", "b")
	r.pass(11 * state.Second)
	r.wantLosses("/maxWaitTimeSeconds=2")
	r.register()
	r.wantFindings("", "removed_unconsumed:notice healthy:ok", "2 messages while the queue had no group")
	r.pass(24 * state.Hour)
	r.wantFindings("", "healthy:ok", "")
}

func TestMessagesThatNoGroupWaitsForAreNoLoss(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.RetentionEnabled, o.CompletedRetentionSeconds = true, 10 })
	r.push("a", "b", "c")
	r.pop(1).ack("a=completed")
	r.pass(11 * state.Second)
	r.wantLosses("")
	_, err := r.b.Admin.Purge(t.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})
	r.must(err)
	r.wantLosses("")
}

// startingWithinARun has four messages, and a group without a cursor that starts at the last of them.
func startingWithinARun(t *testing.T) *rig {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 100 })
	r.push("a", "b", "c")
	r.pass(10 * state.Second)
	start := time.UnixMicro(r.now).UTC().Format(time.RFC3339)
	r.pass(10 * state.Second)
	r.push("d")
	r.popReq(func(q *consume.PopRequest) {
		q.Group, q.Mode, q.From, q.Pinned, q.Partition = "late", "", start, true, "none"
	})
	return r
}

func TestAGroupLosesNothingFromBeforeItsStart(t *testing.T) {
	r := startingWithinARun(t)
	r.reopen() // only the disk now knows where the group starts
	r.pass(101 * state.Second)
	r.wantLosses("late/maxWaitTimeSeconds=1")
}

func TestADamagedFileExpiresAlthoughItsLossCannotBeCountedExactly(t *testing.T) {
	r := startingWithinARun(t)
	r.close()
	flip(t, byName(t, filepath.Join(r.cfg.Dir, "segments"))[0], 30)
	r.open()
	r.pass(101 * state.Second)
	r.b.retention.Run()
	if got := r.b.Losses.All(); len(got) != 1 || got[0].Messages != 4 {
		t.Errorf("%+v", got)
	}
}

func TestAConflatingGroupLosesOnlyTheNewestMessage(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 10 })
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Conflation = "g", true })
	r.push("a", "b")
	r.pass(11 * state.Second)
	r.push("c", "d")
	r.wantLosses("")
	r.pass(11 * state.Second)
	r.wantLosses("g/maxWaitTimeSeconds=1")
}

func TestALeasedMessageIsLostOnlyIfItsWorkerDoesNotCompleteIt(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(*rig, *popped)
		lost int
	}{
		{"completed", func(_ *rig, p *popped) { p.ack("c=completed") }, 0},
		{"handed back", func(_ *rig, p *popped) { p.ack("a=completed b=retry") }, 2},
		{"expired", func(r *rig, p *popped) { p.ack("b=completed"); r.pass(state.Hour) }, 1},
		{"expired and popped again", func(r *rig, _ *popped) { r.pass(state.Hour); r.pop(1) }, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 10 })
			r.push("a", "b", "c", "d")
			held := r.pop(3)
			r.pass(11 * state.Second)
			r.wantLosses("default/maxWaitTimeSeconds=1")
			c.end(r, held)
			r.wantLosses(fmt.Sprint("default/maxWaitTimeSeconds=", 1+c.lost))
		})
	}
}

func TestAnExpiredDeadLetterIsALoss(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.DeadLetterRetentionSeconds = 10 })
	r.push("a")
	r.pop(1).ack("a=dlq")
	r.pass(11 * state.Second)
	r.wantLosses("default/deadLetterRetentionSeconds=1")
	r.wantFindings("", "removed_unconsumed:notice healthy:ok", "1 dead letter")
}

func TestLossesAreLoggedOnceAMinuteAndAtTheEnd(t *testing.T) {
	var logged bytes.Buffer
	r := newRig(t, func(c *engine.Config) { c.Log = slog.New(slog.NewTextHandler(&logged, nil)) })
	wantLines := func(want ...string) {
		t.Helper()
		var got []string
		for line := range strings.Lines(logged.String()) {
			if _, n, found := strings.Cut(line, `consumed" queue=q group="" reason=dropOldest messages=`); found {
				got = append(got, strings.TrimSpace(n))
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("logged %q, want %q", got, want)
		}
	}
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 1, true })
	for _, id := range series("m", 5) {
		r.push(id)
		r.must(r.b.Maintain())
	}
	wantLines("1")
	r.pass(state.Minute + state.Second)
	r.must(r.b.Maintain())
	wantLines("1", "3")
	r.push("x", "y")
	r.close()
	wantLines("1", "3", "2")
}

func TestLossesAreForgottenWithTheirGroupOrQueue(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 1, true })
	r.register()
	r.popReq(func(q *consume.PopRequest) { q.Group = "g" })
	r.push("a", "b")
	r.wantLosses("default/dropOldest=1 g/dropOldest=1")
	_, err := shortcut.DeleteGroup(t.Context(), r.b.Admin, state.DefaultTenant, "g", new("q"), true)
	r.must(err)
	r.wantLosses("default/dropOldest=1")
	_, err = r.b.Admin.DeleteQueue(t.Context(), state.DefaultTenant, "q")
	r.must(err)
	r.wantLosses("")
}

func TestAFullQueueDropsNothingOfAGroupFromBeforeItsStart(t *testing.T) {
	r := startingWithinARun(t)
	r.reopen() // only the disk now knows where the group starts
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 2, true })
	r.push("e")
	r.wantLosses("")
	r.push("f")
	r.wantLosses("late/dropOldest=1")
}

func TestAFullQueueDropsFromADamagedFileAlthoughItsLossCannotBeCountedExactly(t *testing.T) {
	r := startingWithinARun(t)
	r.close()
	flip(t, byName(t, filepath.Join(r.cfg.Dir, "segments"))[0], 30)
	r.open()
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest, o.DedupWindowSeconds = 2, true, 0 })
	r.push("e")
	_ = r.b.capacity.Run() //nolint:errcheck // it reports the damage
	r.push("f")
	if got := r.b.Losses.All(); len(got) != 1 || got[0].Messages != 4 {
		t.Errorf("%+v", got)
	}
}
