package broker

import (
	"cmp"
	"context"
	"fmt"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/queue/erase"
	"queend/internal/state"
	"queend/internal/store"
)

// ReplicatedLog is the log that a cluster gives to a Replica.
type ReplicatedLog = engine.ReplicatedLog

// Replica is the broker of one member of a cluster, with the methods that only the cluster calls.
// Its life has up to four stages:
//
//  1. It follows: Apply gives it the committed records, and it serves no request.
//  2. TakeOver lets it make records, and moves the leases of earlier leaders.
//  3. Once those records are committed, Serve starts its clock and its jobs, and it serves requests.
//  4. When its log is retired, Retire ends it. A new Replica then loads what was committed.
//
// Calls of these methods must not overlap.
type Replica struct {
	*Broker
	step  int64 // how far Serve moves the clock forward, in microseconds
	moved bool  // TakeOver has found leases or permits to move
}

// OpenReplica opens a directory that ConvertToReplica has prepared. It reads from the log only as
// far as its own files need, so the caller must apply the committed records after log.Last.
func OpenReplica(cfg engine.Config, log ReplicatedLog, idWindowSeconds int64) (*Replica, error) {
	replica := &engine.Replica{Log: log}
	replica.IDWindowSeconds.Store(idWindowSeconds)
	b, err := open(cfg, replica)
	if err != nil {
		return nil, err
	}
	return &Replica{Broker: b}, nil
}

// ConvertToReplica turns the stopped directory of a single node into that of a replica. It passes
// the directory's last LSN to newLog, which must return a log that stands at the LSN that the state
// is to have. After an error or a crash the directory is unusable, so it must be a copy.
func ConvertToReplica(cfg engine.Config, newLog func(last queend.LSN) ReplicatedLog) error {
	cfg.Manual = true
	b, err := newBroker(cfg, nil)
	if err != nil {
		return err
	}
	defer b.Store.Close()
	e := b.Engine
	err = b.Store.Recover(func() error { return nil })
	if e.Log != nil {
		err = cmp.Or(err, e.Log.Close())
	}
	if err != nil {
		return err
	}
	e.Replica = &engine.Replica{Log: newLog(e.Log.Last())}
	e.Wheel.Start()
	b.Store.Restore()
	err = b.Store.BecomeMember()
	if e.Replica.Journal != nil {
		err = cmp.Or(err, e.Replica.Journal.Close())
	}
	return err
}

// Apply applies the committed record that follows the last one. After an error the member must stop.
func (r *Replica) Apply(lsn queend.LSN, rec []byte) (err error) {
	r.Engine.LockedFor(engine.TaskReplica, func() { err = r.Engine.Follow(lsn, rec) })
	if err != nil {
		return fmt.Errorf("%w: record %d of the leader: %w", datadir.ErrDamaged, lsn, err)
	}
	return nil
}

// Backlogged reports whether flushing has fallen so far behind that Apply should pause.
func (r *Replica) Backlogged() bool { return r.Engine.Admission.TailOver() > 0 }

// SetIDWindow sets the cluster's value of Config.TxnWindowSeconds. It may be called at any time.
func (r *Replica) SetIDWindow(seconds int64) { r.Engine.Replica.IDWindowSeconds.Store(seconds) }

// NoteUpgrade lets the broker write the latest data format, which every member can read (CL25). It may be called at
// any time.
func (r *Replica) NoteUpgrade() { r.Engine.Replica.Upgraded.Store(true) }

// SetWall bounds the wall time of the majority minus Config.Now, in microseconds. The broker follows
// that time. It may be called at any time.
func (r *Replica) SetWall(least, most int64) {
	r.Engine.Replica.Wall.Store(&engine.WallRange{Least: least, Most: most})
}

// DiskFull reports whether this member's own disk is nearly full. It may be called at any time.
func (r *Replica) DiskFull() bool { return r.Engine.Disk.IsFull() }

// StorageFailure returns the failure of the last flush or checkpoint. It may be called at any time.
func (r *Replica) StorageFailure() engine.TaskFailure {
	return r.Engine.Tasks.FirstFailure(engine.TaskFlush, engine.TaskCheckpoint)
}

// RecallFailure takes over a StorageFailure of an earlier replica. It may be called at any time.
func (r *Replica) RecallFailure(f engine.TaskFailure) {
	r.Engine.Tasks.Recall(f, r.Engine.Config.Now())
}

// SetSuccessorReady lets pushes use half the reserve of a full disk, because another member is about to
// take over. It may be called at any time.
func (r *Replica) SetSuccessorReady(ready bool) { r.Engine.Replica.SuccessorReady.Store(ready) }

// Damage describes the first damaged segment file that was found, or is empty. It may be called at
// any time.
func (r *Replica) Damage() string { return cmp.Or(r.Store.Files.Damaged()...) }

// NoteDamage records damage that this replica's own reads did not find. It may be called at any time.
func (r *Replica) NoteDamage(text string) { r.Store.Files.NoteDamage(text) }

// PeriodicDigest is a Digest at an LSN at which all members of a cluster take one.
type PeriodicDigest = store.PeriodicDigest

// PeriodicDigest returns the latest one, or the zero value. It may be called at any time.
func (r *Replica) PeriodicDigest() PeriodicDigest { return r.Store.Checkpointer.PeriodicDigest() }

// SetPeerDiskFull refuses pushes, or allows them again. A leader sets it while no entry can commit
// without a member whose disk is nearly full. It may be called at any time.
func (r *Replica) SetPeerDiskFull(full bool) { r.Engine.Replica.PeerDiskFull.Store(full) }

// MemoryStatus says how near the state is to the end of its memory.
type MemoryStatus = engine.MemoryStatus

// Memory returns the status of this member's own memory. It may be called at any time.
func (r *Replica) Memory() MemoryStatus { return r.Engine.Memory.Reported() }

// SetPeerMemory makes the tightest memory of the other voters apply here too. It may be called at any time.
func (r *Replica) SetPeerMemory(m MemoryStatus) { r.Engine.Replica.SetPeerMemory(m) }

// TakeOver begins the lead of a replica that has applied the whole log (CL4). wall is a time that
// the clocks of a majority have reached, and margin allows for clocks that run at different rates.
// Both are in microseconds. It returns the LSN that must be durable before Serve.
//
// The replica's clock is never ahead of the one that granted the current leases, and may be far
// behind. Serve will step it to wall, so each lease and permit first moves by as much. It can then
// end late, but never early (CL15).
func (r *Replica) TakeOver(wall, margin int64) queend.LSN {
	e := r.Engine
	var last int64
	e.LockedFor(engine.TaskReplica, func() {
		e.Lead()
		last, r.step = e.State.LastTimestamp, max(wall-e.WallNow(), 0)
		if e.Log.Last() != 0 {
			e.State.SkipLostVersions(max(e.WallNow()+r.step, e.Now()))
		}
	})
	r.Shipper.NoteDeparture()
	before := e.Log.Last()
	r.Consumer.MoveLeases(last, r.step+margin)
	r.Locks.MovePermits(last, r.step+margin)
	r.moved = e.Log.Last() > before
	return e.Log.Last()
}

// Serve completes TakeOver. The Broker may be given requests when it returns.
func (r *Replica) Serve() {
	r.Engine.LockedFor(engine.TaskReplica, func() {
		// Log a timestamp after the step, or the next leader would move the leases by the same step again.
		r.Engine.StepClock(r.step)
		r.Engine.Clock.NoteDowntime()
		r.delivery.EmptyBuckets()
		r.delivery.Started = r.Engine.Now() // a follower sees no pops, and counts no traffic
		if r.moved {
			r.Engine.CommitWithTime(r.Engine.Begin())
		}
	})
	r.startPlanning()
	r.Engine.LockedFor(engine.TaskReplica, func() { r.Engine.Replica.Serving.Store(true) })
	r.Engine.Clock.NoteStep(engine.TaskReplica)
	r.capacity.Wake()
	r.Timers.Wake()
	r.Producer.WakeDrain()
}

// Snapshot passes the files of a single node with this replica's state to a sink, as Backup does.
// The LSN of its Moment is that of the replicated log. It may be called at any time.
func (r *Replica) Snapshot(ctx context.Context, to store.BackupSink) error {
	return r.Store.Snapshot(engine.WithTask(ctx, engine.TaskSnapshotSend), to)
}

// Retire ends a replica whose log has been retired, without a last checkpoint (CL6). When it returns
// another replica may open the directory. Requests that still run fail.
func (r *Replica) Retire() error {
	r.StopWaiting()
	r.Engine.Tasks.Stop()
	r.Store.EndTasks()
	return r.Store.Shutdown()
}

// ErasureProgress says how far this replica has scrubbed its files. It may be called at any time.
func (r *Replica) ErasureProgress() erase.Progress { return r.Eraser.Progress() }

// SetErasureMembers tells a leader how far all members are. It may be called at any time.
func (r *Replica) SetErasureMembers(members []erase.Member) { r.Eraser.SetMembers(members) }

// Confirm returns when everything that the caller has seen of the state is durable. On a cluster
// member it also proves that the state was current.
func (b *Broker) Confirm(ctx context.Context) error { return b.Engine.AwaitAll(ctx) }

// Retired reports whether this is the broker of a cluster member that has lost the lead.
func (b *Broker) Retired() bool { return b.Engine.Log.Err() == engine.ErrRetired }

// Digest is a hash of all that is replicated: queues, partitions, groups, cursors, dead letters,
// rows, timers and switches.
type Digest = state.Digest

// Digest returns the digest of the state at a durable LSN. It walks over all of the state.
func (b *Broker) Digest(ctx context.Context) (queend.LSN, Digest, error) {
	return b.Store.Checkpointer.Digest(ctx)
}
