package fsck

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/state"
	"queend/internal/store"
	"queend/log"
)

// Repair is a plan that makes a damaged data directory start again. It deletes nothing: files that
// it replaces or removes go to quarantine.
type Repair struct {
	Steps  []string // the actions, in order
	Losses []string // empty if no acknowledged data is lost
	Bytes  int64    // the disk space that the steps need

	dir     *datadir.Dir
	actions []func() error
}

// ErrNoRepair means that no restore point is usable. The wrapping error has the reason for each.
var ErrNoRepair = errors.New("no safe repair is known")

// RepairDir plans a repair, and executes it if write is set. It accepts a plan only after building
// the resulting state in memory and checking it. An undamaged directory needs no steps.
// checkSpace, unless it is nil, can refuse the bytes that the steps would write.
func RepairDir(dir string, write bool, checkSpace func(dir string, bytes int64) error) (*Repair, error) {
	// A repaired member would vote without entries that it has acknowledged (CL22).
	if err := refuseMember(dir, `cannot be repaired, because it would forget what it has promised the others; replace the member: `+
		`run "queend cluster replace" on this directory`); err != nil {
		return nil, err
	}
	unlock, err := datadir.LockForReading(dir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	r := &Repair{dir: &datadir.Dir{Path: dir}}
	damaged := false
	v := &verifier{dir: r.dir, report: func(d Damage) { damaged = damaged || !d.Moot }}
	if err := r.planFormat(); err != nil {
		return nil, err
	}
	if err := v.all(); err != nil {
		return nil, err
	}
	if damaged {
		if err := r.plan(v.found); err != nil {
			return nil, err
		}
	}
	if write && len(r.actions) > 0 {
		err = r.execute(checkSpace)
	}
	return r, err
}

func (r *Repair) step(text string, action func() error) {
	r.Steps = append(r.Steps, text)
	r.actions = append(r.actions, action)
}

// execute runs the steps. After a crash in between, the directory is either repaired or still
// rejected as damaged until the repair is repeated.
func (r *Repair) execute(checkSpace func(dir string, bytes int64) error) error {
	if checkSpace != nil {
		if err := checkSpace(r.dir.Path, r.Bytes); err != nil {
			return fmt.Errorf("%w; nothing was changed", err)
		}
	}
	for _, dir := range []string{r.dir.Quarantine(), r.dir.Checkpoints(), r.dir.Segments()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	for i, action := range r.actions {
		if err := action(); err != nil {
			return fmt.Errorf("%s: %w", r.Steps[i], err)
		}
		for _, dir := range []string{r.dir.Quarantine(), r.dir.Checkpoints(), r.dir.Segments(), r.dir.Path} {
			if err := datadir.SyncDir(dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// planFormat replaces a missing or invalid FORMAT file, unless a part of a restore would then pass for the whole.
func (r *Repair) planFormat() error {
	err := datadir.CheckFormat(r.dir.Path)
	if !errors.Is(err, datadir.ErrDamaged) || errors.Is(err, datadir.ErrRestoring) {
		return err
	}
	name := filepath.Join(r.dir.Path, "FORMAT")
	r.step("write FORMAT anew", func() error {
		if err := r.dir.MoveToQuarantine(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return r.dir.RaiseFormat(datadir.FormatVersion) // the latest format covers any data
	})
	return nil
}

// restorePoint is a candidate state: a prefix of a checkpoint chain, plus the readable log after
// it.
type restorePoint struct {
	chain       *datadir.Chain // nil: the log alone
	recovered   *store.Recovery
	after       queend.LSN // the chain's LSN
	last        queend.LSN // the last record replayed
	highest     queend.LSN // the highest record known to have existed
	stranded    int64      // records after a gap in the log, which can be read but not replayed
	logBytes    int64      // the size of the replayed records
	report      log.Report
	lost        []partitionLoss
	lostTimers  []state.Timer
	record      []byte // the record that drops the damaged runs and lostTimers; nil if there are none
	missing     []queend.FileID
	objectFiles []queend.FileID // those in cold/ that are damaged or missing
}

// plan chooses the newest consistent restore point.
func (r *Repair) plan(found datadir.FoundChains) error {
	var reasons []string
	var known queend.LSN
	for _, c := range found.Chains {
		known = max(known, c.Newest().Durable)
	}
	for _, c := range candidates(found.Chains) {
		t := &restorePoint{chain: c, highest: known}
		err := r.rebuild(t)
		if err == nil {
			if err := r.planOwner(t); err != nil {
				return err
			}
			r.planCheckpoints(found, t)
			r.planSegments(t)
			r.planLog(t)
			r.planObjectFiles(t)
			return nil
		}
		if !errors.Is(err, datadir.ErrDamaged) {
			return err
		}
		reasons = append(reasons, fmt.Sprintf("%s: %v", t.name(), err))
	}
	return fmt.Errorf("%w: %s", ErrNoRepair, strings.Join(reasons, "; "))
}

// candidates returns every prefix of every chain, newest first, and then nil for the log alone.
func candidates(chains []datadir.Chain) []*datadir.Chain {
	var out []*datadir.Chain
	for _, c := range chains {
		for n := range c.Files {
			out = append(out, &datadir.Chain{Files: c.Files[:n+1]})
		}
	}
	slices.SortStableFunc(out, func(a, b *datadir.Chain) int { return int(b.LSN()) - int(a.LSN()) })
	return append(out, nil)
}

func (t *restorePoint) name() string {
	if t.chain == nil {
		return "from the log alone"
	}
	return "from " + filepath.Base(t.chain.Newest().Path)
}

// rebuild builds t's state in memory. datadir.ErrDamaged means that t is unusable.
func (r *Repair) rebuild(t *restorePoint) error {
	t.recovered = newRecovery(r.dir)
	var chains []datadir.Chain
	if t.chain != nil {
		chains = []datadir.Chain{*t.chain}
	}
	after, proven, err := t.recovered.LoadChain(datadir.FoundChains{Chains: chains})
	if err != nil {
		return err
	}
	t.after, t.last = after, after
	if err := t.replay(r.dir.WAL()); err != nil {
		return err
	}
	switch {
	case t.chain == nil && (t.report.First != 1 || t.last == 0):
		return fmt.Errorf("%w: the log does not begin with its first record", datadir.ErrDamaged)
	case t.last < proven:
		return fmt.Errorf("%w: the log can be read to record %d, it is needed to %d", datadir.ErrDamaged, t.last, proven)
	}
	if err := t.recovered.CheckHoles(); err != nil {
		return err
	}
	if err := t.findLost(); err != nil {
		return err
	}
	return t.recovered.CheckConsistent()
}

// replay applies the log after the checkpoint, up to the first gap.
func (t *restorePoint) replay(dir string) error {
	var err error
	t.report, err = log.ScanProven(dir, t.highest, func(g log.Group) error {
		t.highest = max(t.highest, g.Last)
		for lsn, raw := range g.Records() {
			switch {
			case lsn == t.last+1:
				if err := t.recovered.Replay(lsn, slices.Clone(raw)); err != nil {
					return err
				}
				t.last++
				t.logBytes += int64(len(raw))
			case lsn > t.last:
				t.stranded++
			}
		}
		return nil
	})
	t.highest = max(t.highest, t.report.Proven)
	return err
}

// planOwner ends the timeline of a directory whose history changes, because the bucket has the old one (OS7).
func (r *Repair) planOwner(t *restorePoint) error {
	owned, err := datadir.Exists(r.dir.OwnerFile())
	if owned && !t.keepsLog() {
		r.step("move OWNER to quarantine, so that the continuous backup begins a new timeline", func() error {
			return r.dir.MoveToQuarantine(r.dir.OwnerFile())
		})
	}
	return err
}

// logIsWhole reports whether a start would accept the log, and replay it to t.
func (t *restorePoint) logIsWhole() bool {
	return len(t.report.Damages) == 0 && t.report.First <= t.after+1 && t.report.Last == t.last
}

func (t *restorePoint) keepsLog() bool { return t.logIsWhole() && t.record == nil }

// planCheckpoints quarantines the checkpoints that are unusable or ahead of t.
func (r *Repair) planCheckpoints(found datadir.FoundChains, t *restorePoint) {
	aside := slices.Clone(found.Bad)
	for _, c := range found.Chains {
		for _, f := range c.Files {
			if f.LSN > t.after || f.Durable > t.last {
				aside = append(aside, f.Path)
			}
		}
	}
	for _, path := range aside {
		r.step("move checkpoints/"+filepath.Base(path)+" to quarantine", func() error {
			err := r.dir.MoveToQuarantine(path)
			if errors.Is(err, os.ErrNotExist) {
				return nil
			}
			return err
		})
	}
}

// dropped says what t.record removes.
func (t *restorePoint) dropped() string {
	if len(t.lost)+len(t.missing) == 0 {
		return "the timers without a payload"
	}
	return "the damaged runs"
}

// planLog rewrites the log if startup would reject it or a record must be added.
func (r *Repair) planLog(t *restorePoint) {
	if t.keepsLog() {
		return
	}
	if t.highest > t.last {
		r.Losses = append(r.Losses, fmt.Sprintf(
			"log records %d to %d, %d in all; %d of them can be read and stay in quarantine, but do not fit on what is before them",
			t.last+1, t.highest, t.highest-t.last, t.stranded))
	}
	if t.report.Last < t.highest && !t.report.Clean { // only an orderly stop records where the log ended
		r.Losses = append(r.Losses, fmt.Sprintf(
			"whatever was written after record %d, because the end of the log is missing; a backup may have it", t.highest))
	}
	var more [][]byte
	what := fmt.Sprintf("cut the log behind record %d", t.last)
	switch {
	case t.logIsWhole():
		what = "write the log anew"
	case t.highest <= t.last:
		what = "write the log anew without damage"
	}
	if t.record != nil {
		more = [][]byte{t.record}
		what += ", and add a record that takes " + t.dropped() + " out of service"
	}
	r.Bytes += t.logBytes + int64(len(t.record))
	r.step(what+"; the old log goes to quarantine", func() error {
		c := log.Config{Dir: r.dir.WAL(), Quarantine: r.dir.Quarantine()}
		return log.Rewrite(c, log.Span{First: t.after + 1, Last: t.last}, more)
	})
}
