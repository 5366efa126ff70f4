package engine

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/disk/objstore"
	"queend/internal/state"
	"queend/log"
)

// Engine owns the state, its lock and the log. Every change follows the same steps:
//
//	e.Locked(func() {
//		rec := e.Begin()
//		rec.Add(event) // decided by looking at e.State
//		lsn = e.Commit(rec)
//	})
//	return e.Await(ctx, lsn)
//
// Nothing reads the disk or the network under the lock (see Plan). Between Commit and Await,
// memory is ahead of the disk, and no response may be sent that depends on it.
type Engine struct {
	Config Config // with the defaults filled in; never changes
	Keys   *encryption.Keyring
	Log    Log // nil until the store has recovered the state

	Bucket  *objstore.Counter // Config.Objects.Store with counts of its calls, or nil
	Replica *Replica          // nil on a single node

	mu      sync.Mutex // the state lock; guards this block
	holder  TaskKind
	waits   lockWaits
	State   *state.State
	freezes map[state.QueueKey]*freeze

	Admission Admission
	Clock     Clock
	Disk      Disk
	Local     Local
	Memory    Memory
	Rates     Rates
	Sweeps    Sweeps
	Tasks     Tasks
	Wheel     Wheel

	Meters  *Meters
	Budget  cpuBudget
	share   lockShare
	shipped atomic.Uint64 // see Shipped
	stopped chan struct{} // closed when the log is about to close
}

// New returns an engine with an empty state and no log.
func New(cfg Config) (*Engine, error) {
	cfg.fill()
	keys, err := encryption.NewKeyring(cfg.EncryptionKey, cfg.OldEncryptionKeys, cfg.EncryptionRequired, cfg.IV, cfg.Log)
	if err != nil {
		return nil, err
	}
	e := &Engine{Config: cfg, Keys: keys, State: state.New(), stopped: make(chan struct{})}
	e.Admission = Admission{engine: e, budget: cfg.AdmitBytes, over: e.Admission.TailOver}
	e.Admission.lag.allowed = cfg.TailBytes / 2
	e.Clock = Clock{engine: e, state: e.State}
	e.Disk = Disk{engine: e}
	e.Local = Local{engine: e}
	e.Memory = Memory{engine: e, state: e.State, Signal: make(chan struct{}, 1), promised: map[trackerKey]promise{}}
	e.Rates = Rates{engine: e}
	e.Sweeps = Sweeps{engine: e, byOwner: map[any]*sweep{}}
	e.Tasks = Tasks{engine: e, bucket: cfg.Objects.Store != nil}
	e.Tasks.Context, e.Tasks.cancel = context.WithCancel(context.Background())
	e.Wheel = Wheel{engine: e, Signal: make(chan struct{}, 1)}
	e.Meters = MetersOf(&cfg)
	e.share.sleep = e.Sleep
	e.Budget.cpus = max(min(runtime.GOMAXPROCS(0), runtime.NumCPU())/2, 1)
	if cfg.Objects.Store != nil {
		e.Bucket = &objstore.Counter{Store: cfg.Objects.Store}
	}
	return e, nil
}

// Begin starts a record with the current time. Timestamps rise by at least a microsecond
// from record to record, so the timestamp of a message identifies its record.
func (e *Engine) Begin() *state.Record { return state.NewRecord(e.NextTimestamp()) }

// NextTimestamp returns the timestamp for a record that begins now.
func (e *Engine) NextTimestamp() int64 { return max(e.Now(), e.State.LastTimestamp+1) }

// Commit appends a record to the log and applies it. It applies the encoded bytes, so that the
// live state and a replayed one cannot differ. The caller holds the lock, and responds only after
// Await. An empty record changes nothing, and returns the last LSN.
func (e *Engine) Commit(rec *state.Record) queend.LSN {
	if rec.BeforeCommit != nil {
		rec.BeforeCommit()
	}
	if rec.Empty() {
		return e.Log.Last()
	}
	if e.State.EndsSince == 0 && e.IsUpgraded() {
		rec.Add(&state.EndsRecorded{Since: rec.Timestamp})
	}
	rec.AddTotals()
	return e.append(rec)
}

func (e *Engine) append(rec *state.Record) queend.LSN {
	if e.Following() {
		panic("broker: a follower has made a replicated record")
	}
	if rec.NeedsUpgrade && !e.IsUpgraded() { // older members would stop at this record
		panic("broker: a record needs a data format that the cluster version does not allow")
	}
	lsn, before := e.Log.Append(rec.Encoder.Buf), e.State.LastTimestamp
	e.State.ApplyRecord(rec.Encoder.Buf)
	e.notePeriod(before)
	e.Memory.noteGrowth(rec.Encoder.Buf)
	if e.State.IndexPending() {
		e.Wheel.wake()
	}
	return lsn
}

// Plan is the loop of every request that may need the disk. It calls step under the state
// lock until step is done, and in between calls load without the lock.
//
// A step that needs something which is not in memory must change nothing, note what it
// needs, and return false. load reads that and keeps it, so each round gets further.
func (e *Engine) Plan(step func() (done bool), load func() error) error {
	return e.PlanFor(Request, step, load)
}

// PlanFor is Plan for a background job.
func (e *Engine) PlanFor(kind TaskKind, step func() (done bool), load func() error) error {
	for {
		var done bool
		e.LockedFor(kind, func() { done = step() })
		if done {
			return nil
		}
		if err := load(); err != nil {
			return err
		}
	}
}

// Await returns when every record through lsn is durable, or ErrDeadline when ctx ends. A cluster
// member also confirms that it still leads, because its state could otherwise be stale (CL14).
// Within a commit batch it leaves the wait to that (see InBatch).
func (e *Engine) Await(ctx context.Context, lsn queend.LSN) (err error) {
	if MayWait(ctx) != nil {
		return nil
	}
	if e.Replica != nil {
		err = e.Replica.Log.Confirm(ctx, lsn)
	} else {
		err = e.Log.Wait(ctx, lsn)
	}
	if err != nil && ctx.Err() != nil {
		return ErrDeadline
	}
	return err
}

// AwaitAll is Await for the last record. A request that only reads calls it before it responds,
// because it may have seen changes that are not durable yet.
func (e *Engine) AwaitAll(ctx context.Context) error { return e.Await(ctx, e.Log.Last()) }

// MaxAtomicRecord bounds the record of a transaction or an import, a little below the log's limit.
const MaxAtomicRecord = log.MaxRecord - 1<<20
