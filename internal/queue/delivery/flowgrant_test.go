package delivery

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/state"
)

// backlog is a scheduler whose partitions always have another message.
type backlog struct {
	*Scheduler
	partitions int32
}

func newBacklog() *backlog {
	f := state.NewFlow(nil, "", &state.FlowPolicy{KeySeparator: "/"})
	return &backlog{Scheduler: NewScheduler(f, new(FullBuckets()))}
}

func (b *backlog) add(name string, priority uint8) *state.Partition {
	p := &state.Partition{Name: name, ID: queend.PartitionID(b.partitions), Listed: true}
	b.partitions++
	b.Update(p, KeyStanding{Ready: true, Priority: priority}, 0)
	return p
}

// choose begins a pop of a number of messages.
func (b *backlog) choose(messages int) (*state.Partition, *Grant, KeyStanding) {
	p, g := b.Next(false, 0), new(Grant)
	was := KeyStanding{Ready: true, Priority: b.PriorityOf(p)}
	b.Reserve(g, p, messages, false, true, 0)
	return p, g, was
}

// deliver runs n pops of one message, and returns their keys.
func (b *backlog) deliver(n int) (keys string) {
	for range n {
		keys += b.deliverBatch(1)
	}
	return keys
}

func (b *backlog) deliverBatch(messages int) (key string) {
	p, g, was := b.choose(messages)
	b.Update(p, was, 0)
	g.End(messages, 0)
	return b.KeyOf(p)
}

// returnAfter lets a pop choose a partition, and find no room for it after a read during which meanwhile has run.
func (b *backlog) returnAfter(meanwhile func()) {
	p, g, was := b.choose(1)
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
		b.Update(urgent, KeyStanding{}, 0)
	})
	assert.Equal(t, b.deliver(4), "baba") // only the last of them is beyond its share
}

func TestFL18_AReturnedPartitionGivesNoCreditForEarlierBatches(t *testing.T) {
	b := newBacklog()
	b.add("a/0", 0)
	b.add("b/0", 0)
	assert.Equal(t, b.deliverBatch(1000)+b.deliverBatch(1000), "ab")
	b.returnAfter(func() { b.deliver(2000) })
	b.add("c/0", 0)
	keys := b.deliver(30)
	assert.Assert(t, keys[0] == 'a' && strings.Count(keys, "b") >= 9, keys)
}

func TestFL17_AKeyPaysForWhatItReceivedWhileItsOtherPartitionWasRead(t *testing.T) {
	b := newBacklog()
	b.add("a/0", 0)
	b.add("a/1", 0)
	b.add("b/0", 0)
	b.returnAfter(func() { assert.Equal(t, b.deliverBatch(1)+b.deliverBatch(100), "ba") })
	assert.Equal(t, b.deliver(99), strings.Repeat("b", 99))
}

// Several pops read at once, and each has room for only the first of the partitions that it has chosen.
func TestFL16_NoKeyStarvesAmongOverlappingPopsWithFullResponses(t *testing.T) {
	type choice struct {
		partition *state.Partition
		grant     *Grant
		was       KeyStanding
	}
	for seed := range uint64(50) {
		random, b := rand.New(rand.NewPCG(seed, 0)), newBacklog()
		keys := 2 + random.IntN(4)
		for k := range keys {
			for p := range []int{1, 3, 100}[random.IntN(3)] {
				b.add(fmt.Sprint(k, "/", p), 0)
			}
		}
		pops, chosen, got := make([][]choice, 1+random.IntN(4)), 2+random.IntN(10), map[string]int{}
		for range 2000 {
			pop := &pops[random.IntN(len(pops))]
			if len(*pop) == 0 {
				for len(*pop) < chosen && b.Len() > 0 {
					p, g, was := b.choose(1)
					*pop = append(*pop, choice{p, g, was})
				}
				continue
			}
			for _, c := range (*pop)[1:] {
				turn := c.grant.Turn()
				c.grant.End(0, 0)
				b.Update(c.partition, c.was, 0)
				turn.Restore(0)
			}
			first := (*pop)[0]
			b.Update(first.partition, first.was, 0)
			first.grant.End(1, 0)
			got[b.KeyOf(first.partition)]++
			*pop = nil
		}
		assert.Check(t, len(got) == keys && slices.Min(slices.Collect(maps.Values(got))) >= 50, "seed %d: %v", seed, got)
	}
}
