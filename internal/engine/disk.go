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

// Disk refuses pushes while the disk is nearly full.
type Disk struct {
	engine *Engine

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

// Check measures the disk and closes or opens the gate. A mark that was set
// explicitly is a plain percentage, whatever the free space.
func (d *Disk) Check() {
	used, total, err := d.engine.Config.StatDisk(d.engine.Config.Dir)
	d.engine.Tasks.Report(TaskDiskCheck, err)
	if err != nil || total == 0 {
		return // some FUSE file systems report no size: the gate stays as it is
	}
	pct, free := int64(used*100/total), total-min(used, total)
	d.used.Store(pct)
	d.free.Store(free)
	high, low := diskMarks(&d.engine.Config)
	d.floor.Store(diskFloor(&d.engine.Config, total))
	closes := pct >= high && (d.engine.Config.DiskHighPct != 0 || free < reserveBytes)
	opens := pct < low || d.engine.Config.DiskHighPct == 0 && d.engine.Config.DiskLowPct == 0 && free >= reopenBytes
	refused, taken := "pushes are refused", "pushes are taken"
	if d.engine.Replica != nil {
		const majority = " the members with room are a majority"
		refused, taken = refused+" unless"+majority, taken+" if"+majority
	}
	switch was := d.full.Load(); {
	case !was && closes:
		d.full.Store(true)
		d.engine.Config.Log.Error("disk is nearly full: "+refused, "percent", pct, "freeBytes", free)
	case was && opens:
		d.full.Store(false)
		d.engine.Config.Log.Info("disk has room again: "+taken, "percent", pct, "freeBytes", free)
	}
	d.engine.Admission.Changed()
}

var errPeerDiskFull = Refuse(CodeStorageFull,
	"the disk of another member is nearly full, and the members with room are no majority: pushes are refused until space is freed; \"queend cluster status\" shows which")

// Refusal returns the error that tells a client why the gate is closed and what opens it, or nil
// if it is open.
func (d *Disk) Refusal() error {
	switch replica := d.engine.Replica; {
	case d.full.Load() && (replica == nil || !replica.SuccessorReady.Load() || d.free.Load() < d.floor.Load()/2):
		return d.ownRefusal()
	case replica != nil && replica.PeerDiskFull.Load():
		return errPeerDiskFull
	}
	return nil
}

func (d *Disk) ownRefusal() error {
	high, low := diskMarks(&d.engine.Config)
	closed := fmt.Sprintf("QUEEN_DISK_HIGH_PCT=%d", high)
	opens := fmt.Sprintf("below QUEEN_DISK_LOW_PCT=%d", low)
	if d.engine.Config.DiskHighPct == 0 {
		closed = fmt.Sprintf("%d%% with less than %d GiB free (the default of QUEEN_DISK_HIGH_PCT)", high, reserveBytes>>30)
		if d.engine.Config.DiskLowPct == 0 {
			opens += fmt.Sprintf(" or with %d GiB free", reopenBytes>>30)
		}
	}
	free := d.free.Load()
	return Refuse(CodeStorageFull, fmt.Sprintf(
		"disk is nearly full: pushes are refused until space is freed; %d%% is used and %d bytes (%.1f GiB) are free; pushes stop at %s and resume %s",
		d.used.Load(), free, float64(free)/(1<<30), closed, opens))
}

// Full reports whether pushes are refused for lack of space, and how much
// of the disk is used, in percent.
func (d *Disk) Full() (full bool, percent int64) {
	return d.full.Load(), d.used.Load()
}

// Room returns how many bytes can be written before the gate closes, as of the last check.
func (d *Disk) Room() int64 {
	floor, free := d.floor.Load(), d.free.Load()
	switch {
	case floor == 0:
		return math.MaxInt64
	case d.IsFull():
		return 0
	}
	return int64(free - min(floor, free))
}

// Reserve returns the free bytes at which the gate closes, or 0 if the disk has not been measured.
func (d *Disk) Reserve() int64 { return int64(d.floor.Load()) }

// IsTight reports whether this disk is within twice its reserve of the gate, or that of another member keeps the
// gate closed.
func (d *Disk) IsTight() bool {
	return d.Room() < 2*int64(d.floor.Load()) || d.engine.Replica != nil && d.engine.Replica.PeerDiskFull.Load()
}

// IsFull reports whether the disk gate is closed.
func (d *Disk) IsFull() bool { return d.full.Load() }
