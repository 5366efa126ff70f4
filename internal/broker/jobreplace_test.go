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

func TestJ11_ReplaceEndsManyVersionsAmongCompletedOnes(t *testing.T) {
	for name, move := range map[string]func(*rig){
		"in memory": func(*rig) {}, "on the disk": func(r *rig) { r.flushed(); r.reopen() },
	} {
		for _, n := range []int{6, 300} { // a short run is searched without its filter
			t.Run(fmt.Sprint(name, n), func(t *testing.T) {
				r := newPoolRig(t, "dedupWindowSeconds=0")
				for i := range n {
					r.wantStatuses("queued", version(fmt.Sprint(i)))
				}
				var held []*popped
				for range n {
					held = append(held, r.pop(1).want("a"))
				}
				for i, one := range held {
					one.settleJobs([]string{"retry", "completed"}[i%2])
				}
				move(r)
				r.wantStatuses("queued", version("-1", "replace"))
				r.later(state.Hour)
				r.runAll("-1")
			})
		}
	}
}

func TestJ11_AnAckReportsNoDeadLetterForAReplacedVersion(t *testing.T) {
	r := newPoolRig(t)
	item := version("1")
	item.Options.TTLSeconds = 1
	r.wantStatuses("queued", item)
	held := r.pop(1)
	r.later(state.Hour)
	r.wantStatuses("queued", version("2", "replace"))
	acks := held.itemsFor("dlq")
	acks[0].Lease = ""
	got := r.ackItems(held.Group, acks)[0]
	assert.Assert(t, got.Success && got.Dropped && !got.DLQ, "%+v", got)
	assert.Equal(t, r.deadLetters(), "")
}
