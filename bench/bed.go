package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// shape describes a load. The kind of the row decides which fields apply.
type shape struct {
	Batch       int      `json:"batch"`                 // messages per push
	Spread      int      `json:"spread,omitempty"`      // partitions per push; 0 means 1
	Connections int      `json:"connections,omitempty"` // producer connections, each with one request in flight
	Partitions  int      `json:"partitions"`            // partitions that receive messages, each from one connection
	Rate        float64  `json:"rate,omitempty"`        // messages per second over all producers; 0 means unlimited
	Consumers   int      `json:"consumers,omitempty"`
	TakeBatch   int      `json:"take_batch,omitempty"`      // messages per pop
	TakeFrom    int      `json:"take_partitions,omitempty"` // partitions per pop
	Backlog     int      `json:"backlog,omitempty"`         // messages stored before a round of consumers
	Messages    int      `json:"messages,omitempty"`        // total number of messages to store
	Traffic     int      `json:"traffic,omitempty"`         // how many of the partitions receive traffic
	Again       int      `json:"again,omitempty"`           // how many IDs the deduplication check pushes
	IDs         string   `json:"ids,omitempty"`             // transaction IDs: "" is UUIDv7 from the clock, "fixed" is reproducible UUIDv7, "random" is UUIDv4
	Env         []string `json:"env,omitempty"`             // environment of the broker
}

// fixture is a running system together with the record of what was pushed to it and what its
// consumers received. Comparing the two proves that no message was lost or duplicated.
type fixture struct {
	system
	name    string
	dir     string
	shape   shape
	clock   *clock
	sent    []uint32 // acknowledged messages by partition; only one feeder at a time writes a partition
	total   int64    // sum of the above
	checker *checker // checks the messages that consumers receive
}

// newFixture starts the system and prepares it for the load.
func newFixture(ctx context.Context, sys system, name, dir string, s shape) (*fixture, error) {
	partitions := max(s.Partitions, s.Traffic)
	b := &fixture{system: sys, name: name, dir: dir, shape: s, clock: &clock{time.Now()}, sent: make([]uint32, partitions), checker: newChecker(partitions, sys.ordered())}
	if err := sys.server().start(ctx); err != nil {
		return nil, err
	}
	if err := sys.open(ctx, partitions); err != nil {
		b.end()
		return nil, fmt.Errorf("%w\n%s", err, sys.server().logTail(10))
	}
	return b, nil
}

// end kills the server if it is still running.
func (b *fixture) end() {
	b.close()
	b.server().kill()
}

// quit shuts the server down gracefully and checks its exit code.
func (b *fixture) quit() error {
	p := b.server()
	if err := p.resume(); err != nil {
		return err
	}
	b.close()
	p.stop()
	if code := p.state().ExitCode(); code != 0 {
		return fmt.Errorf("the server ended with code %d\n%s", code, p.logTail(10))
	}
	return nil
}

// flow describes the work of producers: batches for a range of partitions that begins at first.
type flow struct {
	batch, spread, connections int
	first, partitions          int
}

// flow returns the producer side of the load.
func (s shape) flow() flow {
	return flow{batch: s.Batch, spread: max(1, s.Spread), connections: s.Connections, partitions: s.Partitions}
}

// feeder is a producer and the partitions that only it writes.
type feeder struct {
	producer
	fixture    *fixture
	partitions []uint32
	at         int // position of the next push in the list of partitions
	batch      int
	wide       bool // each item of a batch goes to a different partition
	items      []slot
	fed        int64 // messages stored in the last run
	asked      int64 // requests sent in the last run
}

// connect creates the feeders of a flow.
func (b *fixture) connect(ctx context.Context, f flow) ([]*feeder, error) {
	var feeders []*feeder
	n := min(f.connections, f.partitions)
	for i := range n {
		p, err := b.producer(ctx, f.batch)
		if err != nil {
			closeFeeders(feeders)
			return nil, err
		}
		d := &feeder{producer: p, fixture: b, batch: f.batch, wide: f.spread > 1, items: make([]slot, f.batch)}
		for partition := i; partition < f.partitions; partition += n {
			d.partitions = append(d.partitions, uint32(f.first+partition))
		}
		if d.wide && len(d.partitions) < f.batch {
			closeFeeders(append(feeders, d))
			return nil, fmt.Errorf("a producer has %d partitions for %d items of one push", len(d.partitions), f.batch)
		}
		feeders = append(feeders, d)
	}
	return feeders, nil
}

func closeFeeders(feeders []*feeder) {
	for _, d := range feeders {
		d.close()
	}
}

// next builds and pushes the next batch. at is the time when it was due.
func (d *feeder) next(at int64) error {
	partition := d.partitions[d.at%len(d.partitions)]
	seq := d.fixture.sent[partition]
	for i := range d.items {
		if d.wide {
			partition = d.partitions[(d.at+i)%len(d.partitions)]
			seq = d.fixture.sent[partition]
			d.items[i] = slot{partition, seq}
			continue
		}
		d.items[i] = slot{partition, seq + uint32(i)}
	}
	if err := d.producer.push(d.items, at); err != nil {
		return err
	}
	if d.wide {
		for _, s := range d.items {
			d.fixture.sent[s.partition]++
		}
		d.at += len(d.items)
	} else {
		d.fixture.sent[partition] += uint32(len(d.items))
		d.at++
	}
	d.fed += int64(len(d.items))
	d.asked++
	return nil
}

// pace sets how fast producers push and when they stop: after a time, after a number of
// messages, or (pass) once every partition has been written.
type pace struct {
	time     time.Duration
	messages int64
	pass     bool
	rate     float64 // messages per second over all producers; 0 means unlimited
}

// run lets the feeders push until p says to stop. Latency counts from the time a request was
// due. With a fixed rate that is its slot in the schedule, so a stall also counts against the
// requests that it delayed (no coordinated omission).
func (b *fixture) run(ctx context.Context, feeders []*feeder, p pace, lat *latencies) error {
	var left atomic.Int64
	left.Store(p.messages)
	g, ctx := errgroup.WithContext(ctx)
	start := b.clock.now()
	for i, d := range feeders {
		d.fed, d.asked = 0, 0
		g.Go(func() error { return d.work(ctx, p, start, i, len(feeders), &left, lat) })
	}
	err := g.Wait()
	for _, d := range feeders {
		b.total += d.fed
	}
	return err
}

// work runs feeder number n of all.
func (d *feeder) work(ctx context.Context, p pace, start int64, n, all int, left *atomic.Int64, lat *latencies) error {
	interval := int64(0)
	if p.rate > 0 {
		interval = int64(float64(time.Second) * float64(d.batch*all) / p.rate)
	}
	due := start + interval*int64(n)/int64(all)
	for ctx.Err() == nil {
		if p.time > 0 && due >= start+int64(p.time) {
			return nil
		}
		if p.pass && d.at >= len(d.partitions) {
			return nil
		}
		if p.messages > 0 && left.Add(-int64(d.batch)) < 0 {
			return nil
		}
		now := d.fixture.clock.now()
		if wait := due - now; wait > 0 {
			time.Sleep(time.Duration(wait))
		}
		if err := d.next(due); err != nil {
			return err
		}
		now = d.fixture.clock.now()
		if lat != nil {
			lat.add(time.Duration(now-due), 1)
		}
		if interval > 0 {
			due += interval
		} else {
			due = now
		}
	}
	return context.Cause(ctx)
}

// meter measures resource use over an interval.
type meter struct {
	fixture *fixture
	began   int64
	before  usage
	own     time.Duration
	host    hostCounts
}

func (b *fixture) meter() (*meter, error) {
	u, err := b.server().usage()
	if err != nil {
		return nil, err
	}
	host, err := readHost()
	return &meter{fixture: b, began: b.clock.now(), before: u, own: ownCPU(), host: host}, err
}

// stop returns the metrics for n messages. end is when the last one completed; 0 means now.
func (m *meter) stop(n, end int64) (metrics, error) {
	now, own := m.fixture.clock.now(), ownCPU()
	host, err := readHost()
	if err != nil {
		return nil, err
	}
	u, err := m.fixture.server().usage()
	if err != nil {
		return nil, err
	}
	if end == 0 {
		end = now
	}
	if n == 0 {
		return nil, errors.New("not one message got through")
	}
	each := func(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1000 / float64(n) }
	f := metrics{
		"messages":              float64(n),
		"seconds":               float64(end-m.began) / 1e9,
		"msg_per_s":             float64(n) / (float64(end-m.began) / 1e9),
		"server_cpu_s":          (u.cpu - m.before.cpu).Seconds(),
		"loader_cpu_s":          (own - m.own).Seconds(),
		"server_cpu_us_per_msg": each(u.cpu - m.before.cpu),
		"loader_cpu_us_per_msg": each(own - m.own),
		"rss_mb":                float64(u.memory) / (1 << 20),
		"written_bytes_per_msg": float64(u.written-m.before.written) / float64(n),
	}
	host.into(f, m.host, time.Duration(now-m.began))
	return f, nil
}

// measurePush runs the feeders and returns the metrics of that run.
func (b *fixture) measurePush(ctx context.Context, feeders []*feeder, p pace) (metrics, error) {
	m, err := b.meter()
	if err != nil {
		return nil, err
	}
	lat := newLatencies()
	before := b.total
	if err := b.run(ctx, feeders, p, lat); err != nil {
		return nil, err
	}
	f, err := m.stop(b.total-before, 0)
	if err == nil {
		lat.into(f, "push")
	}
	return f, err
}

// verify reads back all stored messages and checks that they are exactly the acknowledged ones.
func (b *fixture) verify(ctx context.Context) (int64, error) {
	if err := b.server().resume(); err != nil {
		return 0, err
	}
	all := newChecker(len(b.sent), true)
	err := b.audit(ctx, len(b.sent), func(payload []byte) error {
		s, _, err := readPayload(payload)
		if err != nil {
			return err
		}
		return all.take(s)
	})
	if err != nil {
		return 0, err
	}
	return b.total, all.complete(b.sent)
}
