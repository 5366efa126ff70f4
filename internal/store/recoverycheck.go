package store

import (
	"errors"
	"fmt"
	"os"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/state"
)

// CheckConsistent runs CheckHoles and CheckFiles.
func (r *Recovery) CheckConsistent() error {
	if err := r.CheckHoles(); err != nil {
		return err
	}
	return r.CheckFiles()
}

// CheckHoles checks that runs and tails cover every retained message.
func (r *Recovery) CheckHoles() error {
	for p := range r.State.Partitions.AllViews() {
		if err := r.checkHole(p); err != nil {
			return err
		}
	}
	return nil
}

func (r *Recovery) checkHole(p *state.Partition) error {
	if why := r.hole(p); why != "" {
		return fmt.Errorf("%w: %s: %s", datadir.ErrDamaged, p.Label(), why)
	}
	return nil
}

func (r *Recovery) hole(p *state.Partition) string {
	if t := p.CurrentTail(); t.From != p.Flushed || t.End != p.End {
		return fmt.Sprintf("messages from %d on are neither in segments nor in the log, which has %d to %d",
			p.Flushed, t.From, t.End-1)
	}
	next := p.Start
	for i, run := range p.Cold() {
		if run.First > next || i > 0 && run.First < next || run.Last < next || run.Last >= p.End {
			return fmt.Sprintf("the offloaded messages do not go on at %d", next)
		}
		if o := r.State.Objects.Get(run.File); o == nil || o.RetiredAt != 0 {
			return fmt.Sprintf("messages from %d on are in object %d, which is not live", run.First, run.File)
		}
		next = run.Last + 1
	}
	for i := range p.Runs() {
		run := &p.Runs()[i]
		if i > 0 && run.First != p.Runs()[i-1].Last+1 || i == 0 && run.First > next {
			return fmt.Sprintf("messages before %d are in no segment", run.First)
		}
		if r.State.Catalog.Files[run.File] == nil {
			return fmt.Sprintf("messages from %d on are in segment file %d, which is not live", run.First, run.File)
		}
		next = max(next, run.Last+1)
	}
	if next < p.Flushed || len(p.Runs()) > 0 && p.Runs()[len(p.Runs())-1].Last+1 != p.Flushed {
		return fmt.Sprintf("messages %d to %d are in no segment", next, p.Flushed-1)
	}
	return ""
}

// CheckFiles checks that every live segment file exists with the right size. It also refuses
// segment files without a log, since the log is durable before the first of them is written.
func (r *Recovery) CheckFiles() error {
	onDisk, _, err := datadir.Numbered(r.Dir.Segments(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("segments: %w", err)
	}
	noLog, logErr := datadir.IsEmpty(r.Dir.WAL())
	noCheckpoint, checkpointErr := datadir.IsEmpty(r.Dir.Checkpoints())
	if err := errors.Join(logErr, checkpointErr); err != nil {
		return err
	}
	if len(onDisk) > 0 && noLog && noCheckpoint {
		return fmt.Errorf("%w: %s has files, but there is neither a log nor a checkpoint", datadir.ErrDamaged, r.Dir.Segments())
	}
	wrong, err := r.WrongFiles(onDisk)
	if err != nil {
		return err
	}
	if len(wrong) > 0 {
		more := ""
		if n := len(wrong) - 1; n > 0 {
			more = fmt.Sprintf(", and %d more are missing or have another size", n)
		}
		return fmt.Errorf("%w: segment file %s %s%s", datadir.ErrDamaged, wrong[0].Path, wrong[0].Why, more)
	}
	r.highestFile = r.State.Catalog.LastFile
	for n := range onDisk {
		r.highestFile = max(r.highestFile, queend.FileID(n))
	}
	kept, _, err := datadir.Numbered(r.Dir.Quarantine(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("quarantine: %w", err)
	}
	for n := range kept {
		if id := queend.FileID(n); !state.IsObject(id) {
			r.highestFile = max(r.highestFile, id)
		}
	}
	return nil
}

// wrongFile is a live segment file that is missing or has the wrong size.
type wrongFile struct{ Path, Why string }

// WrongFiles compares the catalog with the listing of the segments directory.
func (r *Recovery) WrongFiles(onDisk map[uint64]os.DirEntry) (wrong []wrongFile, err error) {
	for _, id := range r.State.Catalog.IDs() {
		path := r.Dir.Segment(id)
		e := onDisk[uint64(id)]
		if e == nil {
			wrong = append(wrong, wrongFile{path, "is missing"})
			continue
		}
		st, err := e.Info()
		if err != nil {
			return nil, fmt.Errorf("segments: %w", err)
		}
		if want := r.State.Catalog.Files[id].Bytes; st.Size() != want {
			wrong = append(wrong, wrongFile{path, fmt.Sprintf("has %d bytes, not %d", st.Size(), want)})
		}
	}
	return wrong, nil
}
