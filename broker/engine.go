package broker

import (
	"context"
	"fmt"

	"queend"
)

// locked runs fn under the state lock. A panic inside leaves memory in doubt:
// it is reported as a failure, which ends the process, before it goes on.
func (b *Broker) locked(fn func()) {
	b.mu.Lock()
	sound := false
	defer func() {
		if !sound {
			b.cfg.OnFail(fmt.Errorf("broker: panic while the state was locked"))
		}
		b.mu.Unlock()
	}()
	fn()
	sound = true
}

// begin starts a record with the current time. Timestamps rise by at least a microsecond
// from record to record, so the timestamp of a message identifies its record.
func (b *Broker) begin() *record { return newRecord(max(b.now(), b.state.lastTimestamp+1)) }

// commit appends the record to the log and applies it, by decoding what was
// encoded: live and replayed state come from the same bytes. The caller holds
// the lock and answers only after await(lsn). An empty bundle changes nothing.
func (b *Broker) commit(rec *record) queend.LSN {
	if rec.empty() {
		return b.log.Last()
	}
	if rec.totals != (totals{}) {
		rec.add(&counted{rec.totals})
	}
	lsn := b.log.Append(rec.encoder.buf)
	b.state.applyRecord(rec.encoder.buf)
	if b.state.indexPending() {
		b.wakeTimerLoop()
	}
	return lsn
}

// commitLocal is commit for a record that describes only the segment files of this node.
// A single node keeps such records in the same log as all others. They have their own
// entry point because they must never reach another node.
func (b *Broker) commitLocal(rec *record) queend.LSN { return b.commit(rec) }

// plan is the loop of every request that may need the disk. It calls step under the state
// lock until step is done, and in between calls load without the lock.
//
// A step that needs something which is not in memory must change nothing, note what it
// needs, and return false. load reads that and keeps it, so each round gets further.
func (b *Broker) plan(step func() (done bool), load func() error) error {
	for {
		var done bool
		b.locked(func() { done = step() })
		if done {
			return nil
		}
		if err := load(); err != nil {
			return err
		}
	}
}

// unlocked releases the state lock, which the caller holds, while fn runs.
func (b *Broker) unlocked(fn func()) {
	b.mu.Unlock()
	defer b.mu.Lock()
	fn()
}

// await returns when everything up to lsn is durable. An answer that wrote
// nothing waits for the last record appended when it looked: it may rest on
// an event that is not durable yet.
func (b *Broker) await(ctx context.Context, lsn queend.LSN) error {
	if err := b.log.Wait(ctx, lsn); err != nil {
		if ctx.Err() != nil {
			return ErrDeadline
		}
		return err
	}
	return nil
}

// awaitAll waits until everything an answer read so far is durable.
func (b *Broker) awaitAll(ctx context.Context) error { return b.await(ctx, b.log.Last()) }
