package broker

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"queend/sched"
)

// Open opens a data directory and makes it if there is none: the newest
// checkpoint that is whole, the log after it, and a check that nothing which
// was acknowledged is missing. The broker runs until Close.
//
// Errors wrap ErrLocked, ErrFormat, ErrDamaged, ErrEncryptionKey or what the system said.
// After an error nothing in the directory has changed but for the lock.
func Open(cfg Config) (*Broker, error) {
	cfg.fill()
	if err := cfg.checkOldKeys(); err != nil {
		return nil, err
	}
	began := cfg.Now()
	dir, err := openDataDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	b := &Broker{
		cfg: cfg, state: newState(), timerSignal: make(chan struct{}, 1), quit: make(chan struct{}),
	}
	b.storage.init(b, dir)
	b.spool.dir = cmp.Or(cfg.SpoolDir, filepath.Join(cfg.Dir, "spool"))
	if err := b.boot(); err != nil {
		if b.log != nil {
			_ = b.log.Close() // the first error is the one that counts
		}
		b.storage.files.close()
		dir.close()
		return nil, err
	}
	b.start()
	b.bootTime = cfg.Now() - began
	return b, nil
}

// start makes the broker live.
func (b *Broker) start() {
	now := b.now()
	b.wheel = sched.New(now)
	b.storage.checkpoints.cutAt = b.cfg.Now()
	b.storage.made.cutAt.Store(b.storage.checkpoints.cutAt)
	b.deriveStorage()
	b.live = true
	b.checkDisk()
	b.rebuild()
	b.initSpool()
	b.initTraces()
	b.initHistory()
	if b.cfg.Manual {
		return
	}
	b.done.Add(2)
	go b.timerLoop()
	go b.loop(time.Second, b.spool.signal, b.DrainSpool)
	b.startStorage()
}

// checkWhole refuses a state that the files do not hold or the keys do not
// decrypt, before anything is changed on disk.
func (b *Broker) checkWhole() error {
	if err := b.checkHoles(); err != nil {
		return err
	}
	if err := b.checkFiles(); err != nil {
		return err
	}
	return b.checkKeys()
}

// Close ends the broker: parked pops are answered, the tail is flushed, a
// checkpoint is made unless ctx is over, and the log is closed with a mark
// that says so. Calls after it fail. It returns the failure of the log, if
// there was one.
func (b *Broker) Close(ctx context.Context) error {
	b.StopWaiting()
	close(b.quit)
	b.done.Wait()
	if err := b.spool.rotate(); err != nil {
		b.report(jobSpool, err)
	}
	if ctx.Err() == nil {
		b.saveHistory(true)
		b.storage.checkpointing.Lock()
		if err := b.checkpoint(false, true); err != nil {
			b.cfg.Log.Error("no checkpoint at the end", "error", err)
		}
		b.storage.checkpointing.Unlock()
	}
	close(b.storage.stopped)
	err := b.log.Close()
	b.storage.files.close()
	b.storage.dir.close()
	return err
}

// Maintain does one round of all background work that is due now. The broker
// does it by itself unless it was opened with Manual.
func (b *Broker) Maintain() error {
	b.checkDisk()
	err := b.flushIfDue()
	b.retain()
	if merr := b.mergeIfDue(); err == nil {
		err = merr
	}
	if cerr := b.checkpointIfDue(b.cfg.Now()); err == nil {
		err = cerr
	}
	b.sweepFiles()
	b.maintainHistory()
	return err
}
