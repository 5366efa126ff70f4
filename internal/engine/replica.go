package engine

import (
	"sync/atomic"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/state"
)

// Replica is the part of an engine that only a cluster member has. Such an engine begins as a
// follower, which applies the records of the leader and makes only local ones (CL7). It may become
// the leader once, and never goes back.
type Replica struct {
	Log     ReplicatedLog
	Journal *datadir.Journal // nil until the store has recovered the state

	// IDWindowSeconds replaces Config.TxnWindowSeconds, because all members must keep the same ids
	// (CL11).
	IDWindowSeconds atomic.Int64
	// Upgraded is set once the cluster has the latest version (CL25).
	Upgraded atomic.Bool
	// PeerDiskFull refuses pushes, because no entry can commit without a member whose disk is nearly full.
	PeerDiskFull atomic.Bool
	peerMemory   atomic.Pointer[MemoryStatus]
	// VotersReadBucket allows offloading, because every voter that can be reached can read the objects (OS22).
	VotersReadBucket atomic.Bool
	// SuccessorReady lets pushes use half of this disk's reserve, because another member is about to lead.
	SuccessorReady atomic.Bool
	// Wall replaces Config.Wall, because the clocks of the majority count (CL15). nil: unknown.
	Wall atomic.Pointer[WallRange]

	// Serving is set when a leader has finished taking over. Until then its jobs behave as on a
	// follower, because its clock is not final.
	Serving atomic.Bool

	// OnPeriod, if set, is called under the state lock after the first record of each DigestPeriod.
	// All members therefore call it at the same LSN.
	OnPeriod func()

	leading   atomic.Bool // changes under the state lock
	appliedAt int64       // Config.Now when the last record was applied; under the state lock
}

// Following reports whether this is a cluster member that must not make replicated records.
func (e *Engine) Following() bool { return e.Replica != nil && !e.Replica.leading.Load() }

// Plans reports whether background jobs may make replicated records (CL7).
func (e *Engine) Plans() bool { return e.Replica == nil || e.Replica.Serving.Load() }

// IsUpgraded reports whether records may use the latest data format, which a cluster allows only when all its members
// can read it (CL25). It does not need the lock, and once it is true it stays true.
func (e *Engine) IsUpgraded() bool { return e.Replica == nil || e.Replica.Upgraded.Load() }

// CheckUpgraded refuses a feature that needs that format.
func (e *Engine) CheckUpgraded(feature string) error {
	if e.IsUpgraded() {
		return nil
	}
	return Refuse(CodeConflict, feature+` needs the latest cluster version; run "queend cluster upgrade"`)
}

// Format returns the data format of what this broker writes.
func (e *Engine) Format() int {
	if e.IsUpgraded() {
		return datadir.FormatVersion
	}
	return datadir.FormatVersion - 1
}

// Follow applies a committed record of the leader. The caller holds the lock. After an error the
// state is inconsistent.
func (e *Engine) Follow(lsn queend.LSN, rec []byte) error {
	before := e.State.LastTimestamp
	if err := e.State.Replay(rec); err != nil {
		return err
	}
	e.NoteApplied(lsn)
	e.notePeriod(before)
	e.Memory.noteGrowth(rec)
	e.CatchUp()
	if e.State.IndexPending() {
		e.Wheel.wake()
	}
	return nil
}

// DigestPeriod is how often the members of a cluster compare their states.
const DigestPeriod = 5 * state.Minute

// partitionsPerPeriod lengthens that period for a large state, so that digests take less than a percent of a CPU.
const partitionsPerPeriod = 2_000_000

// notePeriod calls OnPeriod if the last record has begun a new period. before is the previous timestamp.
func (e *Engine) notePeriod(before int64) {
	r := e.Replica
	if r == nil || r.OnPeriod == nil {
		return
	}
	period := DigestPeriod * int64(1+e.State.Partitions.Len()/partitionsPerPeriod)
	if before/period != e.State.LastTimestamp/period {
		r.OnPeriod()
	}
}

// NoteApplied records that a follower's state has reached an LSN just now.
func (e *Engine) NoteApplied(lsn queend.LSN) {
	e.Replica.Log.Applied(lsn)
	e.Replica.appliedAt = e.Config.Now()
}

// Lead allows a follower to make records. Its clock continues from the last applied timestamp plus
// the time since then, which cannot be ahead of the clock that wrote the timestamp (CL15). The
// caller holds the lock.
func (e *Engine) Lead() {
	r := e.Replica
	e.Clock.set(r.appliedAt, e.State.LastTimestamp)
	e.Admission.forgetJoinLag()
	r.leading.Store(true)
	e.Wheel.wake()
}

// StepClock moves the steady clock forward, by time that has passed since the last leader ran.
// The caller holds the lock.
func (e *Engine) StepClock(microseconds int64) {
	e.Clock.isRead = false
	e.Clock.lead.Add(microseconds)
	e.Wheel.wake()
}

// CommitWithTime is Commit for a decision that rests on the time, such as that a lease has expired.
// A cluster member commits even an empty record, so that the clock of no later leader starts before
// that time (CL16).
func (e *Engine) CommitWithTime(rec *state.Record) queend.LSN {
	if e.Replica != nil && rec.Empty() {
		return e.append(rec)
	}
	return e.Commit(rec)
}

// Outlasted reports whether a cluster member's clock has reached the end of a lease, if there is
// one. A commit can take longer than a lease, and the response must not grant it then (CL16).
func (e *Engine) Outlasted(leaseEnd int64) (ended bool) {
	if e.Replica != nil && leaseEnd != 0 {
		e.Locked(func() { ended = e.Now() >= leaseEnd })
	}
	return ended
}

// TxnWindow returns for how long at least an id stays known after its push, in microseconds.
func (e *Engine) TxnWindow() int64 {
	if e.Replica != nil {
		return e.Replica.IDWindowSeconds.Load() * state.Second
	}
	return e.Config.TxnWindowSeconds * state.Second
}

// LoggedNow is Now for the decision to forget ids. A cluster member uses the last timestamp, because
// a later leader's clock may be behind its own (CL11). The caller holds the lock.
func (e *Engine) LoggedNow() int64 {
	if e.Replica != nil {
		return e.State.LastTimestamp
	}
	return e.Now()
}

// PeerMemory returns the tightest memory of the other voters (see MemoryStatus.Tighter).
func (r *Replica) PeerMemory() MemoryStatus {
	if m := r.peerMemory.Load(); m != nil {
		return *m
	}
	return MemoryStatus{}
}

// SetPeerMemory may be called at any time.
func (r *Replica) SetPeerMemory(m MemoryStatus) { r.peerMemory.Store(&m) }
