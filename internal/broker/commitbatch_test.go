package broker

import (
	"context"
	"runtime"
	"testing"
	"weak"

	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Tests of the broker do every other operation in a turn, as an event loop does.

func (r *rig) inTurn() bool {
	r.ops++
	return r.ops%2 == 0
}

// turn runs f in a turn of its own.
func (r *rig) inBatch(f func(*CommitBatch)) {
	r.Helper()
	t := r.b.BeginCommitBatch()
	f(t)
	r.must(t.End())
}

func (r *rig) storeEitherWay(items []produce.PushItem) (results []produce.PushResult, err error) {
	r.Helper()
	err = engine.ErrMustWait
	if r.inTurn() {
		r.inBatch(func(t *CommitBatch) { results, err = t.PushInto(nil, state.DefaultTenant, nil, items) })
	}
	if err == engine.ErrMustWait {
		return r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
	}
	return results, err
}

func (r *rig) ackEitherWay(group string, items []consume.AckItem) (results []consume.AckResult, err error) {
	r.Helper()
	err = engine.ErrMustWait
	if r.inTurn() {
		r.inBatch(func(t *CommitBatch) {
			results, err = t.Ack(context.Background(), state.DefaultTenant, group, items)
		})
	}
	if err == engine.ErrMustWait {
		return r.b.Consumer.Ack(context.Background(), state.DefaultTenant, group, items)
	}
	return results, err
}

func (r *rig) popEitherWay(req consume.PopRequest) (*consume.PopResult, error) {
	r.Helper()
	if !r.inTurn() {
		return r.b.Consumer.Pop(context.Background(), req)
	}
	return r.newPoll(req).wait()
}

// polled is a pop that runs in turns.
type polled struct {
	r *rig
	*consume.Poll
	looks chan struct{}
	err   error // of its beginning
}

func (r *rig) newPoll(req consume.PopRequest) *polled {
	r.Helper()
	q := &polled{r: r, looks: make(chan struct{}, 1)}
	r.inBatch(func(t *CommitBatch) {
		q.Poll, q.err = t.Pop(&req, func() {
			select {
			case q.looks <- struct{}{}:
			default:
			}
		})
	})
	return q
}

// next makes one attempt.
func (q *polled) next() (res *consume.PopResult, done bool, err error) {
	q.r.Helper()
	if q.err != nil {
		return nil, true, q.err
	}
	q.r.inBatch(func(t *CommitBatch) { res, done, err = t.Next(q.Poll) })
	return res, done, err
}

// wait makes an attempt after each wake-up.
func (q *polled) wait() (*consume.PopResult, error) {
	q.r.Helper()
	for {
		if res, done, err := q.next(); done {
			return res, err
		}
		<-q.looks
	}
}

// finish is wait for a pop that must not fail.
func (q *polled) finish() *popped {
	q.r.Helper()
	res, err := q.wait()
	q.r.must(err)
	return &popped{q.r, res}
}

// told reports whether the poll was woken since the last call.
func (q *polled) told() bool {
	select {
	case <-q.looks:
		return true
	default:
		return false
	}
}

var parked = consume.PopRequest{
	Tenant: state.DefaultTenant, Queue: "q", Batch: 100, Mode: "all", Wait: true, TimeoutMS: 10_000,
}

func TestAPushWakesAPollWithinItsTurn(t *testing.T) {
	r := newRig(t)
	q := r.newPoll(parked)
	if _, done, err := q.next(); done || err != nil {
		t.Fatalf("done %v, %v", done, err)
	}
	r.inBatch(func(batch *CommitBatch) {
		items := []produce.PushItem{{Queue: "q", Partition: "p", TxnID: []byte("a"), Payload: []byte("1")}}
		_, err := batch.PushInto(nil, state.DefaultTenant, nil, items)
		r.must(err)
		if !q.told() {
			t.Fatal("the poll was not told")
		}
		res, done, err := batch.Next(q.Poll)
		r.must(err)
		if !done || len(res.Messages) != 1 || string(res.Messages[0].TxnID) != "a" {
			t.Fatalf("done %v with %+v", done, res)
		}
	})
}

func TestAPollEndsWithItsTime(t *testing.T) {
	r := newRig(t)
	q := r.newPoll(parked)
	q.next()
	r.pass(11 * state.Second)
	if !q.told() {
		t.Fatal("the poll was not told")
	}
	if res, done, err := q.next(); !done || err != nil || res.Empty != consume.EmptyTimeout {
		t.Fatalf("done %v, %+v, %v", done, res, err)
	}
}

// What is on disk is read on another goroutine; the turn goes on.
func TestAPollDoesNotWaitForTheDisk(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.flushed()
	q := r.newPoll(parked)
	if _, done, _ := q.next(); done {
		t.Fatal("it has read within the turn")
	}
	<-q.looks
	res, done, err := q.next()
	r.must(err)
	if !done || len(res.Messages) != 2 {
		t.Fatalf("done %v with %+v", done, res)
	}
}

func TestAPollThatLeavesPassesItsWakeOn(t *testing.T) {
	r := newRig(t)
	first, second := r.newPoll(parked), r.newPoll(parked)
	first.next()
	second.next()
	r.push("a")
	if !first.told() || second.told() {
		t.Fatal("the oldest poll is woken, and no other one")
	}
	first.Leave()
	if !second.told() {
		t.Fatal("the wake is lost")
	}
	if res, done, _ := second.next(); !done || len(res.Messages) != 1 {
		t.Fatalf("done %v with %+v", done, res)
	}
}

func TestAPollThatLeavesWhileItReadsHoldsNothing(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.flushed()
	for range 50 {
		q := r.newPoll(parked)
		q.next()
		q.Leave()
	}
	other := r.newPoll(parked)
	if res, err := other.wait(); err != nil || len(res.Messages) != 1 {
		t.Fatalf("%+v, %v", res, err)
	}
	files := r.b.Store.Files
	for held := 1; held > 0; { // until the last reading has ended
		runtime.Gosched()
		held = files.Pinned()
	}
}

func TestATurnLeavesToOthersWhatMustWait(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.AdmitBytes = 1000 })
	big := []produce.PushItem{{Queue: "q", Partition: "p", Payload: make([]byte, 900)}}
	for i := range big[0].Payload {
		big[0].Payload[i] = '1'
	}
	r.inBatch(func(batch *CommitBatch) {
		if _, err := batch.PushInto(nil, state.DefaultTenant, nil, big); err != nil {
			t.Fatal(err)
		}
		if _, err := batch.PushInto(nil, state.DefaultTenant, nil, big); err != engine.ErrMustWait {
			t.Fatalf("the write budget is full: %v", err)
		}
	})
	r.inBatch(func(batch *CommitBatch) { // the first one is durable
		if _, err := batch.PushInto(nil, state.DefaultTenant, nil, big); err != nil {
			t.Fatal(err)
		}
	})
	_, err := r.b.Admin.SetMaintenance(context.Background(), true)
	r.must(err)
	r.inBatch(func(batch *CommitBatch) {
		if _, err := batch.PushInto(nil, state.DefaultTenant, nil, big); err != engine.ErrMustWait {
			t.Fatalf("maintenance spools pushes: %v", err)
		}
	})
}

func TestATurnCountsWhatIsDurable(t *testing.T) {
	r := newRig(t)
	batch := r.b.BeginCommitBatch()
	items := []produce.PushItem{{Queue: "q", Partition: "p", Payload: []byte("1")}}
	_, err := batch.PushInto(nil, state.DefaultTenant, nil, items)
	r.must(err)
	if n := r.b.Telemetry.Stats().Counters.PushMessages; n != 0 {
		t.Errorf("%d messages are counted before they are durable", n)
	}
	r.must(batch.End())
	if n := r.b.Telemetry.Stats().Counters.PushMessages; n != 1 {
		t.Errorf("%d messages are counted", n)
	}
}

func TestATurnCanWaitOnlyWhenItsAcksHoldUpNoMessage(t *testing.T) {
	type more func(*rig, *CommitBatch, *polled)
	f := func(name string, want bool, pushed int, call, parkedOn string, also more) {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.push([]string{"a", "b", "c"}[:pushed]...)
			got := r.pop(2)
			req := parked
			req.Pinned, req.Partition = parkedOn != "", parkedOn
			q := r.newPoll(req)
			if _, done, err := q.next(); done || err != nil {
				t.Fatalf("done %v, %v", done, err)
			}
			r.inBatch(func(batch *CommitBatch) {
				items := ackCallOf(t, r.part("p").UUID, got.LeaseID.String(), call)
				_, err := batch.Ack(context.Background(), state.DefaultTenant, got.Group, items)
				r.must(err)
				if also != nil {
					also(r, batch, q)
				}
				if batch.CanWait() != want {
					t.Errorf("it can wait: %v", !want)
				}
			})
		})
	}
	const both = "a=completed b=completed"
	f("a pop is parked on the queue", true, 2, both, "", nil)
	f("a pop is parked on the partition", true, 2, both, "p", nil)
	f("a pop is parked on another partition", false, 2, both, "other", nil)
	f("the batch goes on", false, 2, "a=completed", "", nil)
	f("the partition has more", false, 3, both, "", nil)
	f("a message is given back", false, 2, "a=completed b=retry", "", nil)
	f("nothing is acked", false, 2, "", "", nil)
	f("the pop has left", false, 2, both, "", func(_ *rig, _ *CommitBatch, q *polled) { q.Leave() })
	f("a push is answered", false, 2, both, "", func(r *rig, batch *CommitBatch, _ *polled) {
		items := []produce.PushItem{{Queue: "another", Payload: []byte("1")}}
		_, err := batch.PushInto(nil, state.DefaultTenant, nil, items)
		r.must(err)
	})
	f("a pop is answered", false, 2, both, "", func(r *rig, batch *CommitBatch, _ *polled) {
		q, err := batch.Pop(&consume.PopRequest{Tenant: state.DefaultTenant, Queue: "another", Batch: 1}, func() {})
		r.must(err)
		_, _, err = batch.Next(q)
		r.must(err)
	})
}

// A waiting request points to the turn in which it began. If that turn kept its finished pops, and
// those their turns, none would ever be freed.
func TestATurnThatHasEndedKeepsNoPopAlive(t *testing.T) {
	r := newRig(t)
	r.push("a")
	var ended *CommitBatch
	var answer weak.Pointer[consume.PopResult]
	r.inBatch(func(batch *CommitBatch) {
		req := parked
		q, err := batch.Pop(&req, func() {})
		r.must(err)
		res, done, err := batch.Next(q)
		if !done || err != nil {
			t.Fatalf("done %v, %v", done, err)
		}
		ended, answer = batch, weak.Make(res)
	})
	runtime.GC()
	if answer.Value() != nil {
		t.Error("the answer of a pop is still in memory")
	}
	runtime.KeepAlive(ended)
}

func TestR12_AnAutoAckThatReadsFromDiskHidesNoMessage(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.flushed()
	one := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Mode: "all", AutoAck: true}
	first, second := r.newPoll(one), r.newPoll(one)
	for i, q := range []*polled{first, second} {
		if res, done, err := q.next(); done || err != nil {
			t.Fatalf("pop %d did not wait for the disk: %+v, %v", i, res, err)
		}
	}
	first.finish().want("a")
	second.finish().want("b")

	gone, last := r.newPoll(one), r.newPoll(one)
	for _, q := range []*polled{gone, last} {
		if res, done, err := q.next(); done || err != nil {
			t.Fatalf("a pop did not wait for the disk: %+v, %v", res, err)
		}
	}
	gone.Leave()
	last.finish().want("c")
	r.pop(10).want("")
}

// The first partition uses up the bytes of the pop, so that it returns the second unclaimed.
func TestR12_APopThatReadsSeveralPartitionsHidesNoneThatItLeaves(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.PopMaxBytes = 1 })
	r.pushTo("q", "p", "a")
	r.pushTo("q", "other", "b")
	r.flushed()
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 2, Partitions: 2, Mode: "all"}
	first, second := r.newPoll(req), r.newPoll(req)
	for i, q := range []*polled{first, second} {
		if res, done, err := q.next(); done || err != nil {
			t.Fatalf("pop %d did not wait for the disk: %+v, %v", i, res, err)
		}
	}
	first.finish().want("a")
	second.finish().want("b")
}

// A pop that names its partition does not use the ready queue, so its read hides nothing from other
// pops, and their reads hide nothing from it.
func TestR12_APinnedPopNeitherWaitsForOtherReadsNorMakesOthersWait(t *testing.T) {
	f := func(name string, reading, other consume.PopRequest) {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.push("a")
			r.flushed()
			leasing := r.newPoll(consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Mode: "all"})
			polls := []*polled{r.newPoll(reading)}
			if reading.Pinned { // another worker takes the partition, so that the last pop finds nothing
				polls = append(polls, leasing)
			}
			for _, q := range polls {
				if res, done, err := q.next(); done || err != nil {
					t.Fatalf("a pop did not wait for the disk: %+v, %v", res, err)
				}
			}
			if res, done, err := r.newPoll(other).next(); !done || err != nil || len(res.Messages) != 0 {
				t.Errorf("done %v with %+v, %v; want an empty result at once", done, res, err)
			}
			polls[0].finish().want("a")
			leasing.finish().want("")
		})
	}
	anywhere := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Mode: "all", AutoAck: true}
	pinned := func(partition string) consume.PopRequest {
		req := anywhere
		req.Pinned, req.Partition = true, partition
		return req
	}
	f("the pinned pop reads", pinned("p"), anywhere)
	f("the other pop reads", anywhere, pinned("empty"))
}

func TestR11_APopThatWaitedForAReadClaimsNothingForAClientThatHasLeft(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.flushed()
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Mode: "all", AutoAck: true}
	first := r.newPoll(req)
	req.StillThere = func() bool { return false }
	second := r.newPoll(req)
	for _, q := range []*polled{first, second} {
		if res, done, err := q.next(); done || err != nil {
			t.Fatalf("a pop did not wait for the disk: %+v, %v", res, err)
		}
	}
	first.finish().want("a")
	second.finish().want("")
	r.pop(10).want("b")
}
