package broker

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/membudget"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// shortage is a rig whose budget for responses is used up until hog is released.
type shortage struct {
	*rig
	budget *membudget.Budget
	hog    *membudget.Share
}

func newShortage(t *testing.T, changes ...func(*engine.Config)) *shortage {
	budget := membudget.New(0, 20*time.Second, errors.New("no memory"), nil)
	s := &shortage{newRig(t, changes...), budget, budget.NewShare()}
	assert.Assert(t, s.hog.Try(1<<20), "it has the overdraft")
	return s
}

// pushLarge pushes a message that needs more than the free memory of a request.
func (s *shortage) pushLarge(options produce.MessageOptions, part, id string) {
	item := itemWith(options, part, id)
	item.Payload = []byte(`"` + strings.Repeat("x", 100<<10) + `"`)
	_, err := s.storeEitherWay([]produce.PushItem{item})
	s.must(err)
}

// request returns a pop of one message that is charged to the budget.
func (s *shortage) request() consume.PopRequest {
	return consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Partitions: 1, Mode: "all", AutoAck: true,
		Context: membudget.With(s.Context(), s.budget.NewShare()),
	}
}

// beginPop returns once a pop waits for memory, or has ended. result waits for its end.
func (s *shortage) beginPop(req consume.PopRequest) (result func() *popped) {
	share, ended := membudget.From(req.Context), make(chan error, 1)
	var res *consume.PopResult
	go func() {
		var err error
		res, err = s.b.Consumer.Pop(req.Context, req)
		share.Release()
		ended <- err
	}()
	for !share.Waited() && len(ended) == 0 {
		time.Sleep(time.Millisecond)
	}
	return func() *popped {
		s.must(<-ended)
		return &popped{s.rig, res}
	}
}

// Otherwise it would wait for as long as memory is short and another partition has small messages.
func TestAPartitionKeepsItsTurnWhileItsPopWaitsForMemory(t *testing.T) {
	t.Parallel()
	for _, isMember := range []bool{false, true} {
		s := newShortage(t)
		s.pushLarge(produce.MessageOptions{}, "a", "large")
		s.pushTo("q", "b", "small")
		req := s.request()
		if isMember {
			_, err := s.pollOnce(req)
			assert.Equal(t, err, engine.ErrMustWait)
		}
		result := s.beginPop(req)
		s.hog.Release()
		result().want("large")
	}
}

func TestAPopThatWaitsForAnotherKeepsNoMemoryFromIt(t *testing.T) {
	t.Parallel()
	s := newShortage(t)
	s.pushLarge(produce.MessageOptions{}, "a", "taken")
	s.pushLarge(produce.MessageOptions{}, "b", "left")
	first := s.beginPop(s.request())
	second := s.beginPop(s.request())
	s.popReq(func(q *consume.PopRequest) { q.Pinned, q.Partition, q.AutoAck = true, "a", true })
	s.hog.Release()
	second().want("left")
	first().want("")
}

func TestP4_APopThatWaitsForMemoryHidesNoOtherJobOfItsPool(t *testing.T) {
	t.Parallel()
	s := newShortage(t)
	s.options(func(o *state.Options) { o.Parallel, o.Priorities = true, true })
	s.pushLarge(produce.MessageOptions{Priority: 9}, "", "first")
	s.pushLarge(produce.MessageOptions{Priority: 9}, "", "second")
	s.pushTo("q", "", "later")
	waiting := s.beginPop(s.request())
	s.pop(1).want("first")
	s.hog.Release()
	waiting().want("second")
}

func TestP4_APopThatHasReadItsJobsKeepsTheirMemory(t *testing.T) {
	t.Parallel()
	s := newShortage(t)
	s.options(func(o *state.Options) { o.Parallel = true })
	s.pushLarge(produce.MessageOptions{}, "", "large")
	s.reopen() // so that the pop needs the disk
	result := s.beginPop(s.request())
	next, granted := s.budget.NewShare(), make(chan error, 1)
	go func() { granted <- next.Wait(1 << 20) }()
	for !next.Waited() {
		time.Sleep(time.Millisecond)
	}
	s.hog.Release()
	result().want("large")
	s.must(<-granted)
}

// The first pop gets the overdraft, for which the second waits in the middle of its read.
func TestAPopWithTheOverdraftJoinsNoRead(t *testing.T) {
	t.Parallel()
	s := newShortage(t)
	s.options(func(o *state.Options) { o.Parallel = true })
	s.pushLarge(produce.MessageOptions{}, "", "a")
	s.pushLarge(produce.MessageOptions{}, "", "b")
	first := s.beginPop(s.request())
	s.flushed()
	second := s.beginPop(s.request())
	s.hog.Release()
	first().want("a")
	second().want("b")
}

func TestAPopWithTheOverdraftLeavesAReadThatAnotherRuns(t *testing.T) {
	t.Parallel()
	s := newShortage(t)
	s.options(func(o *state.Options) { o.Parallel = true })
	s.pushLarge(produce.MessageOptions{}, "a/~", "a1")
	s.pushLarge(produce.MessageOptions{}, "b/~", "b1")
	s.pushLarge(produce.MessageOptions{}, "b/~", "b2")
	s.flushed()
	ofBoth := s.request()
	ofBoth.Batch, ofBoth.Partitions, ofBoth.PerPartition = 2, 2, 1
	first := s.beginPop(ofBoth)
	second := s.beginPop(s.request())
	s.hog.Release()
	first().want("a1 b1")
	second().want("b2")
}

func TestNoMorePopsWaitForMemoryThanAPoolHasJobs(t *testing.T) {
	t.Parallel()
	s := newShortage(t)
	s.options(func(o *state.Options) { o.Parallel, o.Priorities = true, true })
	for _, round := range []string{"1", "2"} { // the pops of one round do not count in the next
		assert.Assert(t, s.hog.Try(1<<20))
		s.pushLarge(produce.MessageOptions{Priority: 9}, "", "a"+round)
		s.pushLarge(produce.MessageOptions{Priority: 9}, "", "b"+round)
		s.pushTo("q", "", "small"+round)
		first := s.beginPop(s.request())
		second := s.beginPop(s.request())
		s.beginPop(s.request())().want("small" + round)
		s.hog.Release()
		assert.Equal(t, len(first().Messages)+len(second().Messages), 2)
	}
}

// With a budget of nothing, every large response needs the overdraft.
func TestConcurrentPopsDeliverEverythingWhileMemoryIsShort(t *testing.T) {
	t.Parallel()
	const messages, workers = 200, 12
	for _, parallel := range []bool{false, true} {
		s, random := newShortage(t), rand.New(rand.NewPCG(1, 1))
		s.options(func(o *state.Options) { o.Parallel = parallel })
		for i := range messages {
			part, id := fmt.Sprint(random.IntN(3), "/~"), fmt.Sprint(i)
			if random.IntN(3) == 0 {
				s.pushLarge(produce.MessageOptions{}, part, id)
			} else {
				s.pushTo("q", part, id)
			}
			if i == messages*3/4 {
				s.flushed()
			}
		}
		s.hog.Release()
		var delivered atomic.Int64
		var pops errgroup.Group
		for worker := range workers {
			pops.Go(func() error {
				for {
					req := s.request()
					req.Batch, req.Partitions = 1+worker, 1+worker%3
					res, err := s.b.Consumer.Pop(req.Context, req)
					membudget.From(req.Context).Release()
					if err != nil || len(res.Messages) == 0 {
						return err
					}
					delivered.Add(int64(len(res.Messages)))
				}
			})
		}
		s.must(pops.Wait())
		assert.Equal(t, delivered.Load(), int64(messages))
		assert.Equal(t, s.budget.Held(), int64(0))
	}
}

func TestAPopThatWaitsForAThawPassesOnTheOverdraft(t *testing.T) {
	t.Parallel()
	cases := []struct{ isParallel, isOnDisk bool }{{false, false}, {false, true}, {true, false}, {true, true}}
	for _, c := range cases {
		s := newShortage(t)
		s.options(func(o *state.Options) { o.Parallel = c.isParallel })
		s.pushLarge(produce.MessageOptions{}, "", "large")
		if c.isOnDisk {
			s.reopen()
		}
		result := s.beginPop(s.request())
		thaw := s.b.Engine.Freeze(state.QueueKey{Tenant: state.DefaultTenant, Name: "q"})
		s.hog.Release()
		assert.Check(t, s.hog.Take(1<<20), "%+v", c)
		s.hog.Release()
		thaw()
		result().want("large")
	}
}

// The transaction has its part of the write budget and waits for memory, and the push waits for that part.
func TestARequestWithTheOverdraftWaitsForNoOtherWrite(t *testing.T) {
	t.Parallel()
	s := newShortage(t, func(c *engine.Config) { c.AdmitBytes = 1 << 20 })
	s.pushLarge(produce.MessageOptions{}, "a", "large")
	leased := s.pop(1)
	s.flushed()
	item := func(bytes int) *produce.PushItem {
		return &produce.PushItem{Queue: "other", Payload: fmt.Appendf(nil, `"%s"`, strings.Repeat("x", bytes))}
	}
	var others errgroup.Group
	share := s.budget.NewShare()
	others.Go(func() error {
		defer share.Release()
		ack := ackCallOf(t, leased.Messages[0].PartitionUUID, leased.LeaseID.String(), "large=dlq")[0]
		operations := []consume.TxnOp{{Ack: &ack}, {Push: item(1)}}
		_, err := s.b.Consumer.Transaction(membudget.With(t.Context(), share), state.DefaultTenant, nil, operations,
			nil, consume.Riders{})
		return err
	})
	for !share.Waited() {
		time.Sleep(time.Millisecond)
	}
	others.Go(func() error {
		_, err := s.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{*item(1 << 20)})
		return err
	})
	for s.b.Engine.Admission.Stats().Waiting == 0 {
		time.Sleep(time.Millisecond)
	}

	_, err := s.b.Producer.Push(membudget.With(t.Context(), s.hog), nil, state.DefaultTenant, nil,
		[]produce.PushItem{*item(1 << 20)})
	assert.Check(t, err)
	s.hog.Release()
	s.must(others.Wait())
}

// It is not parallel, because it measures the heap.
func TestAPopThatWaitsForAThawDropsWhatItHasRead(t *testing.T) {
	const size = 16 << 20
	for _, isParallel := range []bool{false, true} {
		s := newShortage(t)
		s.options(func(o *state.Options) { o.Parallel = isParallel })
		s.pushJobs(produce.PushItem{Queue: "q", Payload: fmt.Appendf(nil, `"%s"`, strings.Repeat("x", size))})
		s.reopen()
		result := s.beginPop(s.request())
		before := heapInUse()
		thaw := s.b.Engine.Freeze(state.QueueKey{Tenant: state.DefaultTenant, Name: "q"})
		s.hog.Release()
		assert.Check(t, s.hog.Take(1<<20))
		growth := heapInUse() - before
		assert.Check(t, growth < size/2, "parallel: %t, %d bytes", isParallel, growth)
		s.hog.Release()
		thaw()
		assert.Equal(t, len(result().Messages), 1)
	}
}
