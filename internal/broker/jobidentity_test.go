package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// version returns an item with the id "a" and a payload. Its words are "later", "replace" and a priority.
func version(payload string, words ...string) produce.PushItem {
	it := produce.PushItem{Queue: "q", TxnID: []byte("a"), Payload: []byte(payload)}
	for _, word := range words {
		switch word {
		case "later":
			inAnHour(&it)
		case "replace":
			it.Replace = true
		default:
			it.Options.Priority = int32(word[0] - '0')
		}
	}
	return it
}

func (r *rig) wantStatuses(want string, items ...produce.PushItem) {
	r.Helper()
	names := map[produce.PushStatus]string{
		produce.PushQueued: "queued", produce.PushDuplicate: "duplicate", produce.PushScheduled: "scheduled",
	}
	var got []string
	for _, result := range r.pushJobs(items...) {
		got = append(got, names[result.Status])
	}
	assert.Equal(r, strings.Join(got, " "), want)
}

// runAll completes the jobs that can be delivered, and checks their payloads.
func (r *rig) runAll(want string) {
	r.Helper()
	got := r.pop(100)
	var payloads []string
	for _, m := range got.Messages {
		payloads = append(payloads, string(m.Payload))
	}
	assert.Equal(r, strings.Join(payloads, " "), want)
	if want != "" {
		got.settleJobs("completed")
	}
}

func (r *rig) purgeQ() {
	r.Helper()
	_, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})
	r.must(err)
}

func TestJ11_AnUnfinishedJobKeepsItsIDHoweverLongItWaits(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1", "leaseTime=600")
	stillTaken := func() {
		t.Helper()
		for _, step := range []func(){func() { r.pass(2 * state.Second) }, r.flushed, r.reopen} {
			step()
			r.wantStatuses("duplicate duplicate", version("2", "7"), version("3", "later"))
		}
	}
	r.wantStatuses("scheduled duplicate duplicate", version("1", "later"), version("2"), version("3", "later"))
	stillTaken()
	r.fireAfter(state.Hour)
	stillTaken()
	running := r.pop(1).want("a")
	stillTaken()
	running.settleJobs("dlq")
	r.retryJob("a")
	stillTaken()
	r.runAll("1")
	r.wantStatuses("queued", version("4"))
	assert.Equal(t, string(r.job("a").Payload), "4")
}

func TestJ11_WithoutAWindowAnIDMayNameSeveralJobs(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=0")
	for range 2 {
		r.wantStatuses("queued", version("1"))
		r.wantStatuses("scheduled", version("2", "later"))
	}
	r.fireAfter(state.Hour)
	r.runAll("1 1 2 2")
}

func TestJ11_ACancelledDelayedJobHoldsItsIDForTheWindow(t *testing.T) {
	for name, cancel := range map[string]func(*rig){
		"as a job": func(r *rig) { r.cancel("", "a") },
		"by its key": func(r *rig) {
			_, err := r.b.Timers.Cancel(r.Context(), state.DefaultTenant, "q", r.job("a").Timer, nil)
			r.must(err)
		},
		"with all timers": func(r *rig) {
			_, err := r.b.Timers.CancelMany(r.Context(), timer.Selection{Tenant: state.DefaultTenant, Queue: "q"})
			r.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPoolRig(t, "dedupWindowSeconds=60")
			r.wantStatuses("scheduled", version("1", "later"))
			r.flushed()
			cancel(r)
			r.lastingStates("a=cancelled")
			r.wantStatuses("duplicate", version("2"))
			r.pass(61 * state.Second)
			r.wantStatuses("queued", version("3"))
			r.runAll("3")
			r.lastingStates("a=completed")
		})
	}
}

func TestJ11_ATimerThatFollowsWaitsForTheRetries(t *testing.T) {
	r := newPoolRig(t, "leaseTime=600")
	r.wantStatuses("queued", version("1"))
	running := r.pop(1).want("a")
	r.applyTimers(timer.Op{Queue: "q", Key: "k", TxnID: []byte("a"), Payload: []byte("2"), Follow: true})
	running.settleJobs("failed")
	r.fireAfter(state.Minute)
	r.runAll("1")
	r.fireAfter(10 * state.Second)
	r.runAll("2")
}

func TestJ11_EachFiringOfATimerThatFollowsIsAJob(t *testing.T) {
	r := newPoolRig(t)
	for _, payload := range []string{"1", "2"} {
		op := timer.Op{Queue: "q", Key: "k", TxnID: []byte("a"), Payload: []byte(payload), Follow: true}
		_, err := r.b.Timers.Apply(t.Context(), state.DefaultTenant, nil, []timer.Op{op})
		r.must(err)
		r.fireAfter(state.Second)
	}
	r.runAll("1")
	r.fireAfter(10 * state.Second)
	r.runAll("2")
}

func TestJ1_ACancelledTimerDoesNotHideALaterOneWithItsID(t *testing.T) {
	r := newPoolRig(t)
	r.pop(1).want("")
	schedule := func(key string, delay int64) {
		op := timer.Op{Queue: "q", Key: key, TxnID: []byte("a"), Payload: []byte("1"), Delay: delay}
		_, err := r.b.Timers.Apply(t.Context(), state.DefaultTenant, nil, []timer.Op{op})
		r.must(err)
	}
	schedule("first", state.Hour)
	r.cancel(state.QueueMode, "a")
	r.states("a=cancelled")
	schedule("second", state.Day)
	r.states("a=scheduled")
}

func TestJ11_ADeadLetterIsNotReplayedBesideAnotherJobWithItsID(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1")
	r.wantStatuses("queued", version("1"))
	r.pop(1).settleJobs("dlq")
	letter := r.job("a").DeadLetter
	replay := func() bool {
		out, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, letter, deadletter.ReplayTarget{}, nil)
		r.must(err)
		return !out.Duplicate
	}
	r.pass(2 * state.Second)
	r.wantStatuses("queued", version("2"))
	assert.Assert(t, !replay())
	r.runAll("2")
	assert.Assert(t, replay())
	assert.Equal(t, string(r.job("a").Payload), "1")
}

func TestJ11_ADeadLetterIsNotReplayedBesideTheReplayOfAnotherJobWithItsID(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1")
	var letters []queend.ID
	for _, payload := range []string{"1", "2"} {
		r.wantStatuses("queued", version(payload))
		r.pop(1).settleJobs("dlq")
		letters = append(letters, r.job("a").DeadLetter)
		r.pass(2 * state.Second)
	}
	assert.Assert(t, r.isReplayed(letters[0]))
	assert.Assert(t, !r.isReplayed(letters[1]))
	r.lastingStates("a=waiting")
	assert.Assert(t, !r.isReplayed(letters[1]))
	r.runAll("1")
	assert.Assert(t, r.isReplayed(letters[1]))
	r.runAll("2")
}

// isReplayed replays a dead letter, and reports whether that was no duplicate.
func (r *rig) isReplayed(letter queend.ID) bool {
	r.Helper()
	out, err := r.b.DeadLetters.ReplayByID(r.Context(), state.DefaultTenant, letter, deadletter.ReplayTarget{}, nil)
	r.must(err)
	return !out.Duplicate
}

func TestJ11_AReplayKeepsItsIDWhileAnyGroupHasNotFinishedIt(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1", "resultRetentionSeconds=5")
	r.wantStatuses("queued", version("1"))
	r.popFrom("slow", "").want("a").settleJobs("completed")
	r.popFrom("fast", "").want("a").settleJobs("dlq")
	letter := r.jobFor("fast", "a").DeadLetter
	_, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, letter, deadletter.ReplayTarget{}, nil)
	r.must(err)
	r.popFrom("fast", "").settleJobs("completed")
	for range 3 {
		r.idleFor(state.Hour)
		r.wantStatuses("duplicate", version("2"))
	}
	r.popFrom("slow", "").settleJobs("completed")
	r.wantStatuses("queued", version("3"))
}

// fileTimer returns the id of a new dead letter, as of a timer that could not push an item.
func (r *rig) fileTimer(item produce.PushItem) (id queend.ID) {
	e := r.b.Engine
	e.Locked(func() {
		p, rec := r.b.Producer.EnsurePartition(state.DefaultTenant, &item), e.Begin()
		letter := deadletter.Entry{Failure: deadletter.Failure{At: queend.NoOffset}}
		letter.Message.Offset, letter.Message.TxnID = queend.NoOffset, item.TxnID
		letter.Message.Payload = item.Payload
		r.b.DeadLetters.FileTimer(rec, p, &letter)
		e.Commit(rec)
		id = p.Queue.DeadLetters.At(p.Queue.DeadLetters.Len() - 1).ID
	})
	return id
}

func TestJ1_TheDeadLetterOfATimerKeepsItsIDBesideAnOlderOne(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1")
	r.wantStatuses("queued", version("1"))
	r.pop(1).settleJobs("dlq")
	r.pass(2 * state.Second)
	letter := r.fileTimer(version("2"))
	r.purgeQ()
	for range 3 { // with the names, and then with only the dead letters
		r.idleFor(20 * state.Hour)
		assert.Equal(t, r.job("a").DeadLetter, letter)
	}
}

func TestJ11_TwoDeadLettersOfTimersWithOneIDAreNotReplayedTogether(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1")
	letters := []queend.ID{r.fileTimer(version("1")), r.fileTimer(version("2"))}
	assert.Assert(t, r.isReplayed(letters[0]))
	assert.Assert(t, !r.isReplayed(letters[1]))
	r.runAll("1")
	assert.Assert(t, r.isReplayed(letters[1]))
	r.runAll("2")
}

func TestJ11_ARetryIsRefusedWhileAnotherJobHasTheID(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1")
	r.wantStatuses("queued", version("1"))
	r.pop(1).settleJobs("dlq")
	replayed := string(r.retryJob("a").Current.ID)
	r.pop(1).settleJobs("dlq")
	r.pass(2 * state.Second)
	r.wantStatuses("queued", version("2"))
	_, err := r.b.Jobs.Retry(t.Context(), scopeOfQ(""), refOf(replayed), nil)
	r.wantCode(err, engine.CodeConflict)
	r.runAll("2")
	r.retryJob(replayed)
	r.runAll("1")
}

func TestJ11_ATransactionMayPushTheIDOfTheJobThatItCompletes(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1")
	r.wantStatuses("queued", version("1"))
	r.pass(2 * state.Second)
	next := version("2")
	assert.Equal(t, r.transact([]consume.TxnOp{{Push: &next}}).Reason, "duplicate")
	ack := r.pop(1).itemsFor("completed")[0]
	assert.Equal(t, r.transact([]consume.TxnOp{{Ack: &ack}, {Push: &next}}).Reason, "")
	r.runAll("2")
}

func TestJ2_ALaterJobInheritsNothingWhenBothAreForgotten(t *testing.T) {
	for end, want := range map[string]job.State{"completed": job.Completed, "purged": job.Skipped} {
		inBothDeliveries(t, func(r *rig, _ bool) {
			forget := func() { r.idleFor(2 * state.Hour) }
			r.pop(1).completeWith("a", `"morning"`)
			r.pop(1).ack("b=dlq")
			forget()
			assert.Equal(r, string(r.job("a").Result), `"morning"`)
			r.pushTo("q", "", "a", "b")
			if end == "purged" {
				r.purgeQ()
			} else {
				r.pop(2).ack("a=completed b=completed")
			}
			forget()
			for _, id := range []string{"a", "b"} {
				got := r.job(id)
				assert.Assert(r, got.State == want && len(got.Result) == 0 && got.DeadLetter.IsZero(), "%+v", got)
			}
		}, "dedupWindowSeconds=1", "retentionEnabled=true", "completedRetentionSeconds=1")
	}
}

func TestJ1_ARemovedJobKeepsItsIDBesideAnOlderOneThatIsRetained(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1", "retentionEnabled=true", "completedRetentionSeconds=1")
	r.pushTo("q", "", "slow", "a")
	r.pop(2).ack("a=completed")
	r.pass(2 * state.Second)
	r.wantStatuses("queued", version("2", "9"))
	r.pass(23 * state.Hour) // so that the name from its push expires long before its outcome
	r.pop(1).completeWith("a", `"newer"`)
	r.idleFor(4 * state.Hour)
	assert.Equal(t, string(r.job("a").Result), `"newer"`)
}

func TestJ1_AnOlderJobDoesNotTakeItsIDBackByFailingLater(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1")
	for _, payload := range []string{"1", "2"} {
		r.wantStatuses("queued", version(payload))
		r.runAll(payload)
		r.pass(2 * state.Second)
	}
	r.seekJobs(admin.SeekTarget{ToBeginning: true})
	older := r.pop(1)
	r.pop(1).settleJobs("dlq")
	older.settleJobs("dlq")
	r.purgeQ()
	for range 2 { // with the names, and then with only the dead letters
		r.idleFor(20 * state.Hour)
		assert.Equal(t, string(r.job("a").Payload), "2")
	}
}

func TestJ2_ARemovedJobSaysWhy(t *testing.T) {
	for cause, options := range map[string][]string{
		"removed by a purge": nil, "removed by retention": {"maxWaitTimeSeconds=60"},
		"removed to make room": {"maxMessages=2", "overflow=dropOldest"},
	} {
		inBothDeliveries(t, func(r *rig, _ bool) {
			r.pop(1).ack("a=completed")
			r.pushTo("q", "", "c", "d")
			if options == nil {
				r.purgeQ()
			}
			r.runFor(2 * state.Minute)
			r.lastingStates("a=completed b=skipped")
			assert.Equal(r, r.job("b").Error, cause)
		}, options...)
	}
}

func TestJ2_AnOrderedQueueStoresNothingForItsAcks(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "", series("m", 20)...)
	for i := range 20 {
		r.pop(1).ack(fmt.Sprintf("m%d=completed", i))
	}
	s := r.b.Engine.State
	assert.Assert(t, s.OutcomeQueueOf(s.Queue(state.DefaultTenant, "q")) == nil)
	r.seekJobs(admin.SeekTarget{ToBeginning: true})
	r.seekJobs(admin.SeekTarget{ToEnd: true})
	r.lastingStates("m0=skipped m19=skipped")
}

func TestJ6_ACancelHoldsForEveryMessageOfARetriedJob(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(2).ack("a=dlq b=completed")
		replay := string(r.retryJob("a").Current.ID)
		r.pop(1).ack(replay + "=dlq")
		r.retryJob("a")
		r.cancel("", "a")
		r.seekJobs(admin.SeekTarget{ToBeginning: true})
		r.pop(10).want("b")
		r.popAs("later", 10).want("b")
		r.statesFor("later", "a=cancelled")
	})
}

func TestJ1_AJobIsFoundWithoutItsPartition(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1", "retentionEnabled=true", "completedRetentionSeconds=1")
	r.pushTo("q", "gone", "result")
	r.pop(1).completeWith("result", "7")
	r.idleFor(2 * state.Hour)
	assert.Assert(t, r.b.Engine.State.PartitionNamed(state.DefaultTenant, "q", "gone") == nil)
	for i := range 600 {
		r.pushTo("q", fmt.Sprint("p", i), fmt.Sprint("j", i), "twice"[:5*(i/598)]+"x")
	}
	r.pushJob("timer", func(it *produce.PushItem) { inAnHour(it); it.Partition = "new/~" })
	r.lastingStates("result=completed j599=waiting timer=scheduled none=")
	assert.Equal(t, r.job("j300").Partition, "p300")
	assert.Equal(t, r.cancel("", "j7")[0].State, job.Cancelled)
	_, err := r.b.Jobs.Get(t.Context(), job.Query{Scope: scopeOfQ(""), Jobs: []job.Ref{refOf("twicex")}})
	assert.ErrorContains(t, err, `must name one of ["p598" "p599"]`)
	assert.Assert(t, !engine.IsNotFound(err))
}
