package fsck

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"queend"
	"queend/internal/checkpoint"
	"queend/internal/datadir"
	"queend/internal/store"
	"queend/log"
)

// Repair is what makes a damaged data directory start again, and what it
// costs. Nothing is deleted: what leaves its place goes to quarantine.
type Repair struct {
	Steps  []string // what is done, in order
	Losses []string // what is gone then; none: nothing that was acknowledged

	dir     *datadir.Dir
	actions []func() error
}

// ErrNoRepair is wrapped by the error about a directory for which no safe
// repair is known. It says why each way was not taken.
var ErrNoRepair = errors.New("no safe repair is known")

// RepairDir works out how a damaged directory can be made to start again, and
// does it when write is set. A way is taken only when the state it leads to
// has been built in memory, from what can be read, and fits together. Without
// damage there are no steps.
func RepairDir(dir string, write bool) (*Repair, error) {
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
		err = r.execute()
	}
	return r, err
}

// step adds something to do.
func (r *Repair) step(text string, action func() error) {
	r.Steps = append(r.Steps, text)
	r.actions = append(r.actions, action)
}

// do takes the steps. A crash in between leaves a directory that is refused as
// damaged until the repair is done again, or one that is repaired.
func (r *Repair) execute() error {
	if err := os.MkdirAll(r.dir.Quarantine(), 0o700); err != nil {
		return err
	}
	for _, dir := range []string{r.dir.Checkpoints(), r.dir.Segments()} {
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

// format plans a new FORMAT in the place of one that names none.
func (r *Repair) planFormat() error {
	err := datadir.CheckFormat(r.dir.Path)
	if err == nil || !errors.Is(err, datadir.ErrDamaged) {
		return err
	}
	name := filepath.Join(r.dir.Path, "FORMAT")
	r.step("write FORMAT anew", func() error {
		if err := r.dir.MoveToQuarantine(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return datadir.WriteFile(name, []byte(fmt.Sprintf("%s %d\n", datadir.FormatName, datadir.FormatVersion)))
	})
	return nil
}

// trial is a state to start from: a chain, or a part of one from its base on,
// or none, with the log behind it as far as it can be read.
type restorePoint struct {
	chain     *checkpoint.Chain // nil: the log alone
	recovered *store.Recovery
	after     queend.LSN // what the chain holds
	last      queend.LSN // what chain and log hold
	highest   queend.LSN // the highest record there ever was, as far as anything says
	stranded  int64      // records behind last that can be read
	report    log.Report
	lost      []partitionLoss
	record    []byte // takes damaged runs out of service; nil: there are none
	missing   []queend.FileID
}

// plan finds the newest state that fits.
func (r *Repair) plan(found checkpoint.Found) error {
	var reasons []string
	var known queend.LSN
	for _, c := range found.Chains {
		known = max(known, c.Newest().Durable)
	}
	for _, c := range candidates(found.Chains) {
		t := &restorePoint{chain: c, highest: known}
		err := r.rebuild(t)
		if err == nil {
			r.planCheckpoints(found, t)
			r.planSegments(t)
			r.planLog(t)
			return nil
		}
		if !errors.Is(err, datadir.ErrDamaged) {
			return err
		}
		reasons = append(reasons, fmt.Sprintf("%s: %v", t.name(), err))
	}
	return fmt.Errorf("%w: %s", ErrNoRepair, strings.Join(reasons, "; "))
}

// candidates are the states that checkpoints give, the newest first, and at
// the end the one without any.
func candidates(chains []checkpoint.Chain) []*checkpoint.Chain {
	var out []*checkpoint.Chain
	for _, c := range chains {
		for n := range c.Files {
			out = append(out, &checkpoint.Chain{Files: c.Files[:n+1]})
		}
	}
	slices.SortStableFunc(out, func(a, b *checkpoint.Chain) int { return int(b.LSN()) - int(a.LSN()) })
	return append(out, nil)
}

func (t *restorePoint) name() string {
	if t.chain == nil {
		return "from the log alone"
	}
	return "from " + filepath.Base(t.chain.Newest().Path)
}

// try builds the state of a trial in memory. An error that wraps ErrDamaged
// says why there is none.
func (r *Repair) rebuild(t *restorePoint) error {
	t.recovered = newRecovery(r.dir)
	var chains []checkpoint.Chain
	if t.chain != nil {
		chains = []checkpoint.Chain{*t.chain}
	}
	after, proven, err := t.recovered.LoadChain(checkpoint.Found{Chains: chains})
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

// replay reads the log behind the checkpoint until a record is missing.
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
			case lsn > t.last:
				t.stranded++
			}
		}
		return nil
	})
	t.highest = max(t.highest, t.report.Proven)
	return err
}

// checkpoints plans to set aside those that cannot be used, and those that say
// more than the log has.
func (r *Repair) planCheckpoints(found checkpoint.Found, t *restorePoint) {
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

// log plans a new generation, when the log as it is would be refused or a
// record has to be added.
func (r *Repair) planLog(t *restorePoint) {
	whole := len(t.report.Damages) == 0 && t.report.First <= t.after+1 && t.report.Last == t.last
	if whole && t.record == nil {
		return
	}
	if t.highest > t.last {
		r.Losses = append(r.Losses, fmt.Sprintf(
			"log records %d to %d, %d in all; %d of them can be read and stay in quarantine, but do not fit on what is before them",
			t.last+1, t.highest, t.highest-t.last, t.stranded))
	}
	var more [][]byte
	what := fmt.Sprintf("cut the log behind record %d", t.last)
	switch {
	case whole:
		what = "write the log anew"
	case t.highest <= t.last:
		what = "write the log anew without damage"
	}
	if t.record != nil {
		more = [][]byte{t.record}
		what += ", and add a record that takes the damaged runs out of service"
	}
	r.step(what+"; the old log goes to quarantine", func() error {
		c := log.Config{Dir: r.dir.WAL(), Quarantine: r.dir.Quarantine()}
		return log.Rewrite(c, log.Span{First: t.after + 1, Last: t.last}, more)
	})
}
