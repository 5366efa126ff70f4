package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/stream"
)

// newIndividualRig returns a rig whose queue q has individual acks and these messages.
func newIndividualRig(t *testing.T, ids ...string) *rig {
	r := newRig(t)
	r.options(func(o *state.Options) { o.AckIndividually, o.LeaseTime = true, 9 })
	r.push(ids...)
	return r
}

// completing returns an ack call that completes messages.
func completing(ids ...string) string { return strings.Join(ids, "=completed ") + "=completed" }

func TestA19_AnAckCompletesOnlyItsMessage(t *testing.T) {
	for _, between := range []func(*rig){func(*rig) {}, (*rig).flushed, (*rig).reopen, func(r *rig) { r.checkpointed(true); r.reopen() }} {
		r := newIndividualRig(t, "a", "b", "c", "d", "e", "f")
		p := r.pop(4)
		r.said(p.ack("d=completed b=completed"), "ok")
		r.said(p.ack("d=completed"), "noop")
		r.said(p.ack("b=failed"), "passed")
		r.owes(state.QueueMode, 4, 2)
		between(r)
		r.pass(10 * state.Second)
		p = r.pop(3).want("a c e").attempt(2)
		assert.Assert(t, !p.ack("e=completed a=completed")[0].LeaseReleased)
		assert.Equal(t, int(r.cursor(state.QueueMode)), 1)
		assert.Assert(t, p.ack("c=completed")[0].LeaseReleased)
		r.said(p.ack("c=completed"), "ok") // a repeat (R34)
		assert.Assert(t, r.part("p").Cursors.Find(1).Inflight == nil)
		r.pop(10).want("f").attempt(1)
	}
}

func TestA19_AFailureEndsTheLeaseAndKeepsTheSuccesses(t *testing.T) {
	r := newIndividualRig(t, "a", "b", "c", "d")
	p := r.pop(4)
	r.said(p.ack("a=failed b=completed c=dlq:bad"), "ok dlq")
	r.said(p.ack("d=completed"), "invalid or expired lease")
	r.wantDeadLetters("c:bad")
	r.pop(10).want("a d")
}

func TestA19_ATransactionSettlesSinglyToo(t *testing.T) {
	r := newIndividualRig(t, "a", "b")
	p := r.pop(2)
	assert.Assert(t, r.transact(r.txnAcks(p.LeaseID.String(), "b=completed")).Success)
	r.pass(10 * state.Second)
	r.pop(10).want("a")
}

func TestA19_MarksOutliveTheOptionAndOtherMovesOfTheCursor(t *testing.T) {
	for name, passA := range map[string]func(*rig){
		"cumulative ack": func(r *rig) {
			r.options(func(o *state.Options) { o.AckIndividually = false })
			assert.Assert(r.T, r.pop(1).want("a").ack("a=completed")[0].LeaseReleased)
		},
		"autoAck": func(r *rig) { r.drainOneByOne(1) },
		"skip": func(r *rig) {
			_, err := r.b.Admin.Skip(r.Context(),
				admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: "p"})
			r.must(err)
		},
		"purge": func(r *rig) {
			r.pop(1).ack("a=retry")
			_, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: new(r.now - 15*state.Second)})
			r.must(err)
		},
		"retention": func(r *rig) {
			r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 15 })
			r.b.retention.Run()
		},
		"delivery limit": func(r *rig) {
			r.options(func(o *state.Options) { o.MaxDeliveries = 1 })
			r.pop(1).want("a")
			r.pass(10 * state.Second)
			r.pop(1).want("c").ack("c=retry")
			r.options(func(o *state.Options) { o.MaxDeliveries = 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newIndividualRig(t, "a")
			r.pass(10 * state.Second)
			r.push("b", "c", "d", "e")
			r.pop(5).ack("b=completed d=completed")
			r.pass(10 * state.Second)
			passA(r)
			r.pop(10).want("c e")
		})
	}
}

func TestA19_ASeekForgetsTheMarks(t *testing.T) {
	r := newIndividualRig(t, "a", "b", "c")
	r.pop(3).ack("b=completed")
	res, err := r.b.Admin.Seek(r.Context(),
		admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", To: admin.SeekTarget{ToBeginning: true}})
	r.must(err)
	assert.Equal(t, res, admin.SeekResult{Partitions: 1, Repeated: 1})
	r.pop(10).want("a b c")
}

func TestA19_ExpiryAndRemovalLeaveCompletedMessagesAlone(t *testing.T) {
	r := newIndividualRig(t, "a", "b", "c")
	r.pop(3).ack("b=completed c=retry")
	r.expire()
	r.wantLosses("default/maxWaitTimeSeconds=2")

	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds, o.FileExpired = 0, true })
	r.pushWith(produce.MessageOptions{TTLSeconds: 5}, "p", "d", "e", "f")
	r.push("g")
	r.pop(3).ack("e=completed")
	r.pass(10 * state.Second)
	r.pop(10).want("g")
	r.wantDeadLetters("f:expired d:expired")
}

func TestA19_AReusedIDNamesTheMessageThatIsNotDone(t *testing.T) {
	r := newIndividualRig(t, "a")
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 0 })
	r.push("x")
	r.push("x")
	p := r.pop(3)
	r.said(p.ack("x=completed"), "ok")
	r.said(p.ack("x=completed"), "ok")
	r.said(p.ack("x=completed"), "noop")
	assert.Assert(t, p.ack("a=completed")[0].LeaseReleased)
}

func TestA19_ABatchEndsBeforeManyCompletedMessages(t *testing.T) {
	for done, want := range map[int]string{256: "a z", 257: "a"} {
		between := series("m", done)
		r := newIndividualRig(t, "a")
		r.push(between...)
		r.push("z")
		r.pop(1000).ack(completing(between...) + " a=retry")
		r.pop(10).want(want)
	}
}

func TestA19_TheGapsOfAPartitionAreBounded(t *testing.T) {
	r := newIndividualRig(t, series("m", 2*state.MaxDoneRanges+4)...)
	var odd []string
	for i := range state.MaxDoneRanges + 1 {
		odd = append(odd, fmt.Sprint("m", 2*i+1))
	}
	p := r.pop(10_000)
	r.said(p.ack(completing(odd[:state.MaxDoneRanges]...)), "ok")
	last := completing(odd[state.MaxDoneRanges])
	assert.Assert(t, strings.HasPrefix(p.ack(last)[0].Error, "too many messages of the partition"))
	r.said(p.ack("m0=completed"), "ok")
	r.said(p.ack(last), "ok")
}

func TestA19_TheListOfMessagesShowsTheMarks(t *testing.T) {
	r := newIndividualRig(t, "a", "b", "c", "d", "e", "f", "g")
	r.pop(7).ack("b=completed d=completed e=completed g=completed")
	status := func(s inspect.MessageStatus) func(*inspect.MessagesQuery) {
		return func(q *inspect.MessagesQuery) { q.Status = s }
	}
	r.browses("g e d b", status(inspect.StatusCompleted))
	r.browses("f c a", status(inspect.StatusProcessing))
}

func TestA19_TheDetailsOfAMessageShowItsMark(t *testing.T) {
	r := newIndividualRig(t, "a", "b", "c")
	r.pop(3).ack("b=dlq")
	r.popAs("g", 3).ack("b=completed")
	d, err := r.b.Query.MessageByAddress(r.Context(), state.DefaultTenant, r.part("p").UUID.String(), []byte("b"),
		queend.NoOffset)
	r.must(err)
	assert.Equal(t, d.QueueStatus, inspect.StatusCompleted)
	assert.Equal(t, int(d.ConsumedBy), 1)
	assert.Assert(t, d.LeaseExpires == nil)
	var got []string
	for _, g := range d.Groups {
		got = append(got, fmt.Sprint(g.Status, " ", g.Consumed, " ", g.LeaseExpires))
	}
	assert.DeepEqual(t, got, []string{"dead_letter true <nil>", "completed true <nil>"})
}

func TestA19_ALeaseHoldsNoMarkedMessage(t *testing.T) {
	r := newIndividualRig(t, "a", "b", "c")
	r.pop(3).ack("b=completed")
	leases, _, err := r.b.Inspect.Leases(r.Context(), inspect.WorkQuery{Tenant: state.DefaultTenant, Limit: 10})
	r.must(err)
	assert.Equal(t, int(leases[0].Messages), 2)
	r.popAs("g", 3).ack("a=completed b=completed c=completed")
	r.owes("", 2, 2)
}

func TestA19_TheDiagnosisLeavesOutMarkedMessages(t *testing.T) {
	r := newIndividualRig(t, "a", "b", "c", "d", "e")
	r.pop(5).ack("b=completed c=failed")
	r.wantFindings(state.QueueMode, "message_failing:notice", "2 messages wait behind it")
	r.pop(5).ack("c=completed")
	r.wantFindings(state.QueueMode, "healthy:ok", "3 messages left")
}

func TestA19_ACycleTakesAMarkedMessageForCommitted(t *testing.T) {
	r := newIndividualRig(t, "a", "b")
	r.pop(2).ack("b=dlq:bad")
	at := r.registerStream(state.DefaultTenant, "n", "h")
	at.Partition = r.part("p").UUID.String()
	r.streamCycle(state.DefaultTenant, &stream.Cycle{Address: at, Ack: &consume.CycleAck{TxnID: []byte("b"), DeadLetter: true}}, consume.CycleRefused)
	r.streamCycle(state.DefaultTenant, &stream.Cycle{Address: at, Ack: &consume.CycleAck{TxnID: []byte("b"), KeepLease: true}}, consume.CycleRepeated)
	r.wantDeadLetters("b:bad")
	r.pop(2).want("a")
}
