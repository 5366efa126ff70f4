package broker

import (
	"fmt"
	"strings"
	"testing"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// offer pushes n messages with payloads of a size to q, spread over some partitions.
func (r *rig) offer(n, partitions, size int) error {
	items := make([]produce.PushItem, n)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Partition: fmt.Sprint("p", i%partitions), Payload: []byte(`"` + strings.Repeat("x", size) + `"`)}
	}
	_, err := r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, nil, items)
	return err
}

func (r *rig) wantBacklog(want int64) {
	r.Helper()
	d, err := shortcut.Depth(r.Context(), r.b.Query, state.DefaultTenant, "q", nil)
	if r.must(err); d.Pending != want {
		r.Fatalf("the backlog is %d, want %d", d.Pending, want)
	}
}

func TestA15_ALargePushIsRefusedWholeOrStoredWhole(t *testing.T) {
	for _, partitions := range []int{1, 500} {
		r := newRig(t)
		r.options(func(o *state.Options) { o.MaxMessages = 2 * produce.PartItems })
		r.wantCode(r.offer(2*produce.PartItems+1, partitions, 1), engine.CodeQueueFull)
		r.wantBacklog(0)
		r.must(r.offer(2*produce.PartItems, partitions, 1))
		r.wantBacklog(2 * produce.PartItems)
	}
}

func TestA15_MaxBytesCountsTheBacklogInMemoryAndOnDisk(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxBytes = 11_000 })
	r.must(r.offer(10, 2, 1000))
	r.wantCode(r.offer(1, 1, 1000), engine.CodeQueueFull)
	r.popReq(func(q *consume.PopRequest) { q.Batch, q.AutoAck = 1, true })
	r.must(r.offer(1, 1, 1000))
	r.wantCode(r.offer(1, 1, 1000), engine.CodeQueueFull)
	r.flushed()
	r.reopen()
	r.wantCode(r.offer(1, 1, 10_930), engine.CodeQueueFull) // this would fit an empty queue
	r.popReq(func(q *consume.PopRequest) { q.Partitions, q.AutoAck = 2, true })
	r.must(r.offer(1, 1, 10_930))

	r.options(func(o *state.Options) { o.DropOldest = true })
	r.must(r.offer(30, 3, 1000))
	r.wantBacklog(10)
}

func TestA15_DropOldestFollowsTheOrderOfPushesOnDisk(t *testing.T) {
	r := newRig(t)
	for i, id := range series("m", 12) {
		r.pushTo("q", []string{"p", "p", "other"}[i%3], id)
	}
	r.flushed()
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 4, true })
	r.reopen()
	r.wantBacklog(12)
	r.push("new")
	r.must(r.b.Maintain())
	want := append(series("m", 12)[9:], "new")
	got := r.popReq(func(q *consume.PopRequest) { q.Partitions = 2 })
	for _, id := range want {
		if len(got.Messages) != len(want) || !strings.Contains(sortedIDs(got.Messages), id) {
			t.Fatalf("%s are left, want %s", sortedIDs(got.Messages), want)
		}
	}
}

func TestA15_DropOldestWaitsUntilALargeQueueIsCounted(t *testing.T) {
	r := newRig(t)
	const n = engine.SweepStep + 100
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = n, true })
	r.must(r.offer(n, n, 1))
	r.seek("gone", admin.SeekTarget{ToBeginning: true})
	r.seek("done", admin.SeekTarget{ToEnd: true})
	r.must(r.offer(5, 1, 1))
	r.must(r.b.Maintain())
	r.wantBacklog(n)

	r.options(func(o *state.Options) { o.MaxMessages = 10 })
	_, err := shortcut.DeleteGroup(r.Context(), r.b.Admin, state.DefaultTenant, "gone", nil, true)
	r.must(err)
	r.must(r.offer(6, 1, 1))
	r.must(r.b.Maintain())
	r.wantBacklog(10)
	if r.part(fmt.Sprint("p", n-1)).Empty() {
		t.Error("a message was dropped that was in no backlog")
	}
}

func TestA15_SpooledPushesAreStoredBeyondTheLimit(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxMessages = 1 })
	r.maintenance(true)
	r.spoolTo("q", "p", "a", "b", "c")
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.pop(10).want("a b c")
}

func TestA15_ConsumedMessagesDoNotCountTowardsMaxBytes(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxBytes, o.DropOldest = 20_000, true })
	consume := func(n, size int) {
		for range n {
			r.must(r.offer(1, 1, size))
			r.popReq(func(q *consume.PopRequest) { q.Batch, q.AutoAck = 200, true })
		}
	}
	consume(50, 10_000)
	r.must(r.offer(50, 1, 1))
	r.wantBacklog(50)
	r.flushed()
	r.must(r.offer(1, 1, 1))
	r.wantBacklog(51)

	consume(500, 1)
	r.must(r.offer(5, 1, 9_000))
	r.wantBacklog(2)
}

func TestA15_AReplayNeverDropsMessages(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.pop(3).ack("a=dlq b=dlq c=dlq")
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 2, true })
	sum, err := r.b.DeadLetters.ReplayMatches(r.Context(),
		deadletter.BulkReplay{
			Query: deadletter.DeadLetterQuery{Tenant: state.DefaultTenant}, DryRun: false, Producer: nil,
		})
	if r.must(err); sum.Replayed != 2 || sum.Remaining != 1 {
		t.Errorf("%+v", sum)
	}
}

func TestA15_ADroppedMessageTakesItsFailuresAndDelayWithIt(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest, o.RetryLimit = 1, true, 1 })
	r.push("poison")
	r.pop(1).ack("poison=failed~60000")
	r.push("good")
	r.said(r.pop(1).want("good").ack("good=failed"), "ok")
}

func TestA15_TheLimitOfALargeQueueHoldsWhenOtherOptionsChange(t *testing.T) {
	r := newRig(t)
	const n = 3 * engine.SweepStep
	r.options(func(o *state.Options) { o.MaxMessages = n })
	r.must(r.offer(n, n, 1))
	r.options(func(o *state.Options) { o.LeaseTime = 7 })
	r.wantCode(r.offer(1, 1, 1), engine.CodeQueueFull)
}

func TestA13_AReplayToOneGroupDoesNotWaitForTheOthers(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxMessages, o.RetentionEnabled, o.CompletedRetentionSeconds = 1, true, 60 })
	r.push("a")
	r.popAs("billing", 1).ack("a=dlq")
	r.popAs("mail", 1).ack("a=completed")
	_, err := r.b.DeadLetters.ReplayByID(r.Context(), state.DefaultTenant, r.page().Letters[0].ID,
		deadletter.ReplayTarget{OnlyGroup: true}, nil)
	r.must(err)
	r.popReq(func(q *consume.PopRequest) { q.Group, q.AutoAck = "billing", true })
	r.push("b") // the queue has room
	r.pass(2 * state.Minute)
	r.must(r.b.Maintain())
	if kept := r.part("p").Retained(); kept != 1 {
		t.Errorf("%d messages are retained, want only b", kept)
	}
}
