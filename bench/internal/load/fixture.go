package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"queend/bench/internal/process"
)

// Shape describes a load. The kind of the row decides which fields apply.
type Shape struct {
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
	Env         []string `json:"env,omitempty"`             // environment of the broker, or of Restate
	Turn        int      `json:"turn,omitempty"`            // messages per round, where a round is not a time
	Payload     int      `json:"payload,omitempty"`         // bytes per payload; 0 means PayloadBytes
	SDK         bool     `json:"sdk,omitempty"`             // a consumer pops with autopilot and acks on the same connection
	DedupOff    bool     `json:"dedup_off,omitempty"`       // the queue has a dedupWindowSeconds of 0
	Keys        bool     `json:"keys,omitempty"`            // each message is written to the key-value store, under a key of its own
	KeySeconds  int      `json:"key_seconds,omitempty"`     // how long such a key lives; 0 means an hour
	DelayMS     int      `json:"delay_ms,omitempty"`        // each message is delayed, and its latency counts from the end of that
	Bucket      bool     `json:"bucket,omitempty"`          // the broker ships its log to a directory beside its data

	WindowSeconds int `json:"window_seconds,omitempty"` // messages and their IDs expire at this age
	Streams       int `json:"streams,omitempty"`        // Redis and NATS hash the partitions to this many streams

	Orders      int  `json:"orders,omitempty"`       // further partitions, each of which is written once
	HashedNames bool `json:"hashed_names,omitempty"` // partitions have names of 18 bytes, in no order
	LimitMB     int  `json:"limit_mb,omitempty"`     // the most RSS that the broker may have

	Options map[string]any `json:"options,omitempty"` // options of the broker's queue, in place of the usual ones

	Jobs   bool           `json:"jobs,omitempty"`   // the queue is for jobs, and items have no ID or partition
	Pools  bool           `json:"pools,omitempty"`  // with Jobs, each partition of the load is a pool
	Policy map[string]any `json:"policy,omitempty"` // flow policy of the consumers' group
	Failed int            `json:"failed,omitempty"` // how many of Messages fail, and wait an hour for their retry
	Result int            `json:"result,omitempty"` // bytes of the result of each job
	Sleep  bool           `json:"sleep,omitempty"`  // each job records a sleep of a day, and is suspended

	FailPct   int            `json:"fail_pct,omitempty"`  // share of the jobs whose first attempt fails
	Throttled int            `json:"throttled,omitempty"` // the first keys have Override, and their own latencies
	Override  map[string]any `json:"override,omitempty"`  // of Policy

	Calls   []string `json:"calls,omitempty"`   // patterns of the calls of a client to measure; none means all
	Callers []int    `json:"callers,omitempty"` // each call is measured with each of these numbers of callers
	Queues  int      `json:"queues,omitempty"`  // further queues, each with one waiting job
}

// PayloadSize returns the number of bytes of each payload.
func (s Shape) PayloadSize() int { return cmp.Or(s.Payload, PayloadBytes) }

// PayloadTemplate returns a new payload for [FillPayload] to complete.
func (s Shape) PayloadTemplate() []byte { return makePayload(s.PayloadSize()) }

// StreamOf hashes a partition to one of some streams. With 0 streams, each partition has its own.
func StreamOf(partition uint32, streams int) uint32 {
	if streams == 0 {
		return partition
	}
	return uint32(mix(uint64(partition)) % uint64(streams))
}

// Fixture is a running system together with the record of what was pushed to it and what its
// consumers received. Comparing the two proves that no message was lost or duplicated.
type Fixture struct {
	System
	Name    string
	Dir     string
	Shape   Shape
	Clock   *clock
	Sent    []uint32 // acknowledged messages by partition; only one feeder at a time writes a partition
	Total   int64    // sum of the above
	Checker *checker // checks the messages that consumers receive

	failures *checker // of the attempts that failed

	pushed atomic.Int64  // like Total, but up to date during a run
	orders atomic.Uint32 // orders that were sent, including refused ones
}

// NewFixture starts the system and prepares it for the load.
func NewFixture(ctx context.Context, sys System, name, dir string, s Shape) (*Fixture, error) {
	if err := sys.Server().Start(ctx); err != nil {
		return nil, err
	}
	return OpenFixture(ctx, sys, name, dir, s)
}

// OpenFixture is NewFixture for a system whose server is running.
func OpenFixture(ctx context.Context, sys System, name, dir string, s Shape) (*Fixture, error) {
	partitions := max(s.Partitions, s.Traffic)
	b := &Fixture{
		System: sys, Name: name, Dir: dir, Shape: s, Clock: &clock{time.Now()},
		Sent: make([]uint32, partitions), Checker: NewChecker(partitions, sys.Ordered()),
	}
	if s.FailPct > 0 {
		b.failures = NewChecker(partitions, false)
	}
	if err := sys.Open(ctx, partitions); err != nil {
		b.End()
		return nil, fmt.Errorf("%w\n%s", err, sys.Server().LogTail(10))
	}
	return b, nil
}

// CheckDelivered checks that the consumers have received exactly the acknowledged messages.
func (b *Fixture) CheckDelivered() error {
	return cmp.Or(b.Checker.Complete(b.Sent), b.checkFailures())
}

// End kills the server if it is still running.
func (b *Fixture) End() {
	b.Close()
	b.Server().Kill()
}

// Quit shuts the server down gracefully and checks its exit code.
func (b *Fixture) Quit() error {
	p := b.Server()
	if err := p.Resume(); err != nil {
		return err
	}
	b.Close()
	p.Stop()
	if code := p.State().ExitCode(); code != 0 {
		return fmt.Errorf("the server ended with code %d\n%s", code, p.LogTail(10))
	}
	return nil
}

// Flow describes the work of producers: batches for a range of partitions that begins at first.
type Flow struct {
	Batch, Spread, Connections int
	First, Partitions          int
}

// Flow returns the producer side of the load.
func (s Shape) Flow() Flow {
	return Flow{Batch: s.Batch, Spread: max(1, s.Spread), Connections: s.Connections, Partitions: s.Partitions}
}

// Feeder is a producer and the partitions that only it writes.
type Feeder struct {
	Producer
	fixture    *Fixture
	partitions []uint32
	at         int // position of the next push in the list of partitions
	batch      int
	wide       bool // each item of a batch goes to a different partition
	orders     bool // each batch goes to new partitions instead of those in the list
	items      []Slot
	fed        int64 // messages stored in the last run
}

// Connect creates the feeders of a flow.
func (b *Fixture) Connect(ctx context.Context, f Flow) ([]*Feeder, error) {
	var feeders []*Feeder
	n := min(f.Connections, f.Partitions)
	for i := range n {
		p, err := b.Producer(ctx, f.Batch)
		if err != nil {
			CloseFeeders(feeders)
			return nil, err
		}
		d := &Feeder{Producer: p, fixture: b, batch: f.Batch, wide: f.Spread > 1, items: make([]Slot, f.Batch)}
		for partition := i; partition < f.Partitions; partition += n {
			d.partitions = append(d.partitions, uint32(f.First+partition))
		}
		if d.wide && len(d.partitions) < f.Batch {
			CloseFeeders(append(feeders, d))
			return nil, fmt.Errorf("a producer has %d partitions for %d items of one push", len(d.partitions), f.Batch)
		}
		feeders = append(feeders, d)
	}
	return feeders, nil
}

func CloseFeeders(feeders []*Feeder) {
	for _, d := range feeders {
		d.Close()
	}
}

// next builds and pushes the next batch. at is the time when it was due.
func (d *Feeder) next(at int64) error {
	if d.orders {
		return d.nextOrders(at)
	}
	partition := d.partitions[d.at%len(d.partitions)]
	seq := d.fixture.Sent[partition]
	for i := range d.items {
		if d.wide {
			partition = d.partitions[(d.at+i)%len(d.partitions)]
			seq = d.fixture.Sent[partition]
			d.items[i] = Slot{partition, seq}
			continue
		}
		d.items[i] = Slot{partition, seq + uint32(i)}
	}
	if err := d.Producer.Push(d.items, at); err != nil {
		return err
	}
	if d.wide {
		for _, s := range d.items {
			d.fixture.Sent[s.Partition]++
		}
		d.at += len(d.items)
	} else {
		d.fixture.Sent[partition] += uint32(len(d.items))
		d.at++
	}
	d.countPush()
	return nil
}

// countPush records that a batch was acknowledged.
func (d *Feeder) countPush() {
	d.fed += int64(len(d.items))
	d.fixture.pushed.Add(int64(len(d.items)))
}

// Pace sets how fast producers push and when they stop: after a time, after a number of
// messages, or (pass) once every partition has been written.
type Pace struct {
	Time     time.Duration
	Messages int64
	Pass     bool
	Rate     float64 // messages per second over all producers; 0 means unlimited

	stop *atomic.Bool // ends the run once it is set; may be nil
}

// Run lets the feeders push until p says to stop. Latency counts from the time a request was
// due. With a fixed rate that is its slot in the schedule, so a stall also counts against the
// requests that it delayed (no coordinated omission).
func (b *Fixture) Run(ctx context.Context, feeders []*Feeder, p Pace, lat *latencies) error {
	var left atomic.Int64
	left.Store(p.Messages)
	g, ctx := errgroup.WithContext(ctx)
	start := b.Clock.Now()
	for i, d := range feeders {
		d.fed = 0
		g.Go(func() error { return d.work(ctx, p, start, i, len(feeders), &left, lat) })
	}
	err := g.Wait()
	for _, d := range feeders {
		b.Total += d.fed
	}
	return err
}

// work runs feeder number n of all.
func (d *Feeder) work(ctx context.Context, p Pace, start int64, n, all int, left *atomic.Int64, lat *latencies) error {
	interval := int64(0)
	if p.Rate > 0 {
		interval = int64(float64(time.Second) * float64(d.batch*all) / p.Rate)
	}
	due := start + interval*int64(n)/int64(all)
	for ctx.Err() == nil {
		if p.Time > 0 && due >= start+int64(p.Time) {
			return nil
		}
		if p.Pass && d.at >= len(d.partitions) {
			return nil
		}
		if p.Messages > 0 && left.Add(-int64(d.batch)) < 0 {
			return nil
		}
		now := d.fixture.Clock.Now()
		if wait := due - now; wait > 0 {
			time.Sleep(time.Duration(wait))
		}
		if err := d.next(due); err != nil {
			return err
		}
		now = d.fixture.Clock.Now()
		if lat != nil {
			lat.Add(time.Duration(now-due), 1)
		}
		if p.stop != nil && p.stop.Load() {
			return nil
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
	fixture *Fixture
	began   int64
	before  process.Usage
	own     time.Duration
	host    hostCounts
}

func (b *Fixture) Meter() (*meter, error) {
	u, err := b.Server().Usage()
	if err != nil {
		return nil, err
	}
	host, err := readHost()
	return &meter{fixture: b, began: b.Clock.Now(), before: u, own: process.OwnCPU(), host: host}, err
}

// Stop returns the metrics for n messages. end is when the last one completed; 0 means now.
func (m *meter) Stop(n, end int64) (Metrics, error) {
	now, own := m.fixture.Clock.Now(), process.OwnCPU()
	host, err := readHost()
	if err != nil {
		return nil, err
	}
	u, err := m.fixture.Server().Usage()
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
	f := Metrics{
		"messages":              float64(n),
		"seconds":               float64(end-m.began) / 1e9,
		"msg_per_s":             float64(n) / (float64(end-m.began) / 1e9),
		"server_cpu_s":          (u.CPU - m.before.CPU).Seconds(),
		"loader_cpu_s":          (own - m.own).Seconds(),
		"server_cpu_us_per_msg": each(u.CPU - m.before.CPU),
		"loader_cpu_us_per_msg": each(own - m.own),
		"rss_mb":                float64(u.Memory) / (1 << 20),
		"written_bytes_per_msg": float64(u.Written-m.before.Written) / float64(n),
	}
	host.into(f, m.host, time.Duration(now-m.began))
	return f, nil
}

// MeasurePush runs the feeders and returns the metrics of that run.
func (b *Fixture) MeasurePush(ctx context.Context, feeders []*Feeder, p Pace) (Metrics, error) {
	return b.measureRun(ctx, feeders, p, "push")
}

// measureRun is MeasurePush with a prefix for the names of its latencies.
func (b *Fixture) measureRun(ctx context.Context, feeders []*Feeder, p Pace, latency string) (Metrics, error) {
	m, err := b.Meter()
	if err != nil {
		return nil, err
	}
	lat := NewLatencies()
	before := b.Total
	if err := b.Run(ctx, feeders, p, lat); err != nil {
		return nil, err
	}
	f, err := m.Stop(b.Total-before, 0)
	if err == nil {
		lat.Into(f, latency)
	}
	return f, err
}

// Verify reads back the first partitions, checks that they hold exactly the acknowledged
// messages, and returns how many those are.
func (b *Fixture) Verify(ctx context.Context, partitions int) (int64, error) {
	if err := b.Server().Resume(); err != nil {
		return 0, err
	}
	all := NewChecker(partitions, true)
	reader := NewPayloadReader(b.Shape)
	err := b.Audit(ctx, partitions, func(payload []byte) error {
		s, _, err := reader.Read(payload)
		if err != nil {
			return err
		}
		return all.Take(s)
	})
	if err != nil {
		return 0, err
	}
	return all.Total.Load(), all.Complete(b.Sent[:partitions])
}
