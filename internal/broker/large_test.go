package broker

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
	"queend/test/shortcut"
)

// pushWide pushes one message to each of n partitions of q.
func (r *rig) pushWide(n int) {
	r.Helper()
	items := make([]produce.PushItem, n)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Partition: fmt.Sprint("p", i), Payload: []byte("1")}
	}
	_, err := r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
	r.must(err)
}

func TestAPopFindsAMessageThatTheSweepOfItsGroupHasNotReached(t *testing.T) {
	const n = 2*engine.SweepStep + 5
	r := newRig(t)
	r.pushWide(n)
	r.later(state.Second)
	from := fmt.Sprint(r.now / state.Millisecond)
	r.pushTo("q", fmt.Sprint("p", n-1), "late")
	for _, name := range []string{"first", "second"} { // in a turn and outside of one
		(&popped{r, r.popReq(func(q *consume.PopRequest) { q.Group, q.From = name, from })}).want("late")
	}
}

func TestChangedOptionsReachEveryPartitionOfALargeQueue(t *testing.T) {
	const n = 2*engine.SweepStep + 5
	r := newRig(t)
	r.options(func(o *state.Options) { o.DelayedProcessing = 3600 })
	r.pushWide(n)
	r.pop(1).want("")
	r.options(func(o *state.Options) { o.DelayedProcessing, o.MaxWaitTimeSeconds = 0, 60 })
	ready := func() int { return r.b.Telemetry.Stats().Ready }
	if ready() != engine.SweepStep {
		t.Fatalf("%d partitions were examined within the record, want %d", ready(), engine.SweepStep)
	}
	for r.b.Engine.Sweeps.Any() {
		r.b.Tick()
	}
	if ready() != n {
		t.Fatalf("%d partitions are ready, want %d", ready(), n)
	}
	r.pass(2 * state.Minute)
	r.must(r.b.Maintain())
	if queues, err := shortcut.Queues(context.Background(), r.b.Query, state.DefaultTenant); err != nil ||
		queues[0].Counts.Total != 0 {
		t.Errorf("after retention: %+v, %v", queues, err)
	}
}

func TestALargeQueueIsSoughtAndDeletedInSeveralRecords(t *testing.T) {
	const n = admin.MaxAtomicDelete + 1
	r, ctx := newRig(t), context.Background()
	r.pushWide(n)
	first := r.pop(1)
	first.ack(string(first.Messages[0].TxnID) + "=dlq")
	inSeveralRecords := func(what string, do func()) {
		before := r.b.Engine.Log.Last()
		if do(); r.b.Engine.Log.Last()-before < n/store.BulkScanStep {
			t.Errorf("%s took %d records", what, r.b.Engine.Log.Last()-before)
		}
		r.reopen()
	}
	inSeveralRecords("the seek", func() {
		if moved, err := shortcut.SeekQueue(ctx, r.b.Admin, state.DefaultTenant, "", "q",
			admin.SeekTarget{ToEnd: true}); err != nil || moved != n {
			t.Fatalf("%d partitions, %v", moved, err)
		}
	})
	r.pop(1).want("")
	inSeveralRecords("the deletion", func() {
		if existed, err := r.b.Admin.DeleteQueue(ctx, state.DefaultTenant, "q"); err != nil || !existed {
			t.Fatalf("existed %v, %v", existed, err)
		}
	})
	if s := r.b.Telemetry.Stats(); s.Queues+s.Partitions+s.DeadLetters+r.b.Engine.State.DeadLetterIndex.Len() != 0 {
		t.Errorf("%d queues, %d partitions and %d dead letters are left", s.Queues, s.Partitions, s.DeadLetters)
	}
}

// Pages come from kept searches, which must follow every filing and deletion.
func TestPagesOfDeadLettersEqualThoseOfAPlainList(t *testing.T) {
	r, ctx, random := newRig(t), context.Background(), rand.New(rand.NewPCG(3, 4))
	one := func(values ...string) string { return values[random.IntN(len(values))] }
	var all []deadletter.DeadLetter // the newest first
	for step := range 400 {
		r.later(state.Second)
		switch random.IntN(10) {
		case 0:
			if len(all) > 0 {
				i := random.IntN(len(all))
				_, err := r.b.DeadLetters.DeleteDeadLetter(ctx, state.DefaultTenant, all[i].ID)
				r.must(err)
				all = slices.Delete(all, i, i+1)
			}
		case 1:
			if step%8 == 0 {
				r.reopen()
			}
		default:
			queue, id := one("q", "other"), fmt.Sprint("m", step)
			r.pushTo(queue, one("p", "p2"), id)
			res := r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group, q.Batch = queue, one("g", "g2"), 1 })
			(&popped{r, res}).ack(string(res.Messages[0].TxnID) + "=dlq:" + one("red", "dark-red", "blue"))
			all = slices.Insert(all, 0, r.page(func(q *deadletter.DeadLetterQuery) { q.Queue = &queue }).Letters[0])
		}
		query := deadletter.DeadLetterQuery{
			Tenant: state.DefaultTenant, Group: one("", "", "g"), Partition: one("", "", "p2"), ErrorContains: one("",
				"red"),
			From: r.now - random.Int64N(400)*state.Second, To: r.now - random.Int64N(20)*state.Second, Limit: 5, Offset: random.IntN(8),
		}
		if random.IntN(2) == 0 {
			query.Queue = new("q")
		}
		var want []queend.ID
		for _, l := range all {
			if (query.Queue == nil || l.Queue == "q") && cmp.Or(query.Group, l.Group) == l.Group && cmp.Or(query.Partition, l.Partition) == l.Partition &&
				strings.Contains(l.Error, query.ErrorContains) && l.FailedAt >= query.From && l.FailedAt < query.To {
				want = append(want, l.ID)
			}
		}
		page, err := r.b.DeadLetters.DeadLetters(ctx, query)
		r.must(err)
		same := slices.EqualFunc(page.Letters, store.Within(want, store.Page{Offset: query.Offset, Limit: query.Limit}), func(l deadletter.DeadLetter, id queend.ID) bool { return l.ID == id })
		if !same || page.Total != len(want) {
			t.Fatalf("step %d, %+v: %d of %d dead letters, want others of %d", step, query, len(page.Letters), page.Total, len(want))
		}
	}
}

func TestLargeMessagesAreReadAFewAtATime(t *testing.T) {
	const n, size = 12, store.ReadChunkBytes / 4
	r := newRig(t)
	var keys []*state.Partition
	for i := range n {
		name := fmt.Sprint("p", i)
		_, err := r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: "q", Partition: name, TxnID: []byte(name), Payload: make([]byte, size)}})
		r.must(err)
		keys = append(keys, r.part(name))
	}
	r.flushed()
	seen := 0
	r.must(store.ReadEach(t.Context(), store.NewScanner(r.b.Engine, r.b.Store), keys, func(_ *store.IDLookup, messages *store.MessageLoader, p *state.Partition) (segment.Message, bool, bool) {
		if messages.Loaded > store.ReadChunkBytes+size {
			t.Errorf("%d bytes are loaded at once", messages.Loaded)
		}
		return messages.Get(p, 0)
	}, func(m segment.Message) bool {
		if string(m.TxnID) != keys[seen].Name {
			t.Errorf("message %d is %s", seen, m.TxnID)
		}
		seen++
		return true
	}))
	if seen != n {
		t.Errorf("%d messages were read, want %d", seen, n)
	}
}

func TestAPartitionScanEndsAtItsDeadline(t *testing.T) {
	r := newRig(t)
	r.pushWide(2 * store.ScanStep)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	seen := 0
	_, err := r.b.Query.ScanDepth(ctx, state.DefaultTenant, "q", nil, store.Page{}, func(d *inspect.Depth) error {
		seen += len(d.Partitions)
		cancel()
		return nil
	})
	if r.wantCode(err, engine.CodeTimeout); seen != store.ScanStep {
		t.Errorf("%d partitions were listed", seen)
	}
}
