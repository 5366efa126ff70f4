package broker

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// purgeFrozen starts a request while q is frozen, and gives it time to run before a purge.
func (r *rig) purgeFrozen(request func()) {
	thaw := r.b.Engine.Freeze(state.QueueKey{Tenant: state.DefaultTenant, Name: "q"})
	r.b.Engine.Freeze(state.QueueKey{Tenant: state.DefaultTenant, Name: "q"})()
	r.pushJobs(produce.PushItem{Queue: "other", Payload: []byte("1")})
	var running sync.WaitGroup
	running.Go(request)
	time.Sleep(30 * time.Millisecond)
	_, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})
	thaw()
	running.Wait()
	r.must(err)
}

func TestEveryWayIntoAFrozenQueueWaits(t *testing.T) {
	f := func(name string, request func(*rig)) {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.push("old")
			r.applyTimers(timerOp("k", state.Minute))
			r.later(state.Hour)
			r.purgeFrozen(func() { request(r) })
			assert.Equal(t, len(r.pop(1).Messages), 1)
		})
	}
	f("a push", func(r *rig) { r.push("a") })
	f("a staged push", func(r *rig) { r.pushJobs(unnamedJobs("p", produce.PartItems+1)...) })
	f("a timer", func(r *rig) { r.must(r.b.Timers.Fire()) })
	f("a send", func(r *rig) {
		_, err := r.b.Producer.Send(r.Context(),
			&produce.SendRequest{Tenant: state.DefaultTenant, Queue: "q", Items: jobsFor("p", "a")})
		r.must(err)
	})
	f("the spool", func(r *rig) {
		r.maintenance(true)
		r.spoolTo("q", "p", "a")
		r.maintenance(false)
		r.must(r.b.Producer.DrainSpool())
	})
	f("a redrive", func(r *rig) {
		for range 2 {
			_, err := r.b.Consumer.Pop(r.Context(), consume.PopRequest{
				Tenant: state.DefaultTenant, Queue: "other", Batch: 1, Receive: &consume.Receive{
					MaxReceives: 1, RedriveTo: "q",
				},
			})
			r.must(err)
		}
	})
}

func TestAPopTakesNothingThatAFrozenQueueIsAboutToLose(t *testing.T) {
	r := newRig(t)
	for _, id := range []string{"in a turn", "outside of one"} {
		r.push(id)
		r.purgeFrozen(func() { r.pop(1).want("") })
	}
	r.push("new")
	r.pop(1).want("new")
}

func TestR11_APopThatWaitedForAThawClaimsNothingForAClientThatHasLeft(t *testing.T) {
	r := newRig(t)
	r.push("a")
	thaw := r.b.Engine.Freeze(state.QueueKey{Tenant: state.DefaultTenant, Name: "q"})
	left := r.newPoll(consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "q", Batch: 1, AutoAck: true, StillThere: func() bool { return false },
	})
	_, done, err := left.next()
	thaw()
	r.must(err)
	assert.Assert(t, !done)
	left.finish().want("")
	r.pop(1).want("a")
}

// The first pop keeps the frozen partition while it waits. Otherwise every pop of the label would find it and wait.
func TestAFrozenPartitionHoldsUpOneDiscoveryPopWithALease(t *testing.T) {
	r := newRig(t)
	r.pushTo("shop.a", "p", "frozen")
	req := consume.PopRequest{
		Tenant: state.DefaultTenant, Discovery: true, Namespace: "shop", Group: "g", Mode: "all", Batch: 1,
	}
	thaw := r.b.Engine.Freeze(state.QueueKey{Tenant: state.DefaultTenant, Name: "shop.a"})
	results := make(chan *consume.PopResult, 2)
	pop := func() {
		res, err := r.b.Consumer.Pop(r.Context(), req)
		assert.Check(t, err)
		results <- res
	}
	go pop()
	go pop()
	select {
	case res := <-results:
		thaw()
		(&popped{r, res}).want("")
		(&popped{r, <-results}).want("frozen")
	case <-time.After(10 * time.Second):
		thaw()
		t.Fatal("both pops wait for the thaw")
	}
}

func TestAPopThatWaitsForAThawHoldsNoPartitionOfAnotherQueue(t *testing.T) {
	r := newRig(t)
	r.pushTo("shop.a", "p", "frozen")
	r.pushTo("shop.b", "p", "free")
	named := consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "shop.b", Group: "g", Mode: "all", Batch: 10, Partitions: 4,
	}
	ofBoth := named
	ofBoth.Queue, ofBoth.Discovery, ofBoth.Namespace = "", true, "shop"
	thaw := r.b.Engine.Freeze(state.QueueKey{Tenant: state.DefaultTenant, Name: "shop.a"})
	var waiting errgroup.Group
	var later *consume.PopResult
	waiting.Go(func() (err error) {
		later, err = r.b.Consumer.Pop(r.Context(), ofBoth)
		return err
	})
	time.Sleep(30 * time.Millisecond)

	var cancel context.CancelFunc
	named.Context, cancel = context.WithTimeout(r.Context(), 10*time.Second)
	defer cancel()
	res, err := r.b.Consumer.Pop(named.Context, named)
	thaw()
	r.must(cmp.Or(waiting.Wait(), err))
	(&popped{r, res}).want("free")
	(&popped{r, later}).want("frozen")
}

func TestR12_NoPopOfAFrozenParallelQueueIsEmptyWhileAJobIsFree(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.Parallel = true })
	r.pushTo("q", "", "a", "b")
	thaw := r.b.Engine.Freeze(state.QueueKey{Tenant: state.DefaultTenant, Name: "q"})
	var pops sync.WaitGroup
	for range 2 {
		pops.Go(func() {
			res, err := r.b.Consumer.Pop(r.Context(),
				consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Partitions: 1})
			if assert.Check(t, err) {
				assert.Check(t, len(res.Messages) == 1)
			}
		})
	}
	time.Sleep(30 * time.Millisecond)
	thaw()
	pops.Wait()
}
