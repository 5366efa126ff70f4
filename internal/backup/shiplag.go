package backup

import (
	"cmp"
	"errors"
	"io/fs"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/state"
	"queend/internal/store"
	"queend/log"
)

// Only the bucket knows for certain what it has. A broker that starts while the bucket fails must still report how old
// its unshipped records are, so each node keeps a hint of the position (OS34). It also tells what has been
// deleted while the broker did not run (OS39). No upload relies on it.

// keepHint writes the hint if the position has advanced within this node's log. A leader that does not know it tells
// its followers 1.
func (svc *Shipper) keepHint() {
	hint, base := svc.hint(), svc.snapshot().seen
	if lsn := svc.engine.Shipped(); lsn > max(hint.LSN, 1) && lsn <= svc.engine.Log.Durable() {
		svc.setHint(lsn)
	} else if base != hint.Base {
		hint.Base = base
		svc.writeHint(hint)
	}
}

// hint returns the zero value if there is none.
func (svc *Shipper) hint() datadir.Shipped {
	if svc.log.hint == nil {
		stored, err := svc.store.Dir().Shipped()
		if !errors.Is(err, fs.ErrNotExist) {
			svc.warnOfHint(err)
		}
		svc.log.hint = &stored
		svc.update(func(p *progress) { p.seen = cmp.Or(p.seen, stored.Base) })
	}
	return *svc.log.hint
}

func (svc *Shipper) setHint(lsn queend.LSN) {
	svc.writeHint(datadir.Shipped{LSN: lsn, At: svc.wallNow(svc.log.user), Base: svc.snapshot().seen})
}

func (svc *Shipper) writeHint(hint datadir.Shipped) {
	svc.log.hint = &hint
	svc.warnOfHint(svc.store.Dir().SetShipped(hint))
}

func (svc *Shipper) warnOfHint(err error) {
	if err != nil {
		svc.engine.Config.Log.Warn("backup: the lag may be wrong after a start", "error", err)
	}
}

// recallLag lets the lag count from the oldest record that is not known to be shipped.
func (svc *Shipper) recallLag() {
	svc.keepHint()
	hint := svc.hint()
	if hint.At == 0 {
		svc.setHint(0) // a guess would later look like a loss
		return
	}
	oldest, err := svc.firstWriteAfter(hint.LSN)
	if errors.Is(err, store.ErrNotInLog) {
		oldest, err = hint.At, nil
	}
	svc.warnOfHint(err)
	if oldest != 0 {
		svc.update(func(p *progress) { p.started = min(p.started, oldest) })
	}
}

// firstWriteAfter returns the wall time of the next record that a restore would miss, or 0. That leaves out the records
// about this node's files, which every stop writes after its last shipment.
func (svc *Shipper) firstWriteAfter(lsn queend.LSN) (wall int64, err error) {
	span := log.Span{First: lsn + 1, Last: svc.engine.Log.Durable()}
	if span.First > span.Last {
		return 0, nil
	}
	var invalid error
	err = svc.store.ReadLog(span, func(_ queend.LSN, raw []byte) bool {
		var rec []byte
		var timestamp int64
		rec, invalid = state.WithoutLocal(raw)
		if invalid == nil {
			timestamp, invalid = state.RecordTimestamp(rec)
		}
		if invalid == nil && len(rec) > state.NewRecord(timestamp).Size() {
			wall = svc.state.Clock.Wall(timestamp)
		}
		return invalid == nil && wall == 0
	})
	return wall, errors.Join(err, invalid)
}
