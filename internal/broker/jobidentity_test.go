package broker

import (
	"fmt"
	"slices"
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
	"queend/internal/store"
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

func TestJ11_ReplaceLeavesOnlyTheNewestVersion(t *testing.T) {
	for first, then := range map[string]string{"": "later", "later": "", "3": "7"} {
		for _, together := range []bool{false, true} {
			t.Run(fmt.Sprint(first, ",", then, ",", together), func(t *testing.T) {
				r := newPoolRig(t)
				items := []produce.PushItem{
					version("1", strings.Fields(first)...), version("2", strings.Fields(first+" replace")...),
					version("3", strings.Fields(then+" replace")...), version("4"),
				}
				if together {
					r.pushJobs(items...)
				}
				for i := 0; i < len(items) && !together; i++ {
					r.pushJobs(items[i])
					r.flushed()
				}
				assert.Equal(t, string(r.job("a").Payload), "3")
				r.fireAfter(state.Hour)
				r.runAll("3")
				r.lastingStates("a=completed")
				r.wantStatuses("queued", version("5", "replace")) // in spite of the window
			})
		}
	}
}

func TestJ11_AnIDNamesTheLastVersionOfARequestWhateverItsPriority(t *testing.T) {
	for first, last := range map[string]string{"0": "9", "9": "0"} {
		r := newPoolRig(t, "resultRetentionSeconds=60")
		r.pushJobs(version("1", first), version("2", "later", "replace"), version("3", last, "replace"))
		r.fireAfter(state.Second)
		r.runAll("3")
		r.idleFor(state.Hour) // the cancel of the first version is forgotten
		r.seekJobs(admin.SeekTarget{ToBeginning: true})
		assert.Equal(t, string(r.job("a").Payload), "3")
	}
}

func TestJ11_ReplaceWaitsForTheRunningAttemptAndNoOther(t *testing.T) {
	for _, end := range []string{"completed", "failed", "retry", "dlq", "lost"} {
		t.Run(end, func(t *testing.T) {
			r := newPoolRig(t, "leaseTime=600", "retryLimit=1")
			r.wantStatuses("queued", version("1"))
			running := r.pop(1).want("a")
			r.wantStatuses("scheduled scheduled", version("2", "replace"), version("3", "replace"))
			r.fireAfter(state.Minute)
			r.runAll("")
			assert.Assert(t, !r.job("a").CancelRequested)
			if end == "lost" {
				r.pass(10 * state.Minute)
			} else {
				running.settleJobs(end)
			}
			r.reopen()
			r.runAll("") // the timer has not looked again yet
			r.states("a=scheduled")
			r.fireAfter(10 * state.Second)
			r.runAll("3")
			r.lastingStates("a=completed")
			counts, err := r.b.Jobs.Count(t.Context(), scopeOfQ(""))
			r.must(err)
			assert.Equal(t, counts.Jobs[job.Failed], int64(0))
		})
	}
}

func TestJ11_ADelayedReplacementEndsTheRetriesBeforeItIsDue(t *testing.T) {
	r := newPoolRig(t, "leaseTime=600")
	r.wantStatuses("queued", version("1"))
	running := r.pop(1).want("a")
	r.wantStatuses("scheduled", version("2", "later", "replace"))
	running.settleJobs("failed")
	r.fireAfter(state.Minute)
	r.runAll("")
	r.fireAfter(state.Hour)
	r.runAll("2")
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

func TestJ11_OnlyACancelAsksTheWorkerOfAReplacedJobToStop(t *testing.T) {
	for _, group := range []string{"", state.QueueMode} {
		r := newPoolRig(t, "leaseTime=600")
		r.wantStatuses("queued", version("1"))
		r.pop(1).want("a")
		r.wantStatuses("scheduled", version("2", "replace"))
		assert.Assert(t, r.cancel(group, "a")[0].CancelRequested)
		r.wantStatuses("scheduled", version("3", "replace"))
		assert.Assert(t, r.job("a").CancelRequested)
	}
}

func TestJ11_ReplaceNeedsAnIDAndAJobQueue(t *testing.T) {
	r := newPoolRig(t)
	noID, ordered := version("1", "replace"), version("1", "replace")
	noID.TxnID, ordered.Queue = nil, "other"
	for _, it := range []produce.PushItem{noID, ordered} {
		_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{version("0"), it})
		assert.ErrorContains(t, err, "replace needs")
	}
	r.states("a=")
}

func TestJ11_ReplaceLeavesARecurringTimerAlone(t *testing.T) {
	r := newPoolRig(t)
	r.applyTimers(timer.Op{Queue: "q", Key: "k", TxnID: []byte("a"), Payload: []byte("1"), Cron: "0 3 * * *"})
	it := version("2", "replace")
	it.TxnID = queend.SlotTxn(it.TxnID, r.peekTimer("k").DeliverAt)
	r.states(string(it.TxnID) + "=scheduled")
	_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{it})
	assert.Check(t, r.peekTimer("k") != nil)
	r.wantCode(err, engine.CodeConflict)
	r.runAll("")
}

func TestJ11_ReplaceKeepsItsPlaceInALargePushToAPartition(t *testing.T) {
	r := newPoolRig(t)
	items := make([]produce.PushItem, 2*produce.PartItems)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Partition: "p", TxnID: fmt.Append(nil, i), Payload: []byte("1")}
	}
	items[1].Replace = true
	items[3].Replace, items[3].TxnID = true, items[2].TxnID
	results, err := r.b.Producer.PushMany(t.Context(), state.DefaultTenant, nil, items)
	r.must(err)
	for i := range items {
		got := results.At(i, nil)
		assert.Equal(t, got.Status, produce.PushQueued)
		assert.Equal(t, got.Offset, queend.Offset(i))
	}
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

func TestJ11_NoRetryRunsAVersionThatWasReplaced(t *testing.T) {
	for retries := range 3 {
		for _, words := range []string{"replace", "replace later 7"} {
			r := newPoolRig(t)
			elsewhere := version("0")
			elsewhere.Partition = "other"
			r.wantStatuses("queued", elsewhere)
			r.pop(1).ack("a=dlq")
			other := r.job("a").DeadLetter
			r.wantStatuses("queued", version("1"))
			r.pop(1).settleJobs("dlq")
			for range retries {
				r.retryJob("a")
				r.pop(1).settleJobs("dlq")
			}
			stale := r.job("a").DeadLetter
			r.idleFor(3 * state.Day) // only the dead letter is left
			r.pushJobs(version("2", strings.Fields(words)...))
			r.fireAfter(state.Hour)
			r.runAll("2")
			r.reopen()
			var to deadletter.ReplayTarget
			_, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, stale, to, nil)
			r.wantCode(err, engine.CodeNotFound)
			assert.Assert(t, r.isReplayed(other))
		}
	}
}

// pushExpired pushes a version, and lets it expire without a pop.
func (r *rig) pushExpired(payload string) {
	r.Helper()
	item := version(payload)
	item.Options.TTLSeconds = 1
	r.wantStatuses("queued", item)
	r.later(3 * state.Second)
}

func TestJ11_AnExpiredVersionGetsNoDeadLetterAfterAReplace(t *testing.T) {
	const files = "onExpiry=deadLetter"
	for name, test := range map[string]struct {
		options       []string
		before, after func(*rig)
	}{
		"by a pop":               {options: []string{files}},
		"after a restart":        {options: []string{files}, after: func(r *rig) { r.flushed(); r.reopen() }},
		"after a long time":      {options: []string{files}, after: func(r *rig) { r.runFor(3 * state.Day) }},
		"under a later option":   {after: func(r *rig) { r.settings("q", files) }},
		"behind a later version": {options: []string{files}, before: func(r *rig) { r.pushExpired("2") }},
		"behind a later version on the disk": {options: []string{files}, before: func(r *rig) {
			r.pushExpired("2")
			r.flushed()
			r.pushExpired("3")
			r.flushed()
		}},
		"by a skip": {after: func(r *rig) {
			skip := admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: "Default", DeadLetter: true}
			_, err := r.b.Admin.Skip(r.Context(), skip)
			r.must(err)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPoolRig(t, append(test.options, "dedupWindowSeconds=1")...)
			r.pop(1).want("")
			r.pushExpired("1")
			if test.before != nil {
				test.before(r)
			}
			r.wantStatuses("queued", version("9", "replace"))
			if test.after != nil {
				test.after(r)
			}
			r.runAll("9")
			assert.Equal(t, r.deadLetters(), "")
			r.lastingStates("a=completed")
			r.runFor(3 * state.Day)
			assert.Equal(t, r.b.Engine.State.JobAnnotations.Len(), 0)
		})
	}
}

func TestJ11_AReplacedVersionStaysExpired(t *testing.T) {
	r := newPoolRig(t, "onExpiry=deadLetter", "onFailure=notices")
	item := version("1")
	item.Options.TTLSeconds = 5
	r.wantStatuses("queued", item)
	w := r.take("q")
	r.must(w.tryRecord(childrenOf(kid("kids"))))
	w.end("failed", "")
	r.later(state.Minute)
	r.wantStatuses("queued", version("2", "replace"))
	r.runFor(state.Millisecond)
	r.runAll("2")
	assert.Equal(t, r.deadLetters(), "")
	assert.Assert(t, strings.Contains(string(r.take("notices").Messages[0].Payload), `"expired"`))
	r.take("kids") // it is not cancelled (WF7)
}

func TestJ11_AnExportCancelsAnExpiredVersionThatWasReplaced(t *testing.T) {
	r := newPoolRig(t, "onExpiry=deadLetter")
	r.pushExpired("1")
	r.wantStatuses("queued queued", version("2", "replace"), version("3", "replace"))
	got, err := r.b.Admin.Completions(r.Context(), state.DefaultTenant, "q", "", 0)
	r.must(err)
	var offsets []queend.Offset
	for _, key := range got.Cancelled {
		offsets = append(offsets, key.At.Offset)
	}
	slices.Sort(offsets)
	assert.DeepEqual(t, offsets, []queend.Offset{0, 1})
}

func TestJ11_ReplaceEndsEveryUnfinishedVersion(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"with its attempts used up": func(r *rig) {
			r.wantStatuses("queued", version("1"))
			r.pop(1).want("a")
			r.later(state.Hour)
		},
		"without a window": func(r *rig) {
			r.settings("q", "dedupWindowSeconds=0")
			for _, priority := range []string{"0", "0", "7", "0"} {
				r.wantStatuses("queued", version("1", priority))
			}
		},
		"after a seek": func(r *rig) {
			r.settings("q", "dedupWindowSeconds=1")
			for range 3 {
				r.wantStatuses("queued", version("1"))
				r.runAll("1")
				r.later(3 * state.Second)
			}
			r.seekJobs(toTheStart)
		},
		"beside the retry of another group": func(r *rig) {
			r.pop(1).want("")
			r.wantStatuses("queued", version("1"))
			r.popAs("other", 1).want("a").settleJobs("dlq")
			_, err := r.b.Jobs.Retry(r.Context(), scopeOfQ("other"), refOf("a"), nil)
			r.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPoolRig(t, "maxDeliveries=1")
			prepare(r)
			r.wantStatuses("queued", version("2", "replace"))
			r.runAll("2")
			r.runAll("")
			assert.Equal(t, r.deadLetters(), "")
		})
	}
}

func TestJ11_ReplaceDeletesTheDeadLetterOfItsOwnTransaction(t *testing.T) {
	r := newPoolRig(t)
	r.wantStatuses("queued", version("1"))
	r.pushTo("q", "", "b")
	acks, next := r.pop(2).itemsFor("dlq"), version("2", "replace")
	assert.Equal(t, r.transact([]consume.TxnOp{{Ack: &acks[0]}, {Ack: &acks[1]}, {Push: &next}}).Reason, "")
	r.reopen()
	assert.Equal(t, len(r.b.Engine.State.DeadLetters), 1)
	assert.Assert(t, !r.job("b").DeadLetter.IsZero())
	r.runAll("2")
}

func TestJ11_ReplaceDeletesTheDeadLetterOfAReplayIntoAnotherPartition(t *testing.T) {
	r := newPoolRig(t)
	r.wantStatuses("queued", version("1"))
	r.pop(1).settleJobs("dlq")
	to := deadletter.ReplayTarget{Partition: new("other")}
	out, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, r.job("a").DeadLetter, to, nil)
	r.must(err)
	r.pop(1).ack(string(out.Push.TxnID) + "=dlq")
	assert.Assert(t, !r.job("a").DeadLetter.IsZero())
	r.wantStatuses("queued", version("2", "replace"))
	assert.Equal(t, len(r.b.Engine.State.DeadLetters), 0)
}

func TestJ11_TheSearchForDeadLettersSkipsThoseThatReplaceHasDeleted(t *testing.T) {
	r := newPoolRig(t)
	r.pushTo("q", "", "oldest") // its dead letter keeps the later ones stored
	r.pop(1).settleJobs("dlq")
	for range 20 {
		r.fileTimer(version("1"))
	}
	r.wantStatuses("queued", version("2", "replace"))
	r.pop(1).settleJobs("dlq")
	s := r.b.Engine.State
	last := s.DeadLetters[r.job("a").DeadLetter]
	var found []*state.DeadLetter
	r.must(r.b.Store.PlanWithLookup(func(lookup *store.IDLookup) (ready bool) {
		found, ready = lookup.DeadLetters(s.Partitions.Get(last.Partition), []byte("a"))
		return ready
	}))
	assert.Equal(t, len(found), 1)
	assert.Equal(t, found[0], last)
	letters, end := &last.Queue.DeadLetters, last.StoredAt+1
	assert.Equal(t, letters.NextStored(letters.At(0).StoredAt+1, end), last.StoredAt)
	assert.Equal(t, letters.NextStored(end, end), end)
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

func TestJ11_AReplacedReplayKeepsItsOwnID(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=1", "retentionEnabled=true", "completedRetentionSeconds=1")
	r.wantStatuses("queued", version("1"))
	r.popFrom("other", "").want("a").settleJobs("completed")
	r.popFrom("own", "").want("a").settleJobs("dlq")
	letter := r.jobFor("own", "a").DeadLetter
	assert.Assert(t, r.isReplayed(letter))
	r.wantStatuses("queued", version("2", "replace"))
	for _, group := range []string{"other", "own"} {
		r.popFrom(group, "").want("a").settleJobs("completed")
	}
	r.idleFor(2 * state.Hour)
	r.statesFor("other", "dlq:"+letter.String()+"=cancelled")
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

func TestJ11_ALargePushThatReplacesIsRefusedWholeByAFullQueue(t *testing.T) {
	r := newPoolRig(t, "maxMessages=4500")
	items := jobsFor("", series("j", 5000)...)
	for i := range items {
		items[i].Replace = true
	}
	_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items)
	assert.ErrorContains(t, err, "maxMessages")
	r.states("j0=")
}
