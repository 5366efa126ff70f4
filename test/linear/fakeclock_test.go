package linear

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"queend"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/log"
	"queend/test/shortcut"
)

// frozenBroker is an in-process broker whose clock moves only when the test moves it.
type frozenBroker struct {
	*testing.T
	b   *broker.Broker
	cfg engine.Config
	now atomic.Int64
}

func newStill(t *testing.T) *frozenBroker {
	s := &frozenBroker{T: t}
	s.now.Store(1_700_000_000 * state.Second)
	s.cfg = engine.Config{
		Dir: t.TempDir(), Now: s.now.Load, Manual: true, Sync: log.SyncNever, DiskHighPct: 99, DiskLowPct: 98,
		OnFail: func(err error) { t.Errorf("the broker failed: %v", err) },
	}
	s.open()
	t.Cleanup(s.close)
	return s
}

func (s *frozenBroker) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *frozenBroker) open() {
	s.Helper()
	b, err := broker.Open(s.cfg)
	s.must(err)
	s.b = b
}

func (s *frozenBroker) close() {
	s.Helper()
	if s.b != nil {
		s.must(s.b.Close(context.Background()))
		s.b = nil
	}
}

// restart closes the broker and opens it again with the clock moved by d.
func (s *frozenBroker) restart(d int64) {
	s.Helper()
	s.close()
	s.now.Add(d)
	s.open()
}

// step moves the clock forward or back and runs the work that is due.
func (s *frozenBroker) step(d int64) {
	s.Helper()
	s.now.Add(d)
	s.b.Tick()
	s.must(s.b.Maintain())
}

func (s *frozenBroker) configure(settings ...state.Setting) {
	s.Helper()
	_, err := s.b.Admin.Configure(context.Background(), admin.Configure{Tenant: state.DefaultTenant, Queue: "q", Settings: settings})
	s.must(err)
}

func number64(name string, n int64) state.Setting { return state.Setting{Name: name, Int: n} }

func (s *frozenBroker) push(ids ...string) {
	s.Helper()
	var items []produce.PushItem
	for _, id := range ids {
		items = append(items, produce.PushItem{Queue: "q", TxnID: []byte(id), Payload: []byte("1")})
	}
	_, err := s.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
	s.must(err)
}

// pop leases all messages for two seconds and compares them with want.
func (s *frozenBroker) pop(want string) *consume.PopResult {
	s.Helper()
	res, err := s.b.Consumer.Pop(context.Background(), consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "q", Batch: 100, LeaseSeconds: 2, Mode: "all",
	})
	s.must(err)
	if got := popped(res); got != want {
		s.Fatalf("popped %q, want %q", got, want)
	}
	return res
}

func popped(res *consume.PopResult) string {
	text := ""
	for i := range res.Messages {
		if i > 0 {
			text += " "
		}
		text += string(res.Messages[i].TxnID)
	}
	return text
}

// ack completes all of a pop and reports whether that was accepted.
func (s *frozenBroker) ack(res *consume.PopResult) bool {
	s.Helper()
	last := &res.Messages[len(res.Messages)-1]
	said, err := s.b.Consumer.Ack(context.Background(), state.DefaultTenant, "", []consume.AckItem{{
		TxnID: last.TxnID, Partition: last.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: consume.Completed, DelayMS: -1,
	}})
	s.must(err)
	return said[0].Success
}

// rising checks that timestamps increase with offsets and returns the number of messages.
func (s *frozenBroker) rising() int {
	s.Helper()
	got, err := s.b.Query.Fetch(context.Background(), inspect.FetchRequest{
		Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: "q", MaxBytes: 1 << 20}},
	})
	s.must(err)
	last := int64(0)
	for i, m := range got[0].Records {
		if m.Offset != queend.Offset(i) || m.Time < last {
			s.Fatalf("offset %d is stamped %d, the one before %d", m.Offset, m.Time, last)
		}
		last = m.Time
	}
	return len(got[0].Records)
}

// jumps are the clock changes to test: an hour forward, an hour back, and an hour back while
// the broker is down.
var jumps = []struct {
	name string
	do   func(*frozenBroker)
}{
	{"back while it runs", func(s *frozenBroker) { s.step(-state.Hour) }},
	{"back while it is down", func(s *frozenBroker) { s.restart(-state.Hour) }},
	{"on and back", func(s *frozenBroker) { s.step(state.Hour); s.step(-state.Hour) }},
	{"on, then back while it is down", func(s *frozenBroker) { s.step(state.Hour); s.push("x"); s.restart(-state.Hour) }},
}

// TestLeaseEndsAfterTheClockWentBack: the broker's time continues from its last value (F26).
func TestLeaseEndsAfterTheClockWentBack(t *testing.T) {
	for _, jump := range jumps {
		t.Run(jump.name, func(t *testing.T) {
			s := newStill(t)
			s.push("a")
			jump.do(s)
			all := popped(s.pop(popAll(s)))
			s.step(1900 * state.Millisecond)
			s.pop("")
			s.step(200 * state.Millisecond)
			res := s.pop(all)
			if !s.ack(res) {
				t.Fatal("an ack under a live lease was refused")
			}
		})
	}
}

// popAll returns the ids that a pop of all stored messages must deliver.
func popAll(s *frozenBroker) string {
	if s.rising() == 2 {
		return "a x"
	}
	return "a"
}

// TestLeaseHeldOverAStepBackKeepsItsLength: a backward jump does not change the remaining time
// of a lease.
func TestLeaseHeldOverAStepBackKeepsItsLength(t *testing.T) {
	for _, jump := range jumps[:2] {
		t.Run(jump.name, func(t *testing.T) {
			s := newStill(t)
			s.push("a", "b")
			first := s.pop("a b")
			jump.do(s)
			s.step(1900 * state.Millisecond)
			s.pop("")
			s.step(200 * state.Millisecond)
			if s.ack(first) {
				t.Fatal("an ack under a lease that is over was accepted")
			}
			s.pop("a b")
		})
	}
}

// TestLeaseEndsWhenTheClockGoesOn: a forward jump of the clock counts as elapsed time.
func TestLeaseEndsWhenTheClockGoesOn(t *testing.T) {
	for _, restart := range []bool{false, true} {
		s := newStill(t)
		s.push("a")
		first := s.pop("a")
		if restart {
			s.restart(state.Hour)
		} else {
			s.step(state.Hour)
		}
		if s.ack(first) {
			t.Fatal("an ack an hour late was accepted")
		}
		s.pop("a")
	}
}

// TestDelaysAndWindowsPassAfterTheClockWentBack: delayed messages are delivered on time, even on
// an idle queue.
func TestDelaysAndWindowsPassAfterTheClockWentBack(t *testing.T) {
	for _, option := range []string{"delayedProcessing", "windowBuffer"} {
		for _, jump := range jumps[:2] {
			t.Run(option+" "+jump.name, func(t *testing.T) {
				s := newStill(t)
				s.configure(number64(option, 10))
				s.push("a")
				s.pop("")
				jump.do(s)
				s.step(9 * state.Second)
				s.pop("")
				s.step(1100 * state.Millisecond)
				s.pop("a")
			})
		}
	}
}

// TestRetentionGoesOnAfterTheClockWentBack: messages expire on time, whether they were pushed
// before or after the jump.
func TestRetentionGoesOnAfterTheClockWentBack(t *testing.T) {
	for _, jump := range jumps[:2] {
		t.Run(jump.name, func(t *testing.T) {
			s := newStill(t)
			s.configure(state.Setting{Name: "retentionEnabled", Bool: true}, number64("retentionSeconds", 60))
			s.push("a")
			jump.do(s)
			s.push("b")
			s.step(55 * state.Second)
			s.left(2)
			s.step(10 * state.Second)
			s.left(0)
			s.push("c")
			s.left(1)
		})
	}
}

// left checks how many messages are retained.
func (s *frozenBroker) left(want int64) {
	s.Helper()
	d, err := shortcut.QueueDetail(context.Background(), s.b.Query, state.DefaultTenant, "q")
	s.must(err)
	if d.Counts.Total != want {
		s.Fatalf("%d messages are retained, want %d", d.Counts.Total, want)
	}
}

// TestDedupWindowEndsAfterTheClockWentBack: an id is known for its window and
// no longer.
func TestDedupWindowEndsAfterTheClockWentBack(t *testing.T) {
	for _, jump := range jumps[:2] {
		t.Run(jump.name, func(t *testing.T) {
			s := newStill(t)
			s.configure(number64("dedupWindowSeconds", 30))
			s.push("a")
			jump.do(s)
			s.step(25 * state.Second)
			s.push("a")
			if n := s.rising(); n != 1 {
				t.Fatalf("%d messages, want one: its id is in the window", n)
			}
			s.step(10 * state.Second)
			s.push("a")
			if n := s.rising(); n != 2 {
				t.Fatalf("%d messages, want two: its window is over", n)
			}
		})
	}
}

// TestTimestampsNeverGoBack: timestamps increase across backward jumps and restarts (F26).
func TestTimestampsNeverGoBack(t *testing.T) {
	s := newStill(t)
	n := 0
	push := func() {
		t.Helper()
		for range 3 {
			s.push(fmt.Sprint("m", n))
			n++
		}
		if got := s.rising(); got != n {
			t.Fatalf("%d messages, want %d", got, n)
		}
	}
	push()
	for range 2 {
		for _, d := range []int64{state.Second, -state.Hour, 1, state.Hour, -2 * state.Hour} {
			s.step(d)
			push()
			s.restart(d)
			push()
		}
	}
}

// TestPopFindsWhatIsDueBeforeTheTimerDoes: a pop delivers messages that have become due even if
// the timer has not fired yet (R15, R50).
func TestPopFindsWhatIsDueBeforeTheTimerDoes(t *testing.T) {
	s := newStill(t)
	s.push("a")
	s.pop("a")
	s.now.Add(2100 * state.Millisecond)
	s.ack(s.pop("a"))
	s.configure(number64("delayedProcessing", 10))
	s.push("b")
	s.pop("")
	s.now.Add(10100 * state.Millisecond)
	s.pop("b")
}

// retry returns all messages of a pop for redelivery after a delay.
func (s *frozenBroker) retry(res *consume.PopResult, seconds int64) {
	s.Helper()
	last := &res.Messages[len(res.Messages)-1]
	said, err := s.b.Consumer.Ack(context.Background(), state.DefaultTenant, "", []consume.AckItem{{
		TxnID: last.TxnID, Partition: last.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: consume.Retry, DelayMS: seconds * 1000,
	}})
	s.must(err)
	if !said[0].Success {
		s.Fatalf("retry: %+v", said[0])
	}
}

// TestSpacedRetriesPassAfterTheClockWentBack: a backward jump does not extend a retry delay.
func TestSpacedRetriesPassAfterTheClockWentBack(t *testing.T) {
	for _, jump := range jumps[:2] {
		t.Run(jump.name, func(t *testing.T) {
			s := newStill(t)
			s.push("a")
			s.retry(s.pop("a"), 10)
			jump.do(s)
			s.step(9 * state.Second)
			s.pop("")
			s.step(1100 * state.Millisecond)
			s.pop("a")
		})
	}
}

// TestAnHourOnIsAnHourGone: everything that waits for a time becomes due when the clock jumps
// past that time.
func TestAnHourOnIsAnHourGone(t *testing.T) {
	on := map[string]func(*frozenBroker){
		"while it runs":    func(s *frozenBroker) { s.step(state.Hour) },
		"while it is down": func(s *frozenBroker) { s.restart(state.Hour); s.step(0) },
	}
	for name, jump := range on {
		for _, option := range []string{"delayedProcessing", "windowBuffer"} {
			t.Run(option+" "+name, func(t *testing.T) {
				s := newStill(t)
				s.configure(number64(option, 600))
				s.push("a")
				s.pop("")
				jump(s)
				s.pop("a")
			})
		}
		t.Run("retry "+name, func(t *testing.T) {
			s := newStill(t)
			s.push("a")
			s.retry(s.pop("a"), 600)
			s.pop("")
			jump(s)
			s.pop("a")
		})
		t.Run("retention "+name, func(t *testing.T) {
			s := newStill(t)
			s.configure(state.Setting{Name: "retentionEnabled", Bool: true}, number64("retentionSeconds", 600))
			s.push("a")
			s.left(1)
			jump(s)
			s.left(0)
		})
		t.Run("duplicates "+name, func(t *testing.T) {
			s := newStill(t)
			s.configure(number64("dedupWindowSeconds", 600))
			s.push("a")
			s.push("a")
			if n := s.rising(); n != 1 {
				t.Fatalf("%d messages in the window, want one", n)
			}
			jump(s)
			s.push("a")
			if n := s.rising(); n != 2 {
				t.Fatalf("%d messages behind the window, want two", n)
			}
		})
	}
}
