package broker

import (
	"slices"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/stream"
	"queend/test/harness"
)

func (r *rig) cancel(group, name string) []job.Job {
	r.Helper()
	jobs, err := r.b.Jobs.Cancel(r.Context(), scopeOfQ(group), refOf(name))
	r.must(err)
	return jobs
}

func TestACancelEndsOnlyItsOwnJobJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pushTo("q", "", "c", "d")
		r.pop(1).want("a").ack("a=failed~60000")
		r.cancel("", "c")
		r.lastingStates("a=retrying b=waiting c=cancelled d=waiting")
		r.cancel("", "a")
		r.pop(5).want("b d").ack("b=completed d=completed")
		r.cancel("", "d")
		r.lastingStates("a=cancelled b=completed c=cancelled d=completed")
		assert.Equal(r, r.deadLetters(), "")
	})
}

func TestACancelHoldsForAGroupThatComesMuchLaterJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.cancel("", "a")
		r.cancel("g", "b")
		r.runFor(3 * 86400 * state.Second)
		r.lastingStates("a=cancelled b=waiting")
		r.popAs("h", 5).want("b").ack("b=completed")
		r.popAs("g", 5).want("")
		r.statesFor("g", "a=cancelled b=cancelled")
		r.statesFor("h", "a=cancelled b=completed")
		r.runFor(state.Second)
		assert.Equal(r, r.b.Engine.State.JobAnnotations.Len(), 0)
	})
}

func TestARunningJobLearnsOfItsCancelAndIsNotRetriedJ6(t *testing.T) {
	endings := map[string]func(*popped){
		"failed":  func(p *popped) { p.ack("a=failed~60000") },
		"dlq":     func(p *popped) { p.ack("a=dlq") },
		"silence": func(p *popped) { p.r.pass(61 * state.Second) },
		"late": func(p *popped) {
			p.r.pass(61 * state.Second)
			p.r.ackItems("", ackCallOf(p.r.T, p.Messages[0].PartitionUUID, "", "a=completed"))
		},
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			inBothDeliveries(t, func(r *rig, parallel bool) {
				held := r.pop(1).want("a")
				assert.Assert(r, r.cancel("", "a")[0].CancelRequested)
				renewal, err := r.b.Consumer.Extend(r.Context(), state.DefaultTenant, held.LeaseID.String(), 1, nil)
				r.must(err)
				assert.Equal(r, renewal.Cancelled[0].TxnID, "a")
				cancelled, err := held.report("a", "1")
				assert.Assert(r, cancelled, err)
				if !parallel {
					r.pop(1).want("")
				}
				end(held)
				r.states("a=cancelled")
				r.pop(5).want("b")
				r.lastingStates("a=cancelled")
				assert.Equal(r, r.deadLetters(), "")
			}, "maxDeliveries=1")
		})
	}
}

func TestACancelledJobEndsWithItsLeaseJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(1).want("a")
		leaseEnd := r.cancel("", "a")[0].LeaseExpiresAt
		r.pass(61 * state.Second)
		assert.Equal(r, r.job("a").EndedAt, leaseEnd)
	})
}

func TestAJobThatCompletesFirstStaysCompletedJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		held := r.pop(2)
		r.cancel("", "a")
		held.completeWith("a", "1")
		r.lastingStates("a=completed b=running")
	})
}

func TestTheFailureOfACancelledMessageCompletesNoEarlierOneJ6(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	held := r.pop(3)
	r.cancel("", "p/b")
	held.ack("b=dlq")
	r.states("p/a=retrying p/b=cancelled")
	r.pop(3).want("a").ack("a=completed")
	r.pop(3).want("c")
}

func TestAScheduledJobIsCancelledForOneGroupOrForAllJ6(t *testing.T) {
	r := newRig(t)
	for _, id := range []string{"a", "a", "b"} {
		r.pushJob(id, inAnHour)
	}
	r.cancel("", "a")
	r.cancel("g", "b")
	r.lastingStates("a=cancelled b=scheduled")
	r.statesFor("g", "a=cancelled b=cancelled")
	r.runFor(3601 * state.Second)
	r.popAs("g", 5).want("")
	r.popAs("h", 5).want("b")
	r.statesFor("g", "a=cancelled b=cancelled")
	r.pushJob("a", inAnHour)
	r.statesFor("g", "a=scheduled")
}

func TestAWaitEndsWithTheLastOfItsJobsJ3(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pushJob("brief", func(it *produce.PushItem) { it.Options.TTLSeconds = 20 })
		r.pushJob("later", inAnHour)
		query := job.Query{Scope: scopeOfQ(""), WaitMS: 60_000}
		for _, id := range []string{"a", "b", "later", "brief", "unknown"} {
			query.Jobs = append(query.Jobs, refOf(id))
		}
		answer := make(chan []job.Job, 1)
		go func() {
			jobs, err := r.b.Jobs.Get(r.Context(), query)
			assert.Check(r, err)
			answer <- jobs
		}()
		watching := func(n int) {
			r.Helper()
			harness.Await(r.T, 10*time.Second, time.Millisecond, "the watches", func() (is bool) {
				r.b.Engine.Locked(func() { is = r.b.Jobs.Watches.Len() == n })
				return is
			})
		}
		watching(4)
		r.pop(1).completeWith("a", "1")
		watching(3)
		r.cancel("", "b")
		watching(2)
		r.cancel("", "later")
		watching(1)
		r.pass(21 * state.Second)
		var states []job.State
		for _, job := range <-answer {
			states = append(states, job.State)
		}
		assert.DeepEqual(r, states, []job.State{"completed", "cancelled", "cancelled", "expired", ""})
		watching(0)
	})
}

func TestACancelLeavesAFinalJobAsItIsJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pushJob("mortal", func(it *produce.PushItem) { it.Options = shortLived })
		r.pop(1).want("a").ack("a=completed")
		r.runFor(11 * state.Second)
		r.cancel("", "a")
		r.cancel("", "mortal")
		r.lastingStates("a=completed mortal=expired")
		assert.Equal(r, r.b.Engine.State.JobAnnotations.Len(), 0)
	})
}

func TestAJobThatHasExpiredForOneGroupStaysSoWhenAnotherIsCancelledJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.popAs("h", 2).want("a b").ack("a=completed b=completed")
		r.pushJob("mortal", func(it *produce.PushItem) { it.Options = shortLived })
		r.pop(3).want("a b mortal")
		r.runFor(11 * state.Second)
		r.cancel("", "mortal")
		r.statesFor("h", "mortal=expired")
		r.popAs("h", 1).want("")
		r.statesFor("h", "mortal=expired")
	})
}

func TestTheCancelOfATimerLeavesAnEarlierMessageWithItsIDAloneJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(1).completeWith("a", "1")
		r.runFor(state.Second)
		r.options(func(o *state.Options) { o.DedupWindowSeconds = 0 })
		r.pushJob("a", inAnHour)
		r.cancel("", "a")
		r.lastingStates("a=cancelled")
		assert.Equal(r, r.listed("completed"), "a")
		assert.Equal(r, r.listed("cancelled"), "a")
	})
}

func TestAJobThatIsDroppedAtTheDeliveryLimitIsListedJ9(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.options(func(o *state.Options) { o.MaxDeliveries, o.DeadLetterQueue, o.DLQAfterMaxRetries = 1, false, false })
		r.pop(1).want("a")
		r.pass(61 * state.Second)
		r.pop(1).want("b")
		assert.Equal(r, r.listed("failed"), "a")
	})
}

func TestAMoveLeavesACancelledMessageOutJ6(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.popAs(state.QueueMode, 1).want("a")
		r.cancel("", "a")
		r.pass(61 * state.Second)
		r.startMove(0)
		r.moves("COMPLETED 1")
		r.takesMoved("b")
		r.statesFor(state.QueueMode, "a=cancelled")
	})
}

func TestACycleMakesNoDeadLetterOfACancelledMessageJ6(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.pop(1)
	r.cancel("", "p/a")
	at := r.registerStream(state.DefaultTenant, "n", "h")
	at.Partition = r.part("p").UUID.String()
	ack := &consume.CycleAck{TxnID: []byte("a"), DeadLetter: true}
	r.streamCycle(state.DefaultTenant, &stream.Cycle{Address: at, Ack: ack}, consume.CycleCommitted)
	r.lastingStates("p/a=cancelled")
	assert.Equal(t, r.deadLetters(), "")
}

func TestASpooledJobIsNotCalledUnknownJ1(t *testing.T) {
	r := newRig(t)
	r.maintenance(true)
	r.spoolTo("q", "", "a")
	_, err := r.b.Jobs.Cancel(r.Context(), scopeOfQ(""), refOf("a"))
	r.wantCode(err, engine.CodeMaintenance)
	_, err = r.b.Jobs.Get(r.Context(), job.Query{Scope: scopeOfQ(""), Jobs: []job.Ref{refOf("a")}})
	r.wantCode(err, engine.CodeMaintenance)
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.states("a=waiting")
	_, err = r.b.Jobs.Cancel(r.Context(), scopeOfQ(""), refOf("b"))
	r.wantCode(err, engine.CodeNotFound)
}

func TestAGroupThatConflatesGetsTheNewestMessageThatIsNotCancelledJ6(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "", "a", "b", "c", "d", "e")
	for _, name := range []string{"b", "d", "e"} {
		r.cancel("", name)
	}
	conflate := func(q *consume.PopRequest) { q.Group, q.Mode, q.Conflation = "g", "all", true }
	got := popped{r: r, PopResult: r.popReq(conflate)}
	got.want("c").ack("c=completed")
	r.popAs("g", 1).want("")
	r.statesFor("g", "a=skipped b=cancelled c=completed d=cancelled e=cancelled")
	assert.Equal(t, r.depthOfGroup("g").Pending, int64(0))
}

func TestAGroupThatConflatesGetsPastAnyNumberOfCancelsJ6(t *testing.T) {
	r := newRig(t)
	before, after := series("b", 600), series("c", 600)
	r.pushTo("q", "", slices.Concat(before, []string{"a"}, after)...)
	for _, name := range slices.Concat(before, after) {
		r.cancel("", name)
	}
	conflate := func(q *consume.PopRequest) { q.Group, q.Mode, q.Conflation = "g", "all", true }
	got := popped{r: r, PopResult: r.popReq(conflate)}
	got.want("a").ack("a=completed")
	r.popAs("g", 1).want("")
	assert.Equal(t, r.depthOfGroup("g").Pending, int64(0))
}

func TestAConflatedAckRecordsAnyNumberOfCancelsJ2(t *testing.T) {
	r := newRig(t)
	cancelled := series("c", 9000)
	r.pushTo("q", "", append(cancelled, "z")...)
	for _, name := range cancelled {
		r.cancel("", name)
	}
	conflate := func(q *consume.PopRequest) { q.Group, q.Mode, q.Conflation = "g", "all", true }
	got := popped{r: r, PopResult: r.popReq(conflate)}
	got.want("z").ack("z=completed")
	r.statesFor("g", "c100=cancelled c8999=cancelled")
}

func TestALateAckRecordsAnyNumberOfCancelsJ2(t *testing.T) {
	r := newRig(t)
	cancelled := series("c", 9000)
	r.pushTo("q", "", append(cancelled, "z")...)
	got := r.pop(9001)
	for _, name := range cancelled {
		r.cancel("", name)
	}
	r.pass(301 * state.Second)
	r.ackItems(got.Group, ackCallOf(t, got.Messages[0].PartitionUUID, "", "z=completed"))
	r.lastingStates("c100=cancelled c8999=cancelled")
}

func TestASkipTakesTheMessageThatAGroupThatConflatesWouldGetJ6(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "p", "a", "b", "c")
	r.cancel("", "p/c")
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode, q.Conflation = "g", "new", true })
	r.seek("g", admin.SeekTarget{ToBeginning: true})
	skipped, err := r.b.Admin.Skip(t.Context(),
		admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Partition: "p"})
	r.must(err)
	assert.Equal(t, string(skipped.TxnID), "b")
}

func TestAPositionDoesNotCancelAJobThatItsTransactionCompletesJ6(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "", "a", "b")
	got := r.pop(1).want("a")
	r.cancel("", "a")
	item := ackCallOf(t, got.Messages[0].PartitionUUID, got.LeaseID.String(), "a=completed")[0]
	riders := Riders{Positions: []consume.Position{{Queue: "q", Group: state.QueueMode, Offset: 2}}}
	_, _, err := r.b.TransactionWith(r.Context(), state.DefaultTenant, nil, []consume.TxnOp{{Ack: &item}}, nil, riders)
	r.must(err)
	r.lastingStates("a=completed b=skipped")
}

// Each note that an ack reads is an allocation.
func TestAnAckDoesNotReadTheCancelsAheadOfItJ6(t *testing.T) {
	allocations := func(cancels int) float64 {
		r := newRig(t)
		r.pushTo("q", "", series("a", 20)...)
		r.pushTo("q", "", series("c", cancels)...)
		completeOne := func() {
			got := r.pop(1)
			got.ack(string(got.Messages[0].TxnID) + "=completed")
		}
		completeOne()
		for _, name := range series("c", cancels) {
			r.cancel("", name)
		}
		return testing.AllocsPerRun(10, completeOne)
	}
	few, many := allocations(1), allocations(1000)
	assert.Assert(t, many < few+100, "%v allocations with one cancel, and %v with 1,000", few, many)
}
