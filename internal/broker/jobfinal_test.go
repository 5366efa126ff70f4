package broker

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

func brief(it *produce.PushItem) { it.Options.TTLSeconds = 5 }

func TestACancelLeavesAnExpiredJobAsItIsJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(2).ack("a=completed b=completed")
		r.pushJob("brief", brief)
		r.pass(6 * state.Second)
		r.cancel("", "brief")
		r.states("brief=expired")
		r.pop(1).want("")
		r.lastingStates("brief=expired")
	})
}

func TestAJobThatHasOutlivedItsLifetimeWhileRunningCanBeCancelledJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(2).ack("a=completed b=completed")
		r.pushJob("brief", brief)
		r.pop(1).want("brief")
		r.pass(6 * state.Second)
		r.cancel("", "brief")
		r.pass(60 * state.Second)
		r.pop(1).want("")
		r.lastingStates("brief=cancelled")
		r.statesFor("other", "brief=expired")
		assert.Equal(r, r.deadLetters(), "")
	}, "onExpiry=deadLetter")
}

// The worker falls silent, so no request has taken the cancelled job out of the line.
func TestACancelledJobStaysSoHoweverItIsPassedJ6(t *testing.T) {
	ways := map[string]func(*rig){
		"seek": func(r *rig) { r.seekJobs(admin.SeekTarget{ToEnd: true}) },
		"skip": func(r *rig) {
			req := admin.SkipRequest{
				Tenant: state.DefaultTenant, Queue: "q", Group: state.QueueMode, Partition: "Default",
			}
			req.DeadLetter = true
			_, err := r.b.Admin.Skip(r.Context(), req)
			r.must(err)
		},
		"position": func(r *rig) {
			riders := Riders{Positions: []consume.Position{{Queue: "q", Group: state.QueueMode, Offset: 3}}}
			_, _, err := r.b.TransactionWith(r.Context(), state.DefaultTenant, nil, nil, nil, riders)
			r.must(err)
		},
		"room in a full queue": func(r *rig) {
			r.runFor(state.Second)
			r.runFor(state.Second)
		},
	}
	for name, pass := range ways {
		t.Run(name, func(t *testing.T) {
			inBothDeliveries(t, func(r *rig, _ bool) {
				r.pop(2).ack("a=completed b=completed")
				r.pushJob("brief", brief)
				r.pop(1).want("brief")
				r.cancel("", "brief")
				r.pass(61 * state.Second)
				pass(r)
				r.lastingStates("brief=cancelled")
				assert.Equal(r, r.listed("cancelled"), "brief")
				assert.Equal(r, r.deadLetters(), "")
			}, "maxMessages=2", "onExpiry=deadLetter")
		})
	}
}

func TestTheCancelOfATimerLeavesAnEarlierMessageWithItsIDAloneJ1(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(1).completeWith("a", "1")
		r.pass(6 * state.Second)
		r.pushJob("a", inAnHour)
		r.cancel("", "a")
		r.lastingStates("a=cancelled")
		assert.Equal(r, r.listed("cancelled")+" "+r.listed("completed"), "a a")
	}, "dedupWindowSeconds=5")
}

func TestAReplayToAnotherGroupIsListedBehindPendingJobsJ9(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.popAs("other", 1).ack("a=dlq")
		retried, err := r.b.Jobs.Retry(r.Context(), scopeOfQ("other"), refOf("a"), nil)
		r.must(err)
		page, err := r.b.Jobs.List(r.Context(), job.ListQuery{Scope: scopeOfQ("g"), State: "skipped", Limit: 9})
		r.must(err)
		assert.Assert(r, len(page.Jobs) == 1 && page.Jobs[0].Offset == retried.Offset, "%+v", page)
	})
}

func TestAJobIsListedAlthoughADeletedGroupHasLeftAnOutcomeJ9(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(1).completeWith("a", "1")
		_, err := shortcut.DeleteGroup(r.Context(), r.b.Admin, state.DefaultTenant, state.QueueMode, nil, true)
		r.must(err)
		r.pop(1).ack("a=completed")
		assert.Equal(r, r.listed("completed"), "a")
	})
}

func TestAJobThatASeekHasBroughtBeforeItsGroupsStartIsNotSkippedJ2(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		_, err := shortcut.SeekQueue(r.Context(), r.b.Admin, state.DefaultTenant, "g", "q",
			admin.SeekTarget{At: r.now + 3600*state.Second})
		r.must(err)
		r.pushTo("q", "", "c")
		r.popAs("g", 1).want("c").ack("c=completed")
		r.statesFor("g", "c=completed")
	})
}

func TestAPositionBeyondTheEndCompletesNoJobJ2(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "", "a")
	riders := Riders{Positions: []consume.Position{{Queue: "q", Group: state.QueueMode, Offset: 9}}}
	_, _, err := r.b.TransactionWith(r.Context(), state.DefaultTenant, nil, nil, nil, riders)
	r.must(err)
	r.states("a=skipped")
	r.runFor(2 * state.Day)
	r.runFor(2 * state.Day)
	r.pushTo("q", "", "b")
	r.lastingStates("a= b=skipped")
}

func TestAnExpiredJobWithADeadLetterKeepsItsStateJ2(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pushJob("brief", brief)
		r.pass(6 * state.Second)
		r.pop(5).want("a b")
		for range 3 {
			r.states("brief=expired")
			assert.Equal(r, r.listed("expired")+","+r.listed("failed"), "brief,")
			r.runFor(3600 * state.Second)
		}
	}, "onExpiry=deadLetter", "resultRetentionSeconds=60")
}

func TestASeekOverHugeCancelsWritesABoundedRecordJ2(t *testing.T) {
	r := newRig(t)
	ids := series(strings.Repeat("x", 60_000), 80)
	r.pushTo("q", "", ids...)
	for _, id := range ids {
		r.cancel("", id)
	}
	before := r.b.Engine.State.TailBytes.Load()
	r.seekJobs(admin.SeekTarget{ToEnd: true})
	assert.Assert(t, r.b.Engine.State.TailBytes.Load()-before < 4<<20)
	assert.Equal(t, r.job(ids[0]).State, job.State("cancelled"))
	assert.Equal(t, r.job(ids[79]).State, job.State("cancelled"))
}

func TestAPositionBehindThePushOfItsTransactionIsNotBeyondTheEndJ2(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "", "a")
	riders := Riders{Positions: []consume.Position{{Queue: "q", Group: state.QueueMode, Offset: 2}}}
	ops := []consume.TxnOp{{Push: &produce.PushItem{Queue: "q", TxnID: []byte("b"), Payload: []byte("1")}}}
	_, _, err := r.b.TransactionWith(r.Context(), state.DefaultTenant, nil, ops, nil, riders)
	r.must(err)
	r.pass(2 * 3600 * state.Second)
	r.pushTo("q", "", "c")
	r.pop(1).want("c").ack("c=completed")
	r.states("c=completed")
}

func TestAWorkersErrorDoesNotMakeAJobExpiredJ1(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(1).ack("a=dlq:expired")
		r.runFor(2 * 86400 * state.Second)
		r.lastingStates("a=failed")
	}, "onExpiry=deadLetter")
}
