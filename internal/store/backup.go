package store

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/log"
)

// A backup of a running broker consists of the newest checkpoint chain, the log after it through
// one synced record, and the segment files that are live at that record. The checkpoint files are
// held open and the segment files are pinned, so neither can disappear while they are sent.
// Checkpoints pause while a backup is prepared, and nothing pauses while it is sent.
//
// The backup of a cluster member is the directory of a single node too, with both of the member's
// logs joined into one. The snapshot for a member that has fallen behind is the same.

var (
	errBackupBusy = engine.Refuse(engine.CodeRetry, "another backup is being made")
	errBaseYields = errors.New("the disk is nearly full, so the base has let go of files that can be deleted")
)

// ErrHasCopy accompanies the damage that a BackupSink has found in a segment file, if the sink has a sound copy of that
// file. The backup then goes on.
var ErrHasCopy = errors.New("the backup keeps its earlier copy")

// These directories hold the copy of the log while a backup or a base is sent.
const (
	backupDir = "backup.tmp"
	baseDir   = "base.tmp"
)

// liveBackup holds the files of one backup.
type liveBackup struct {
	store  *Store
	moment Moment
	chain  []*os.File
	pinned []queend.FileID
	log    string // the directory with the copy of the log

	isBase bool // see Store.Base
	urgent func() bool

	isFile, localOnly bool               // see Store.Backup
	objects           []state.ObjectInfo // those that a file gets from the bucket
}

// Backup passes the files of a running broker, as of one record, to a sink. Unless localOnly is set, they
// include the objects in the bucket. ctx bounds only the time until the sink's Begin. After an error that
// follows that call, the backup is incomplete.
func (s *Store) Backup(ctx context.Context, to BackupSink, localOnly bool) error {
	if !s.backingUp.TryLock() {
		return errBackupBusy
	}
	defer s.backingUp.Unlock()
	l := s.newBackup(engine.TaskOf(ctx), backupDir)
	l.isFile, l.localOnly = true, localOnly
	return l.run(ctx, to)
}

// Snapshot is Backup for another member of the cluster. That shares the objects. It runs beside other
// snapshots and a backup, so that a slow receiver holds up nobody else.
func (s *Store) Snapshot(ctx context.Context, to BackupSink) error {
	return s.newBackup(engine.TaskOf(ctx), backupDir).run(ctx, to)
}

// Base is Snapshot for the continuous backup. It ends early if the disk is nearly full while it keeps a segment file
// from being deleted (OS13). It rests between reads of segment files, less while it is urgent. Only one may run at a
// time.
func (s *Store) Base(ctx context.Context, to BackupSink, urgent func() bool) error {
	l := s.newBackup(engine.TaskOf(ctx), baseDir)
	l.isBase, l.urgent = true, urgent
	return l.run(ctx, to)
}

func (s *Store) newBackup(job engine.TaskKind, logDir string) *liveBackup {
	if s.engine.Replica != nil { // several may run, also one of a retired broker
		logDir = filepath.Join(backupDir, s.engine.NewID(job).String())
	}
	return &liveBackup{store: s, log: filepath.Join(s.dir.Path, logDir)}
}

func (l *liveBackup) run(ctx context.Context, to BackupSink) error {
	defer l.release()
	if err := l.prepare(ctx); err != nil {
		return err
	}
	if err := l.measure(); err != nil {
		return err
	}
	s := l.store
	if l.objects = l.moment.CountObjects(l.objects, l.localOnly); len(l.objects) > 0 {
		if err := s.Objects.check(ctx, l.objects); err != nil {
			return AdviseLocalOnly(err)
		}
	}
	if err := to.Begin(l.moment); err != nil {
		return err
	}
	if err := l.send(to); err != nil {
		return err
	}
	return AddObjects(l.objects, func(o *state.ObjectInfo) ([]byte, error) {
		return s.Objects.Read(s.engine.Tasks.Context, o)
	}, to)
}

// prepare writes a checkpoint and secures every file that the backup needs.
func (l *liveBackup) prepare(ctx context.Context) error {
	s := l.store
	s.Checkpointer.mu.Lock()
	defer s.Checkpointer.mu.Unlock()
	s.backups.Store(l, nil)
	whole := l.isBase || l.isFile // an older checkpoint may have been damaged since it was read back
	if err := s.Checkpointer.checkpoint(engine.TaskOf(ctx), whole, true); err != nil {
		return err
	}
	chains := s.Checkpointer.chains
	newest := &chains[len(chains)-1]
	for i := range newest.Files {
		f, err := os.Open(newest.Files[i].Path)
		if err != nil {
			return err
		}
		l.chain = append(l.chain, f)
	}
	var lsn, local queend.LSN
	s.engine.LockedFor(engine.TaskOf(ctx), func() {
		lsn, local = s.engine.Log.Last(), s.engine.Local.Last()
		l.moment = MomentOf(lsn, s.state)
		for _, id := range s.state.Catalog.IDs() {
			s.Files.Pin(id)
			l.pinned = append(l.pinned, id)
			l.moment.SegmentBytes += s.state.Catalog.Files[id].Bytes
		}
		for _, number := range s.Files.ObjectFiles() {
			if o := s.state.Objects.Get(number); o != nil {
				s.Files.Pin(number)
				l.pinned = append(l.pinned, number)
				l.moment.SegmentBytes += o.Bytes
			}
		}
		if l.isFile {
			l.objects = s.Objects.InBucket()
		}
	})
	if err := s.engine.AwaitSynced(lsn); err != nil {
		return err
	}
	if err := cmp.Or(s.engine.Local.Sync(), s.RaiseFormat(), ctx.Err()); err != nil {
		return err
	}
	if err := os.RemoveAll(l.log); err != nil {
		return err
	}
	if s.engine.Replica != nil {
		return s.joinLogs(newest.Newest(), lsn, local, filepath.Join(l.log, "wal"))
	}
	return log.Copy(s.dir.WAL(), log.Span{First: newest.LSN() + 1, Last: lsn}, filepath.Join(l.log, "wal"))
}

// measure completes the sizes in the moment.
func (l *liveBackup) measure() error {
	format, err := datadir.Size(filepath.Join(l.store.dir.Path, "FORMAT"))
	if err != nil {
		return err
	}
	l.moment.Bytes = format + l.moment.SegmentBytes
	for _, f := range l.chain {
		st, err := f.Stat()
		if err != nil {
			return err
		}
		l.moment.Bytes += st.Size()
	}
	return MeasureFiles(l.log, &l.moment)
}

func (l *liveBackup) send(to BackupSink) error {
	steps := []func(BackupSink) error{l.sendState, l.sendSegments}
	if l.isBase { // only the segment files are of use to the next attempt
		slices.Reverse(steps)
	}
	if err := steps[0](to); err != nil {
		return err
	}
	return steps[1](to)
}

// sendState sends all but the segment files.
func (l *liveBackup) sendState(to BackupSink) error {
	dir := l.store.dir
	if err := addFile(dir.Path, filepath.Join(dir.Path, "FORMAT"), to); err != nil {
		return err
	}
	for _, f := range l.chain {
		st, err := f.Stat()
		if err != nil {
			return err
		}
		if err := to.Add("checkpoints/"+filepath.Base(f.Name()), st.Size(), f); err != nil {
			return err
		}
	}
	err := AddFiles(l.log, to)
	if s := l.store; s.engine.Replica != nil {
		// The broker that follows a retired one deletes the copy, and AddFiles does not miss a directory.
		err = cmp.Or(s.engine.Log.Err(), err)
	}
	return err
}

func (l *liveBackup) sendSegments(to BackupSink) error {
	dir := l.store.dir
	if l.isBase {
		to = l.store.Checkpointer.resting(to, l.urgent)
	}
	for files := l.store.Files; len(l.pinned) > 0; l.pinned = l.pinned[1:] {
		if l.isBase && l.store.engine.Disk.IsFull() && slices.ContainsFunc(l.pinned, files.IsRetired) {
			return errBaseYields
		}
		err := files.noted(l.pinned[0], addFile(dir.Path, files.path(l.pinned[0]), to))
		if err != nil && !errors.Is(err, ErrHasCopy) {
			return err
		}
		files.Unpin(l.pinned[0])
		l.store.step("backup file")
	}
	return nil
}

// release closes and unpins the files, and deletes the copy of the log.
func (l *liveBackup) release() {
	defer l.store.backups.Delete(l)
	var errs []error
	for _, f := range l.chain {
		errs = append(errs, f.Close())
	}
	for _, id := range l.pinned {
		l.store.Files.Unpin(id)
	}
	errs = append(errs, os.RemoveAll(l.log))
	if err := errors.Join(errs...); err != nil {
		l.store.engine.Config.Log.Warn("backup: not everything was cleaned up", "error", err)
	}
}
