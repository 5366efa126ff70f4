package broker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/shortcut"
)

// A large queue loses its partitions while it still exists, so requests and background
// jobs meet partitions that had messages and leases a moment ago.
func TestALargeQueueIsDeletedWhileItIsInUse(t *testing.T) {
	const n = admin.MaxAtomicDelete + 1
	r, ctx := newRig(t), context.Background()
	r.pushWide(n)
	r.flushed()
	// Partitions are deleted in order, so each request goes to one of the next.
	next := func(random *rand.Rand) (name string) {
		r.b.Engine.Locked(func() {
			if q := r.b.Engine.State.Queue(state.DefaultTenant, "q"); q != nil {
				name = fmt.Sprint("p", max(n-q.ByName.Len(), 0)+random.IntN(store.ScanStep))
			}
		})
		return name
	}
	jobs := []func(*rand.Rand) error{
		func(random *rand.Rand) error {
			item := produce.PushItem{Queue: "q", Partition: next(random), TxnID: fmt.Append(nil, random.Int()), Payload: []byte("1")}
			_, err := r.b.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
			return err
		},
		func(random *rand.Rand) error {
			res, err := r.b.Consumer.Pop(ctx,
				consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 20, Partitions: 20})
			if err != nil {
				return err
			}
			var acks []consume.AckItem
			for _, m := range res.Messages {
				signal := []consume.Signal{consume.Completed, consume.Failed, consume.DLQ}[random.IntN(3)]
				acks = append(acks, consume.AckItem{TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: signal, DelayMS: -1})
			}
			_, err = r.b.Consumer.Ack(ctx, state.DefaultTenant, "", acks)
			return err
		},
		func(random *rand.Rand) error {
			_, err := r.b.Consumer.Pop(ctx, consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Mode: "all", Pinned: true, Partition: next(random)})
			return err
		},
		func(*rand.Rand) error {
			_, err := shortcut.SeekQueue(ctx, r.b.Admin, state.DefaultTenant, "g", "q", admin.SeekTarget{At: 1})
			return err
		},
		func(*rand.Rand) error {
			_, err := r.b.DeadLetters.ReplayMatches(ctx, deadletter.BulkReplay{Query: deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: new("q"), Group: state.QueueMode, Limit: 3}, DryRun: false, Producer: nil})
			return err
		},
		func(*rand.Rand) error {
			_, err := r.b.Query.Messages(ctx,
				inspect.MessagesQuery{Tenant: state.DefaultTenant, Status: inspect.StatusPending, Limit: 20})
			return err
		},
		func(*rand.Rand) error {
			r.later(state.Minute)
			r.b.Tick()
			return r.b.Maintain()
		},
	}
	var started, running sync.WaitGroup
	deleted := make(chan struct{})
	for i, job := range jobs {
		started.Add(1)
		running.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(i)))
			err := job(random)
			for started.Done(); err == nil; err = job(random) {
				select {
				case <-deleted:
					return
				default:
				}
			}
			t.Errorf("job %d: %v", i, err)
		})
	}
	started.Wait()
	existed, err := r.b.Admin.DeleteQueue(ctx, state.DefaultTenant, "q")
	close(deleted)
	if running.Wait(); err != nil || !existed {
		t.Fatalf("existed %v, %v", existed, err)
	}
	settled(t, r.b)
	live, killed := dump(t, r.b), copyDir(t, r.cfg.Dir)
	r.close()
	r.cfg.Dir = killed
	r.open()
	sameDump(t, "after a kill", live, dump(t, r.b))
}

func TestAPushDuringTheStepsOfADeletionSurvivesIt(t *testing.T) {
	const n = admin.MaxAtomicDelete + 1
	r := newRig(t)
	r.pushWide(n)
	q := r.b.Engine.State.Queue(state.DefaultTenant, "q")
	var producer sync.WaitGroup
	producer.Go(func() {
		for begun := false; !begun; {
			r.b.Engine.Locked(func() { begun = q.ByName.Len() < n })
		}
		_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, jobsFor("p", "late"))
		assert.Check(t, err)
	})
	r.deleteQueue("q")
	producer.Wait()
	r.pop(9).want("late")
}
