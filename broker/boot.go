package broker

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"queend"
	"queend/dedup"
	"queend/log"
	"queend/segment"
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
	if err := b.recoverState(b.checkKeys); err != nil {
		if b.log != nil {
			_ = b.log.Close() //nolint:errcheck // the first error is the cause
		}
		b.closeStorage()
		return nil, err
	}
	b.restore()
	if !cfg.Manual {
		b.startBackground()
	}
	b.bootTime = cfg.Now() - began
	return b, nil
}

func newBroker(cfg Config) (*Broker, error) {
	cfg.fill()
	keys, err := newKeyring(cfg.EncryptionKey, cfg.OldEncryptionKeys, cfg.EncryptionRequired, cfg.IV, cfg.Log)
	if err != nil {
		return nil, err
	}
	dir, err := openDataDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	b := &Broker{cfg: cfg, keys: keys, state: newState(), timerSignal: make(chan struct{}, 1), quit: make(chan struct{}), stopped: make(chan struct{})}
	b.sweeps.byOwner = map[any]*sweep{}
	b.admission.budget, b.admission.over = b.cfg.AdmitBytes, b.tailOver
	b.spool = newSpool(cmp.Or(cfg.SpoolDir, filepath.Join(cfg.Dir, "spool")), cfg.Sync != log.SyncNever, cfg.Log)
	s := &b.storage
	s.dir, s.files, s.ids, s.wake = dir, newSegmentFiles(dir), newIDCache(b.cfg.DedupCacheBytes), make(chan struct{}, 1)
	s.walkStep, s.installStep = walkStep, installStep
	if s.wait, s.yield = b.wait, yieldThread; b.cfg.Manual {
		s.wait, s.yield = func(int64) {}, func() {}
	}
	b.batches = dedup.NewCache[cursorKey, *batchIDs](batchIDBytes)
	b.bookmarks = dedup.NewCache[cursorKey, *segment.Bookmark](bookmarkBytes)
	b.retention.groups, b.retention.deadLetters = map[*queue]bool{}, map[*queue]bool{}
	b.retention.expiryTimer, b.retention.cleanupTimer = b.registerTimer(b.onRetentionTimer), b.registerTimer(b.onRetentionTimer)
	b.delivery = delivery{leases: map[queend.ID][]groupPartition{}, waiters: map[uint64]*waiter{}}
	b.delivery.readinessTimer = b.registerTimer(b.onReadinessTimer)
	b.delivery.deadlineTimer, b.delivery.wakeTimer = b.registerTimer(b.onWaiterTimer), b.registerTimer(b.onWaiterTimer)
	return b, nil
}

// restore derives everything that is not logged from the recovered state. From here on
// the observers keep it up to date.
func (b *Broker) restore() {
	b.startWheel()
	b.deriveStorage()
	b.restoreDelivery()
	for p := range b.state.partitions.all() {
		b.watchRetention(p)
	}
	b.state.observer = observers{b}
	b.checkDisk()
	b.spool.recover(b.state.spoolPosition, func(err error) { b.report(jobSpool, err) })
	b.initTraces()
	b.initHistory()
}

// startBackground starts the goroutines that do what Tick, Maintain and DrainSpool do.
func (b *Broker) startBackground() {
	b.startTimers()
	b.startStorage()
	b.every(time.Second, b.spool.signal, b.DrainSpool)
	b.every(time.Duration(b.cfg.RetentionMS)*time.Millisecond, nil, func() error {
		b.retain()
		return nil
	})
	b.every(time.Duration(b.cfg.HistoryFlushMS)*time.Millisecond, nil, func() error {
		b.maintainHistory()
		return nil
	})
}

// Close ends the broker: parked pops are answered, the tail is flushed, a
// checkpoint is made unless ctx is over, and the log is closed with a mark
// that says so. Calls after it fail. It returns the failure of the log, if
// there was one.
func (b *Broker) Close(ctx context.Context) error {
	b.StopWaiting()
	b.stopBackground()
	if err := b.spool.rotate(); err != nil {
		b.report(jobSpool, err)
	}
	if ctx.Err() == nil {
		b.saveHistory(true)
		if err := b.finalCheckpoint(); err != nil {
			b.cfg.Log.Error("no checkpoint at the end", "error", err)
		}
	}
	defer b.closeStorage()
	return b.closeLog()
}

// Maintain does one round of all background work that is due now. The broker
// does it by itself unless it was opened with Manual.
func (b *Broker) Maintain() error {
	b.checkDisk()
	err := b.flushIfDue()
	b.retain()
	err = cmp.Or(err, b.mergeIfDue(), b.checkpointIfDue(b.cfg.Now()))
	b.sweepFiles()
	b.maintainHistory()
	return err
}
