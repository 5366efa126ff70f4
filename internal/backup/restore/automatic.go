package restore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/platform"
)

// Automatic is the restore with which a single node starts if its directory has no data (OS36).
//
// It writes nothing to the bucket, so a kill leaves only files. They are made in partialDir, which the next attempt
// deletes, and which is renamed to verifiedDir once it is whole. From there the next attempt completes the move.
type Automatic struct {
	Bucket   objstore.Store
	Dir      string
	Interval time.Duration // between the uploads of the old broker
	Log      *slog.Logger
	Now      func() time.Time
	Sleep    func(time.Duration)
	// Progress is told what the restore is doing, in words that need no token. It is not called if there are data.
	Progress func(string)

	sawWriter bool
}

// These are inside datadir.Restoring, so no broker starts empty beside them. The data directory may be a mount point.
const (
	partialDir  = "partial"
	verifiedDir = "verified"
	reachesFile = "verified.reaches" // the time of its last write, which producers need, until that is logged
)

// bucketPause is the time between attempts while the bucket fails.
const bucketPause = 2 * time.Second

// Run returns nil once the directory can be opened: it has data, or the bucket has no backup. It waits for as long as
// the bucket fails or another broker writes to it. An error wraps ErrAmbiguous at a fork, and timeline.ErrDamaged if
// the newest state cannot be restored.
func (a *Automatic) Run(ctx context.Context) error {
	lock, err := datadir.Lock(a.Dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := a.tidy(); err != nil {
		return err
	}
	if format, err := datadir.ReadFormat(a.Dir); format != 0 || err != nil {
		return err
	}
	for reported := ""; ctx.Err() == nil; {
		err := a.attempt(ctx)
		if tidyErr := a.tidy(); tidyErr != nil {
			return errors.Join(err, tidyErr)
		}
		_, bucketFails := errors.AsType[bucketError](err)
		switch {
		case errors.Is(err, errOtherWriter):
			a.sawWriter = true
		case bucketFails && !errors.Is(err, timeline.ErrDamaged):
			a.Progress("waiting for the bucket, which fails; the cause is in the log")
			a.Sleep(bucketPause)
		default:
			return advise(err)
		}
		if err.Error() != reported {
			reported = err.Error()
			a.Log.Warn("restore: the broker does not start yet, and keeps trying", "cause", err)
		}
	}
	return ctx.Err()
}

// advise adds to an error what the operator can do.
func advise(err error) error {
	const then = "queend restore URL -list shows what is there, and queend restore URL DIR -take-over, "
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrAmbiguous):
		err = fmt.Errorf("%w; %swith -timeline, chooses for good", err, then)
	case errors.Is(err, timeline.ErrDamaged):
		err = fmt.Errorf("%w; %swith -to or -timeline, goes on from an earlier state; "+
			"to start empty, use another prefix", err, then)
	}
	return fmt.Errorf("QUEEN_OBJECT_RESTORE: the data directory is empty, and the backup is not restored: %w", err)
}

func (a *Automatic) staging(name string) string { return filepath.Join(a.Dir, datadir.Restoring, name) }

// tidy moves a verified restore into place, and deletes what is left of any attempt. The files of a queend restore
// that was killed stay, and keep the broker from starting.
func (a *Automatic) tidy() error {
	whole, err := datadir.Exists(filepath.Join(a.staging(verifiedDir), "FORMAT"))
	hasData, dataErr := datadir.Exists(filepath.Join(a.Dir, "FORMAT"))
	if err := errors.Join(err, dataErr); err != nil {
		return err
	}
	if whole && !hasData {
		if err := MoveInto(a.Dir, a.staging(verifiedDir)); err != nil {
			return err
		}
	}
	if whole || hasData {
		if err := a.logDone(); err != nil {
			return err
		}
	}
	for _, name := range []string{partialDir, verifiedDir, reachesFile, reachesFile + ".tmp"} {
		if err := os.RemoveAll(a.staging(name)); err != nil {
			return err
		}
	}
	if empty, err := datadir.IsEmpty(a.staging("")); err != nil || !empty {
		return err
	}
	return datadir.RemoveIfThere(a.staging(""))
}

// logDone reports the end of a restore, which a killed process may have made.
func (a *Automatic) logDone() error {
	reaches, err := os.ReadFile(a.staging(reachesFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	a.Log.Info("restore: done; later writes, if there were any, had not been uploaded", "reaches", string(reaches))
	return nil
}

// attempt leaves the newest state in verifiedDir, unless the bucket has no backup.
func (a *Automatic) attempt(ctx context.Context) error {
	began := a.Now()
	all, err := a.surveyAtRest(ctx)
	if err != nil {
		return err
	}
	history, err := Choose(all, queend.ID{}, time.Time{})
	if errors.Is(err, ErrNoBackup) || errors.Is(err, errNoBase) {
		if id, err := findBackup(ctx, a.Bucket, all); err != nil {
			return err
		} else if !id.IsZero() {
			return fmt.Errorf("%w: timeline %s has no complete base, or its log is missing", timeline.ErrDamaged, id)
		}
		a.Log.Info("restore: the bucket has no backup, so the broker starts empty")
		return nil
	} else if err != nil {
		return err
	}
	a.Log.Info("restore: the data directory is empty; restoring the backup", "timeline", history.Timeline.String())
	res, err := a.restore(ctx, history)
	if err != nil {
		return err
	}
	if err := checkAtRest(ctx, a.Bucket, all); err != nil {
		return err
	}
	a.Log.Info("restore: verified", "lsn", res.LSN, "took", a.Now().Sub(began).Round(time.Millisecond).String())
	if res.Objects.Missing > 0 {
		a.Log.Error("restore: the bucket has lost objects with offloaded messages", "objects", res.Objects.Missing)
	}
	return a.commit(res.Time)
}

// restore makes partialDir, and verifies it.
func (a *Automatic) restore(ctx context.Context, history *History) (Result, error) {
	dir := a.staging(partialDir)
	if err := datadir.MakeDir(dir); err != nil {
		return Result{}, err
	}
	res, err := Run(ctx, Request{
		Bucket: a.Bucket, History: history, Dir: dir, Now: a.Now, Resume: true,
		Claim:    func(bytes int64) error { return platform.CheckSpace(dir, bytes) },
		Note:     func(damage error) { a.Log.Warn("restore: trying an earlier base", "cause", damage) },
		Progress: func(p Progress) { a.Progress(describe(p)) },
	})
	if err != nil {
		return res, err
	}
	a.Progress("verifying the restored data")
	damage, err := Verify(ctx, dir)
	if len(damage) > 0 {
		err = errors.Join(err, fmt.Errorf("%w: %s: %s", timeline.ErrDamaged, damage[0].File, damage[0].Text))
	}
	return res, err
}

func describe(p Progress) string {
	if p.Reached.IsZero() {
		return fmt.Sprintf("downloading the base: %d of %d bytes", p.Bytes, p.Total)
	}
	return "replaying the log: at " + Format(p.Reached)
}

// commit makes partialDir the data of the directory. With an OWNER that has outlived the data, the broker would write
// to the old timeline.
func (a *Automatic) commit(reaches time.Time) error {
	if err := datadir.WriteFile(a.staging(reachesFile), []byte(Format(reaches))); err != nil {
		return err
	}
	owner := (&datadir.Dir{Path: a.Dir}).OwnerFile()
	if err := datadir.ChangeDir(a.Dir, func() error { return datadir.RemoveIfThere(owner) }); err != nil {
		return err
	}
	return datadir.ChangeDir(a.staging(""), func() error {
		return os.Rename(a.staging(partialDir), a.staging(verifiedDir))
	})
}
