package fsck

import (
	"context"
	"errors"
	"fmt"

	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/state"
	"queend/internal/store"
)

// Offloaded says what a backup does about the messages that are only in a bucket (OS30). With the zero value it fails if
// there are any.
type Offloaded struct {
	Bucket    func() (objstore.Store, error) // is called only if there are any
	LocalOnly bool                           // they are left out
}

// BackupDir verifies a directory that is not in use and then copies its files to a sink. Damage
// goes to report and, unless it is moot, stops the backup with datadir.ErrDamaged. After an error
// that follows the sink's Begin, the backup is incomplete.
func BackupDir(ctx context.Context, dir string, offloaded Offloaded, to store.BackupSink, report func(Damage)) error {
	if err := refuseMember(dir, "may be behind the others; take the backup from the running cluster: queend backup URL OUT"); err != nil {
		return err
	}
	unlock, err := datadir.LockForReading(dir)
	if err != nil {
		return err
	}
	defer unlock()
	if err := datadir.CheckFormat(dir); err != nil {
		return err
	}
	damaged := false
	v := &verifier{dir: &datadir.Dir{Path: dir}, report: func(d Damage) {
		damaged = damaged || !d.Moot
		report(d)
	}}
	if err := v.all(); err != nil {
		return err
	}
	if damaged {
		return fmt.Errorf("%w: %s: no backup was made", datadir.ErrDamaged, dir)
	}
	moment := store.MomentOf(v.last, v.recovered.State)
	if err := store.MeasureFiles(dir, &moment); err != nil {
		return err
	}
	objects := moment.CountObjects(v.inBucket, offloaded.LocalOnly)
	read, err := v.objectSource(ctx, offloaded, objects)
	if err != nil {
		return store.AdviseLocalOnly(err)
	}
	if err := to.Begin(moment); err != nil {
		return err
	}
	if err := store.AddFiles(dir, to); err != nil {
		return err
	}
	return store.AddObjects(objects, read, to)
}

// objectSource returns the function that reads the objects of a backup, after a listing has shown all of them.
func (v *verifier) objectSource(ctx context.Context, offloaded Offloaded, objects []state.ObjectInfo) (read func(*state.ObjectInfo) ([]byte, error), err error) {
	if len(objects) == 0 {
		return nil, nil
	}
	var bucket objstore.Store
	if err = errors.New("none was given"); offloaded.Bucket != nil {
		bucket, err = offloaded.Bucket()
	}
	if err != nil {
		return nil, fmt.Errorf("messages of this data directory are offloaded to a bucket: %w", err)
	}
	read = func(o *state.ObjectInfo) ([]byte, error) {
		data, err := v.download(ctx, bucket, o)
		if data == nil && err == nil {
			err = store.LostByBucket(o)
		}
		return data, err
	}
	absent, err := store.AbsentObjects(ctx, bucket, objects)
	if err != nil {
		return nil, fmt.Errorf("offloaded messages cannot be read: %w", err)
	}
	if len(absent) > 0 {
		_, err = read(&absent[0])
	}
	return read, err
}
