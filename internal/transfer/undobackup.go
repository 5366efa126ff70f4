package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"queend"
	"queend/client"
	"queend/internal/backup/restore"
	"queend/internal/backup/timeline"
	"queend/internal/cli/command"
	"queend/internal/cli/remote"
	"queend/internal/config"
	"queend/internal/disk/objstore"
)

// liveBackup is the continuous backup of the running broker.
type liveBackup struct {
	bucket    objstore.Store
	timeline  queend.ID
	histories []restore.History
}

// backupPoll is the pause between two questions about the backup.
const backupPoll = 100 * time.Millisecond

// openBackup returns the backup once it has all that the broker has done so far.
func (u *undo) openBackup(ctx context.Context) (*liveBackup, error) {
	status, err := remote.Read(u.Remote, u.BucketStatus)
	if err != nil {
		return nil, err
	}
	if !status.Enabled {
		return nil, errors.New("the broker has no continuous backup, because its QUEEN_OBJECT_URL is not set")
	}
	b := &liveBackup{}
	if b.bucket, err = config.OpenBucket(config.NewEnvironment(u.Environ), status.URL); err != nil {
		return nil, fmt.Errorf("this command needs the broker's settings for %s: %w", status.URL, err)
	}
	u.Progress().During("waiting for the backup", func() { status, err = u.awaitBackup(ctx) })
	if err != nil {
		return nil, err
	}
	if b.timeline, err = queend.ParseID(status.Timeline); err != nil {
		return nil, errors.New("the backup has not begun yet; see queend bucket status")
	}
	u.Progress().During("reading the bucket", func() {
		b.histories, err = restore.SurveyFor(ctx, b.bucket, b.timeline)
	})
	return b, err
}

// awaitBackup waits until the backup reaches the present, by the broker's clock. It does not wait for one that is
// stuck, which may have the change all the same.
func (u *undo) awaitBackup(ctx context.Context) (status client.BucketStatus, err error) {
	var present time.Time
	for {
		if status, err = u.bucketStatus(ctx); err != nil {
			return status, err
		}
		reaches, known := status.Reaches.Time(), status.Reaches != 0
		if known && present.IsZero() {
			present = reaches.Add(time.Duration(float64(status.LagSeconds) * float64(time.Second)))
		}
		switch {
		case known && !reaches.Before(present):
			return status, nil
		case status.Error != "":
			u.Note("the backup is failing: %s", status.Error)
			return status, nil
		case !known && !status.Checking:
			return status, nil
		}
		time.Sleep(backupPoll)
	}
}

// leasePoll is the pause between two looks at the log, while a lease is awaited.
const leasePoll = 500 * time.Millisecond

// leaseWaiter returns a function for restore.Mistake.Await.
func (u *undo) leaseWaiter(ctx context.Context) func(time.Time) (time.Time, error) {
	var told sync.Once
	return func(end time.Time) (time.Time, error) {
		told.Do(func() {
			u.Note("waiting for workers that still hold purged messages; their leases last until %s",
				command.FormatTime(end))
		})
		time.Sleep(leasePoll)
		status, err := u.bucketStatus(ctx)
		if err != nil {
			return time.Time{}, err
		}
		if status.Error != "" {
			return time.Time{}, fmt.Errorf("the backup cannot show what they complete: %s", status.Error)
		}
		if status.Reaches == 0 {
			return time.Time{}, errors.New("the backup cannot show what they complete: it reaches no moment")
		}
		return status.Reaches.Time(), nil
	}
}

func (u *undo) bucketStatus(ctx context.Context) (client.BucketStatus, error) {
	if err := ctx.Err(); err != nil {
		return client.BucketStatus{}, err
	}
	request, cancel := u.Context(0)
	defer cancel()
	return u.BucketStatus(request)
}

// historyAt returns the timeline that has a moment. That is an earlier one if the broker has since been restored, or
// made a cluster.
func (b *liveBackup) historyAt(moment time.Time) (*restore.History, error) {
	history, err := restore.Choose(b.histories, b.timeline, moment)
	if err == nil {
		return history, nil
	}
	if earlier, lacks := restore.Choose(b.histories, queend.ID{}, moment); lacks == nil {
		return earlier, nil
	}
	return nil, err
}

// timelines returns all, the newest first.
func (b *liveBackup) timelines() (all []timeline.Timeline) {
	for i := range slices.Backward(b.histories) {
		all = append(all, timeline.Timeline{Store: b.bucket, ID: b.histories[i].Timeline})
	}
	return all
}
