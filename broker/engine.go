package broker

import (
	"context"
	"fmt"
	"sync"

	"queend/log"
	"queend/sched"

	"queend"
)

// engine owns the state, its lock and the log. Every change follows the same steps:
//
//	e.locked(func() {
//		rec := e.begin()
//		rec.add(event) // decided by looking at e.state
//		lsn = e.commit(rec)
//	})
//	return e.await(ctx, lsn)
//
// Nothing reads the disk or the network under the lock (see plan). Between commit and
// await, memory is ahead of the disk, and no response may depend on it yet.
type engine struct {
	cfg  Config // with the defaults filled in; never changes
	keys *keyring
	log  *log.Log // nil until the store has recovered the state

	mu        sync.Mutex // the state lock; guards this block
	state     *state
	clock     timekeeper
	wheel     *sched.Wheel
	timers    []func(now int64, k sched.Key) // by kind, from 1
	nextTimer int64                          // the timer loop wakes at this time or earlier
	sweeps    sweeps

	jobs      jobTable
	disk      diskGate
	admission admission

	timerSignal chan struct{} // wakes the timer loop
	quit        chan struct{} // closed to end the background goroutines
	done        sync.WaitGroup
	stopped     chan struct{} // closed when the log is about to close
}

// newEngine returns an engine with an empty state and no log.
func newEngine(cfg Config) (*engine, error) {
	cfg.fill()
	keys, err := newKeyring(cfg.EncryptionKey, cfg.OldEncryptionKeys, cfg.EncryptionRequired, cfg.IV, cfg.Log)
	if err != nil {
		return nil, err
	}
	e := &engine{
		cfg: cfg, keys: keys, state: newState(), sweeps: sweeps{byOwner: map[any]*sweep{}},
		timerSignal: make(chan struct{}, 1), quit: make(chan struct{}), stopped: make(chan struct{}),
	}
	e.admission.budget, e.admission.over = cfg.AdmitBytes, e.tailOver
	return e, nil
}

// locked runs fn under the state lock. A panic inside leaves memory in doubt:
// it is reported as a failure, which ends the process, before it goes on.
func (e *engine) locked(fn func()) {
	e.mu.Lock()
	sound := false
	defer func() {
		if !sound {
			e.cfg.OnFail(fmt.Errorf("broker: panic while the state was locked"))
		}
		e.mu.Unlock()
	}()
	fn()
	sound = true
}

// begin starts a record with the current time. Timestamps rise by at least a microsecond
// from record to record, so the timestamp of a message identifies its record.
func (e *engine) begin() *record { return newRecord(max(e.now(), e.state.lastTimestamp+1)) }

// commit appends the record to the log and applies it, by decoding what was
// encoded: live and replayed state come from the same bytes. The caller holds
// the lock and answers only after await(lsn). An empty bundle changes nothing.
func (e *engine) commit(rec *record) queend.LSN {
	if rec.empty() {
		return e.log.Last()
	}
	if rec.totals != (totals{}) {
		rec.add(&counted{rec.totals})
	}
	lsn := e.log.Append(rec.encoder.buf)
	e.state.applyRecord(rec.encoder.buf)
	if e.state.indexPending() {
		e.wakeTimerLoop()
	}
	return lsn
}

// commitLocal is commit for a record that describes only the segment files of this node.
// A single node keeps such records in the same log as all others. They have their own
// entry point because they must never reach another node.
func (e *engine) commitLocal(rec *record) queend.LSN { return e.commit(rec) }

// plan is the loop of every request that may need the disk. It calls step under the state
// lock until step is done, and in between calls load without the lock.
//
// A step that needs something which is not in memory must change nothing, note what it
// needs, and return false. load reads that and keeps it, so each round gets further.
func (e *engine) plan(step func() (done bool), load func() error) error {
	for {
		var done bool
		e.locked(func() { done = step() })
		if done {
			return nil
		}
		if err := load(); err != nil {
			return err
		}
	}
}

// unlocked releases the state lock, which the caller holds, while fn runs.
func (e *engine) unlocked(fn func()) {
	e.mu.Unlock()
	defer e.mu.Lock()
	fn()
}

// await returns when everything up to lsn is durable. An answer that wrote
// nothing waits for the last record appended when it looked: it may rest on
// an event that is not durable yet.
func (e *engine) await(ctx context.Context, lsn queend.LSN) error {
	if err := e.log.Wait(ctx, lsn); err != nil {
		if ctx.Err() != nil {
			return ErrDeadline
		}
		return err
	}
	return nil
}

// awaitAll waits until everything an answer read so far is durable.
func (e *engine) awaitAll(ctx context.Context) error { return e.await(ctx, e.log.Last()) }

// maxAtomicRecord bounds the record of a transaction or an import, below what the log takes.
const maxAtomicRecord = log.MaxRecord - 1<<20
