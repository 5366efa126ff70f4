package broker

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func (r *rig) maintenance(on bool) {
	r.Helper()
	_, err := r.b.Admin.SetMaintenance(context.Background(), on)
	r.must(err)
}

// spoolTo pushes in maintenance; a txn of "" is left out.
func (r *rig) spoolTo(queue, part string, txns ...string) []produce.PushResult {
	r.Helper()
	var items []produce.PushItem
	for _, txn := range txns {
		it := produce.PushItem{Queue: queue, Partition: part, Payload: []byte(`"` + txn + `"`)}
		if txn != "" {
			it.TxnID = []byte(txn)
		}
		items = append(items, it)
	}
	sub := "me"
	results, err := r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, &sub, items)
	r.must(err)
	for _, res := range results {
		if res.Status != produce.PushBuffered {
			r.Fatalf("spooled push: %+v", res)
		}
	}
	return results
}

func (r *rig) buffered(want int64) admin.MaintenanceStatus {
	r.Helper()
	s, err := r.b.Admin.MaintenanceStatus(context.Background())
	r.must(err)
	if s.Buffered != want {
		r.Fatalf("%d items are buffered, want %d", s.Buffered, want)
	}
	return s
}

func TestSpooledPushesComeInOrderOnceMaintenanceEnds(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.maintenance(true)
	minted := r.spoolTo("q", "p", "b", "a", "")[2]
	r.spoolTo("q", "p", "c")
	r.buffered(4)
	r.must(r.b.Producer.DrainSpool())
	r.buffered(4) // still on
	r.reopen()
	r.buffered(4)
	r.maintenance(false)
	r.push("d") // goes straight in
	r.must(r.b.Producer.DrainSpool())
	r.buffered(0)
	got := r.pop(10).want("a d b " + string(minted.TxnID) + " c")
	if m := got.Messages[3]; m.ID != minted.ID || string(m.Producer) != "me" || string(m.Payload) != `""` {
		t.Errorf("the minted message came as %+v, want id %s", m, minted.ID)
	}
}

// onLogLine is a log that calls a function for each line.
type onLogLine struct{ call func() }

func (l *onLogLine) Write(line []byte) (int, error) {
	l.call()
	return len(line), nil
}

func TestADrainThatStopsGoesOnWhereItWas(t *testing.T) {
	lines := &onLogLine{func() {}}
	r := newRig(t, func(c *engine.Config) { c.Log = slog.New(slog.NewTextHandler(lines, nil)) })
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 0 })
	r.maintenance(true)
	r.spoolTo("q", "p", "a", strings.Repeat("x", 1000), "b")
	r.cfg.EntryMaxBytes = 1000
	r.reopen()
	r.maintenance(false)
	lines.call = func() { // when the large one is set aside
		lines.call = func() {}
		r.maintenance(true)
	}
	r.must(r.b.Producer.DrainSpool())
	r.reopen()
	r.pop(10).want("a")
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	assert.Equal(t, r.buffered(0).FailedFiles, int64(1))
	r.popAs("all", 10).want("a b")
}

func TestDamagedPushesOfTheSpoolAreSetAsideAndHoldUpNoOther(t *testing.T) {
	r := newRig(t)
	r.maintenance(true)
	r.spoolTo("q", "p", "before")
	r.flushed()
	r.spoolTo("q", "p", "damaged", "its-neighbour")
	file := r.damageText("damaged")
	r.spoolTo("q", "p", "after")
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.reopen()
	r.pop(10).want("before after")
	assert.Equal(t, r.buffered(0).FailedFiles, int64(2))
	records, err := r.b.Producer.ListSetAside(r.Context(), "", 10)
	r.must(err)
	for _, record := range records {
		assert.Assert(t, record.Damaged && strings.Contains(string(record.Raw), file), "%s", record.Raw)
	}
}

func TestTheContinuousBackupHasTheSpool(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.maintenance(true)
	r.spoolTo("q", "p", "b", "c")
	r.ship()
	restored := r.restores(r.moment())
	restored.maintenance(false)
	restored.must(restored.b.Producer.DrainSpool())
	restored.pop(10).want("a b c")
}

func TestTenantsInTheSpoolStayApart(t *testing.T) {
	r := newRig(t)
	r.maintenance(true)
	other := queend.ID{15: 9}
	r.spoolTo("q", "p", "mine")
	_, err := r.b.Producer.Push(context.Background(), nil, other, nil, []produce.PushItem{{Queue: "q", TxnID: []byte("theirs"), Payload: []byte("1")}})
	r.must(err)
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.pop(10).want("mine")
	res := r.popReq(func(q *consume.PopRequest) { q.Tenant = other })
	(&popped{r, res}).want("theirs")
	if m := res.Messages[0]; m.HasProducer {
		t.Errorf("its producer is %q", m.Producer)
	}
}

func TestPopMaintenanceAnswersParkedPops(t *testing.T) {
	r := newRig(t)
	done := make(chan *consume.PopResult)
	go func() {
		res, err := r.b.Consumer.Pop(context.Background(), consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Wait: true, TimeoutMS: 60000})
		if err != nil {
			t.Error(err)
		}
		done <- res
	}()
	r.parked(1)
	r.later(consume.PausedHold)
	_, err := r.b.Admin.SetPopMaintenance(context.Background(), true)
	r.must(err)
	if res := <-done; res == nil || res.Empty != consume.EmptyPaused {
		t.Errorf("parked pop: %+v", res)
	}
	r.reopen()
	if res := r.popReq(); res.Empty != consume.EmptyPaused {
		t.Errorf("pop after a restart: %+v", res)
	}
}

func TestPushesDuringTheSwitchAreStoredOnce(t *testing.T) {
	r := newRig(t)
	const pushers, each = 8, 40
	var sent sync.WaitGroup
	for w := range pushers {
		sent.Go(func() {
			for i := range each {
				items := []produce.PushItem{{Queue: "q", Partition: "p", TxnID: fmt.Appendf(nil, "%d-%d", w, i), Payload: []byte("1")}}
				if _, err := r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for i := range 20 {
		r.maintenance(i%2 == 0)
		r.must(r.b.Producer.DrainSpool())
	}
	sent.Wait()
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.buffered(0)
	res := r.popReq(func(q *consume.PopRequest) { q.Batch = 2 * pushers * each })
	seen := map[string]bool{}
	for i := range res.Messages {
		seen[string(res.Messages[i].TxnID)] = true
	}
	if len(seen) != pushers*each || len(res.Messages) != len(seen) {
		t.Errorf("%d messages, %d of them different, want %d", len(res.Messages), len(seen), pushers*each)
	}
}

func TestWhatWasBufferedIsNeverTooLargeToDrain(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.EntryMaxBytes = 3 * produce.MessageOverhead })
	r.maintenance(true)
	for _, id := range []string{"a", "b", "c", "d"} { // each fits, but not all together
		r.spoolTo("q", "p", id)
	}
	// This one fits only without the bytes that storing adds.
	almost := produce.PushItem{Queue: "q", Partition: "p", TxnID: []byte("e"), Payload: bytes.Repeat([]byte("1"), 2*produce.MessageOverhead+1)}
	results, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{almost})
	r.must(err)
	if results[0].Status != produce.PushFailed {
		t.Errorf("a message that cannot be stored was answered %v", results[0].Status)
	}
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.pop(10).want("a b c d")
}
