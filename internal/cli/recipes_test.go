package cli

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"

	"queend/api"
	"queend/internal/backup"
	"queend/internal/cli/exit"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// traffic is a producer of 64-bit ids, and a slower worker of the group g, which go on during a recipe.
type traffic struct {
	*testBroker
	stop      atomic.Bool
	running   sync.WaitGroup
	pushed    atomic.Int64
	completed map[string]int // by payload
}

const firstID = 1<<62 + 1

func startTraffic(s *testBroker) *traffic {
	x := &traffic{testBroker: s, completed: map[string]int{}}
	x.work(1)
	repeat := func(step func()) {
		x.running.Go(func() {
			for ; !x.stop.Load(); time.Sleep(time.Millisecond) {
				step()
			}
		})
	}
	repeat(x.produce)
	repeat(func() { x.work(1) })
	s.Cleanup(x.end)
	x.flow()
	return x
}

func (x *traffic) produce() {
	var items []produce.PushItem
	for _, partition := range []string{"a", "b", "c"} {
		id := strconv.AppendInt(nil, firstID+x.pushed.Add(1)-1, 10)
		items = append(items, produce.PushItem{Queue: "q", Partition: partition, Payload: id})
	}
	_, err := x.broker.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
	assert.Check(x, err)
}

// work completes messages as it pops them, because a mistake that ends a lease repeats the running job in any case.
func (x *traffic) work(n int) int {
	res, err := x.broker.Consumer.Pop(context.Background(), consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "q", Group: "g", Mode: "new", Batch: n, AutoAck: true,
	})
	if !assert.Check(x, err) {
		return 0
	}
	for _, m := range res.Messages {
		x.completed[string(m.Payload)]++
	}
	return len(res.Messages)
}

// flow waits for some more pushes.
func (x *traffic) flow() {
	goal := x.pushed.Load() + 60
	poll.WaitOn(x, func(poll.LogT) poll.Result {
		if x.pushed.Load() < goal {
			return poll.Continue("the producer stands still")
		}
		return poll.Success()
	}, poll.WithDelay(time.Millisecond), poll.WithTimeout(time.Minute))
}

func (x *traffic) end() {
	x.stop.Store(true)
	x.running.Wait()
}

// wantEachOnce checks that the group completes every message once.
func (x *traffic) wantEachOnce() {
	x.flow()
	x.end()
	for x.work(1000) > 0 {
		continue
	}
	for i := range x.pushed.Load() {
		n := x.completed[fmt.Sprint(firstID+i)]
		assert.Assert(x, n == 1, "message %d of %d was completed %d times", i, x.pushed.Load(), n)
	}
}

func TestUndoingAMistakeUnderTrafficLosesAndRepeatsNothing(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"purge q", "delete q", "purge q -timers", "delete q -timers"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			bucket, dir := t.TempDir(), filepath.Join(t.TempDir(), "restored")
			s := startTraffic(shippingBroker(t, bucket))
			mistake := strings.Fields(command)[0]
			s.do("timer schedule q later -delay 1h 1")
			s.do("queue " + command + " -yes")
			now := s.broker.Clock().Now()
			s.awaitBucket(func(b backup.Status) bool { return b.Reaches > now })
			moment := s.lines(s.do("audit -json -action queue." + mistake))[0]["time"].(string)
			s.stdoutOf(exit.OK, "restore", "file://"+bucket, dir, "-to", moment)
			export := newTestBrokerWith(t, engine.Config{Dir: dir, Now: newClock()}, api.Config{}).do("export -queue q")
			s.contains(export, `{"kind":"timer"`)
			cut := export[:strings.LastIndex(export[:len(export)/2], "\n")]
			s.run(exit.Failure, cut, "import", "-"+mistake+"d")
			for range 2 {
				s.run(exit.OK, export, "import", "-"+mistake+"d")
			}
			s.wantEachOnce()
		})
	}
}

func TestTheRecipesThatDestroyNothingLoseAndRepeatNothingUnderTraffic(t *testing.T) {
	t.Parallel()
	s := startTraffic(newTestBroker(t))
	for _, line := range []string{
		"queue configure q leaseTime=2m retryLimit=5", "queue configure q maxMessages=100000 maxBytes=1GiB",
		"group pause g q -for 10m", "group skip g q a -dead-letter -yes", "group resume g q",
		"dlq replay q -only-group",
		"backup " + s.url + " " + filepath.Join(t.TempDir(), "backup"),
		"maintenance -pop on", "maintenance -pop off", "maintenance -push on", "maintenance -push off",
	} {
		s.do(line)
		s.flow()
	}
	assert.NilError(t, s.broker.Producer.DrainSpool())
	s.importLines(s.do("export"))
	s.wantEachOnce()
}

func TestARewindUnderTrafficPassesNoBacklog(t *testing.T) {
	t.Parallel()
	s := startTraffic(newTestBroker(t))
	s.do("group pause g q")
	s.flow()
	s.contains(s.do("group seek g q -only-back -yes -to "+time.Now().Format(time.RFC3339Nano)), "passing over 0")
	s.do("group resume g q")
	s.wantEachOnce()
	s.do("group seek g q -only-back -yes -to 1h")
	assert.Assert(t, s.work(1) == 1)
}
