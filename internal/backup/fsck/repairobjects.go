package fsck

import (
	"path/filepath"

	"queend"
	"queend/internal/backup"
	"queend/internal/disk/datadir"
)

// A repair reads no bucket. It takes a damaged or missing file in cold/ out of service with all of its runs, because only
// a whole object can be uploaded. Nothing is lost if the broker has uploaded it already.

// lostInObjectFiles returns the runs that are lost with such files, and lists the files in t.objectFiles.
func (t *restorePoint) lostInObjectFiles() (runs []damagedRun, err error) {
	c := newObjectCheck(t.recovered)
	lost, _, err := c.files()
	if len(lost) == 0 || err != nil {
		return nil, err
	}
	own, err := t.ownTimeline()
	for _, o := range lost {
		t.objectFiles = append(t.objectFiles, o.Number)
		if o.Timeline != own {
			runs = append(runs, c.runs[o.Number]...)
		}
	}
	return runs, err
}

// ownTimeline returns the timeline that this directory has begun, or zero.
func (t *restorePoint) ownTimeline() (id queend.ID, err error) {
	if owned, err := datadir.Exists(t.recovered.Dir.OwnerFile()); !owned || err != nil {
		return id, err
	}
	owner, err := t.recovered.Dir.Owner(nil)
	if err != nil {
		return id, err
	}
	lineage, err := backup.ReadLineage(t.recovered.State)
	if lineage.Owner == owner {
		id = lineage.Timeline
	}
	return id, err
}

// planObjectFiles moves those files to quarantine. It follows planLog, because an object with runs and without a file
// would be taken to be in the bucket.
func (r *Repair) planObjectFiles(t *restorePoint) {
	for _, number := range t.objectFiles {
		path := r.dir.ObjectFile(number)
		if there, err := datadir.Exists(path); there || err != nil { // the step itself reports a lasting error
			r.step("move cold/"+filepath.Base(path)+" to quarantine", func() error {
				return datadir.ChangeDir(r.dir.Cold(), func() error { return r.dir.MoveToQuarantine(path) })
			})
		}
	}
}
