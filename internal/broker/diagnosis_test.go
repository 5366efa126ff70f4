package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

func (r *rig) diagnose(group string) *inspect.Diagnosis {
	r.Helper()
	d, err := r.b.Inspect.Diagnose(r.Context(), state.DefaultTenant, "q", group)
	r.must(err)
	return d
}

// wantFindings checks the findings as cause:severity, and a part of the first one's summary.
func (r *rig) wantFindings(group, want, summary string) inspect.Finding {
	r.Helper()
	d := r.diagnose(group)
	var got []string
	for _, f := range d.Findings {
		got = append(got, fmt.Sprintf("%s:%s", f.Cause, f.Severity))
		r.Logf("%s\n-> %s", f.Summary, f.Remedy)
	}
	if text := strings.Join(got, " "); text != want || d.Healthy == strings.Contains(want, ":problem") {
		r.Fatalf("findings %q and healthy %v, want %q", text, d.Healthy, want)
	}
	if !strings.Contains(d.Findings[0].Summary, summary) {
		r.Fatalf("the summary lacks %q", summary)
	}
	r.checkAgreement(d)
	return d.Findings[0]
}

func TestDiagnosisOfAGroupWithoutWorkers(t *testing.T) {
	r := newRig(t)
	r.register()
	r.wantFindings("", "healthy:ok", "No message is waiting")
	r.push("a", "b")
	r.wantFindings("", "healthy:ok", "2 messages left")
	r.pass(3 * state.Minute)
	r.wantFindings("", "no_worker:problem", "the last pop was 3 minutes ago")
	r.reopen()
	r.wantFindings("", "no_worker:notice", "2 messages in 1 partition are ready")
	r.pass(20 * state.Second)
	r.wantFindings("", "no_worker:problem", "no pop since the broker started 20 seconds ago")
	held := r.popBy("w", 2)
	r.wantFindings("", "healthy:ok", `the oldest lease went to worker "w"`)
	held.ack("b=completed")
	r.wantFindings("", "healthy:ok", "No message is waiting")
}

func TestDiagnosisOfAFailingMessage(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.popBy("w", 3).ack("a=failed:other")
	r.wantFindings("", "message_failing:notice", `failed once with the error "other"`)
	for range 2 { // the partition's budget has three failures, but b only two
		r.popBy("w", 3).ack("a=completed b=failed:\x1b[2J")
	}
	f := r.wantFindings("", "message_failing:problem",
		`offset 1 of partition "p" has failed twice, most recently with the error "\x1b[2J". 1 message waits behind it. After 1 more failure the message becomes a dead letter`)
	if *f.Partition != "p" || *f.Offset != 1 || f.TxnID != "b" || f.Count != 2 || f.Worker.Worker != "w" {
		t.Errorf("%+v", f)
	}
	r.reopen()
	r.wantFindings("", "message_failing:problem", `is retrying the message at offset 1. Its last error was "\x1b[2J"`)
	r.pop(3).ack("b=failed")
	r.pop(3).ack("c=completed")
	r.wantFindings("", "healthy:ok", "")
}

func TestDiagnosisOfAFailingMessageBehindTheHead(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.pop(3).ack("c=failed~90000")
	f := r.wantFindings("", "message_failing:problem", "offset 2 of partition \"p\" has failed once, and the worker gave no error text. The next attempt is in ")
	if *f.Offset != 2 || f.TxnID != "" || strings.Contains(f.Remedy, "skip") {
		t.Errorf("a skip would remove another message: %+v", f)
	}
}

func TestDiagnosisOfLeasesThatExpire(t *testing.T) {
	r := newRig(t)
	r.push(series("m", 10)...)
	for range 2 {
		r.popBy("", 1)
		r.pass(61 * state.Second)
	}
	held := r.popBy("", 1)
	r.wantFindings("", "leases_expiring:problem message_unacked:problem", "the worker at 192.0.2.7 keep expiring: 2 ran out")
	held.ack("m0=completed")
	for i := 1; i < 10; i++ {
		r.popBy("", 1).ack(fmt.Sprintf("m%d=completed", i))
	}
	r.push("new")
	r.wantFindings("", "healthy:ok", "1 message left")
}

func TestDiagnosisOfALeaseThatIsHeldForLong(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	held := r.popBy("w", 1, func(q *consume.PopRequest) { q.LeaseSeconds = 3600 })
	r.pass(state.Minute)
	r.wantFindings("", "lease_held:notice", `leased to worker "w"`)
	r.pass(10 * state.Minute)
	if f := r.wantFindings("", "lease_held:problem", "no other worker can get its 2 messages"); f.Lease != held.LeaseID {
		t.Errorf("%+v", f)
	}
}

func TestDiagnosisOfWorkersThatCannotKeepUp(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "big", series("m", 1200)...)
	r.pushTo("q", "small", "a")
	r.pass(3 * state.Minute)
	r.popBy("w", 1)
	r.wantFindings("", "hot_partition:problem", `"big" holds most of the backlog: 1,200 of 1,201 messages`)
	r.pushTo("q", "second", series("m", 1200)...)
	r.wantFindings("", "workers_behind:problem", "1,201 messages in 2 partitions are ready")
}

func TestDiagnosisOfAPartitionThatNoWorkerAsksFor(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.pass(3 * state.Minute)
	r.register()
	r.wantFindings("", "partition_not_polled:problem", `none is asking for partition "p"`)
}

func TestDiagnosisOfAGroupThatStartedLate(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.pushTo("q", "other", "c")
	r.flushed()
	r.later(state.Minute)
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "g", "new" })
	r.wantFindings("g", "started_late:problem", "after 3 stored messages in 2 partitions")
	r.push("d")
	r.popAs("g", 5).want("d").ack("d=completed")
	r.wantFindings("g", "started_late:notice healthy:ok", "after 1 stored message in 1 partition")
	_, err := r.b.Admin.Seek(t.Context(),
		admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", To: admin.SeekTarget{At: 1}})
	r.must(err)
	r.popReq(func(q *consume.PopRequest) { q.Group, q.AutoAck = "g", true })
	r.wantFindings("g", "healthy:ok", "")
}

func TestDiagnosisOfMessagesThatAreHeldBack(t *testing.T) {
	r := newRig(t)
	r.register()
	r.push("a")
	r.options(func(o *state.Options) { o.DelayedProcessing = 600 })
	r.wantFindings("", "delayed:notice", "delayedProcessing delivers each message 600 seconds after its push")
	r.options(func(o *state.Options) { o.DelayedProcessing, o.WindowBuffer = 0, 30 })
	r.wantFindings("", "window:notice", "for 30 seconds")
	r.pass(state.Minute)
	r.pop(1).ack("a=retry~5000")
	r.wantFindings("", "retry_delay:notice", "1 message in 1 partition is held back")
	r.pass(state.Minute)
	r.pop(1).ack("a=retry~5000:refused")
	f := r.wantFindings("", "retry_delay:notice", `The last error in partition "p" was "refused".`)
	assert.Equal(t, f.Error, "refused")
}

func TestDiagnosisOfPausesAndMaintenance(t *testing.T) {
	r := newRig(t)
	r.register()
	r.push("a")
	until := r.now + state.Hour
	r.pauseUntil(until)
	r.pass(30 * state.Minute)
	r.wantFindings("", "paused:problem", "for another 30 minutes. 1 message is waiting.")
	if row := r.wantStandings(inspect.GroupPartitionsQuery{}, "p:1:paused")[0]; row.Until != until {
		t.Errorf("%+v", row)
	}
	r.pass(state.Hour)
	r.b.Engine.Locked(func() { r.b.Engine.State.PopMaintenance, r.b.Engine.State.Maintenance = true, true })
	r.wantFindings("", "pop_maintenance:problem push_maintenance:problem", "")
	r.wantStandings(inspect.GroupPartitionsQuery{}, "p:1:paused")
}

func TestDiagnosisOfDamage(t *testing.T) {
	r := brokenPartition(t)
	r.register()
	r.wantStandings(inspect.GroupPartitionsQuery{}, "bad:2:damaged good:1:ready")
	d := r.diagnose("") // unlike a measurement, it reads the message
	assert.Assert(t, d.Status == inspect.StatusBlocked && d.Findings[0].Cause == inspect.CauseDamaged, "%+v", d)
	r.wantGauges("lag 3, leased 0, blocked 0, dead 0")
	r.pop(10).want("c")
	r.wantFindings("", "damaged:problem", `"bad" cannot be read from offset 0 on`)
	r.wantStandings(inspect.GroupPartitionsQuery{State: "damaged"}, "bad:2:damaged")
	r.wantGauges("lag 3, leased 1, blocked 1, dead 0")
}

func TestDiagnosisIsTheSameBetweenTwoPops(t *testing.T) {
	for want, messages := range map[string]int{"hot_partition:problem": 200, "workers_behind:problem": 20} {
		r := newRig(t)
		r.push(series("m", messages)...)
		r.pushTo("q", "second", "a")
		r.pass(104 * state.Second)
		held := r.popBy("w", 1)
		r.wantFindings("", want, "")
		held.ack("m0=completed")
		r.wantFindings("", want, "")
	}
}

func TestDiagnosisOfAHotPartitionWithoutAWorker(t *testing.T) {
	r := newRig(t)
	r.register()
	r.push(series("m", 200)...)
	r.pass(2 * state.Minute)
	r.wantFindings("", "no_worker:problem hot_partition:problem", "")
}

func TestDiagnosisOfAGroupThatWasRewound(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.later(state.Minute)
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "g", "new" })
	_, err := r.b.Admin.Seek(t.Context(), admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", To: admin.SeekTarget{ToBeginning: true}})
	r.must(err)
	r.popAs("g", 5).want("a b").ack("a=completed b=completed")
	for range 2 {
		if f := r.wantFindings("g", "healthy:ok", ""); strings.Contains(f.Summary, "seek") {
			t.Errorf("the group has received everything: %s", f.Summary)
		}
		r.flushed()
		r.reopen()
	}
}

func TestDiagnosisOfAFullQueue(t *testing.T) {
	r := newRig(t)
	r.register()
	r.options(func(o *state.Options) { o.MaxMessages = 5 })
	r.must(r.offer(3, 1, 100))
	r.wantCode(r.offer(6, 1, 100), engine.CodeQueueFull) // too large, whatever the backlog
	r.wantFindings("", "healthy:ok", "")
	r.wantCode(r.offer(3, 1, 100), engine.CodeQueueFull)
	r.wantFindings("", "queue_full:problem", "refused with 429. Its maxMessages is 5, and its backlog is 3.")
	r.pass(2 * state.Minute)
	r.wantFindings("", "no_worker:problem", "")
	r.must(r.offer(2, 1, 100))
	r.wantFindings("", "no_worker:problem queue_full:problem", "")
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode, q.Batch, q.AutoAck = "fast", "all", 5, true })
	r.wantFindings("fast", "queue_full:problem", "None of that waits for this group")
	r.options(func(o *state.Options) { o.MaxMessages, o.MaxBytes, o.DropOldest = 0, 450, true })
	r.must(r.offer(1, 1, 100))
	r.wantFindings("fast", "queue_full:notice", "removes the oldest messages")
	r.options(func(o *state.Options) { o.MaxBytes = 10_000 })
	r.wantFindings("fast", "healthy:ok", "")
}
