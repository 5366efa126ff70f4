package fsck

import (
	"fmt"

	"queend/internal/base/datadir"
	"queend/internal/core/store"
)

// BackupDir verifies a directory that is not in use and then copies its files to a sink. Damage
// goes to report and, unless it is moot, stops the backup with datadir.ErrDamaged.
func BackupDir(dir string, to store.BackupSink, report func(Damage)) error {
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
	if err := to.Begin(moment); err != nil {
		return err
	}
	return store.AddFiles(dir, to)
}
