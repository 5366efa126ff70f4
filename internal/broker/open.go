package broker

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Open opens or creates a data directory. It loads the newest complete checkpoint, replays the
// log, and checks that no acknowledged data is missing. The broker runs until Close.
//
// Errors wrap ErrLocked, ErrFormat, ErrMember, ErrDamaged, ErrEncryptionKey, ErrWrongBucket or a
// system error. After an error, only the lock file may have changed, and spool files of an
// earlier version may have moved into the log.
func Open(cfg engine.Config) (*Broker, error) { return open(cfg, nil) }

// open opens the directory of a single node, or with replica that of a cluster member.
func open(cfg engine.Config, replica *engine.Replica) (*Broker, error) {
	began := cfg.Now()
	b, err := newBroker(cfg, replica)
	if err != nil {
		return nil, err
	}
	if err := b.Store.Recover(b.checkSettings); err != nil {
		return nil, b.abandon(err)
	}
	if err := b.Store.RaiseFormat(); err != nil {
		return nil, b.abandon(err)
	}
	if replica == nil {
		b.Store.StartClock()
	}
	b.restore()
	if replica == nil {
		if !b.Store.Dir().IsNew() {
			b.Engine.State.SkipLostVersions(max(b.Engine.WallNow(), b.Engine.Now()))
		}
		b.Shipper.NoteDeparture()
		b.startPlanning()
		if err := b.migrateSpoolFiles(); err != nil {
			return nil, b.abandon(err)
		}
	}
	if !cfg.Manual {
		b.Timers.AddHashesNow()
		b.startBackground()
	}
	b.Telemetry.BootTime = cfg.Now() - began
	return b, nil
}

// abandon releases the directory of a broker that cannot start, and returns the cause.
func (b *Broker) abandon(cause error) error {
	if b.Engine.Log != nil {
		_ = b.Engine.CloseLog() //nolint:errcheck // the first error is the cause
	}
	b.Store.Close()
	return cause
}

// migrateSpoolFiles takes over the spool files of an earlier version, which the first check of the keys has not read.
func (b *Broker) migrateSpoolFiles() error {
	found, err := b.Producer.MigrateSpoolFiles()
	if err != nil || !found {
		return err
	}
	return b.keys.Check()
}

// MigrateSpoolFiles does that part of Open for a single node that is not to serve.
func MigrateSpoolFiles(cfg engine.Config) error {
	if found, err := produce.HasSpoolFiles(produce.SpoolDirs(cfg.Dir, cfg.SpoolDir)...); !found {
		return err
	}
	cfg.Manual = true
	b, err := Open(cfg)
	if err != nil {
		return err
	}
	return b.Store.Shutdown()
}

// checkSettings checks that the broker has the protections, the keys and the bucket that its data needs.
func (b *Broker) checkSettings() error {
	return cmp.Or(b.checkProtections(), b.keys.Check(), b.Shipper.CheckStart())
}

// restore rebuilds the derived data from the recovered state. The observers then maintain it.
func (b *Broker) restore() {
	b.Engine.Wheel.Start()
	b.Store.Restore()
	b.delivery.Restore()
	b.capacity.Restore()
	b.Timers.Restore()
	b.Engine.State.Observer = observers{b}
	b.Engine.Disk.Check()
	b.Store.Objects.TrimCache()
	b.checkMemory()
}

// startPlanning does the steps of a start that may write records. A follower does them when it leads.
func (b *Broker) startPlanning() {
	b.Engine.Clock.NoteStep(engine.TaskReplica)
	b.recordProtections()
	b.Admin.MigrateSpreadQueues()
	b.Streams.Start()
	EphemeralOf(b).Load()
	b.Telemetry.InitTraces()
	b.Telemetry.InitHistory()
	b.Shipper.Lead()
	b.Admin.WarnOfHold()
}

// Close ends the long polls, ships the log, flushes and writes a checkpoint, and marks the log as cleanly closed.
// It returns the log's failure, if any, and otherwise wraps ErrNotBackedUp if a restore from the bucket would lack
// something. With a ctx that is already done, it skips the shipping and the checkpoint. Later calls fail.
func (b *Broker) Close(ctx context.Context) error {
	skips := ctx.Err() != nil
	b.StopWaiting()
	b.Engine.Tasks.Stop()
	b.Losses.Log(true)
	if skips {
		return b.Store.Shutdown()
	}
	b.Engine.Clock.NoteStep(engine.Request)
	b.Telemetry.SaveHistory(true)
	unshipped := b.Shipper.Finish(ctx)
	if err := b.Store.Checkpointer.Run(false, true); err != nil {
		b.Engine.Config.Log.Error("no checkpoint at the end", "error", err)
	}
	return cmp.Or(b.Store.Shutdown(), unshipped)
}

// StopWaiting ends every long poll, and keeps new ones from waiting. Call it before Close.
func (b *Broker) StopWaiting() {
	b.delivery.StopWaiting()
	EphemeralOf(b).StopWaiting()
}

// Tick advances the timing wheel, which ends leases and delays, and returns when it is next due. The
// broker calls it by itself unless Config.Manual is set.
func (b *Broker) Tick() (next int64) {
	next = b.Engine.Wheel.Tick(engine.Request)
	if due := EphemeralOf(b).Tick(); due != state.Never {
		next = min(next, due+b.Engine.Clock.Lead())
	}
	return next
}

// CatchUp ends the leases and delays and fires the timers that are due. It is for a clock that has jumped forward,
// which the sleeping background jobs would not notice.
func (b *Broker) CatchUp() error {
	b.Tick()
	engine.Notify(b.Engine.Wheel.Signal)
	engine.Notify(EphemeralOf(b).Signal)
	b.Consumer.TimeOut()
	b.Jobs.EndRuns(engine.Request)
	return b.Timers.Fire()
}

// NewID returns a new UUIDv7.
func (b *Broker) NewID() (id queend.ID) { return b.Engine.NewID(engine.Request) }
