package cluster

import (
	"errors"
	"fmt"
	"os"
	"time"

	"queend/internal/base/member"
	"queend/internal/core/engine"
)

// The receiver of a snapshot checks its disk space before the transfer, before each file and before the
// conversion. If the snapshot does not fit, it says so as its trouble until there is room (CL31).

// demand is the disk space that a snapshot needs, and what there is. As an error it says that it does not fit.
type demand struct {
	receipt *snapshotReceipt
	need    int64
	old     int64 // what releasing the current files would free
	space   engine.DiskSpace
	at      int64 // when it was refused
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
func (c *core) judge(d *demand) fit {
	switch r := d.receipt; {
	case d.need <= d.space.Room:
		return fitsBeside
	case d.need <= d.space.Room+d.old && c.mayRelease(r):
		return fitsAfterRelease
	case d.need <= lastRoom(d.space) && !c.othersSuffice(r.members, 0):
		return fitsBeside
	}
	return fitsNot
}

// othersSuffice reports whether the other voters that are well and have an entry are a majority.
func (c *core) othersSuffice(members membership, index uint64) bool {
	well := 0
	for _, id := range members.voters() {
		p := c.peer(id)
		if id != c.self && c.reachable(p) && p.Loaded && p.Stable >= index && p.Trouble == "" && !p.DiskFull && !p.Damaged {
			well++
		}
	}
	return well >= members.majority()
}

// measure must be called without the core's lock. A disk that cannot be measured counts as large enough.
func (c *core) measure() engine.DiskSpace {
	space, err := engine.MeasureDisk(&c.config.Broker)
	if err != nil {
		c.logger.Warn("cluster: the free disk space is unknown", "error", err)
	}
	return space
}

var errReleasing = errors.New("the member deletes its outdated files to make room")

// reserve checks that the announced size fits. The files of a broken transfer give way first, because
// those of another sender or a later moment are of no use.
func (r *snapshotReceipt) reserve() (err error) {
	c := r.core
	d := &demand{receipt: r, need: r.data.Need, space: c.measure()}
	if d.need > d.space.Room {
		if err := os.RemoveAll(c.dir.Incoming()); err != nil {
			return err
		}
		replica, err := c.dir.Replica()
		if err != nil {
			return err
		}
		if d.old, err = member.Releasable(replica); err != nil {
			return err
		}
		d.space = c.measure()
	}
	c.do(func() {
		d.old += c.disk.log.BytesAfter(c.disk.log.Base().Index) - c.disk.log.BytesAfter(c.droppableOnRelease())
		c.snapshots.shortage = nil
		switch c.judge(d) {
		case fitsNot:
			err = c.refuseForSpace(d)
		case fitsAfterRelease:
			c.release(d)
			err = errReleasing
		case fitsBeside:
		}
	})
	return err
}

// expect checks that further bytes fit. An older sender announces no size, and other programs may fill
// the disk meanwhile.
func (r *snapshotReceipt) expect(bytes int64) (err error) {
	c := r.core
	d := &demand{receipt: r, need: bytes, space: c.measure()}
	if bytes <= d.space.Room || r.data.Need > 0 && bytes <= lastRoom(d.space) {
		return nil
	}
	c.do(func() {
		if c.judge(d) != fitsBeside {
			received := c.snapshots.bytes.Load() // which are deleted now
			d.need = max(r.data.Need, received+bytes)
			d.space.Free, d.space.Room = d.space.Free+received, d.space.Room+received
			err = c.refuseForSpace(d)
		}
	})
	return err
}

func (c *core) refuseForSpace(d *demand) error {
	d.at = c.now()
	c.snapshots.shortage, c.snapshots.worthless = d, true
	return d
}

// recheckShortage ends the shortage once the snapshot would fit, so that the leader sends it at once.
func (c *core) recheckShortage() {
	s := &c.snapshots
	old := s.shortage
	if old == nil || s.leftover || c.ticks%uint64(time.Second/tickInterval) != 0 || c.running[jobMeasure] {
		return
	}
	c.startJob(jobMeasure, func() (func(), error) {
		d := *old
		d.space = c.measure()
		return func() {
			switch {
			case s.shortage != old:
			case c.judge(&d) != fitsNot || c.hasState() && c.caughtUp(): // another leader may have had the entries
				s.shortage = nil
			default:
				s.shortage = &d
			}
		}, nil
	})
}

// freeSpaceAtStart deletes what a transfer has left on a full disk, where the broker might not load.
func (c *core) freeSpaceAtStart() error {
	if !c.snapshots.leftover || c.measure().Room > 0 {
		return nil
	}
	c.snapshots.leftover = false
	return os.RemoveAll(c.dir.Incoming())
}
