package load

import (
	"context"
	"errors"
	"testing"
	"time"
)

// counted is a producer that remembers what it was given.
type counted struct {
	got   map[Slot]bool
	stall time.Duration // of the first push
	fail  error
}

func (c *counted) Push(items []Slot, _ int64) error {
	time.Sleep(c.stall)
	c.stall = 0
	for _, s := range items {
		if c.got[s] {
			return errors.New("twice")
		}
		c.got[s] = true
	}
	return c.fail
}

func (c *counted) Close() {}

// feed is one feeder over n partitions.
func feed(c *counted, n, batch int, wide bool) (*Fixture, *Feeder) {
	b := &Fixture{Clock: &clock{time.Now()}, Sent: make([]uint32, n)}
	d := &Feeder{Producer: c, fixture: b, batch: batch, wide: wide, items: make([]Slot, batch)}
	for partition := range n {
		d.partitions = append(d.partitions, uint32(partition))
	}
	return b, d
}

func TestAPassReachesEveryPartition(t *testing.T) {
	c := &counted{got: map[Slot]bool{}}
	b, d := feed(c, 250, 100, true)
	if err := b.Run(t.Context(), []*Feeder{d}, Pace{Pass: true}, nil); err != nil {
		t.Fatal(err)
	}
	for partition, n := range b.Sent {
		if n == 0 || !c.got[Slot{uint32(partition), n - 1}] {
			t.Errorf("partition %d has %d messages", partition, n)
		}
	}
	if b.Total != 300 || len(c.got) != 300 {
		t.Errorf("%d counted, %d pushed", b.Total, len(c.got))
	}
}

func TestWhatFailedIsNotCountedAsSent(t *testing.T) {
	c := &counted{got: map[Slot]bool{}, fail: errors.New("no")}
	b, d := feed(c, 2, 10, false)
	if err := b.Run(t.Context(), []*Feeder{d}, Pace{Messages: 100}, nil); !errors.Is(err, c.fail) {
		t.Fatalf("got %v", err)
	}
	if b.Total != 0 || b.Sent[0] != 0 {
		t.Errorf("%d counted, %v sent", b.Total, b.Sent)
	}
}

// A stall must show in the latency of every request that was due during it, not only of the one
// that stalled.
func TestAStallIsSeenByAllThatWereDue(t *testing.T) {
	c := &counted{got: map[Slot]bool{}, stall: 100 * time.Millisecond}
	b, d := feed(c, 1, 1, false)
	lat := NewLatencies()
	if err := b.Run(context.Background(), []*Feeder{d}, Pace{Time: 100 * time.Millisecond, Rate: 1000}, lat); err != nil {
		t.Fatal(err)
	}
	f := Metrics{}
	lat.Into(f, "push")
	if b.Total != 100 {
		t.Errorf("%d requests of 100 were due", b.Total)
	}
	if f["push_p50_us"] < 40000 || f["push_max_us"] < 100000 {
		t.Errorf("a stall of 100 ms has p50 %.0f us, max %.0f us", f["push_p50_us"], f["push_max_us"])
	}
}
