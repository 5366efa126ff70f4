package restore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
)

// A broker whose volume is lost or not mounted looks like a new one. If it served, it would know no job, lock or
// duplicate, and its first upload would fork the backup. Only the bucket can tell the two apart (OS36).

// ErrHasBackup is wrapped by the error for a broker without data whose bucket has a backup.
var ErrHasBackup = errors.New("the data directory is empty, but QUEEN_OBJECT_URL has a backup")

// RefuseBackup returns nil if no broker has ever shipped to a bucket.
func RefuseBackup(ctx context.Context, bucket objstore.Store) error {
	all, err := Survey(ctx, bucket)
	if err != nil {
		return err
	}
	id, err := findBackup(ctx, bucket, all)
	if err != nil || id.IsZero() {
		return err
	}
	return fmt.Errorf("%w, in timeline %s. If a volume is missing, mount it. If the data is lost, "+
		`run "queend restore URL DIR -take-over" on an empty directory, or start a single node with `+
		"QUEEN_OBJECT_RESTORE=if-empty. To begin without that data, use another prefix", ErrHasBackup, id)
}

// AwaitNoBackup repeats RefuseBackup for as long as the bucket fails.
func AwaitNoBackup(ctx context.Context, bucket objstore.Store, log *slog.Logger, sleep func(time.Duration)) error {
	for reported := ""; ctx.Err() == nil; sleep(bucketPause) {
		err := RefuseBackup(ctx, bucket)
		if err == nil || errors.Is(err, ErrHasBackup) {
			return err
		}
		if err.Error() != reported {
			reported = err.Error()
			log.Warn("the data directory is empty, so the start waits until the bucket shows whether it has a backup",
				"cause", err)
		}
	}
	return ctx.Err()
}

// findBackup returns a timeline with a trace of data, even if that cannot be restored, or zero.
func findBackup(ctx context.Context, bucket objstore.Store, all []History) (queend.ID, error) {
	for _, h := range slices.Backward(all) {
		if !h.Unused || h.Marked || !h.Owner.Origin.Parent.IsZero() {
			return h.Timeline, nil
		}
	}
	timelines, err := timeline.All(ctx, patient{bucket})
	if err != nil {
		return queend.ID{}, err
	}
	for _, t := range timelines {
		objects, objectsErr := t.Objects(ctx)
		found := len(objects) > 0
		partsErr := t.Parts(ctx, func(timeline.Part, uint64) bool {
			found = true
			return false
		})
		if err := errors.Join(objectsErr, partsErr); err != nil || found {
			return t.ID, err
		}
	}
	return queend.ID{}, nil
}
