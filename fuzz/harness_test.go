package fuzz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/log"
	"queend/test/faultystore"
	"queend/test/shortcut"
)

// setup is the configuration of one sequence.
type setup struct {
	settings
	Seed            uint64 // of the broker's ids
	TailBytes       int64
	SegmentBytes    int64
	DedupCacheBytes int64
	CheckpointBytes int64
	SealAgeSeconds  int64
	Keyed           bool // the sequence has rows, locks, timers, riders and stream cycles too
	Windows         bool // most of its commands are those of two stream runners
	Steps           bool // the system clock is set now and then
	PoolNames       bool // partitions have the names of pools, and pops limit what each gives
	Flow            bool // groups have flow policies
	Priorities      bool // messages have priorities and lifetimes
	Individual      bool // most queues have individual acks
	Filters         bool // most named groups have a filter
	Jobs            bool // there are commands about single jobs, and all jobs are looked up after each command
	Bucket          bool // the broker has a continuous backup, which is restored in the end
	Offloads        bool // with Bucket: each round of background work offloads all flushed messages
	Erases          bool // partitions are erased now and then
	Packs           bool // every eligible partition is packed at once
}

// harness runs commands against a broker and the model and compares them.
type harness struct {
	setup
	base    string // directory for data directories
	replays bool   // the sequence is a recorded one, so that no check may depend on the number of a command
	used    int    // data directories used so far
	opened  uint64 // how often a broker was opened
	wall    atomic.Int64
	wrongBy atomic.Int64 // of the system clock, if the sequence has Steps
	setBack int64        // the sum of all setBackOps
	failed  atomic.Value // error of the log

	b       *broker.Broker
	bucket  *faultystore.Store
	objects int             // see verifyOffloaded
	ctx     context.Context // of the current command; canceled if it hangs
	m       *model
	parked  []*parkedPop
	answers chan *parkedPop
	arrived []*parkedPop     // answered, not yet compared
	visited []groupPartition // whose heads are followed once all responses are compared
	last    *popped          // the last pop that claimed

	erasures []*mErasure // that are not done, in order
}

// popped is a pop whose claim can be undone.
type popped struct {
	res    *consume.PopResult
	claims []claimed
}

// startTime is the first instant of every sequence: 2026-01-01.
const startTime = 1767225600 * second

func newHarness(base string, s setup) (*harness, error) {
	h := &harness{setup: s, base: base, bucket: faultystore.New(), answers: make(chan *parkedPop, 64)}
	h.m = newModel(startTime, s.settings)
	h.wall.Store(startTime)
	return h, h.open()
}

func (h *harness) dir() string { return filepath.Join(h.base, fmt.Sprint(h.used)) }

func (h *harness) open() error {
	h.opened++
	c := engine.Config{
		Dir: h.dir(), Now: h.wall.Load, Manual: true, Sync: log.SyncNever,
		Rand:        rand.New(rand.NewPCG(h.Seed, h.opened)),
		WindowBatch: h.WindowBatch, QuietWindow: h.Quiet, TxnWindowSeconds: h.TxnWindow, PopMaxBytes: h.PopMaxBytes,
		TailBytes: h.TailBytes, SegmentBytes: h.SegmentBytes, DedupCacheBytes: h.DedupCacheBytes,
		CheckpointBytes: h.CheckpointBytes, SealAgeSeconds: h.SealAgeSeconds,
		CleanupDays: h.CleanupDays, CleanupOff: h.CleanupDays == 0,
		StatDisk: func(string) (uint64, uint64, error) { return 1 << 30, 100 << 30, nil },
		OnFail:   func(err error) { h.failed.Store(fmt.Errorf("the broker failed: %w", err)) },
	}
	if h.Steps {
		lead := h.wrongBy.Load() // a process starts its monotonic clock at the wall time
		c.Now, c.Wall = func() int64 { return h.wall.Load() + lead }, func() int64 { return h.wall.Load() + h.wrongBy.Load() }
		c.BootID, c.BootedAt = "boot", lead
	}
	if h.Bucket {
		c.Objects.Store, c.Objects.URL, c.Objects.BackupSeconds = h.bucket, "s3://fuzz", 1
		c.Objects.CacheBytes = 1 << 30 // see verifyOffloaded
	}
	if h.Encrypts {
		c.EncryptionKey = make([]byte, 32)
	}
	b, err := broker.Open(c)
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	h.b = b
	h.b.Offloader.Eager = h.Offloads
	h.b.Engine.State.PackEagerly = h.Packs
	h.m.forgetLosses()
	h.m.forgetRunners()
	h.m.recallDeliveries()
	h.m.emptyBuckets()
	return nil
}

// do runs one command, lets waiting pops respond, and compares all readable state.
func (h *harness) do(o op) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	h.m.command++
	var done context.CancelFunc
	h.ctx, done = context.WithTimeout(context.Background(), patience)
	defer done()
	if h.isBeyondTheModel() || h.limitsAreUnsure(o) {
		return nil
	}
	if err := o.run(h); err != nil || h.isBeyondTheModel() {
		return err
	}
	if h.m.dropOverflow() {
		if err := (maintainOp{}).run(h); err != nil { // the broker may have left some of it for later
			return err
		}
	}
	if h.ctx.Err() != nil {
		return errors.New("the command did not end")
	}
	if err := h.settle(); err != nil {
		return err
	}
	if err := h.followVisited(); err != nil {
		return err
	}
	if err := cmp.Or(h.verify(), h.verifyOffloaded(o)); err != nil {
		return err
	}
	if failed := h.failed.Load(); failed != nil {
		return failed.(error)
	}
	return nil
}

// close ends the sequence and frees everything.
func (h *harness) close() error {
	if h.b == nil {
		return nil
	}
	err := h.hangUpAll()
	if cerr := h.b.Close(context.Background()); err == nil {
		err = cerr
	}
	h.b = nil
	return err
}

// advance moves the clock forward. The broker's clock continues from its last value, however
// far the wall clock was set back.
func (h *harness) advance(d int64) {
	h.wall.Add(d)
	h.m.now += d
	h.b.Tick()
}

// restartOp closes and reopens the broker, or simulates a crash by opening a copy of its live
// directory. Back sets the wall clock back meanwhile.
type restartOp struct {
	Crash bool
	Back  int64
}

func (o restartOp) run(h *harness) error {
	for _, p := range h.parked {
		if p.filling(h.m) {
			return nil // its claim would race with the end
		}
	}
	// The next broker starts its clock from the newest stored timestamp.
	if err := (pushOp{Items: []pushItem{{Queue: "scratch"}}}).run(h); err != nil {
		return err
	}
	if err := h.hangUpAll(); err != nil {
		return err
	}
	h.last = nil
	return h.reopen(o)
}

// reopen is the part of a restart that needs no model.
func (h *harness) reopen(o restartOp) error {
	if o.Crash {
		from := h.dir()
		h.used++
		if err := copyLive(h.dir(), from); err != nil {
			return err
		}
	}
	over, cancel := context.WithCancel(context.Background())
	if o.Crash {
		cancel()
	}
	defer cancel()
	err := h.b.Close(over)
	h.b = nil // a second close would panic, and hide an error here or in open
	if err != nil {
		return fmt.Errorf("close: %w", err)
	}
	h.wall.Add(-o.Back)
	return h.open()
}

// copyLive copies the directory of an idle broker. Its log may still be preparing the next file, and renames
// that when it is done, so a copy that misses a file begins again.
func copyLive(to, from string) (err error) {
	for range 10 {
		if err = os.CopyFS(to, os.DirFS(from)); !errors.Is(err, os.ErrNotExist) {
			break
		}
		if err := os.RemoveAll(to); err != nil {
			return err
		}
	}
	return err
}

// advanceOp advances the clock by MS plus a millisecond, so that no deadline coincides with another
// event.
type advanceOp struct{ MS int64 }

func (o advanceOp) run(h *harness) error {
	h.advance(o.MS*millisecond + millisecond)
	return nil
}

// setBackOp sets the wall clock back while the broker runs: no time passes.
type setBackOp struct{ By int64 }

func (o setBackOp) run(h *harness) error {
	h.wall.Add(-o.By)
	h.setBack += o.By
	h.b.Tick()
	return nil
}

// maintainOp does a round of background work.
type maintainOp struct{}

func (o maintainOp) run(h *harness) error {
	defer h.followColdRuns() // a round offloads after its retention
	if err := h.maintain(); err != nil {
		return fmt.Errorf("maintain: %w", err)
	}
	if err := cmp.Or(h.followErasures(), h.followSweep()); err != nil {
		return err
	}
	h.m.retain()
	for _, q := range h.m.queues {
		if err := h.followExpiry(q); err != nil {
			return err
		}
		var candidates []*mPart
		for _, p := range q.order {
			if h.m.mayGo(p) {
				candidates = append(candidates, p)
			}
		}
		if len(candidates) == 0 {
			continue
		}
		d, err := shortcut.QueueDetail(h.ctx, h.b.Query, state.DefaultTenant, q.name)
		if err != nil {
			return err
		}
		for _, p := range candidates {
			if !listed(d, p.name) {
				h.m.dropPart(p)
			}
		}
	}
	return nil
}

func listed(d *inspect.QueueDetail, name string) bool {
	for i := range d.Partitions {
		if d.Partitions[i].Name == name {
			return true
		}
	}
	return false
}

// refusal returns the code of a rejection, or "" if err is not one.
func refusal(err error) engine.ErrorCode {
	var r *engine.Refusal
	if errors.As(err, &r) {
		return r.Code
	}
	return ""
}
