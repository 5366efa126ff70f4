//go:build linux

package crash

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"queend"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/log"
)

// call is a request to the broker, in the form sent to the child process.
type call struct {
	ID    int
	Op    string // see rig.run, keyedCalls, intervene and flow
	Queue string
	Group string
	Items []item    // push, transaction
	Acks  []ackItem // ack, transaction
	Batch int       // pop
	Auto  bool      // pop: with autoAck
	Keep  int64     // configure: completedRetentionSeconds; 0: none
	N     int64     // configure: leaseTime; advance and timers: seconds; a script: its step
	On    bool      // spool, pause; replay: only to its group
	Name  string    // purge: a partition; otherwise see keyedCalls
	Of    string    // replay: id of the dead letter
}

// item is a message to push. Its payload is derived from its transaction ID.
type item struct{ Queue, Part, Txn string }

// payload returns the payload for a transaction ID. Sizes vary with the ID.
func payload(txn string) string {
	if strings.HasPrefix(txn, largePrefix) {
		return largePayload(txn)
	}
	text := `"` + txn
	for i := len(txn) * 7 % 23; i >= 0; i-- {
		text += "." + txn
	}
	return text + `"`
}

// largePrefix begins the transaction ids of messages with a largePayload.
const largePrefix = "large-"

// largePayload compresses poorly, so that its segment file is written back in several
// chunks before the final sync.
func largePayload(txn string) string {
	r := rand.New(rand.NewPCG(xxhash.Sum64String(txn), 0))
	text := make([]byte, 1<<20)
	for i := range text {
		text[i] = 'a' + byte(r.IntN(26))
	}
	return `"` + string(text) + `"`
}

type ackItem struct {
	Txn, PartID, Lease string
	Signal             consume.Signal
	// For the history only:
	Queue, Part string
	Offset      int64
}

type reply struct {
	ID       int
	Err      string // the outcome is unknown
	Refused  string // the request was rejected and had no effect
	Pushed   []pushed
	Messages []message
	Lease    string
	Acked    []acked
	Letters  []deadLetter
	N        int64               // configure: leaseTime; a call that writes a row: its version; pass-expired: an offset
	Failing  []engine.TaskStatus // health
}

type pushed struct {
	Status produce.PushStatus
	Offset int64
}

type message struct {
	Queue, Part, PartID, Txn, Payload string
	Offset                            int64
}

type acked struct {
	Success, DLQ bool
	Err          string
}

type deadLetter struct {
	ID, Queue, Part, Group, Txn, Payload string
	Offset                               int64
}

// config returns limits so small that files are constantly written, merged and dropped.
func (r *rig) config(dir string) engine.Config {
	start := time.Now()
	now := func() int64 { return start.UnixMicro() + time.Since(start).Microseconds() + r.ahead.Load() }
	return engine.Config{
		Dir: dir, Now: now, Wall: func() int64 { return now() + r.wrongBy.Load() },
		Sync: log.SyncAlways, TailBytes: 4 << 10, SegmentBytes: 24 << 10, CheckpointBytes: 12 << 10, CheckpointSeconds: 1,
		SealAgeSeconds: 2, RetentionMS: 100, DedupCacheBytes: 64 << 10, LogSegmentBytes: 6 << 10,
		StatDisk: func(string) (uint64, uint64, error) { return 1 << 30, 100 << 30, nil },
	}
}

// rig is a broker whose clock the test can advance.
type rig struct {
	b     *broker.Broker
	ahead *atomic.Int64 // offset of the clock, in microseconds

	wrongBy atomic.Int64 // of the system clock alone

	received *consume.PopResult // by the last receive of receiptScript, or pop of another script
}

const patience = 20 * time.Second

// flushFailed is an ack's error when the log cannot be written. The outcome is then unknown. The
// broker can send it between a power cut and its exit.
const flushFailed = "ack flush failed; lease will expire and redeliver"

// do carries out a call.
func (r *rig) do(c *call) reply {
	ctx, done := context.WithTimeout(context.Background(), patience)
	defer done()
	out := reply{ID: c.ID}
	err := r.run(ctx, c, &out)
	if refusal := (*engine.Refusal)(nil); errors.As(err, &refusal) && refusal.Code != engine.CodeTimeout {
		out.Refused = refusal.Text
	} else if err != nil {
		out.Err = err.Error()
	}
	return out
}

func (r *rig) run(ctx context.Context, c *call, out *reply) (err error) {
	tenant := state.DefaultTenant
	switch c.Op {
	case "push":
		results, err := r.b.Producer.Push(ctx, nil, tenant, nil, pushItems(c.Items))
		for _, p := range results {
			out.Pushed = append(out.Pushed, pushed{p.Status, int64(p.Offset)})
		}
		return err
	case "pop":
		res, err := r.b.Consumer.Pop(ctx, consume.PopRequest{
			Tenant: tenant, Queue: c.Queue, Group: c.Group, Batch: c.Batch, Partitions: 64, Mode: "all", AutoAck: c.Auto,
		})
		if err != nil {
			return err
		}
		out.Lease = res.LeaseID.String()
		for i := range res.Messages {
			m := &res.Messages[i]
			out.Messages = append(out.Messages, message{
				m.Queue, m.Partition, m.PartitionUUID.String(), string(m.TxnID), string(m.Payload), int64(m.Offset),
			})
		}
	case "ack":
		results, err := r.b.Consumer.Ack(ctx, tenant, c.Group, ackItems(c.Acks))
		for _, a := range results {
			if err == nil && a.Error == flushFailed {
				err = errors.New(a.Error)
			}
			out.Acked = append(out.Acked, acked{a.Success, a.DLQ, a.Error})
		}
		return err
	case "transaction":
		return r.transaction(ctx, c, out)
	case "letters":
		page, err := r.b.DeadLetters.DeadLetters(ctx, deadletter.DeadLetterQuery{Tenant: tenant, Limit: 100000})
		for i := range page.Letters {
			l := &page.Letters[i]
			out.Letters = append(out.Letters, deadLetter{
				l.ID.String(), l.Queue, l.Partition, l.Group, string(l.TxnID), string(l.Payload), int64(l.Offset),
			})
		}
		return err
	case "replay":
		id, err := queend.ParseID(c.Of)
		if err != nil {
			return err
		}
		res, err := r.b.DeadLetters.ReplayByID(ctx, tenant, id, deadletter.ReplayTarget{OnlyGroup: c.On}, nil)
		out.Pushed = []pushed{{res.Push.Status, int64(res.Push.Offset)}}
		return err
	case "configure":
		return r.configure(ctx, c, out)
	case "spool":
		_, err = r.b.Admin.SetMaintenance(ctx, c.On)
	case "drain":
		err = r.b.Producer.DrainSpool()
	case "maintain":
		err = r.b.Maintain()
	case "health":
		out.Failing = slices.DeleteFunc(r.b.Telemetry.Health().Jobs, func(j engine.TaskStatus) bool {
			return j.Error == ""
		})
	case "advance":
		r.ahead.Add(c.N * state.Second)
		r.b.Tick()
	case "pass-expired":
		err = r.passExpired(ctx, out)
	case "receipts":
		err = r.receiptStep(ctx, c.N)
	case "takeOver":
		err = r.takeOverStep(ctx, c.N)
	case "idle":
		err = r.idleStep(ctx, c.N)
	case "erase":
		err = r.eraseStep(ctx, c.N)
	case "pages":
		r.allowPages()
	case "jobs":
		err = r.jobsStep(ctx, c.N)
	case "follow":
		err = r.followStep(ctx, c.N)
	case "runs":
		err = r.runsStep(ctx, c.N)
	case "filter":
		err = r.filterStep(ctx, c.N)
	case "flow", "override", "pause-key", "lease":
		err = r.flow(ctx, c)
	default:
		err = r.keyed(ctx, c, out)
	}
	return err
}

func (r *rig) transaction(ctx context.Context, c *call, out *reply) error {
	var ops []consume.TxnOp
	pushes := pushItems(c.Items)
	for i := range pushes {
		ops = append(ops, consume.TxnOp{Push: &pushes[i]})
	}
	acks := ackItems(c.Acks)
	for i := range acks {
		ops = append(ops, consume.TxnOp{Ack: &acks[i], Group: c.Group})
	}
	res, err := r.b.Consumer.Transaction(ctx, state.DefaultTenant, nil, ops, nil, consume.Riders{})
	if err == nil && !res.Success {
		out.Refused = res.Reason + ": " + res.Error
	}
	return err
}

func (r *rig) configure(ctx context.Context, c *call, out *reply) error {
	req := admin.Configure{Tenant: state.DefaultTenant, Queue: c.Queue, Merge: true}
	if c.N > 0 {
		req.Settings = append(req.Settings, state.Setting{Name: "leaseTime", Int: c.N})
	}
	if c.Keep > 0 {
		req.Settings = append(req.Settings,
			state.Setting{Name: "retentionEnabled", Bool: true}, state.Setting{Name: "completedRetentionSeconds", Int: c.Keep})
	}
	if c.Queue == archiveQueue {
		req.Settings = append(req.Settings, state.Setting{Name: "offloadAfterSeconds", Int: 1}, state.Setting{Name: "dedupWindowSeconds", Int: 1})
	}
	if c.Queue == priorityQueue {
		req.Settings = append(req.Settings, state.Setting{Name: "priorities", Bool: true}, state.Setting{Name: "onExpiry", Text: "deadLetter"})
	}
	res, err := r.b.Admin.Configure(ctx, req)
	for _, o := range res.Options {
		if o.Name == "leaseTime" {
			out.N = o.Int
		}
	}
	return err
}

func pushItems(items []item) []produce.PushItem {
	var out []produce.PushItem
	for _, it := range items {
		out = append(out, produce.PushItem{
			Queue: it.Queue, Partition: it.Part, TxnID: []byte(it.Txn), Payload: []byte(payload(it.Txn)), Options: optionsOf(it.Txn),
		})
	}
	return out
}

func ackItems(items []ackItem) []consume.AckItem {
	var out []consume.AckItem
	for _, it := range items {
		out = append(out, consume.AckItem{
			TxnID: []byte(it.Txn), Partition: it.PartID, Lease: it.Lease, Signal: it.Signal, DelayMS: -1,
			Error: "declined", // a cursor stores it if the message is retried
		})
	}
	return out
}
