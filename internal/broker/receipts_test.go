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

// receive claims up to n messages with receipts for some seconds.
func (r *rig) receive(n int, seconds int64, with ...consume.Receive) *popped {
	r.Helper()
	how := append(with, consume.Receive{})[0]
	return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Batch, q.LeaseSeconds, q.Receive = n, seconds, &how })}
}

// counts checks how often each message was received.
func (p *popped) counts(want string) *popped {
	p.r.Helper()
	var got []string
	for _, m := range p.Messages {
		count, _ := m.Receives()
		got = append(got, fmt.Sprint(count))
	}
	assert.Equal(p.r.T, strings.Join(got, " "), want)
	return p
}

// settles carries out a call such as "a b=30", which completes a and gives b 30 s more, and checks its results.
func (p *popped) settles(late bool, call string, want ...consume.ReceiptStatus) {
	r := p.r
	r.Helper()
	req := &consume.SettleRequest{Tenant: state.DefaultTenant, Queue: "q", Late: late, MaxSeconds: 100}
	for one := range strings.FieldsSeq(call) {
		id, seconds, timed := strings.Cut(one, "=")
		for _, m := range p.Messages {
			if string(m.TxnID) == id {
				change := consume.ReceiptChange{Receipt: consume.Receipt{Partition: m.PartitionUUID, Offset: m.Offset, Lease: p.LeaseID}, Complete: !timed}
				if timed {
					_, err := fmt.Sscan(seconds, &change.Seconds)
					r.must(err)
				}
				req.Changes = append(req.Changes, change)
			}
		}
	}
	var got []consume.ReceiptStatus
	var err error
	if r.inTurn() {
		r.inBatch(func(t *CommitBatch) { got, err = t.Settle(r.Context(), req) })
	} else {
		got, err = r.b.Consumer.Settle(r.Context(), req)
	}
	r.must(err)
	assert.DeepEqual(r.T, got, want)
}

func TestAReceiptCompletesOneMessageAndCountsAreKeptForEach(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c", "d", "e")
	began := r.now
	r.receive(3, 10).counts("1 1 1").settles(false, "b b", consume.ReceiptApplied, consume.ReceiptDone)
	r.reopen()
	r.pass(11 * state.Second)
	r.receive(1, 0).want("a").counts("2")
	p := r.receive(3, 10).want("a c d").counts("3 2 1")
	_, first := p.Messages[1].Receives()
	assert.Assert(t, first-began < state.Second, "c was first received %d µs later", first-began)
	p.settles(false, "d a", consume.ReceiptApplied, consume.ReceiptApplied)
	r.pass(11 * state.Second)
	r.pop(10).want("c e").ack("e=completed")
	assert.Assert(t, r.part("p").Cursors.Find(1).Inflight == nil)
}

func TestALeaseLastsUntilTheLastTimeoutOfItsMessages(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	p := r.receive(3, 30)
	p.settles(false, "a=5 b=60 c=101", consume.ReceiptApplied, consume.ReceiptApplied, consume.ReceiptTooLong)
	r.pass(6 * state.Second)
	p.settles(false, "a a=5 c=1", consume.ReceiptStale, consume.ReceiptStale, consume.ReceiptApplied)
	r.pass(50 * state.Second)
	waiting := r.parkPoll()
	p.settles(false, "b", consume.ReceiptApplied)
	waiting.gets("a")
}

func TestAShorterTimeoutWakesALongPollInTime(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.pushTo("q", "other", "b")
	p := r.receive(2, 40)
	waiting := r.parkPoll()
	p.settles(false, "b=2", consume.ReceiptApplied)
	r.pass(2*state.Second + state.Second/2)
	waiting.gets("b")
	r.pop(1).want("")
}

func TestATimeoutThatAWorkerCutsShortIsNoExpiry(t *testing.T) {
	// a and b share a partition, and one lease holds them and c for 30 s. Each call comes a second after the last.
	for calls, expired := range map[string]int{
		"a=0 b=0 c=0":     0,
		"a=5 b=9 c=2":     0,
		"a=0 b c":         0,
		"a=5 b=9 b c":     0,
		"a b c=0 c=0":     0,
		"a=0 c":           1,
		"a=0 b=0":         1,
		"a b c=40":        1,
		"a b c=0 c=10":    1,
		"a=9 b=2 b=3 c=0": 0,
	} {
		t.Run(calls, func(t *testing.T) {
			r := newRig(t)
			r.push("a", "b")
			r.pushTo("q", "other", "c")
			p := r.receive(3, 30)
			for call := range strings.FieldsSeq(calls) {
				r.pass(state.Second)
				p.settles(true, call, consume.ReceiptApplied)
			}
			r.pass(60 * state.Second)
			r.wantWorkers(inspect.WorkQuery{}, fmt.Sprint("q/@?:0:0:", expired))
		})
	}
}

func TestALateReceiptBeginsItsTimeoutAgainUntilTheNextClaim(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	first := r.receive(1, 0)
	first.settles(true, "a=10", consume.ReceiptApplied)
	r.receive(1, 10).want("")
	r.pass(11 * state.Second)
	second := r.receive(1, 0).want("a")
	first.settles(true, "a=5", consume.ReceiptStale)
	second.settles(true, "a=5", consume.ReceiptApplied)
	first.settles(true, "a=0", consume.ReceiptApplied)
	r.setFlow(state.FlowPolicy{Concurrency: 1})
	second.settles(true, "a=5 a", consume.ReceiptStale, consume.ReceiptApplied)
	r.pop(10).want("b")
}

func TestAReceiveThatIsGivenBackDoesNotCount(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.receive(2, 0).settles(true, "b", consume.ReceiptApplied)
	r.b.Consumer.GiveBack(r.Context(), r.receive(2, 10).PopResult)
	r.receive(2, 10).want("a").counts("2")
}

func TestTheMarksOfRemovedMessagesAreForgotten(t *testing.T) {
	r := newRig(t)
	for i := range 20 {
		r.push(fmt.Sprint("poison", i), fmt.Sprint("good", i))
		r.receive(2, 1).settles(false, fmt.Sprint("good", i), consume.ReceiptApplied)
		r.expire()
	}
	marks := r.part("p").Cursors.Find(1).Marks()
	assert.Assert(t, marks == nil, "%+v", marks)
}

func TestAReceiveCreatesNoQueue(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.pop(1)
	waiting := r.newPoll(consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Wait: true, Receive: &consume.Receive{},
	})
	_, done, err := waiting.next()
	r.must(err)
	assert.Assert(t, !done)
	r.deleteQueue("q")
	_, err = waiting.wait()
	r.wantCode(err, engine.CodeNotFound)
	_, err = r.b.Admin.Setup(state.DefaultTenant, "q")
	r.wantCode(err, engine.CodeNotFound)
}

var twiceThenRedrive = consume.Receive{MaxReceives: 2, RedriveTo: "dead",
	Redriven: func(_ []byte, receives int64) []byte {
		return fmt.Appendf(nil, `{"n":"%d"}`, receives)
	}}

func TestASpentMessageMovesToAnotherQueueWithItsIDs(t *testing.T) {
	r := encryptedRig(t)
	r.pushTo("dead", "p", "a")
	r.push("a", "b", "c")
	r.flushed()
	original := r.receive(2, 0, twiceThenRedrive).Messages[0]
	r.receive(3, 0, twiceThenRedrive).counts("2 2 1")
	r.maintenance(true)
	r.receive(1, 0, twiceThenRedrive).want("a")
	r.maintenance(false)
	r.receive(3, 10, twiceThenRedrive).want("c")
	r.reopen()
	moved := (&popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue = "dead" })}).want("a a b").Messages[1]
	assert.Equal(t, moved.ID, original.ID)
	assert.Equal(t, string(moved.Payload)+string(moved.Headers), `"a"{"n":"3"}`)
	r.wantDeadLetters("")
}

func TestASpentMessageThatNoQueueTakesIsADeadLetter(t *testing.T) {
	r := newRig(t)
	spend := func(id string) {
		r.push(id)
		r.receive(1, 0, twiceThenRedrive).want(id)
		r.receive(1, 0, twiceThenRedrive).want(id)
		r.receive(1, 0, twiceThenRedrive).want("")
	}
	spend("a")
	r.wantDeadLetters(`a:the dead-letter queue did not take the message: there is no queue "dead"`)
	r.settings("dead", "maxMessages=1")
	r.pushTo("dead", "p", "filler")
	spend("b")
	assert.Assert(t, strings.HasPrefix(r.deadLetters(), "b:the dead-letter queue did not take the message: queue"), r.deadLetters())
}

func TestATimeoutOfZeroIsNoExpiredLease(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	for _, id := range []string{"a", "b"} {
		p := r.receive(1, 0)
		r.pass(state.Second)
		p.settles(true, id, consume.ReceiptApplied)
	}
	r.wantFindings(state.QueueMode, "healthy:ok", "1 message left")
}

func TestAnOldReceiptLeavesTheLeaseOfAPopAlone(t *testing.T) {
	r := newRig(t)
	r.push("a")
	old := r.receive(1, 0)
	p := r.pop(1).want("a")
	old.settles(true, "a=0", consume.ReceiptStale)
	r.said(p.ack("a=retry"), "ok")
	r.receive(1, 10).counts("2")
	old.settles(true, "a=0", consume.ReceiptApplied)
}

func TestAnOldReceiptCompletesOnlyItsMessageInTheBatchOfAPop(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	old := r.receive(3, 0)
	p := r.pop(3).want("a b c")
	old.settles(true, "a", consume.ReceiptApplied)
	r.pop(3).want("")
	r.said(p.ack("b=retry"), "ok")
	old.settles(true, "c", consume.ReceiptApplied)
	r.pop(3).want("b").attempt(3)
}

// After a restore the offset of such a receipt can even belong to another message.
func TestAReceiptFromBeforeASeekLeavesTheReplayAlone(t *testing.T) {
	r := newRig(t)
	r.push("a")
	old := r.receive(1, 10)
	r.pass(11 * state.Second)
	r.seek("", admin.SeekTarget{ToBeginning: true})
	r.receive(1, 10).counts("1")
	old.settles(true, "a=0 a", consume.ReceiptStale, consume.ReceiptStale)
}

func TestAnOldReceiptEndsTheRetryDelayOfItsMessage(t *testing.T) {
	r := newRig(t)
	r.settings("q", "redeliveryDelayMs=60000")
	r.push("a", "b")
	old := r.receive(1, 0)
	r.said(r.pop(2).ack("a=failed"), "ok")
	r.pop(2).want("")
	old.settles(true, "a", consume.ReceiptApplied)
	r.pop(2).want("b")
}

// attemptReceive receives for 10 s, always with the same attempt id. It uses no Turn, because only Pop repeats.
func (r *rig) attemptReceive() *popped {
	r.Helper()
	req := consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "q", Batch: 10, LeaseSeconds: 10, Receive: &consume.Receive{Attempt: "x"},
	}
	res, err := r.b.Consumer.Pop(r.Context(), req)
	r.must(err)
	return &popped{r, res}
}

func TestAReceiveIsNotGivenBackOnceItWasRepeated(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.b.Consumer.GiveBack(r.Context(), r.attemptReceive().PopResult)
	r.receive(1, 0).counts("1")
	lost := r.attemptReceive()
	r.pass(5 * state.Second)
	r.attemptReceive().counts("2")
	r.b.Consumer.GiveBack(r.Context(), lost.PopResult)
	r.pass(6 * state.Second)
	r.receive(1, 10).want("")
	r.attemptReceive().counts("2")
	r.pass(11 * state.Second)
	r.receive(1, 10).counts("3")
}

func TestAReceiveWhoseReceiptsWereUsedIsNotRepeated(t *testing.T) {
	for _, calls := range []string{"a", "b", "a=0", "a=60 b=60"} {
		t.Run(calls, func(t *testing.T) {
			r := newRig(t)
			r.push("a", "b")
			p := r.attemptReceive()
			for call := range strings.FieldsSeq(calls) {
				p.settles(false, call, consume.ReceiptApplied)
			}
			r.attemptReceive().want("")
		})
	}
}

func TestAReceiveIsRepeatedAfterAnElection(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.attemptReceive().counts("1")
	r.b.Consumer.MoveLeases(r.now, 5*state.Second)
	r.pass(12 * state.Second)
	r.attemptReceive().want("a").counts("1")
}
