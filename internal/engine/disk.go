package engine

import (
	"cmp"
	"fmt"
	"math"
	"sync/atomic"
)

// The defaults of the disk gate. A percentage alone would refuse pushes on a large disk with
// plenty of space, so by default the free space must be small as well. The reserve is enough for
// the log, checkpoints and a merge of a large broker, and for acks while consumers empty the
// queues.
const (
	defaultHighPct = 85
	defaultLowPct  = 80
	reserveBytes   = 5 << 30 // the gate closes only with less free space than this
	reopenBytes    = 6 << 30 // the gate opens again with this much free space
)

// diskGate refuses pushes while the disk is nearly full.
type diskGate struct {
	full  atomic.Bool
	used  atomic.Int64  // how much of the disk is used, in percent
	free  atomic.Uint64 // bytes
	floor atomic.Uint64 // the free bytes at which the gate closes; 0 until the disk is measured
}

// diskMarks returns the percentage at which the gate closes, and the one below which it opens
// again. The second is never higher than the first.
func diskMarks(c *Config) (high, low int64) {
	high = cmp.Or(c.DiskHighPct, defaultHighPct)
	return high, min(cmp.Or(c.DiskLowPct, defaultLowPct), high)
}

// CheckDisk measures the disk and closes or opens the gate. A mark that was set
// explicitly is a plain percentage, whatever the free space.
func (e *Engine) CheckDisk() {
	used, total, err := e.Config.StatDisk(e.Config.Dir)
	e.Report(TaskDiskCheck, err)
	if err != nil || total == 0 {
		return // some FUSE file systems report no size: the gate stays as it is
	}
	g := &e.disk
	pct, free := int64(used*100/total), total-min(used, total)
	g.used.Store(pct)
	g.free.Store(free)
	high, low := diskMarks(&e.Config)
	g.floor.Store(diskFloor(&e.Config, total))
	closes := pct >= high && (e.Config.DiskHighPct != 0 || free < reserveBytes)
	opens := pct < low || e.Config.DiskHighPct == 0 && e.Config.DiskLowPct == 0 && free >= reopenBytes
	refused, taken := "pushes are refused", "pushes are taken"
	if e.Replica != nil {
		const majority = " the members with room are a majority"
		refused, taken = refused+" unless"+majority, taken+" if"+majority
	}
	switch was := g.full.Load(); {
	case !was && closes:
		g.full.Store(true)
		e.Config.Log.Error("disk is nearly full: "+refused, "percent", pct, "freeBytes", free)
	case was && opens:
		g.full.Store(false)
		e.Config.Log.Info("disk has room again: "+taken, "percent", pct, "freeBytes", free)
	}
	e.Admission.Changed()
}

var errPeerDiskFull = Refuse(CodeStorageFull,
	"the disk of another member is nearly full, and the members with room are no majority: pushes are refused until space is freed; \"queend cluster status\" shows which")

// DiskRefusal returns the error that tells a client why the gate is closed and what opens it, or nil
// if it is open.
func (e *Engine) DiskRefusal() error {
	switch g := &e.disk; {
	case g.full.Load() && (e.Replica == nil || !e.Replica.SuccessorReady.Load() || g.free.Load() < g.floor.Load()/2):
		return e.ownDiskRefusal()
	case e.Replica != nil && e.Replica.PeerDiskFull.Load():
		return errPeerDiskFull
	}
	return nil
}

func (e *Engine) ownDiskRefusal() error {
	high, low := diskMarks(&e.Config)
	closed := fmt.Sprintf("QUEEN_DISK_HIGH_PCT=%d", high)
	opens := fmt.Sprintf("below QUEEN_DISK_LOW_PCT=%d", low)
	if e.Config.DiskHighPct == 0 {
		closed = fmt.Sprintf("%d%% with less than %d GiB free (the default of QUEEN_DISK_HIGH_PCT)", high, reserveBytes>>30)
		if e.Config.DiskLowPct == 0 {
			opens += fmt.Sprintf(" or with %d GiB free", reopenBytes>>30)
		}
	}
	g := &e.disk
	free := g.free.Load()
	return Refuse(CodeStorageFull, fmt.Sprintf(
		"disk is nearly full: pushes are refused until space is freed; %d%% is used and %d bytes (%.1f GiB) are free; pushes stop at %s and resume %s",
		g.used.Load(), free, float64(free)/(1<<30), closed, opens))
}

// DiskFull reports whether pushes are refused for lack of space, and how much
// of the disk is used, in percent.
func (e *Engine) DiskFull() (full bool, percent int64) {
	return e.disk.full.Load(), e.disk.used.Load()
}

// DiskRoom returns how many bytes can be written before the gate closes, as of the last check.
func (e *Engine) DiskRoom() int64 {
	floor, free := e.disk.floor.Load(), e.disk.free.Load()
	switch {
	case floor == 0:
		return math.MaxInt64
	case e.DiskIsFull():
		return 0
	}
	return int64(free - min(floor, free))
}

// DiskReserve returns the free bytes at which the gate closes, or 0 if the disk has not been measured.
func (e *Engine) DiskReserve() int64 { return int64(e.disk.floor.Load()) }

// DiskIsTight reports whether this disk is within twice its reserve of the gate, or that of another member keeps the
// gate closed.
func (e *Engine) DiskIsTight() bool {
	return e.DiskRoom() < 2*int64(e.disk.floor.Load()) || e.Replica != nil && e.Replica.PeerDiskFull.Load()
}

// DiskIsFull reports whether the disk gate is closed.
func (e *Engine) DiskIsFull() bool { return e.disk.full.Load() }
