package flow

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/core/state"
)

// backlog is a scheduler whose partitions always have another message.
type backlog struct {
	*Scheduler
	partitions int32
}

func newBacklog() *backlog {
	return &backlog{Scheduler: New(&state.Flow{Policy: &state.FlowPolicy{KeySeparator: "/"}}, new(FullBuckets()))}
}

func (b *backlog) add(name string, priority uint8) *state.Partition {
	p := &state.Partition{Name: name, PartitionMeta: &state.PartitionMeta{Ordinal: b.partitions}}
	b.partitions++
	b.Update(p, Standing{Ready: true, Priority: priority}, 0)
	return p
}

// choose begins a pop of one message.
func (b *backlog) choose() (*state.Partition, *Grant, Standing) {
	p, g := b.Next(false, 0), new(Grant)
	was := Standing{Ready: true, Priority: b.PriorityOf(p)}
	b.Reserve(g, p, 1, false, true, 0)
	return p, g, was
}

// deliver runs n pops of one message, and returns their keys.
func (b *backlog) deliver(n int) (keys string) {
	for range n {
		p, g, was := b.choose()
		b.Update(p, was, 0)
		g.End(1, 0)
		keys += b.KeyOf(p)
	}
	return keys
}

// returnAfter lets a pop choose a partition, and find no room for it after a read during which meanwhile has run.
func (b *backlog) returnAfter(meanwhile func()) {
	p, g, was := b.choose()
	meanwhile()
	turn := g.Turn()
	g.End(0, 0)
	b.Update(p, was, 0)
	turn.Restore(0)
}

func TestFL18_AReturnedPartitionGivesNoCreditForWhatOtherPopsDeliveredMeanwhile(t *testing.T) {
	b := newBacklog()
	b.add("a/0", 0)
	b.add("b/0", 0)
	b.returnAfter(func() { b.deliver(1000) })
	b.add("c/0", 0)
	keys := b.deliver(30)
	assert.Assert(t, keys[0] == 'a' && strings.Count(keys, "b") >= 9, keys)
}

func TestFL17_AReturnedPartitionDoesNotPayForUrgentMessagesThatWereDeliveredMeanwhile(t *testing.T) {
	b := newBacklog()
	b.add("a/0", 0)
	b.add("b/0", 0)
	b.returnAfter(func() {
		urgent := b.add("a/1", 9)
		b.deliver(1000)
		b.Update(urgent, Standing{}, 0)
	})
	assert.Equal(t, b.deliver(4), "abab")
}
