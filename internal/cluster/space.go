package cluster

import (
	"errors"
	"fmt"
	"os"
	"time"

	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

// The receiver of a snapshot checks its disk space before the transfer, before each file and before the
// conversion. If the snapshot does not fit, it says so as its trouble until there is room (CL31).

// demand is the disk space that a snapshot needs, and what there is. As an error it says that it does not fit.
type demand struct {
	receipt *snapshotReceipt
	need    int64
	old     int64 // what releasing the current files would free
	space   engine.DiskSpace
}

func (d *demand) Error() string {
	least := ""
	if d.need != d.receipt.data.Need {
		least = "at least "
	}
	return fmt.Sprintf("it has no room for a snapshot: it needs %s%d bytes and a reserve of %d, and %d are free",
		least, d.need, d.space.Free-d.space.Room, d.space.Free)
}

// lastRoom returns the space that a snapshot may take if it has to: half of the reserve too.
func lastRoom(space engine.DiskSpace) int64 { return (space.Room + space.Free) / 2 }

// fit is how a snapshot finds its space.
type fit int

const (
	fitsNot fit = iota
	fitsBeside
	fitsAfterRelease
)

// judge keeps the disk from becoming nearly full, unless the others cannot serve without this member.
func (rc *receiver) judge(d *demand) fit {
	switch r := d.receipt; {
	case d.need <= d.space.Room:
		return fitsBeside
	case d.need <= d.space.Room+d.old && rc.mayRelease(r):
		return fitsAfterRelease
	case d.need <= lastRoom(d.space) && !rc.peers.othersSuffice(r.members, 0):
		return fitsBeside
	}
	return fitsNot
}

var errReleasing = errors.New("the member deletes its outdated files to make room")

// reserve checks that the announced size fits. The files of a broken transfer give way first, because
// those of another sender or a later moment are of no use.
func (r *snapshotReceipt) reserve() (err error) {
	c := r.core
	d := &demand{receipt: r, need: r.data.Need, space: c.room.measure()}
	if d.need > d.space.Room {
		if err := os.RemoveAll(c.dir.Incoming()); err != nil {
			return err
		}
		replica, err := c.dir.Replica()
		if err != nil {
			return err
		}
		if d.old, err = datadir.Releasable(replica); err != nil {
			return err
		}
		d.space = c.room.measure()
	}
	c.do(func() {
		d.old += c.disk.log.BytesAfter(c.disk.log.Base().Index) - c.disk.log.BytesAfter(c.receiver.droppableOnRelease())
		c.receiver.shortage = nil
		switch c.receiver.judge(d) {
		case fitsNot:
			err = c.receiver.refuseForSpace(d)
		case fitsAfterRelease:
			c.receiver.release(d)
			err = errReleasing
		case fitsBeside:
		}
	})
	return err
}

// expect checks that further bytes fit. Other programs may fill the disk during the transfer.
func (r *snapshotReceipt) expect(bytes int64) (err error) {
	c := r.core
	d := &demand{receipt: r, need: bytes, space: c.room.measure()}
	if bytes <= d.space.Room || bytes <= lastRoom(d.space) {
		return nil
	}
	c.do(func() {
		if c.receiver.judge(d) != fitsBeside {
			received := c.receiver.bytes.Load() // which are deleted now
			d.need = max(r.data.Need, received+bytes)
			d.space.Free, d.space.Room = d.space.Free+received, d.space.Room+received
			err = c.receiver.refuseForSpace(d)
		}
	})
	return err
}

func (rc *receiver) refuseForSpace(d *demand) error {
	rc.shortage, rc.worthless = d, true
	return d
}

// recheckShortage ends the shortage once the snapshot would fit, so that the leader sends it at once.
func (rc *receiver) recheckShortage() {
	old := rc.shortage
	if old == nil || rc.leftover || rc.ticks%uint64(time.Second/tickInterval) != 0 || rc.running[jobMeasure] {
		return
	}
	rc.startJob(jobMeasure, func() (func(), error) {
		d := *old
		d.space = rc.room.measure()
		return func() {
			switch {
			case rc.shortage != old:
			case rc.judge(&d) != fitsNot || rc.hasState() && rc.peers.caughtUp(): // another leader may have had the entries
				rc.shortage = nil
			default:
				rc.shortage = &d
			}
		}, nil
	})
}

// freeSpaceAtStart deletes what a transfer has left on a full disk, where the broker might not load.
func (rc *receiver) freeSpaceAtStart() error {
	if !rc.leftover || rc.room.measure().Room > 0 {
		return nil
	}
	rc.leftover = false
	return os.RemoveAll(rc.dir.Incoming())
}
