package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// The model tests in package fuzz have found these cases.

func (r *rig) follow(key, payload string, priority int32) {
	r.Helper()
	op := timer.Op{Queue: "q", Key: key, TxnID: []byte("a"), Payload: []byte(payload), Follow: true}
	op.Options.Priority = priority
	_, err := r.b.Timers.Apply(r.Context(), state.DefaultTenant, nil, []timer.Op{op})
	r.must(err)
}

func TestJ11_ADelayedPushRunsAlthoughAnotherJobHasHadItsIDSince(t *testing.T) {
	r := newPoolRig(t, "dedupWindowSeconds=86400")
	r.wantStatuses("scheduled", version("1", "later"))
	r.follow("k", "2", 0)
	r.fireAfter(state.Second)
	r.runAll("2")
	r.fireAfter(state.Hour)
	r.runAll("1")
}

func TestJ11_TimersWithOneIDAndTwoPrioritiesFireInTurn(t *testing.T) {
	r := newPoolRig(t)
	r.follow("k1", "1", 0)
	r.follow("k2", "2", 5)
	r.fireAfter(state.Second)
	r.runAll("1")
	r.fireAfter(10 * state.Second)
	r.runAll("2")
}

func TestJ11_AReplacedJobNeverTakesItsIDBack(t *testing.T) {
	r := newPoolRig(t, "resultRetentionSeconds=5", "dedupWindowSeconds=1")
	r.wantStatuses("queued", version("1", "9"))
	r.wantStatuses("queued", version("2", "replace"))
	r.pass(state.Hour)
	r.must(r.b.Maintain())
	r.states("a=waiting")
	r.runAll("2")
	r.states("a=completed")
	r.purgeQ()
	r.must(r.b.Maintain())
	r.states("a=") // and not cancelled
}

func TestJ11_AnExpiredVersionNeverTakesItsIDBack(t *testing.T) {
	for _, onExpiry := range []string{"drop", "deadLetter"} {
		r := newPoolRig(t, "resultRetentionSeconds=5", "dedupWindowSeconds=1", "onExpiry="+onExpiry)
		r.pushJob("a", func(it *produce.PushItem) { it.Options.TTLSeconds = 1 })
		r.pass(2 * state.Second)
		r.wantStatuses("queued", version("2", "replace"))
		r.pass(state.Hour)
		r.must(r.b.Maintain())
		r.runAll("2")
		r.states("a=completed")
		r.purgeQ()
		r.must(r.b.Maintain())
		r.states("a=") // and not expired
	}
}

func TestJ6_ACancelEndsAScheduledJobForAGroupThatHasFinishedTheOneBefore(t *testing.T) {
	r := newPoolRig(t)
	r.wantStatuses("queued", version("1"))
	r.runAll("1")
	assert.Equal(t, len(r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "slow", "all" }).Messages), 1)
	r.wantStatuses("scheduled", version("2", "replace"))
	r.cancel("", "a")
	r.statesFor(state.QueueMode, "a=cancelled")
}

func TestJ6_AJobThatIsCancelledAfterItsRemovalStaysCancelled(t *testing.T) {
	r := newPoolRig(t, "leaseTime=60", "maxWaitTimeSeconds=1")
	r.wantStatuses("queued", version("1"))
	r.pop(1).want("a")
	r.pass(2 * state.Second)
	r.must(r.b.Maintain())
	r.cancel("", "a")
	r.pass(state.Minute)
	r.states("a=cancelled")
}

func TestJ10_AHistoryKeepsAnAttemptThatNoAckHasEnded(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"cancel": func(r *rig) { r.cancel("", "a") },
		"skip": func(r *rig) {
			req := admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: state.DefaultPartition}
			_, err := r.b.Admin.Skip(r.Context(), req)
			r.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPoolRig(t, "leaseTime=60")
			r.wantStatuses("queued", version("1"))
			r.popBy("w1", 1)
			r.pass(61 * state.Second)
			end(r)
			assert.DeepEqual(t, r.history("a"), []string{"1 lost w1"})
		})
	}
}

func TestJ10_AnAckWithoutALeaseRewritesNoAttempt(t *testing.T) {
	r := newPoolRig(t)
	r.wantStatuses("queued", version("1"))
	held := r.popBy("w1", 1)
	held.ack("a=failed:KeyError")
	item := consume.AckItem{
		TxnID: []byte("a"), Partition: held.Messages[0].PartitionUUID.String(), Signal: consume.Completed, DelayMS: -1,
	}
	_, err := r.b.Consumer.Ack(t.Context(), state.DefaultTenant, "", []consume.AckItem{item})
	r.must(err)
	r.states("a=completed")
	assert.DeepEqual(t, r.history("a"), []string{"1 failed w1 KeyError"})
}

func TestJ10_AnAckWithoutALeaseCompletesNoAttemptWhoseEntryHasExpired(t *testing.T) {
	for _, ack := range []string{"a=failed:KeyError", "a=retry"} {
		r := newPoolRig(t, "resultRetentionSeconds=3600")
		r.wantStatuses("queued", version("1"))
		held := r.popBy("w1", 1)
		held.ack(ack)
		r.idleFor(3 * state.Hour)
		item := consume.AckItem{
			TxnID: []byte("a"), Partition: held.Messages[0].PartitionUUID.String(),
			Signal: consume.Completed, DelayMS: -1,
		}
		_, err := r.b.Consumer.Ack(t.Context(), state.DefaultTenant, "", []consume.AckItem{item})
		r.must(err)
		r.states("a=completed")
		assert.Equal(t, len(r.history("a")), 0, ack)
		assert.Equal(t, r.job("a").Attempts, int64(1))
	}
}

func TestJ10_AHistoryKeepsTheAttemptsOfAReplayThatHasWaited(t *testing.T) {
	r := newPoolRig(t, "resultRetentionSeconds=3600")
	r.wantStatuses("queued", version("1"))
	r.popBy("w1", 1).ack("a=dlq:first")
	replay := string(r.retryJob("a").Current.ID)
	r.idleFor(56 * state.Minute)
	r.popBy("w2", 1).ack(replay + "=dlq:second")
	r.retryJob("a")
	r.idleFor(56 * state.Minute)
	assert.DeepEqual(t, r.history("a"), []string{"1 failed w2 second"})
}

func TestJ10_ARefusedAckEndsNoAttempt(t *testing.T) {
	r := newPoolRig(t, "leaseTime=60", "maxWaitTimeSeconds=1")
	r.wantStatuses("queued", version("1"))
	held := r.popBy("w1", 1)
	r.pass(2 * state.Second)
	r.must(r.b.Maintain())
	held.ack("a=dlq") // a removed job cannot become a dead letter
	assert.DeepEqual(t, r.history("a"), []string{"1 running w1"})
}

func TestJ9_AConflatedBatchCountsAsOneRunningJob(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "", "a", "b", "c")
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode, q.Conflation = "g", "all", true })
	counts, err := r.b.Jobs.Count(t.Context(), scopeOfQ("g"))
	r.must(err)
	assert.Equal(t, counts.Jobs[job.Running], int64(1))
	assert.Equal(t, counts.Jobs[job.Waiting], int64(2))
}

func TestJ2_ACompletedMessageStaysSoWhenItsPositionIsForgotten(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "", "a")
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "g", "new" })
	at := consume.Position{Queue: "q", Group: "g"}
	r.ride(Riders{Positions: []consume.Position{at}})
	r.popReq(func(q *consume.PopRequest) { q.Group, q.AutoAck = "g", true })
	r.statesFor("g", "a=completed")
	at.Forget = true
	r.ride(Riders{Positions: []consume.Position{at}})
	r.statesFor("g", "a=completed")
}

func TestJ1_ADeadLetterOutlastsTheDeletionOfItsGroup(t *testing.T) {
	r := newPoolRig(t)
	r.wantStatuses("queued", version("1"))
	r.pop(1).ack("a=dlq")
	r.purgeQ()
	r.deleteGroupOfQ(state.QueueMode, true)
	r.states("a=failed")
	r.pop(1).want("")
	r.states("a=failed")
	r.retryJob("a")
	r.states("a=waiting")
}
