package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
)

// The broker's limits of one pop.
const (
	maxPopPartitions = 64
	maxPopBatch      = 100_000
)

// consumeConcurrently has one goroutine that pops for each queue, one that sends acks, and one for each
// run, which is here one partition. The calling goroutine only passes errors to OnError.
func (s *session) consumeConcurrently(ctx context.Context, queues []string) {
	reports := make(chan error)
	s.report = func(err error) { reports <- err }
	sender := s.client.startAckSender(ctx)
	defer sender.stop()
	s.ack = sender.ack

	free := make(places, max(s.options.Concurrency, 1))
	var running sync.WaitGroup
	for _, queue := range queues {
		p := poller{session: s, queue: queue, shared: len(queues) > 1, places: free, running: &running}
		running.Go(func() { p.poll(ctx) })
	}
	go func() {
		running.Wait()
		close(reports)
	}()
	for err := range reports {
		s.options.OnError(err)
	}
}

// poller pops from one queue, and starts the runs.
type poller struct {
	*session
	queue   string
	shared  bool // other queues use the same places
	places  places
	running *sync.WaitGroup
}

// poll pops for all free places at once, until ctx ends.
//
// A queue that shares the places must not keep any during a long poll. It therefore pops without
// waiting while it has messages. Once it has none, it waits for a single partition, and takes a place
// when that has arrived.
func (p *poller) poll(ctx context.Context) {
	wanted := min(cmp.Or(p.options.Batch, 1), maxPopBatch)
	perPartition := wanted
	most := min(cmp.Or(p.options.Partitions, maxPopPartitions), maxPopPartitions)
	for idle := false; ctx.Err() == nil; {
		taken := p.places.take(most)
		pop := Pop{Queue: p.queue, Partitions: taken, PerPartition: perPartition, Wait: pollTime}
		if p.shared && idle {
			p.places.give(taken)
			taken, pop.Partitions = 0, 1
		} else if p.shared {
			pop.Wait = 0
		}
		pop.Batch = min(pop.Partitions*perPartition, maxPopBatch)
		claimed := p.pop(ctx, pop)
		p.start(ctx, claimed, taken)
		idle = len(claimed.Messages) == 0
		if !idle {
			perPartition = claimed.runLength(wanted)
		}
	}
}

// start starts a run for each partition of a pop, and gives back the places that it does not need.
func (p *poller) start(ctx context.Context, claimed Claimed, taken int) {
	parts := map[string][]Message{}
	for _, m := range claimed.Messages {
		parts[m.PartitionID] = append(parts[m.PartitionID], m)
	}
	p.places.give(taken - len(parts))
	if len(parts) == 0 {
		return
	}
	runs := p.newRuns(ctx, &claimed, slices.Collect(maps.Values(parts))...)
	for i, run := range runs {
		switch {
		case i < taken:
		case claimed.MaxRunSeconds == 0:
			p.places.take(1)
		case !p.places.takeIfFree(): // the wait would count against its time limit
			run.settle(ctx, run.handBack(run.messages, map[string]bool{}), true)
			continue
		}
		p.running.Go(func() {
			defer p.places.give(1)
			growStack(0)
			run.do(ctx)
		})
	}
}

// places holds one element for each place that is taken. Those who wait for one are served in turn.
type places chan struct{}

// take waits for a place, and takes up to most if more are free.
func (p places) take(most int) int {
	p <- struct{}{}
	for taken := 1; taken < most; taken++ {
		if !p.takeIfFree() {
			return taken
		}
	}
	return most
}

func (p places) takeIfFree() bool {
	select {
	case p <- struct{}{}:
		return true
	default:
		return false
	}
}

func (p places) give(n int) {
	for range n {
		<-p
	}
}
