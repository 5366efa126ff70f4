package store

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

// Scrub takes what has been removed from the state out of all files of this store (OS42). It keeps no progress on the
// disk. One that follows a restart finds nothing to rewrite in the files that are done.
//
// Each step concerns only files that existed when it began, so a scrub ends however much is pushed meanwhile.
type Scrub struct {
	store    *Store
	redactor Redactor
	note     func(doing string)
	steps    []func() (Obstacle, error)

	files    []queend.FileID // the segment files that are still to be searched
	total    int             // how many those were
	lastFile queend.FileID   // later files are redacted when they are written
	backups  []*liveBackup   // those that may have erased data
}

// Obstacle is what a Scrub waits for, in words for an operator. It is empty if there is none.
type Obstacle string

// The obstacles that end only when the log gets further records.
const (
	awaitsRecord    Obstacle = "waiting for the next log record"
	awaitsShipping  Obstacle = "waiting until the continuous backup has shipped the old log"
	awaitsFollowers Obstacle = "waiting until the other members have the old log"
)

// NeedsRecord reports whether a log record helps to end the wait.
func (o Obstacle) NeedsRecord() bool {
	return o == awaitsRecord || o == awaitsShipping || o == awaitsFollowers
}

// sealedLog has the methods of log.Log with which old records leave the disk. The log of a member has them too.
type sealedLog interface {
	Seal() error
	PassesSeal(queend.LSN) bool
	HoldsSealed() bool
}

// NewScrub returns a scrub that tells note what it is doing. It must end before the next begins.
func (s *Store) NewScrub(redactor Redactor, note func(doing string)) *Scrub {
	x := &Scrub{store: s, redactor: redactor, note: note}
	x.steps = []func() (Obstacle, error){
		x.listFiles, x.rewriteFiles, x.sealLog, x.replaceCheckpoints, x.dropLog, x.awaitBackups, x.deleteRetired,
		x.emptyCache, x.emptyQuarantine,
	}
	return x
}

// Advance goes on until the scrub has ended, or meets an obstacle or an error. It can then be called again.
func (x *Scrub) Advance() (Obstacle, error) {
	for ; len(x.steps) > 0; x.steps = x.steps[1:] {
		if obstacle, err := x.steps[0](); obstacle != "" || err != nil {
			return obstacle, err
		}
	}
	return "", nil
}

func (x *Scrub) listFiles() (Obstacle, error) {
	s := x.store
	x.note("flushing")
	if _, err := s.Flusher.flush(engine.TaskScrub); err != nil {
		return "", err
	}
	s.Merger.mu.Lock()
	defer s.Merger.mu.Unlock()
	s.Merger.redactor = x.redactor
	s.engine.LockedFor(engine.TaskScrub, func() { x.files, x.lastFile = s.installedFiles(), s.nextFile })
	x.total = len(x.files)
	return "", nil
}

// rewriteFiles takes one file at a time, and deletes it before the next, so it needs space for only one.
func (x *Scrub) rewriteFiles() (Obstacle, error) {
	s := x.store
	pacer := s.NewPacer(engine.TaskScrub, Share, nil)
	for len(x.files) > 0 {
		if s.engine.Tasks.Stopping() {
			return "", engine.ErrStopped
		}
		x.note(fmt.Sprintf("rewriting segment files, %d of %d done", x.total-len(x.files), x.total))
		done, obstacle, err := x.rewrite(x.files[0], pacer)
		if obstacle != "" || err != nil {
			return obstacle, err
		}
		if done {
			x.files = x.files[1:]
		} else if err := s.deleteRetiredNow(); err != nil {
			return "", err
		}
	}
	s.Merger.mu.Lock()
	defer s.Merger.mu.Unlock()
	s.Merger.redactor = nil
	return "", nil
}

// rewrite does one step towards the end of a file, unless that is done because it is gone or has no erased data.
func (x *Scrub) rewrite(id queend.FileID, pacer *Pacer) (done bool, _ Obstacle, err error) {
	s := x.store
	s.Merger.mu.Lock()
	defer s.Merger.mu.Unlock()
	live, needed := false, int64(0)
	s.engine.LockedFor(engine.TaskScrub, func() {
		f := s.state.Catalog.Files[id]
		if f != nil && f.Runs == 0 {
			s.Merger.dropUnused()
		} else if f != nil {
			live, needed = true, 2*f.LiveBytes() // a merge takes at most half of the free space
		}
	})
	if !live {
		return true, "", nil
	}
	if dirty, err := s.Merger.holdsErased(id, pacer); !dirty || err != nil {
		return err == nil, "", err
	}
	if s.Merger.join.merge.reads(id) {
		return false, "", s.Merger.continueJoin() // which redacts it too
	}
	space, err := engine.MeasureDisk(&s.engine.Config)
	if err != nil {
		return false, "", err
	}
	if space.Free < needed {
		return false, Obstacle(fmt.Sprintf("waiting for %d free bytes to rewrite segment file %d", needed, id)), nil
	}
	err = s.Merger.mergeAll([]queend.FileID{id})
	s.step("redacted")
	return false, "", err
}

// deleteRetiredNow deletes the retired files that nobody reads.
func (s *Store) deleteRetiredNow() error {
	err := s.engine.Local.Sync()
	if s.engine.Replica == nil {
		last := s.engine.Log.Last()
		err = cmp.Or(s.engine.Log.Wait(s.engine.Tasks.Context, last), s.wal.Sync())
	}
	if err != nil {
		return err
	}
	return s.Files.deleteRetired(s.engine.Local.Synced(), s.NewPacer(engine.TaskDelete, leisurely, nil).Rest)
}

func (x *Scrub) log() sealedLog { return x.store.engine.Log.(sealedLog) }

func (x *Scrub) sealLog() (Obstacle, error) { return "", x.log().Seal() }

// replaceCheckpoints replaces both chains, which have the errors and the progress of jobs, and need the old log.
func (x *Scrub) replaceCheckpoints() (Obstacle, error) {
	s := x.store
	last := s.engine.Log.Last()
	if err := s.engine.Log.Wait(s.engine.Tasks.Context, last); err != nil {
		return "", err
	}
	if !x.log().PassesSeal(last) {
		return awaitsRecord, nil
	}
	x.note("writing checkpoints")
	s.Checkpointer.mu.Lock()
	defer s.Checkpointer.mu.Unlock()
	for range 2 {
		if err := s.Checkpointer.checkpoint(engine.TaskScrub, true, false); err != nil {
			return "", err
		}
	}
	x.backups = s.runningBackups()
	return "", nil
}

// dropLog never drops what the bucket lacks, which would leave a gap in the backup (OS11).
func (x *Scrub) dropLog() (Obstacle, error) {
	s := x.store
	s.Checkpointer.mu.Lock()
	defer s.Checkpointer.mu.Unlock()
	switch err := s.dropLog(); {
	case err != nil || !x.log().HoldsSealed():
		return "", err
	case s.engine.Shipped() <= s.Checkpointer.covered:
		return awaitsShipping, nil
	case s.engine.Replica != nil:
		return awaitsFollowers, nil
	}
	return awaitsRecord, nil
}

// runningBackups returns the backups, bases and snapshots that have files of this store.
func (s *Store) runningBackups() (all []*liveBackup) {
	for l := range s.backups.Range {
		all = append(all, l.(*liveBackup))
	}
	return all
}

func (x *Scrub) awaitBackups() (Obstacle, error) {
	isOld := func(l *liveBackup) bool { return slices.Contains(x.backups, l) }
	if slices.ContainsFunc(x.store.runningBackups(), isOld) {
		return "waiting for a backup or a snapshot that began earlier", nil
	}
	return "", x.store.deleteLogCopies()
}

// deleteLogCopies deletes the copies of the log that a crash, or a failed deletion, has left of earlier backups.
func (s *Store) deleteLogCopies() error {
	s.Checkpointer.mu.Lock() // no backup begins meanwhile
	defer s.Checkpointer.mu.Unlock()
	copies := []string{filepath.Join(s.dir.Path, backupDir), filepath.Join(s.dir.Path, baseDir)}
	var err error
	if s.engine.Replica != nil {
		parent := copies[0]
		entries, unread := os.ReadDir(parent)
		if !errors.Is(unread, os.ErrNotExist) {
			err = unread
		}
		copies = nil
		for _, e := range entries {
			copies = append(copies, filepath.Join(parent, e.Name()))
		}
	}
	running := s.runningBackups()
	for _, dir := range copies {
		if !slices.ContainsFunc(running, func(l *liveBackup) bool { return l.log == dir }) {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}

// deleteRetired looks at the directories, because another job may be in the middle of a deletion.
func (x *Scrub) deleteRetired() (Obstacle, error) {
	s := x.store
	if err := s.deleteRetiredNow(); err != nil {
		return "", err
	}
	segments, _, err := datadir.Numbered(s.dir.Segments(), ".seg")
	if err != nil {
		return "", err
	}
	objects, _, err := datadir.Numbered(s.dir.Cold(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	left := false
	s.engine.LockedFor(engine.TaskScrub, func() {
		for n := range segments {
			if id := queend.FileID(n); id <= x.lastFile && s.state.Catalog.Files[id] == nil {
				left = true
			}
		}
		for n := range objects {
			left = left || s.isUnusedObject(queend.FileID(n))
		}
	})
	if left {
		return "waiting until replaced files are no longer read", nil
	}
	if err := datadir.SyncDir(s.dir.Cold()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	return "", datadir.SyncDir(s.dir.Segments()) // or a crash could bring a file back
}

// isUnusedObject must be called under the lock.
func (s *Store) isUnusedObject(number queend.FileID) bool {
	o := s.state.Objects.Get(number)
	return o == nil || o.Runs == 0
}

// emptyCache first waits for the reads of replaced objects, which would fill it again.
func (x *Scrub) emptyCache() (Obstacle, error) {
	s := x.store
	busy := false
	s.engine.LockedFor(engine.TaskScrub, func() {
		isReplaced := func(id queend.FileID) bool { return s.Files.InBucket(id) && s.isUnusedObject(id) }
		busy = slices.ContainsFunc(append(s.Files.PinnedFiles(), s.Objects.fetching()...), isReplaced)
	})
	if !busy {
		if emptied, err := s.Objects.cache.erase(); emptied || err != nil {
			return "", err
		}
	}
	return "waiting for reads of offloaded messages", nil
}

// emptyQuarantine deletes files that cannot be searched, because most of them are torn or damaged.
func (x *Scrub) emptyQuarantine() (Obstacle, error) {
	deleted, err := datadir.Empty(x.store.dir.Quarantine())
	for _, path := range deleted {
		x.store.engine.Config.Log.Warn("erase: deleting what was set aside", "path", path)
	}
	return "", err
}

// Scrubbed returns what NoteScrubbed has stored, or zeros.
func (s *Store) Scrubbed() (datadir.Scrubbed, error) { return datadir.ReadScrubbed(s.dir.Path) }

// NoteScrubbed durably records the end of a scrub.
func (s *Store) NoteScrubbed(done datadir.Scrubbed) error {
	return datadir.WriteScrubbed(s.dir.Path, done)
}

// fetching returns the objects of which a chunk is being fetched.
func (f *fetcher) fetching() (objects []queend.FileID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key := range f.pending {
		objects = append(objects, key.object)
	}
	return objects
}
