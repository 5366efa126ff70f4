package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// newParallelRig has the parallel queue q with some jobs.
func newParallelRig(t *testing.T, ids []string, options ...string) *rig {
	t.Parallel()
	r := newRig(t)
	r.settings("q", append(options, "delivery=parallel", "leaseTime=60")...)
	r.pushTo("q", "", ids...)
	return r
}

// itemsFor returns the same ack for every job of a pop, by its handle.
func (p *popped) itemsFor(status string) (items []consume.AckItem) {
	for _, m := range p.Messages {
		items = append(items, ackCallOf(p.r.T, m.JobHandle, p.LeaseID.String(), string(m.TxnID)+"="+status)...)
	}
	return items
}

func (p *popped) settleJobs(status string) {
	p.r.Helper()
	for _, result := range p.r.ackItems(p.Group, p.itemsFor(status)) {
		assert.Assert(p.r, result.Success, result.Error)
	}
}

func TestEachMessageOfAnOrderedPartitionHasItsOwnBudgetA14(t *testing.T) {
	for _, mode := range []string{"individual", "cumulative"} {
		r := newRig(t)
		r.settings("q", "ackMode="+mode, "retryScope=message", "retryLimit=2")
		r.push("a", "b")
		for _, id := range []string{"a", "b", "a", "b", "a"} {
			r.pop(2).want("a b").ack(id + "=failed:no")
			r.reopen()
		}
		r.pop(2).want("b").ack("b=failed:no")
		assert.Equal(t, r.deadLetters(), "b:no a:no")
	}
}

func TestIndividualFailuresOfOneCallAreAllChargedA14(t *testing.T) {
	r := newRig(t)
	r.settings("q", "ackMode=individual", "retryScope=message", "retryLimit=1")
	r.push("a", "b", "c")
	r.pop(3).ack("a=failed b=retry c=failed")
	r.pop(3).ack("a=failed b=failed c=failed")
	r.pop(3).want("b")
}

func TestRetriesAndNewJobsSharePopsP4(t *testing.T) {
	r := newParallelRig(t, strings.Fields("a b c d e f g h i j"))
	r.pop(4).settleJobs("retry")
	r.flushed()
	r.pop(1).want("a")
	r.pop(1).want("e")
	r.pop(4).want("b c f g")
	r.pop(9).want("d h i j")
}

func TestAHandleNamesOneJobP5(t *testing.T) {
	r := newParallelRig(t, strings.Fields("a b c"))
	got := r.pop(3)
	a, b := got.Messages[0].JobHandle, got.Messages[1].JobHandle
	r.ackItems("", ackCallOf(t, b, got.LeaseID.String(), "a=completed")) // the transaction id decides

	renewed, _, err := shortcut.ExtendPartitions(t.Context(), r.b.Consumer, state.DefaultTenant, got.LeaseID.String(),
		600, []queend.ID{a, b, b})
	r.must(err)
	assert.DeepEqual(t, renewed, []queend.ID{b})
	r.pass(61 * state.Second)
	r.pop(3).want("c").attempt(2)
}

func TestHandlesWorkUpToTheHighestPartitionNumberP5(t *testing.T) {
	r := newRig(t)
	r.settings("q", "delivery=parallel", "leaseTime=60")
	r.pushTo("q", "", "first")
	r.pop(1).settleJobs("retry")
	r.pop(1).settleJobs("completed") // the outcomes have their partitions now
	for i, number := range []queend.PartitionID{1<<32 - 1, 1 << 32, 1<<33 - 1, 1<<40 - 1} {
		r.b.Engine.Locked(func() { r.b.Engine.State.LastPartition = number - 1 })
		r.pushTo("q", strings.Repeat("p", i+1)+"/~", "a", "b")
		r.flushed()
		got := r.pop(2).want("a b")
		a, b := got.Messages[0].JobHandle, got.Messages[1].JobHandle
		assert.Assert(t, a != b, "partition %d", number)
		r.reopen()

		renewed, _, err := shortcut.ExtendPartitions(t.Context(), r.b.Consumer, state.DefaultTenant,
			got.LeaseID.String(), 600, []queend.ID{b})
		r.must(err)
		assert.DeepEqual(t, renewed, []queend.ID{b})
		r.pass(61 * state.Second)
		r.pop(2).want("a").settleJobs("completed")
		assert.Assert(t, r.ackItems("", got.itemsFor("completed")[1:])[0].Success)
	}
}

func TestAWorkerWithPlacesGetsAJobForEachP5(t *testing.T) {
	r := newParallelRig(t, series("j", 200))
	r.pushTo("q", "other/~", series("j", 200)...)
	for _, c := range []struct{ partitions, perPartition, want int }{{8, 1, 8}, {8, 5, 8}, {0, 3, 6}, {1, 0, 300}} {
		got := r.popReq(func(q *consume.PopRequest) {
			q.Batch, q.Partitions, q.PerPartition = 300, c.partitions, c.perPartition
		})
		assert.Equal(t, len(got.Messages), c.want, "%+v", c)
	}
}

func TestOnlyTheHolderOfALeaseCanRepeatItsAckP2(t *testing.T) {
	r := newParallelRig(t, []string{"a"})
	late := r.pop(1)
	r.pass(61 * state.Second)
	holder := r.pop(1)
	holder.settleJobs("completed")
	assert.Assert(t, r.ackItems("", holder.itemsFor("completed"))[0].Noop)
	assert.Equal(t, r.ackItems("", late.itemsFor("completed"))[0].Error, "invalid or expired lease")
	assert.Equal(t, r.transact([]consume.TxnOp{{Ack: &holder.itemsFor("completed")[0]}}).Reason, "rejected_ack")
}

func TestJobsThatWereNotSentCountAsNeverDeliveredR11(t *testing.T) {
	r := newParallelRig(t, strings.Fields("a b c d"))
	unsent := r.pop(2)
	r.pop(1).want("c").settleJobs("completed")
	r.b.Consumer.GiveBack(t.Context(), unsent.PopResult)
	r.pop(9).want("a b d").attempt(1)
}

func TestKeysShareAPopOfJobsFL16(t *testing.T) {
	r := newParallelRig(t, nil)
	r.setFlow(state.FlowPolicy{KeySeparator: "/"})
	r.pushTo("q", "a/~", series("a", 500)...)
	r.flushed()
	r.pushTo("q", "b/~", series("b", 500)...)
	r.pushTo("q", "c/~", "c")
	for range 5 {
		ids := sortedIDs(r.pop(64).Messages)
		a, b := strings.Count(ids, "a"), strings.Count(ids, "b")
		assert.Assert(t, min(a, b) >= 24 && len(strings.Fields(ids)) == 64, ids)
		assert.Assert(t, r.part("c/~").Cursors.Find(r.part("c/~").Queue.Groups[state.QueueMode].ID) != nil)
	}
}

func TestAtItsBoundAGroupGetsOnlyRetriesP8(t *testing.T) {
	r := newParallelRig(t, series("j", 1200))
	r.cfg.OpenJobsBytes = 1
	r.reopen()
	r.pushTo("q", "other/~", "x")
	first := r.pop(1)
	assert.Equal(t, len(r.pop(5000).Messages), 999)
	assert.Equal(t, string(r.pop(9).want("").Empty), "too_many_open_jobs")
	assert.Equal(t, len(r.popAs("another", 9).Messages), 9)

	first.settleJobs("retry")
	r.pop(9).want("j0").settleJobs("completed")
	assert.Equal(t, len(r.pop(9).Messages), 1)
}

func TestOpenJobsLeaveNoMemoryBehindP8(t *testing.T) {
	for name, event := range map[string]func(*state.Partition, *state.Group) state.Event{
		"group": func(_ *state.Partition, g *state.Group) state.Event { return &state.GroupGone{ID: g.ID} },
		"queue": func(p *state.Partition, _ *state.Group) state.Event { return &state.QueueGone{ID: p.Queue.ID} },
		"seek": func(p *state.Partition, g *state.Group) state.Event {
			return &state.CursorSet{Partition: p.ID, Cursor: state.Cursor{Group: g.ID}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newParallelRig(t, series("j", 9), "maxDeliveries=1")
			r.pop(9).ack("j1=completed j3=failed~9000:no j5=retry")
			p := r.part("Default")
			g := p.Queue.Groups[state.QueueMode]
			r.b.Engine.Locked(func() {
				rec := r.b.Engine.Begin()
				rec.Add(event(p, g))
				r.b.Engine.Commit(rec)
			})
			_, _, leases := r.b.delivery.CountWaiting()
			assert.Equal(t, r.b.delivery.OpenJobsBytes+delivery.Of(g).OpenJobs+int64(leases), int64(0))
			assert.Assert(t, p.Cursors.Find(g.ID).Jobs() == nil)
		})
	}
}

// The worker loses all jobs of a pop that has a poisoned one, while new jobs keep coming.
func TestOnlyTheJobsThatCrashWorkersAreGivenUpA3(t *testing.T) {
	for _, limit := range []int{1, 2, 5} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(limit, restarts), func(t *testing.T) {
				r := newParallelRig(t, series("j", 100), fmt.Sprint("maxDeliveries=", limit))
				poisoned := func(m consume.Delivered) bool {
					return slices.Contains([]string{"j7", "j50"}, string(m.TxnID))
				}
				completed := 0
				for round := range 400 {
					if round < 20 {
						r.pushTo("q", "", fmt.Sprint("new", round))
					}
					got := r.pop(32)
					if len(got.Messages) > 0 && !slices.ContainsFunc(got.Messages, poisoned) {
						got.settleJobs("completed")
						completed += len(got.Messages)
						continue
					}
					if restarts && len(got.Messages) > 0 {
						r.reopen()
					}
					r.pass(61 * state.Second)
				}
				assert.Equal(t, completed, 118)
				assert.Equal(t, strings.Count(r.deadLetters(), "delivery limit reached"), 2)
			})
		}
	}
}

func TestAPopConvertsWhatASwitchHasLeftP11(t *testing.T) {
	r := newRig(t)
	r.settings("q", "ackMode=individual", "retryScope=message", "retryLimit=1")
	r.pushTo("q", "", "a", "b", "c", "d", "e")
	r.pop(4).ack("a=failed b=completed c=failed")
	held := r.pop(1).want("a")
	r.options(func(o *state.Options) { o.Parallel = true }) // as after a crash, before any cursor was converted
	r.pop(9).want("c d e").settleJobs("failed:no")
	held.ack("a=failed:no")
	assert.Equal(t, r.deadLetters(), "a:no c:no")
}

func TestDamagedJobsHoldNoOthersBackP3(t *testing.T) {
	r := newParallelRig(t, series("old", 30), "dedupWindowSeconds=0")
	r.damageFirstRun(t)
	r.pushTo("q", "", "new")
	r.pop(9).want("new").settleJobs("completed")
	_, err := r.b.Consumer.Pop(t.Context(), consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q"})
	assert.ErrorContains(t, err, "damaged")
}

func TestARetryDelayEndsWithItsJobFL44(t *testing.T) {
	r := newParallelRig(t, nil, "onExpiry=deadLetter")
	r.pushItems([]produce.PushItem{{
		Queue: "q", TxnID: []byte("a"), Payload: []byte("1"), Options: produce.MessageOptions{TTLSeconds: 5},
	}})
	r.flushed()
	r.pop(1).settleJobs("retry~3600000")
	r.pass(6 * state.Second)
	r.pop(1).want("")
	assert.Equal(t, r.deadLetters(), "a:expired")
}

func TestAClaimSelectsNoJobTwiceBesideDamageP3(t *testing.T) {
	r := newParallelRig(t, []string{"old"}, "dedupWindowSeconds=0")
	r.pop(1).settleJobs("retry~5000")
	r.damageFirstRun(t)
	r.pushTo("q", "", "a", "b", "c")
	r.pop(3).settleJobs("retry~6000")
	r.pass(10 * state.Second)
	r.options(func(o *state.Options) { o.DelayedProcessing = 5 })
	r.pushTo("q", "", "delayed1", "delayed2")
	r.pop(4).want("a b c")
}

func TestALeaseFromBeforeTheSwitchKeepsItsCumulativeAcksP11(t *testing.T) {
	for call, left := range map[string]string{"c=completed": "d e", "b=retry d=completed": "b c e"} {
		r := newRig(t)
		r.pushTo("q", "", "a", "b", "c", "d", "e")
		held := r.pop(5)
		r.settings("q", "delivery=parallel", "leaseTime=60")
		r.reopen()
		held.ack(call)
		r.pass(61 * state.Second)
		r.pop(9).want(left).ack("e=completed")
		r.pass(61 * state.Second)
		r.pop(1).want(left[:1])
	}
}

func TestNoAckOvertakesOrderedMessagesAfterASwitchBackP11(t *testing.T) {
	r := newParallelRig(t, []string{"job"})
	held := r.pop(1)
	r.settings("q", "delivery=ordered")
	r.pushTo("q", "", "a", "b")
	assert.Assert(t, !r.ackItems("", ackCallOf(t, held.Messages[0].PartitionUUID, "", "b=completed"))[0].Success)
	r.pop(9).want("")
	held.settleJobs("completed")
	r.pop(9).want("a b")
}

func TestRetentionRemovesManyOpenJobsInStepsP9(t *testing.T) {
	const n = 3 * state.SpanStep
	r := newParallelRig(t, series("j", n), "redeliveryJitterPercent=50", "maxWaitTimeSeconds=100")
	r.pop(n).settleJobs("retry~3600000")
	r.later(101 * state.Second)
	before := r.b.Engine.Log.Last()
	r.b.retention.Run()
	assert.Equal(t, r.b.delivery.OpenJobsBytes, int64(0))
	assert.Assert(t, r.b.Engine.Log.Last() >= before+3)
}

func TestOnlyALiveCumulativeLeaseCompletesOtherJobsP11(t *testing.T) {
	for mode, wait := range map[string]int64{"individual": 0, "cumulative": 61 * state.Second} {
		r := newRig(t)
		r.settings("q", "ackMode="+mode, "leaseTime=60")
		r.pushTo("q", "", "a", "b")
		held := r.pop(2)
		parallel := []state.Setting{{Name: "delivery", Text: "parallel"}}
		_, err := r.b.Admin.Configure(t.Context(),
			admin.Configure{Tenant: state.DefaultTenant, Queue: "q", Settings: parallel})
		r.must(err)
		r.pass(wait)
		r.ackItems("", ackCallOf(t, held.Messages[0].PartitionUUID, "", "b=completed"))
		r.pass(61 * state.Second)
		r.pop(2).want("a")
	}
}

func TestADeadLetterOfACumulativeLeaseCompletesEarlierJobsP11(t *testing.T) {
	for items, left := range map[string]string{
		"b=dlq": "c d e", "b=failed": "c d e", "b=dlq d=completed": "e", "a=completed c=dlq": "d e",
		"b=dlq d=dlq": "c e", "d=failed b=failed": "c e", "a=dlq c=completed e=dlq": "d",
	} {
		r := newRig(t)
		r.settings("q", "ackMode=cumulative", "leaseTime=60", "retryLimit=0")
		r.pushTo("q", "", "a", "b", "c", "d", "e")
		held := r.pop(5)
		r.settings("q", "delivery=parallel", "retryLimit=0")
		r.ackItems("", ackCallOf(t, held.Messages[0].PartitionUUID, "", items))
		r.pass(61 * state.Second)
		r.pop(5).want(left)
	}
}

// Every combination of completed, retry and dlq is tried on both kinds of queue.
func TestASwitchDoesNotChangeWhatAnAckSaysOfUnnamedMessagesP11(t *testing.T) {
	t.Parallel()
	ids := []string{"a", "b", "c", "d"}
	comeAgain := func(t *testing.T, items, delivery string) (unnamed []string) {
		r := newRig(t)
		r.settings("q", "ackMode=cumulative", "leaseTime=60")
		r.pushTo("q", "", ids...)
		held := r.pop(len(ids))
		r.settings("q", "delivery="+delivery)
		r.ackItems("", ackCallOf(t, held.Messages[0].PartitionUUID, "", items))
		for _, when := range []string{"at once", "after the lease"} {
			for _, m := range r.pop(len(ids)).Messages {
				if id := string(m.TxnID); !strings.Contains(items, id+"=") {
					unnamed = append(unnamed, id+" "+when)
				}
			}
			r.pass(61 * state.Second)
		}
		return unnamed
	}
	calls := []string{""}
	for _, id := range ids {
		for _, call := range calls {
			calls = append(calls, call+id+"=completed ", call+id+"=retry ", call+id+"=dlq ")
		}
	}
	for _, items := range calls[1:] {
		if strings.Count(items, "=") == len(ids) {
			continue
		}
		t.Run(items, func(t *testing.T) {
			assert.DeepEqual(t, comeAgain(t, items, "parallel"), comeAgain(t, items, "ordered"))
		})
	}
}

func TestANackEndsALeaseFromBeforeTheSwitchP11(t *testing.T) {
	for _, c := range []struct{ mode, items, left string }{
		{"cumulative", "a=failed", "a b c d"},
		{"cumulative", "b=retry", "a b c d"},
		{"cumulative", "b=dlq", "c d"},
		{"individual", "a=failed c=completed", "a b d"},
		{"individual", "b=dlq", "a c d"},
	} {
		r := newRig(t)
		r.settings("q", "ackMode="+c.mode)
		r.pushTo("q", "", "a", "b", "c", "d")
		held := r.pop(4)
		r.settings("q", "delivery=parallel")
		r.reopen()
		held.ack(c.items)
		late := ackCallOf(t, held.Messages[0].PartitionUUID, held.LeaseID.String(), "d=completed")
		assert.Assert(t, !r.ackItems("", late)[0].Success, c)
		r.pop(4).want(c.left).ack("d=retry")
		r.pop(4).want("d") // the new lease is one of jobs
	}
}

func TestTheResultsOfABatchFromBeforeTheSwitchFollowItsLeaseP11(t *testing.T) {
	for calls, want := range map[string]string{
		"b=completed,d=completed":    "held released",
		"c=failed,d=failed,c=failed": "released refused released",
		"a=dlq,c=completed":          "refused held",
	} {
		r := newRig(t)
		r.b.Engine.Config.APIDefaults = 2
		options := []string{"ackMode=cumulative", "leaseTime=60", "maxWaitTimeSeconds=30"}
		r.settings("q", options...)
		r.pushTo("q", "", "a")
		r.pass(20 * state.Second)
		r.pushTo("q", "", "b", "c", "d")
		held := r.pop(4)
		r.settings("q", append(options, "delivery=parallel")...)
		r.pass(20 * state.Second)
		r.b.retention.Run() // removes a
		var got []string
		for items := range strings.SplitSeq(calls, ",") {
			switch result := held.ack(items)[0]; {
			case !result.Success:
				got = append(got, "refused")
			case result.LeaseReleased:
				got = append(got, "released")
			default:
				got = append(got, "held")
			}
		}
		assert.Check(t, strings.Join(got, " ") == want, "%s: %v", calls, got)
	}
}
