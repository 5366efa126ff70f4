package broker

import (
	"fmt"
	"strings"
	"testing"

	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// wantBlocked checks that the gauge, the status and the diagnosis agree on whether p is blocked.
func (r *rig) wantBlocked(want bool) {
	r.Helper()
	gauge := r.b.Inspect.Gauges()[0].Groups[0].Blocked > 0
	status := r.backlog(inspect.BacklogQuery{Queue: new("q")}).Queues[0].Status.String() == "blocked"
	if d := r.diagnose(""); gauge != want || status != want || d.Healthy == want {
		r.Fatalf("blocked by the gauge %v and the status %v, want %v; findings %+v", gauge, status, want, d.Findings)
	}
}

func TestAPartitionIsBlockedOnlyOnceItsCursorStops(t *testing.T) {
	for _, perMessage := range []bool{false, true} {
		for _, rest := range []string{"retry", "failed", "release"} {
			t.Run(fmt.Sprint(rest, " ", perMessage), func(t *testing.T) {
				r := newRig(t)
				r.options(func(o *state.Options) { o.RetryLimit, o.RetryPerMessage = 100, perMessage })
				r.push(series("m", 20)...)
				handBack := func(p *popped, first int) {
					if rest != "release" {
						p.ack(fmt.Sprintf("m%d=%s", first, rest))
						return
					}
					_, err := r.b.Consumer.Release(t.Context(), state.DefaultTenant, p.LeaseID.String())
					r.must(err)
				}
				for round := 1; round <= 6; round++ {
					p := r.pop(20).attempt(round)
					r.wantBlocked(false)
					p.ack(fmt.Sprintf("m%d=completed", 2*round-1))
					handBack(p, 2*round)
					r.wantBlocked(false)
				}
				for range 2 {
					handBack(r.pop(20), 12)
				}
				r.wantBlocked(true)
				p := r.pop(20)
				p.ack("m12=completed")
				handBack(p, 13)
				r.reopen()
				r.wantBlocked(false)
			})
		}
	}
}

func TestMessagesThatEachFailOnceDoNotBlockTheirPartition(t *testing.T) {
	r := newRig(t)
	r.push(series("m", 5)...)
	r.pop(1).ack("m0=completed")
	for _, id := range series("m", 4)[1:] {
		r.pop(1).ack(id + "=failed")
		r.wantBlocked(false)
		r.pop(1).ack(id + "=completed")
	}
	r.pop(1).ack("m4=failed~3600000")
	r.wantBlocked(true)
}

func TestAnOldLeaseBlocksItsPartitionOnlyIfTheCursorIsStill(t *testing.T) {
	r := newRig(t)
	r.push(series("m", 21)...) // the last one waits behind the lease
	held := r.popBy("w", 20, func(q *consume.PopRequest) { q.LeaseSeconds = 3600 })
	for _, id := range series("m", 5) {
		r.pass(4 * state.Minute)
		r.wantBlocked(false)
		held.ack(id + "=completed")
		r.wantBlocked(false)
	}
	r.pass(6 * state.Minute)
	r.wantBlocked(true)
}

func TestDiagnosisOfRetriesWithoutADelay(t *testing.T) {
	outage := func(r *rig, answer string, ids ...string) {
		r.push(ids...)
		for _, id := range ids {
			for range 4 {
				r.pop(1).want(id).ack(id + "=" + answer)
				r.pass(state.Second)
			}
		}
	}
	r := newRig(t)
	outage(r, "failed~500", "spaced")
	r.wantFindings("", "healthy:ok", "")
	outage(r, "failed", "a", "b")
	r.wantFindings("", "immediate_retries:notice healthy:ok", "2 messages used up their retries")
	r.pass(state.Hour)
	r.wantFindings("", "healthy:ok", "")
	outage(r, "failed", "c")
	r.wantFindings("", "immediate_retries:notice healthy:ok", "1 message used up its retries")
	r.push("d")
	r.pop(1).ack("d=failed")
	if f := r.diagnose("").Findings[0]; !strings.Contains(f.Remedy, "redeliveryDelayMs") {
		t.Errorf("%+v", f)
	}
	r.options(func(o *state.Options) { o.RedeliveryDelayMS = 1000 })
	r.wantFindings("", "message_failing:notice", "")
}
