package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
)

// An automatic restore must not go on beside the broker that it is meant to replace. It can see that broker only by its
// uploads, so it watches the log for longer than those are apart. An idle one stays unseen, and makes a fork when it
// writes again (OS36).

var errOtherWriter = errors.New("another broker is writing to the bucket")

const (
	// uploadTime is what the watch allows for an upload, beyond the interval and a quarter.
	uploadTime = 2 * time.Second
	// clockSkew is by how much the clock of the old broker may have been behind.
	clockSkew = time.Minute
)

// surveyAtRest is Survey, but fails with errOtherWriter if the log grows within the time for which it must be watched.
func (a *Automatic) surveyAtRest(ctx context.Context) ([]History, error) {
	if a.sawWriter {
		a.Progress("waiting until another broker stops writing to the bucket")
	} else {
		a.Progress("reading the bucket")
	}
	all, err := Survey(ctx, a.Bucket)
	if err != nil {
		return nil, err
	}
	watch := a.Interval + a.Interval/4 + uploadTime
	if !a.sawWriter {
		untilOld := lastSign(all).Add(watch + clockSkew).Sub(a.Now())
		if untilOld <= 0 {
			return all, nil
		}
		watch = min(watch, untilOld)
		doing := fmt.Sprintf("watching for %v whether the old broker still writes", watch.Round(time.Second))
		a.Progress(doing)
		a.Log.Info("restore: " + doing)
	}
	a.Sleep(watch)
	return all, checkAtRest(ctx, a.Bucket, all)
}

// lastSign returns the latest time at which a broker is known to have run.
func lastSign(all []History) (last time.Time) {
	for _, h := range all {
		last = slices.MaxFunc([]time.Time{last, h.Owner.Began, instant(h.end.LastTime)}, time.Time.Compare)
	}
	return last
}

// checkAtRest returns errOtherWriter if the bucket has a log object that a survey has not seen.
func checkAtRest(ctx context.Context, bucket objstore.Store, all []History) error {
	seen := map[queend.ID]queend.LSN{}
	for _, h := range all {
		seen[h.Timeline] = h.lastKey()
	}
	timelines, err := timeline.All(ctx, patient{bucket})
	if err != nil {
		return err
	}
	for _, t := range timelines {
		grown, err := t.HasLogAfter(ctx, seen[t.ID])
		if err != nil {
			return err
		}
		if grown {
			return fmt.Errorf("%w, in timeline %s", errOtherWriter, t.ID)
		}
	}
	return nil
}
