package broker

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/spool"
	"queend/internal/state"
)

// Config holds the settings of a broker. Dir and Now are required.
type Config = engine.Config

// Rate limits the calls of a tenant.
type Rate = engine.Rate

// Open opens or creates a data directory. It loads the newest complete checkpoint, replays the
// log, and checks that no acknowledged data is missing. The broker runs until Close.
//
// Errors wrap ErrLocked, ErrFormat, ErrMember, ErrDamaged, ErrEncryptionKey, ErrWrongBucket or a
// system error. After an error, only the lock file may have changed, and spool files of an
// earlier version may have moved into the log.
func Open(cfg Config) (*Broker, error) { return open(cfg, nil) }

// open opens the directory of a single node, or with replica that of a cluster member.
func open(cfg Config, replica *engine.Replica) (*Broker, error) {
	began := cfg.Now()
	b, err := newBroker(cfg, replica)
	if err != nil {
		return nil, err
	}
	if err := b.store.Recover(b.checkSettings); err != nil {
		return nil, b.abandon(err)
	}
	if replica == nil {
		b.store.StartClock()
	}
	b.restore()
	if replica == nil {
		if !b.store.Dir().IsNew() {
			b.engine.State.SkipLostVersions(max(b.engine.WallNow(), b.engine.Now()))
		}
		b.shipper.NoteDeparture()
		b.startPlanning()
		if err := b.migrateSpoolFiles(); err != nil {
			return nil, b.abandon(err)
		}
	}
	if !cfg.Manual {
		b.startBackground()
	}
	b.telemetry.BootTime = cfg.Now() - began
	return b, nil
}

// abandon releases the directory of a broker that cannot start, and returns the cause.
func (b *Broker) abandon(cause error) error {
	if b.engine.Log != nil {
		_ = b.engine.CloseLog() //nolint:errcheck // the first error is the cause
	}
	b.store.Close()
	return cause
}

// migrateSpoolFiles takes over the spool files of an earlier version, which the first check of the keys has not read.
func (b *Broker) migrateSpoolFiles() error {
	found, err := b.producer.MigrateSpoolFiles()
	if err != nil || !found {
		return err
	}
	return b.keys.Check()
}

// MigrateSpoolFiles does that part of Open for a single node that is not to serve.
func MigrateSpoolFiles(cfg Config) error {
	if found, err := spool.HasOldFiles(spool.OldDirs(cfg.Dir, cfg.SpoolDir)...); !found {
		return err
	}
	cfg.Manual = true
	b, err := Open(cfg)
	if err != nil {
		return err
	}
	return b.store.Shutdown()
}

// checkSettings checks that the broker has the protections, the keys and the bucket that its data needs.
func (b *Broker) checkSettings() error {
	return cmp.Or(b.checkProtections(), b.keys.Check(), b.shipper.CheckStart())
}

// restore rebuilds the derived data from the recovered state. The observers then maintain it.
func (b *Broker) restore() {
	b.engine.StartWheel()
	b.store.Restore()
	b.delivery.Restore()
	b.capacity.Restore()
	b.spread.Restore()
	b.timers.Restore()
	b.engine.State.Observer = observers{b}
	b.engine.CheckDisk()
	b.store.TrimCache()
	b.checkMemory()
}

// startPlanning does the steps of a start that may write records. A follower does them when it leads.
func (b *Broker) startPlanning() {
	b.engine.NoteClockStep(engine.JobReplica)
	b.recordProtections()
	b.streams.Start()
	ephemeralOf(b).Load()
	b.telemetry.InitTraces()
	b.telemetry.InitHistory()
	b.shipper.Lead()
	b.admin.WarnOfHold()
}

// Close ends the long polls, ships the log, flushes and writes a checkpoint, and marks the log as cleanly closed.
// It returns the log's failure, if any, and otherwise wraps ErrNotBackedUp if a restore from the bucket would lack
// something. With a ctx that is already done, it skips the shipping and the checkpoint. Later calls fail.
func (b *Broker) Close(ctx context.Context) error {
	skips := ctx.Err() != nil
	b.StopWaiting()
	b.engine.StopBackground()
	b.losses.Log(true)
	if skips {
		return b.store.Shutdown()
	}
	b.engine.NoteClockStep(engine.Request)
	b.telemetry.SaveHistory(true)
	unshipped := b.shipper.Finish(ctx)
	if err := b.store.CheckpointNow(false, true); err != nil {
		b.engine.Config.Log.Error("no checkpoint at the end", "error", err)
	}
	return cmp.Or(b.store.Shutdown(), unshipped)
}

// StopWaiting ends every long poll, and keeps new ones from waiting. Call it before Close.
func (b *Broker) StopWaiting() {
	b.delivery.StopWaiting()
	ephemeralOf(b).StopWaiting()
}

// Tick advances the timing wheel, which ends leases and delays, and returns when it is next due. The
// broker calls it by itself unless Config.Manual is set.
func (b *Broker) Tick() (next int64) {
	next = b.engine.Tick(engine.Request)
	if due := ephemeralOf(b).Tick(); due != state.Never {
		next = min(next, due+b.engine.ClockLead())
	}
	return next
}

// CatchUp ends the leases and delays and fires the timers that are due. It is for a clock that has jumped forward,
// which the sleeping background jobs would not notice.
func (b *Broker) CatchUp() error {
	b.Tick()
	engine.Notify(b.engine.TimerSignal)
	engine.Notify(ephemeralOf(b).Signal)
	b.consumer.TimeOut()
	return b.timers.Fire()
}

// NewID returns a new UUIDv7.
func (b *Broker) NewID() (id queend.ID) { return b.engine.NewID(engine.Request) }
