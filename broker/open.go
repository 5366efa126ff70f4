package broker

import (
	"cmp"
	"context"
	"time"

	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/state"
)

// Config holds the settings of a broker. Dir and Now are required.
type Config = engine.Config

// Rate limits the calls of a tenant.
type Rate = engine.Rate

// Open opens or creates a data directory. It loads the newest complete checkpoint, replays the
// log, and checks that no acknowledged data is missing. The broker runs until Close.
//
// Errors wrap ErrLocked, ErrFormat, ErrMember, ErrDamaged, ErrEncryptionKey or a system error. After an
// error, only the lock file may have changed.
func Open(cfg Config) (*Broker, error) { return open(cfg, nil) }

// open opens the directory of a single node, or with replica that of a cluster member.
func open(cfg Config, replica *engine.Replica) (*Broker, error) {
	began := cfg.Now()
	b, err := newBroker(cfg, replica)
	if err != nil {
		return nil, err
	}
	if err := b.store.Recover(b.checkSettings); err != nil {
		if b.engine.Log != nil {
			_ = b.engine.CloseLog() //nolint:errcheck // the first error is the cause
		}
		b.store.Close()
		return nil, err
	}
	if replica == nil {
		b.store.StartClock()
	}
	b.restore()
	if replica == nil {
		b.startPlanning()
	}
	if !cfg.Manual {
		b.startBackground()
	}
	b.telemetry.BootTime = cfg.Now() - began
	return b, nil
}

// checkSettings checks that the broker has the keys and the bucket that its data needs.
func (b *Broker) checkSettings() error {
	return cmp.Or(b.keys.Check(), b.shipper.CheckStart())
}

// restore rebuilds the derived data from the recovered state. The observers then maintain it.
func (b *Broker) restore() {
	b.engine.StartWheel()
	b.store.Restore()
	b.delivery.Restore()
	b.capacity.Restore()
	b.spread.Restore()
	b.timers.Restore()
	for p := range b.engine.State.Partitions.All() {
		b.retention.Watch(p)
	}
	b.engine.State.Observer = observers{b}
	b.engine.CheckDisk()
	b.spool.Recover(b.engine.State.SpoolPosition, func(err error) { b.engine.Report(engine.JobSpool, err) })
}

// startPlanning does the steps of a start that may write records. A follower does them when it leads.
func (b *Broker) startPlanning() {
	b.engine.NoteClockStep()
	b.streams.Start()
	ephemeralOf(b).Load()
	b.telemetry.InitTraces()
	b.telemetry.InitHistory()
	b.shipper.Lead()
	b.admin.WarnOfHold()
}

// startBackground starts the goroutines that do what Tick, Maintain and DrainSpool do.
func (b *Broker) startBackground() {
	b.engine.StartTimers()
	b.store.Start()
	b.shipper.Start()
	b.offloader.Start()
	ephemeralOf(b).Start()
	b.engine.Every(time.Second, b.spool.Signal, b.DrainSpool)
	b.engine.Every(time.Second, nil, b.engine.FollowClock)
	b.engine.Every(time.Second, nil, b.keys.FinishIfDue)
	b.engine.Every(time.Second, b.timers.Signal, b.timers.Fire)
	b.engine.Every(time.Second, nil, b.timers.Compact)
	b.engine.Every(time.Second, b.redrives.Signal, b.redrives.Run)
	b.engine.Every(time.Second, nil, func() error {
		b.sweep()
		b.losses.Log(false)
		return nil
	})
	b.engine.Every(time.Minute, b.capacity.Signal, b.capacity.Run)
	b.engine.Every(time.Second, nil, b.capacity.Expire)
	b.engine.Every(time.Duration(b.engine.Config.RetentionMS)*time.Millisecond, nil, func() error {
		b.retention.Run()
		return nil
	})
	b.engine.Every(time.Duration(b.engine.Config.HistoryFlushMS)*time.Millisecond, nil, func() error {
		b.maintainHistory()
		return nil
	})
	b.engine.Every(time.Hour, b.inspect.Signal, func() error {
		b.inspect.RefreshGauges()
		return nil
	})
}

// stopBackground ends those goroutines, and all waits for the bucket.
func (b *Broker) stopBackground() {
	b.shipper.Stop()
	b.offloader.Stop()
	b.keys.Stop()
	b.store.StopFetching()
	b.engine.StopBackground()
}

// Close ends the long polls, ships the log, flushes and writes a checkpoint unless ctx is done, and marks the log
// as cleanly closed. It returns the log's failure, if any. Later calls fail.
func (b *Broker) Close(ctx context.Context) error {
	b.StopWaiting()
	b.stopBackground()
	b.losses.Log(true)
	if err := b.spool.Rotate(); err != nil {
		b.engine.Report(engine.JobSpool, err)
	}
	if ctx.Err() == nil {
		b.engine.NoteClockStep()
		b.telemetry.SaveHistory(true)
		b.shipper.Finish(ctx)
		if err := b.store.CheckpointNow(false, true); err != nil {
			b.engine.Config.Log.Error("no checkpoint at the end", "error", err)
		}
	}
	return b.store.Shutdown()
}

// Maintain does one round of the background work that is due. The broker does this by itself
// unless Config.Manual is set.
func (b *Broker) Maintain() error {
	b.engine.CheckDisk()
	err := cmp.Or(b.engine.FollowClock(), b.timers.Fire(), b.timers.Compact(), b.redrives.Run())
	err = cmp.Or(err, b.capacity.Run(), b.store.FlushIfDue())
	b.sweep()
	b.retention.Run()
	err = cmp.Or(err, b.capacity.Expire())
	b.losses.Log(false)
	err = cmp.Or(err, b.store.MergeIfDue(), b.store.IndexIfDue(), b.store.CheckpointIfDue(b.engine.Config.Now()))
	b.store.DeleteRetiredFiles()
	b.inspect.RefreshGauges()
	b.maintainHistory()
	return cmp.Or(err, b.shipper.ShipIfDue(), b.shipper.BaseIfDue(), b.offloader.CheckIfDue(), b.offloader.RunIfDue())
}

func (b *Broker) sweep() {
	b.rows.Sweep()
	b.streams.Sweep()
	b.admin.ForgetEndedPauses()
	b.producer.DropExpiredKeys()
}

func (b *Broker) maintainHistory() {
	if b.engine.Plans() {
		b.inspect.SampleBacklogs()
		b.telemetry.MaintainHistory()
	}
}

// StopWaiting ends every long poll, and keeps new ones from waiting. Call it before Close.
func (b *Broker) StopWaiting() {
	b.delivery.StopWaiting()
	ephemeralOf(b).StopWaiting()
}

// Tick advances the timing wheel, which ends leases and delays, and returns when it is next due. The
// broker calls it by itself unless Config.Manual is set.
func (b *Broker) Tick() (next int64) {
	next = b.engine.Tick()
	if due := ephemeralOf(b).Tick(); due != state.Never {
		next = min(next, due+b.engine.ClockLead())
	}
	return next
}

// NewID returns a new UUIDv7.
func (b *Broker) NewID() (id queend.ID) { return b.engine.NewID() }
