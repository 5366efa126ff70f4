package produce

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// The files of an old spool move into the spool queue in steps. The record of each step also sets a hidden row to the
// position that it has reached, and a file is deleted once its last step is synced. After a power cut at any point,
// the next start therefore moves each remaining record once. The row is named by the file's name and contents, and
// outlives it, so a file that reappears or is moved to the other directory is still recognized.

// migrationRowsLast is how long such a row is kept. Only a broker that has finished the migration removes one.
const migrationRowsLast = 30 * state.Day

// MigrateSpoolFiles moves the files of an old spool into the spool queue, and reports whether there were any. It must
// precede all requests and background work, so that later pushes come after those of the files.
func (svc *Service) MigrateSpoolFiles() (found bool, err error) {
	var drained state.SpoolPosition
	svc.engine.LockedFor(engine.TaskSpool, func() { drained = svc.state.SpoolPosition })
	for _, dir := range SpoolDirs(svc.engine.Config.Dir, svc.engine.Config.SpoolDir) {
		files, err := SpoolFiles(dir, drained)
		if err != nil {
			return found, fmt.Errorf("looking for spool files: %w", err)
		}
		for _, f := range files {
			found = true
			if err := svc.migrateFile(f); err != nil {
				return found, fmt.Errorf("moving the spool file %s into the log: %w", f.Path, err)
			}
		}
	}
	return found, nil
}

func (svc *Service) migrateFile(f SpoolFile) error {
	data, err := os.ReadFile(f.Path)
	if err != nil {
		return err
	}
	row := state.MigratedFileRow(fmt.Sprintf("%s %x", filepath.Base(f.Path), sha256.Sum256(data)))
	at, err := svc.migratedUpTo(row)
	if err != nil {
		return err
	}
	var pending, setAside int
	for at = max(at, f.Start); at < int64(len(data)); {
		step := svc.cutStep(data[at:], f.SetAside)
		at += int64(step.bytes)
		if err := svc.commitStep(&step, row, at); err != nil {
			return err
		}
		pending, setAside = pending+len(step.pending), setAside+len(step.failed)
	}
	// The last step may be that of an earlier process, and until it is synced the file is the only safe copy.
	if err := svc.engine.AwaitSynced(svc.engine.Log.Last()); err != nil {
		return err
	}
	svc.engine.Config.Log.Info("spool: a file was moved into the log", "file", f.Path, "pending", pending)
	if setAside > 0 {
		svc.engine.Config.Log.Error("spool: records of a file are set aside", "file", f.Path, "records", setAside,
			"see", "queend spool list")
	}
	return datadir.ChangeDir(filepath.Dir(f.Path), func() error { return os.Remove(f.Path) })
}

// migratedUpTo returns the position in the row of a file, or 0 without one.
func (svc *Service) migratedUpTo(key state.Key) (at int64, err error) {
	svc.engine.LockedFor(engine.TaskSpool, func() {
		if row, begun := svc.state.Rows.Get(key); begun {
			at, err = strconv.ParseInt(row.Value, 10, 64)
		}
	})
	return at, err
}

// migrationStep is some bytes of a file, as messages for the two partitions of the spool queue.
type migrationStep struct {
	bytes           int
	pending, failed []segment.Message
}

// cutStep takes the next step from the start of data. Damaged bytes are set aside, and with setAside all others too.
func (svc *Service) cutStep(data []byte, setAside bool) (step migrationStep) {
	for len(data) > 0 && step.bytes < drainBytes && len(step.pending)+len(step.failed) < PartItems {
		var raw []byte
		raw, data = CutSpoolRecord(data)
		step.bytes += len(raw)
		rec, err := DecodeSpoolRecord(raw)
		switch {
		case err != nil:
			step.failed = append(step.failed, queueMessage(svc.engine.NewID(engine.TaskSpool), raw))
		case setAside:
			step.failed = append(step.failed, queueMessage(rec.Message.ID, raw))
		default:
			step.pending = append(step.pending, queueMessage(rec.Message.ID, raw))
		}
	}
	return step
}

// commitStep logs a step that ends at a position. It then does the background work that bounds the memory and the log.
func (svc *Service) commitStep(step *migrationStep, key state.Key, end int64) error {
	var lsn queend.LSN
	svc.engine.LockedFor(engine.TaskSpool, func() {
		pending, failed := svc.ensureSpoolQueue()
		rec := svc.engine.Begin()
		addMessages(rec, pending, step.pending)
		addMessages(rec, failed, step.failed)
		rec.Add(&state.RowSet{Row: state.Row{
			Key: key, Value: strconv.FormatInt(end, 10),
			Updated: rec.Timestamp, Expires: rec.Timestamp + migrationRowsLast,
		}})
		lsn = svc.engine.Commit(rec)
	})
	if err := svc.engine.Await(svc.engine.Tasks.Context, lsn); err != nil {
		return err
	}
	if err := svc.store.Flusher.RunIfDue(); err != nil {
		return err
	}
	return svc.store.Checkpointer.RunIfDue()
}
