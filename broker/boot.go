package broker

import (
	"cmp"
	"context"
	"time"

	"queend"
)

// Open opens a data directory and makes it if there is none: the newest
// checkpoint that is whole, the log after it, and a check that nothing which
// was acknowledged is missing. The broker runs until Close.
//
// Errors wrap ErrLocked, ErrFormat, ErrDamaged, ErrEncryptionKey or what the system said.
// After an error nothing in the directory has changed but for the lock.
func Open(cfg Config) (*Broker, error) {
	began := cfg.Now()
	b, err := newBroker(cfg)
	if err != nil {
		return nil, err
	}
	if err := b.store.recoverState(b.checkKeys); err != nil {
		if b.engine.log != nil {
			_ = b.engine.log.Close() //nolint:errcheck // the first error is the cause
		}
		b.store.closeStorage()
		return nil, err
	}
	b.restore()
	if !cfg.Manual {
		b.startBackground()
	}
	b.telemetry.bootTime = cfg.Now() - began
	return b, nil
}

func (b *Broker) checkKeys() error { return checkStoredKeys(b.engine, b.store, b.spool) }

// restore derives everything that is not logged from the recovered state. From here on
// the observers keep it up to date.
func (b *Broker) restore() {
	b.engine.startWheel()
	b.store.deriveStorage()
	b.delivery.restoreDelivery()
	for p := range b.engine.state.partitions.all() {
		b.retention.watchRetention(p)
	}
	b.engine.state.observer = observers{b}
	b.engine.checkDisk()
	b.spool.recover(b.engine.state.spoolPosition, func(err error) { b.engine.report(jobSpool, err) })
	b.telemetry.initTraces()
	b.telemetry.initHistory()
}

// startBackground starts the goroutines that do what Tick, Maintain and DrainSpool do.
func (b *Broker) startBackground() {
	b.engine.startTimers()
	b.store.startStorage()
	b.engine.every(time.Second, b.spool.signal, b.DrainSpool)
	b.engine.every(time.Duration(b.engine.cfg.RetentionMS)*time.Millisecond, nil, func() error {
		b.retention.retain()
		return nil
	})
	b.engine.every(time.Duration(b.engine.cfg.HistoryFlushMS)*time.Millisecond, nil, func() error {
		b.telemetry.maintainHistory()
		return nil
	})
}

// Close ends the broker: parked pops are answered, the tail is flushed, a
// checkpoint is made unless ctx is over, and the log is closed with a mark
// that says so. Calls after it fail. It returns the failure of the log, if
// there was one.
func (b *Broker) Close(ctx context.Context) error {
	b.StopWaiting()
	b.engine.stopBackground()
	if err := b.spool.rotate(); err != nil {
		b.engine.report(jobSpool, err)
	}
	if ctx.Err() == nil {
		b.telemetry.saveHistory(true)
		if err := b.store.checkpointNow(false, true); err != nil {
			b.engine.cfg.Log.Error("no checkpoint at the end", "error", err)
		}
	}
	defer b.store.closeStorage()
	return b.engine.closeLog()
}

// Maintain does one round of all background work that is due now. The broker
// does it by itself unless it was opened with Manual.
func (b *Broker) Maintain() error {
	b.engine.checkDisk()
	err := b.store.flushIfDue()
	b.retention.retain()
	err = cmp.Or(err, b.store.mergeIfDue(), b.store.checkpointIfDue(b.engine.cfg.Now()))
	b.store.sweepFiles()
	b.telemetry.maintainHistory()
	return err
}

// StopWaiting ends every long poll, and keeps new ones from waiting. Call it before Close.
func (b *Broker) StopWaiting() { b.delivery.StopWaiting() }

// Tick fires the timers that are due, and returns the time of the next one. The broker calls
// it by itself unless Config.Manual is set.
func (b *Broker) Tick() (next int64) { return b.engine.Tick() }

// NewID returns a new UUIDv7.
func (b *Broker) NewID() (id queend.ID) { return b.engine.NewID() }
