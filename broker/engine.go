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

// begin starts a record stamped now. Stamps rise by at least a microsecond,
// so a stamp tells which record a message came with.
func (b *Broker) begin() *record {
	rec := &record{timestamp: max(b.now(), b.state.lastTimestamp+1)}
	rec.encoder.fixed64(uint64(rec.timestamp))
	return rec
}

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
	b.applyRecord(rec.encoder.buf)
	return lsn
}

// await returns when everything up to lsn is durable. An answer that wrote
// nothing waits for the last record appended when it looked: it may rest on
// an event that is not durable yet.
func (b *Broker) await(ctx context.Context, lsn queend.LSN) error {
	if err := b.log.Wait(ctx, lsn); err != nil {
		if ctx.Err() != nil {
			return refuse(CodeTimeout, "deadline passed; the write may have happened")
		}
		return err
	}
	return nil
}

// awaitAll waits until everything an answer read so far is durable.
func (b *Broker) awaitAll(ctx context.Context) error { return b.await(ctx, b.log.Last()) }
