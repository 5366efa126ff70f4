package engine

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/state"
)

// The engine keeps steady time, and logs the steps of the system clock. See state.Clock.

// Clock is the state of the steady clock. The state lock guards it, but the atomic fields may be
// read without it.
type Clock struct {
	engine *Engine
	state  *state.State

	now  int64        // the last value that Now returned
	read int64        // the last value of Config.Now
	lead atomic.Int64 // steady time minus Config.Now

	locked bool // the state lock is held
	isRead bool // Config.Now has been read in this hold

	down     state.Span // the downtime before this broker began to plan; zero once a step has recorded it
	longDown state.Span // an earlier and longer downtime since the last step, or zero
}

// set defines the steady time that corresponds to the value read of Config.Now.
func (c *Clock) set(read, steady int64) {
	c.now, c.read, c.isRead = 0, read, false
	c.lead.Store(steady - read)
}

// takeDowntime returns the downtime to record with a step, and clears down and longDown. Of the two
// it chooses the one that overlaps more of the time which the system clock will repeat.
func (c *Clock) takeDowntime(at, step int64) state.Span {
	covered := func(s state.Span) int64 { return max(s.End-max(s.Start, at+step), 0) }
	down := c.down
	if c.longDown != (state.Span{}) && covered(c.longDown) >= covered(down) {
		down = c.longDown
	}
	c.down, c.longDown = state.Span{}, state.Span{}
	return down
}

// burstLead is how far the timestamps of a burst of records may run ahead of the clock. A larger
// lead means that the clock was set back.
const burstLead = 10 * state.Millisecond

// Now returns the steady time, with which every age and deadline is measured. It never goes back, even
// across a restart. If Config.Now goes back, or starts before the newest record, time continues from
// where it was. A follower's clock stands at the last timestamp. The caller holds the lock.
//
// It reads the clock only once in each hold of the lock, because a request asks several times for each partition.
func (e *Engine) Now() int64 {
	if e.Following() {
		return e.State.LastTimestamp
	}
	c := &e.Clock
	if !c.isRead {
		c.advance()
	}
	return max(c.now, e.State.LastTimestamp)
}

// advance reads Config.Now.
func (c *Clock) advance() {
	read := c.engine.Config.Now()
	if read < c.read {
		c.lead.Add(c.read - read)
	}
	c.read = read
	now := read + c.lead.Load()
	if behind := c.state.LastTimestamp - now; behind > burstLead {
		c.lead.Add(behind)
	}
	c.now, c.isRead = max(c.now, now, c.state.LastTimestamp), c.locked
}

// Lead returns the steady time minus Config.Now. It needs no lock, and means nothing on a follower.
func (c *Clock) Lead() int64 { return c.lead.Load() }

// WallNow returns the time of the system clock, as far as the broker has followed it. The caller holds
// the lock.
func (e *Engine) WallNow() int64 { return e.Now() + e.State.Clock.Offset() }

// KeepsTwoTimes reports whether steady time and wall time can ever differ.
func (c *Clock) KeepsTwoTimes() bool {
	return c.engine.Config.Wall != nil || c.engine.Replica != nil || len(c.state.Clock.Steps()) > 0
}

// Start sets the steady clock of a single node after recovery. If the machine has run since the
// last broker did, its uptime says how much time has passed. Otherwise only the system clock can.
//
// An anchor that cannot be read or saved is no reason not to start, because a full disk causes that.
func (c *Clock) Start(dir *datadir.Dir) {
	read, boot := c.engine.Config.Now(), c.engine.Config.BootID
	c.set(read, read-c.state.Clock.Offset())
	if boot == "" {
		c.NoteDowntime()
		return
	}
	saved, err := dir.Anchor()
	if saved.BootID == boot {
		c.set(read, saved.BootedAt+read-c.engine.Config.BootedAt)
	}
	c.NoteDowntime()
	// An earlier downtime may cover the error of a fast clock whose correction is still to be logged.
	down, steps := c.down, c.state.Clock.Steps()
	unlogged := saved.DownEnd > 0 && (len(steps) == 0 || steps[len(steps)-1].At <= saved.DownStart)
	length := down.End - down.Start
	if unlogged && (isSmall(length) || saved.BootID == boot && length < saved.DownEnd-saved.DownStart) {
		down = state.Span{Start: saved.DownStart, End: saved.DownEnd}
		c.longDown = down
	}
	anchor := datadir.Anchor{BootID: boot, BootedAt: c.engine.Config.BootedAt + c.Lead(), DownStart: down.Start, DownEnd: down.End}
	if err = cmp.Or(err, dir.SetAnchor(anchor)); err != nil {
		c.engine.Config.Log.Warn("clock: a step of the system clock during a restart may count as downtime", "error",
			err)
	}
}

// NoteDowntime records that no broker has run since the last record. The caller holds the lock,
// unless the broker is still starting.
func (c *Clock) NoteDowntime() {
	if last, now := c.state.LastTimestamp, c.engine.Now(); last > 0 {
		c.down = state.Span{Start: last, End: now}
	}
}

// StepTolerance is the smallest difference from the system clock that counts as a step.
const StepTolerance = 500 * state.Millisecond

// WallRange bounds the wall time minus Config.Now, since no clock can be read without a delay.
type WallRange struct{ Least, Most int64 }

func (c *Clock) readWall() (r WallRange, known bool) {
	switch {
	case c.engine.Replica != nil:
		if r := c.engine.Replica.Wall.Load(); r != nil && c.engine.Plans() {
			return *r, true
		}
	case c.engine.Config.Wall != nil:
		before, wall, after := c.engine.Config.Now(), c.engine.Config.Wall(), c.engine.Config.Now()
		return WallRange{wall - after, wall - before}, true
	}
	return r, false
}

// Follow is NoteStep, and returns when a step is durable.
func (c *Clock) Follow() error {
	if lsn := c.NoteStep(TaskClock); lsn != 0 {
		return c.engine.Log.Wait(context.Background(), lsn)
	}
	return nil
}

// NoteStep commits a step if the system clock has made one, and returns its record or 0.
func (c *Clock) NoteStep(kind TaskKind) (lsn queend.LSN) {
	var step int64
	c.engine.LockedFor(kind, func() { step, lsn = c.follow() })
	rounded := func(micros int64) time.Duration {
		return (time.Duration(micros) * time.Microsecond).Round(time.Millisecond)
	}
	if lsn != 0 {
		c.engine.Config.Log.Warn("clock: the system clock was set; instants follow it, and spans keep their length",
			"step", rounded(step), "offset", rounded(c.state.Clock.Offset()))
	}
	return lsn
}

// follow returns a new difference from the system clock, and the record that has removed it.
// The caller holds the lock.
func (c *Clock) follow() (step int64, lsn queend.LSN) {
	wall, known := c.readWall()
	if !known {
		return 0, 0
	}
	c.advance()
	offset := c.state.Clock.Offset()
	own := c.Lead() + offset
	if step = min(max(own, wall.Least), wall.Most) - own; isSmall(step) {
		return 0, 0
	}
	rec := c.engine.Begin()
	down := c.takeDowntime(rec.Timestamp, step)
	rec.Add(&state.ClockStepped{Step: state.Step{At: rec.Timestamp, From: offset, To: offset + step, Down: down}})
	return step, c.engine.Commit(rec)
}

func isSmall(step int64) bool { return -StepTolerance < step && step < StepTolerance }

// ClockStatus describes how the broker's clocks relate to the system clock. Its unit is the microsecond.
type ClockStatus struct {
	Offset     int64 // the system clock minus the steady clock
	LastStep   int64 // the size of the last step; negative if the clock was set back
	LastStepAt int64 // the wall time of the last step; 0 if there has been none
}

// Status needs no lock.
func (c *Clock) Status() ClockStatus {
	var s ClockStatus
	if steps := c.state.Clock.Steps(); len(steps) > 0 {
		last := steps[len(steps)-1]
		s.Offset, s.LastStep, s.LastStepAt = last.To, last.To-last.From, last.At+last.To
	}
	return s
}
