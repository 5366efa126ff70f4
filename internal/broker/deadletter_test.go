package broker

import (
	"bytes"
	"testing"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// deadLetter pushes ids and files each as a dead letter with the error "bad-<id>".
func (r *rig) deadLetter(ids ...string) {
	r.Helper()
	r.push(ids...)
	call := ""
	for _, id := range ids {
		call += id + "=dlq:bad-" + id + " "
	}
	r.said(r.pop(len(ids)).ack(call), "dlq")
}

func TestR30_ADeadLetterKeepsTheMessage(t *testing.T) {
	r := newRig(t)
	producer, trace := "sub", queend.ID{3}
	item := produce.PushItem{Queue: "q", Partition: "p", TxnID: []byte("a"), TraceID: trace, Headers: []byte(`{"h":"1"}`), Payload: []byte(`{"n": 1}`)}
	pushed, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, &producer, []produce.PushItem{item})
	r.must(err)
	enqueued := r.part("p").LastPush
	for range 3 {
		r.said(r.popAs("g", 1).ack("a=failed"), "ok")
	}
	r.pass(state.Second)
	r.said(r.popAs("g", 1).ack("a=failed:boom"), "dlq")
	for _, step := range []func(){func() {}, r.flushed, r.reopen} {
		step()
		page := r.page()
		if page.Total != 1 || len(page.Letters) != 1 {
			t.Fatalf("%d of %d dead letters", len(page.Letters), page.Total)
		}
		l := page.Letters[0]
		if l.MessageID != pushed[0].ID || string(l.TxnID) != "a" || l.Group != "g" || l.Error != "boom" || l.RetryCount != 3 || l.Attempts != 4 ||
			string(l.Payload) != `{"n": 1}` || string(l.Headers) != `{"h":"1"}` || !l.HasProducer || string(l.Producer) != producer || l.TraceID != trace ||
			l.Queue != "q" || l.Partition != "p" || l.PartitionUUID != r.part("p").UUID || l.Offset != 0 || l.EnqueuedAt != enqueued ||
			l.FailedAt < enqueued+state.Second || l.Encrypted || l.ID.IsZero() || l.ID == l.MessageID {
			t.Fatalf("%+v", l)
		}
	}
	r.popAs("g", 1).want("")
}

func TestF32_AFiledMessageIsListedAndNeverDeliveredAgain(t *testing.T) {
	r := newRig(t)
	r.push(series("m", 20)...)
	r.flushed()
	r.said(r.pop(20).ack("m0=dlq m1=dlq m2=completed m5=dlq m6=completed m7=retry"), "dlq ok dlq ok")
	r.reopen()
	if got := r.deadLetters(); got != "m5:"+retriesExhausted+" m1:"+retriesExhausted+" m0:"+retriesExhausted {
		t.Fatalf("dead letters %q", got)
	}
	r.pop(1).want("m7")
}

func TestR31_WhatRetentionRemovedIsNotFiled(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	p := r.pop(3)
	r.b.Engine.Locked(func() {
		b := r.b.Engine.Begin()
		b.Add(&state.LogStart{Partition: r.part("p").ID, Start: 2})
		r.b.Engine.Commit(b)
	})
	out := p.ack("a=completed b=dlq")
	r.said(out, "ok rejected")
	if out[0].LeaseReleased || r.cursor(state.QueueMode) != 0 {
		t.Fatalf("%+v, cursor %v", out, r.cursor(state.QueueMode))
	}
	r.said(p.ack("c=completed"), "ok")
	if got := r.deadLetters(); got != "" {
		t.Fatalf("dead letters %q", got)
	}
}

func TestDeadLettersAreListedByTheTimeOfTheirFailure(t *testing.T) {
	r := newRig(t)
	r.deadLetter("a")
	r.pass(state.Second)
	at := r.now
	r.deadLetter("b", "c")
	since := r.page(func(q *deadletter.DeadLetterQuery) { q.From = at })
	if since.Total != 2 || string(since.Letters[0].TxnID) != "c" || string(since.Letters[1].TxnID) != "b" {
		t.Errorf("from then on: %+v", since)
	}
	before := r.page(func(q *deadletter.DeadLetterQuery) { q.To = at })
	if before.Total != 1 || string(before.Letters[0].TxnID) != "a" {
		t.Errorf("until then: %+v", before)
	}
}

func TestAPageOfDeadLettersStopsAtItsBytesAfterOne(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.PopMaxBytes = 10 })
	for _, id := range []string{"aaa", "bbb", "ccccccccccccc"} {
		r.deadLetter(id)
	}
	r.flushed()
	if page := r.page(); len(page.Letters) != 1 || page.Total != 3 || string(page.Letters[0].TxnID) != "ccccccccccccc" {
		t.Errorf("%d dead letters of %d", len(page.Letters), page.Total)
	}
	if page := r.page(func(q *deadletter.DeadLetterQuery) { q.Offset = 1 }); len(page.Letters) != 2 {
		t.Errorf("%d dead letters", len(page.Letters))
	}
}

func TestReplayByAddressTakesTheNewestUnderAFreshID(t *testing.T) {
	r := newRig(t)
	r.deadLetter("x", "a")
	r.push("b")
	r.popAs("g", 3).ack("a=dlq:newest")
	r.flushed()
	r.reopen()
	part := r.part("p").UUID
	out, err := r.b.DeadLetters.ReplayByAddress(t.Context(), state.DefaultTenant, part, []byte("a"),
		deadletter.ReplayTarget{}, nil)
	r.must(err)
	if out.Group != "g" || string(out.Push.TxnID) != out.Push.ID.String() || string(out.OriginalTxn) != "a" {
		t.Fatalf("%+v", out)
	}
	if got := r.deadLetters(); got != "a:bad-a x:bad-x" {
		t.Fatalf("dead letters %q", got)
	}
	for _, c := range []struct {
		tenant, part queend.ID
		txn          string
	}{{state.DefaultTenant, part, "b"}, {state.DefaultTenant, queend.ID{4}, "a"}, {queend.ID{4}, part, "a"}} {
		_, err := r.b.DeadLetters.ReplayByAddress(t.Context(), c.tenant, c.part, []byte(c.txn),
			deadletter.ReplayTarget{}, nil)
		r.wantCode(err, engine.CodeNotFound)
	}
}

func TestA4_BulkReplayIsOldestFirstAndSafeToRepeat(t *testing.T) {
	r := newRig(t)
	r.deadLetter(series("m", 40)...)
	r.flushed()
	queue := "q"
	query := deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: &queue, Limit: 30}
	sum, err := r.b.DeadLetters.ReplayMatches(t.Context(),
		deadletter.BulkReplay{Query: query, DryRun: true, Producer: nil})
	r.must(err)
	if sum != (deadletter.ReplaySummary{Matched: 40, Remaining: 40}) {
		t.Fatalf("dry run %+v", sum)
	}
	letters := r.page().Letters
	r.push("dlq:" + letters[39].ID.String()) // m0 is a duplicate
	sum, err = r.b.DeadLetters.ReplayMatches(t.Context(),
		deadletter.BulkReplay{Query: query, DryRun: false, Producer: nil})
	r.must(err)
	if sum != (deadletter.ReplaySummary{Matched: 40, Replayed: 29, Duplicates: 1, Remaining: 11}) {
		t.Fatalf("%+v", sum)
	}
	query.ErrorContains = "bad-m39"
	sum, err = r.b.DeadLetters.ReplayMatches(t.Context(),
		deadletter.BulkReplay{Query: query, DryRun: false, Producer: nil})
	r.must(err)
	if sum != (deadletter.ReplaySummary{Matched: 1, Replayed: 1}) {
		t.Fatalf("%+v", sum)
	}
	p := r.pop(100)
	if len(p.Messages) != 31 || string(p.Messages[1].Payload) != `"m1"` || string(p.Messages[30].Payload) != `"m39"` {
		t.Fatalf("%d messages", len(p.Messages))
	}
}

func TestDeadLettersAreDeletedByIDAddressAndFilter(t *testing.T) {
	r := newRig(t)
	r.deadLetter("a", "b", "c", "d")
	r.popAs("g", 10).ack("a=dlq")
	r.flushed()
	id := r.page(func(q *deadletter.DeadLetterQuery) { q.Offset = 1 }).Letters[0].ID // d
	for _, want := range []bool{true, false} {
		found, err := r.b.DeadLetters.DeleteDeadLetter(t.Context(), state.DefaultTenant, id)
		r.must(err)
		if found != want {
			t.Fatalf("found %v", found)
		}
	}
	for _, want := range []int{2, 0} {
		n, err := r.b.DeadLetters.DeleteAddress(t.Context(), state.DefaultTenant, r.part("p").UUID, []byte("a"))
		r.must(err)
		if n != want {
			t.Fatalf("deleted %d, want %d", n, want)
		}
	}
	queue := "q"
	n, err := r.b.DeadLetters.DeleteDeadLetters(t.Context(), deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: &queue, ErrorContains: "bad-c"})
	r.must(err)
	if got := r.deadLetters(); n != 1 || got != "b:bad-b" {
		t.Fatalf("deleted %d, left %q", n, got)
	}
	r.reopen()
	n, err = r.b.DeadLetters.DeleteDeadLetters(t.Context(),
		deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: &queue})
	r.must(err)
	if n != 1 || r.page().Total != 0 {
		t.Fatalf("deleted %d", n)
	}
}

func withKey(key byte) func(*engine.Config) {
	return func(c *engine.Config) { c.EncryptionKey = bytes.Repeat([]byte{key}, 32) }
}
