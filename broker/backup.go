package broker

import (
	"fmt"
)

// BackupDir gives the files of a directory that is not in use to a sink, after
// all of them have been read and nothing was found damaged; damage goes to
// report, and the error wraps ErrDamaged then.
func BackupDir(dir string, to BackupSink, report func(Damage)) error {
	unlock, err := lockForReading(dir)
	if err != nil {
		return err
	}
	defer unlock()
	if err := checkFormat(dir); err != nil {
		return err
	}
	damaged := false
	v := &verifier{dir: &dataDir{path: dir}, report: func(d Damage) {
		damaged = damaged || !d.Moot
		report(d)
	}}
	if err := v.all(); err != nil {
		return err
	}
	if damaged {
		return fmt.Errorf("%w: %s: no backup was made", ErrDamaged, dir)
	}
	if err := to.Begin(momentOf(v.last, v.recovered.state.lastTimestamp)); err != nil {
		return err
	}
	return addFiles(dir, to)
}
