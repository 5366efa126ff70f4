// Package fsck implements the offline tools: verify, repair, dump and backup. They rebuild the
// state with the broker's own recovery code, so they judge a directory as startup would. [KeyChecker] finds the
// encryption keys that the data needs.
package fsck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/state"
	"queend/internal/store"
	"queend/log"
	"queend/segment"
)

// Damage is a corrupt or missing part of a data directory.
type Damage struct {
	File   string // "" if it concerns no single file
	Offset int64  // bytes from the start of File; -1: not known
	Text   string
	// Moot means that startup copes with this, and that nothing shows a loss of acknowledged data.
	Moot bool
}

// Verify reads every byte of a directory that is not in use, checks that its files are consistent,
// and reports all damage. It changes nothing. An error means that the check itself failed.
func Verify(dir string, report func(Damage)) error {
	_, err := VerifyWith(context.Background(), dir, nil, report)
	return err
}

// Objects counts objects with offloaded messages that are only in the bucket.
type Objects struct{ Read, Lost, Unread int }

// VerifyWith is Verify that also reads those objects, unless the bucket is nil or the state cannot be rebuilt. The File of
// their damage is a key in the bucket.
func VerifyWith(ctx context.Context, dir string, bucket objstore.Store, report func(Damage)) (n Objects, err error) {
	unlock, err := datadir.LockForReading(dir)
	if err != nil {
		return n, err
	}
	defer unlock()
	v := &verifier{dir: &datadir.Dir{Path: dir}, report: report}
	if err := v.directory(dir); err != nil || bucket == nil || v.replayErr != nil {
		return Objects{Unread: len(v.inBucket)}, err
	}
	for i := range v.inBucket {
		data, err := v.download(ctx, bucket, &v.inBucket[i])
		if err != nil {
			return n, err
		}
		if n.Read++; data == nil {
			n.Lost++
		}
	}
	return n, nil
}

// directory checks the directory of a single node or of a member.
func (v *verifier) directory(dir string) error {
	kind, err := kindOf(dir)
	switch {
	case err != nil:
		return err
	case kind == replicaDir:
		return fmt.Errorf("%w: %s is only a part of it; verify the directory that has the file MEMBER", datadir.ErrMember, dir)
	case kind == memberDir:
		return v.member(datadir.MemberDir{Path: dir})
	}
	if err := v.reportDamage(filepath.Join(dir, "FORMAT"), datadir.CheckFormat(dir)); err != nil {
		return err
	}
	return v.all()
}

// all checks everything in the directory of a single node but FORMAT.
func (v *verifier) all() error {
	for _, part := range []func() error{v.checkpoints, v.log, v.segments, v.objectFiles} {
		if err := part(); err != nil {
			return err
		}
	}
	return v.consistency()
}

// verifier replays a directory as startup does, but continues after damage.
type verifier struct {
	dir       *datadir.Dir
	report    func(Damage)
	found     datadir.FoundChains
	recovered *store.Recovery // the newest chain plus the log after it
	after     queend.LSN
	proven    queend.LSN // the last record that the checkpoints prove to be durable
	last      queend.LSN // the last record that was replayed
	replayErr error

	objects  *objectCheck
	inBucket []state.ObjectInfo // the objects that have runs and no file
}

func (v *verifier) reportFile(path string, err error) {
	v.report(Damage{File: path, Offset: errorOffset(err), Text: err.Error()})
}

// reportDamage reports an error that is damage, and returns any other.
func (v *verifier) reportDamage(path string, err error) error {
	if !errors.Is(err, datadir.ErrDamaged) {
		return err
	}
	v.reportFile(path, err)
	return nil
}

// errorOffset returns the file position of an error, or -1.
func errorOffset(err error) int64 {
	if p, ok := errors.AsType[*datadir.OffsetError](err); ok {
		return p.At
	}
	if d, ok := errors.AsType[*segment.Damage](err); ok {
		return int64(d.Pos)
	}
	return -1
}

// checkpoints reads all checkpoints and loads the newest chain.
func (v *verifier) checkpoints() error {
	v.recovered = newRecovery(v.dir)
	if _, err := os.Stat(v.dir.Checkpoints()); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	var err error
	if v.found, err = datadir.FindChains(v.dir.Checkpoints()); err != nil {
		return err
	}
	for i, path := range v.found.Bad {
		v.reportFile(path, v.found.Why[i])
	}
	v.after, v.proven, v.replayErr = v.recovered.LoadChain(v.found)
	return nil
}

// log reads every record, and replays those after the checkpoint.
func (v *verifier) log() error {
	next := v.after + 1
	defer func() { v.last = next - 1 }()
	r, err := log.ScanProven(v.dir.WAL(), v.proven, func(g log.Group) error {
		for lsn, raw := range g.Records() {
			if lsn != next || v.replayErr != nil {
				continue
			}
			v.replayErr = v.recovered.Replay(lsn, slices.Clone(raw)) // the state keeps these bytes
			next++
		}
		return nil
	})
	if err != nil {
		return err
	}
	v.reportLog(r)
	v.checkLogBegins(v.dir.WAL(), r.First, v.after)
	return v.mark(v.dir.WAL())
}

// reportLog reports what a scan has found in an instance of package log.
func (v *verifier) reportLog(r log.Report) {
	for _, d := range r.Damages {
		v.report(Damage{File: d.File, Offset: d.Offset, Text: d.Reason})
	}
	for _, d := range r.Tail {
		v.report(Damage{File: d.File, Offset: d.Offset, Text: "torn end of the log: " + d.Reason, Moot: true})
	}
}

// checkLogBegins reports a gap between the last record that the checkpoint covers and the first of a log.
func (v *verifier) checkLogBegins(dir string, first, covered queend.LSN) {
	if v.replayErr == nil && first > covered+1 {
		v.report(Damage{File: dir, Offset: -1, Text: fmt.Sprintf(
			"the log begins with record %d, and no checkpoint holds what was before it: record %d is needed", first, covered+1)})
	}
}

// consistency checks that checkpoints, log and segments agree.
func (v *verifier) consistency() error {
	err := v.replayErr
	if err == nil {
		err = v.recovered.CheckHoles()
	}
	if err == nil {
		v.timers()
		var wrong int
		if wrong, err = v.wrongFiles(); wrong > 0 {
			return err
		}
	}
	if err == nil {
		err = v.recovered.CheckFiles()
	}
	if err != nil && !errors.Is(err, datadir.ErrDamaged) {
		return err
	}
	if err != nil {
		v.report(Damage{Offset: -1, Text: err.Error()})
	}
	return nil
}

// wrongFiles reports each segment file that is missing or has the wrong size.
func (v *verifier) wrongFiles() (n int, err error) {
	onDisk, _, err := datadir.Numbered(v.dir.Segments(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	wrong, err := v.recovered.WrongFiles(onDisk)
	for _, f := range wrong {
		v.report(Damage{File: f.Path, Offset: -1, Text: "segment file " + f.Why})
	}
	return len(wrong), err
}

// newRecovery returns a recovery that starts from an empty state and logs nothing.
func newRecovery(dir *datadir.Dir) *store.Recovery {
	return &store.Recovery{State: state.New(), Dir: dir, Logger: slog.New(slog.DiscardHandler)}
}
