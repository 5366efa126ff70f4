package broker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/store/scan"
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
		r.b.engine.Locked(func() {
			if q := r.b.engine.State.Queue(DefaultTenant, "q"); q != nil {
				name = fmt.Sprint("p", max(n-q.ByName.Len(), 0)+random.IntN(scan.Step))
			}
		})
		return name
	}
	jobs := []func(*rand.Rand) error{
		func(random *rand.Rand) error {
			item := PushItem{Queue: "q", Partition: next(random), TxnID: fmt.Append(nil, random.Int()), Payload: []byte("1")}
			_, err := r.b.Push(ctx, DefaultTenant, nil, []PushItem{item})
			return err
		},
		func(random *rand.Rand) error {
			res, err := r.b.Pop(ctx, PopRequest{Tenant: DefaultTenant, Queue: "q", Batch: 20, Partitions: 20})
			if err != nil {
				return err
			}
			var acks []AckItem
			for _, m := range res.Messages {
				signal := []Signal{Completed, Failed, DLQ}[random.IntN(3)]
				acks = append(acks, AckItem{TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: signal, DelayMS: -1})
			}
			_, err = r.b.Ack(ctx, DefaultTenant, "", acks)
			return err
		},
		func(random *rand.Rand) error {
			_, err := r.b.Pop(ctx, PopRequest{Tenant: DefaultTenant, Queue: "q", Group: "g", Mode: "all", Pinned: true, Partition: next(random)})
			return err
		},
		func(*rand.Rand) error {
			_, err := r.b.SeekQueue(ctx, DefaultTenant, "g", "q", SeekTarget{At: 1})
			return err
		},
		func(*rand.Rand) error {
			_, err := r.b.ReplayDeadLetters(ctx, DeadLetterQuery{Tenant: DefaultTenant, Queue: new("q"), Group: QueueMode, Limit: 3}, false, nil)
			return err
		},
		func(*rand.Rand) error {
			_, err := r.b.Messages(ctx, MessagesQuery{Tenant: DefaultTenant, Status: StatusPending, Limit: 20})
			return err
		},
		func(*rand.Rand) error {
			r.later(Minute)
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
	existed, err := r.b.DeleteQueue(ctx, DefaultTenant, "q")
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
	q := r.b.engine.State.Queue(DefaultTenant, "q")
	var producer sync.WaitGroup
	producer.Go(func() {
		for begun := false; !begun; {
			r.b.engine.Locked(func() { begun = q.ByName.Len() < n })
		}
		_, err := r.b.Push(t.Context(), DefaultTenant, nil, jobsFor("p", "late"))
		assert.Check(t, err)
	})
	r.deleteQueue("q")
	producer.Wait()
	r.pop(9).want("late")
}
