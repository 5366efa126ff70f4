package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
)

// A state leaves its timeline before the next one begins, sometimes long before: a restored directory may first run
// without a bucket. The first record that the old timeline will never have therefore notes the point in the row, and
// the new timeline takes it from there as its origin (OS35).

// Leave adds the event to a record that says where a restored state leaves its timeline.
func Leave(s *state.State, rec *state.Record, at timeline.Origin) error {
	r, err := getRow[row](s, state.TimelineRow)
	r.Left = at
	return errors.Join(err, setRow(s, rec, state.TimelineRow, r))
}

// leftAt returns the origin of a timeline that shares the records through an LSN with the present one.
func (r *row) leftAt(lsn queend.LSN, wall int64) timeline.Origin {
	return timeline.Origin{Parent: r.Timeline, LSN: lsn, Time: wall, Replaces: r.Origin.Replaces}
}

// NoteDeparture notes the point at which this broker leaves the timeline of another owner, as after the restore of a
// backup file or the founding of a cluster, or that it begins with nothing. It must come before any other record of
// this broker.
func (svc *Shipper) NoteDeparture() {
	var r row
	var err error
	svc.engine.Locked(func() {
		svc.beganEmpty = svc.engine.Replica == nil && svc.engine.Log.Last() == 0
		r, err = svc.readRow()
	})
	if err != nil || r.Timeline.IsZero() || r.Forked || !r.Left.Parent.IsZero() {
		return // the log's job reports the error
	}
	own, err := svc.store.IsOwner(r.Owner)
	if err == nil && !own {
		err = svc.commit(engine.Request, func(rec *state.Record, r row, lsn queend.LSN) error {
			return Leave(svc.state, rec, r.leftAt(lsn-1, svc.state.Clock.Wall(svc.state.LastTimestamp)))
		})
	}
	if err != nil {
		svc.engine.Config.Log.Warn("backup: a new timeline could not say where it has left the old one", "error", err)
	}
}

var errOtherBackup = errors.New("QUEEN_OBJECT_URL has the backup of other data, which an upload would fork")

// checkPrefixIsFree must precede the first timeline of a state. The start has checked that for an empty directory, but
// a broker can also get its bucket later (OS36).
func (svc *Shipper) checkPrefixIsFree(ctx context.Context) error {
	other, err := newestBackup(ctx, svc.engine.Bucket)
	if !other.IsZero() && err == nil { // a deposed leader may have seen the timeline of its successor
		err = svc.engine.AwaitAll(ctx)
	}
	if err != nil {
		return err
	}
	svc.update(func(p *progress) { p.passedOver = other })
	if other.IsZero() {
		return nil
	}
	return fmt.Errorf("%w, in timeline %s; give this broker a prefix of its own, or restore that backup",
		errOtherBackup, other)
}

// newestBackup returns the newest timeline with records, or zero.
func newestBackup(ctx context.Context, bucket objstore.Store) (queend.ID, error) {
	all, err := timeline.All(ctx, bucket)
	if err != nil {
		return queend.ID{}, err
	}
	for _, t := range slices.Backward(all) {
		if found, err := t.HasLogAfter(ctx, 0); found || err != nil {
			return t.ID, err
		}
	}
	return queend.ID{}, nil
}
