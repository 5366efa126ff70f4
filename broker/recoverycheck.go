package broker

import (
	"errors"
	"fmt"
	"os"

	"queend"
)

// checkConsistent is what a start asks of the state.
func (r *recovery) checkConsistent() error {
	if err := r.checkHoles(); err != nil {
		return err
	}
	return r.checkFiles()
}

// checkHoles makes sure that runs and tail hold every retained message.
func (r *recovery) checkHoles() error {
	for p := range r.state.partitions.all() {
		if why := r.hole(p); why != "" {
			return fmt.Errorf("%w: queue %q, partition %q: %s", ErrDamaged, p.queue.name, p.name, why)
		}
	}
	return nil
}

func (r *recovery) hole(p *partition) string {
	if t := p.currentTail(); t.from != p.flushed || t.end != p.end {
		return fmt.Sprintf("messages from %d on are neither in segments nor in the log, which has %d to %d",
			p.flushed, t.from, t.end-1)
	}
	next := p.start
	for i := range p.runs() {
		run := &p.runs()[i]
		if i > 0 && run.First != p.runs()[i-1].Last+1 || i == 0 && run.First > next {
			return fmt.Sprintf("messages before %d are in no segment", run.First)
		}
		if r.state.catalog.Files[run.File] == nil {
			return fmt.Sprintf("messages from %d on are in segment file %d, which is not live", run.First, run.File)
		}
		next = max(next, run.Last+1)
	}
	if next < p.flushed || len(p.runs()) > 0 && p.runs()[len(p.runs())-1].Last+1 != p.flushed {
		return fmt.Sprintf("messages %d to %d are in no segment", next, p.flushed-1)
	}
	return ""
}

// checkFiles makes sure that every live segment file is there in its size, and
// that there are none without a log: a log is durable before the first of them.
func (r *recovery) checkFiles() error {
	onDisk, _, err := numbered(r.dir.segments(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("segments: %w", err)
	}
	noLog, logErr := isEmpty(r.dir.wal())
	noCheckpoint, checkpointErr := isEmpty(r.dir.checkpoints())
	if err := errors.Join(logErr, checkpointErr); err != nil {
		return err
	}
	if len(onDisk) > 0 && noLog && noCheckpoint {
		return fmt.Errorf("%w: %s has files, but there is neither a log nor a checkpoint", ErrDamaged, r.dir.segments())
	}
	wrong, err := r.wrongFiles(onDisk)
	if err != nil {
		return err
	}
	if len(wrong) > 0 {
		more := ""
		if n := len(wrong) - 1; n > 0 {
			more = fmt.Sprintf(", and %d more are missing or have another size", n)
		}
		return fmt.Errorf("%w: segment file %s %s%s", ErrDamaged, wrong[0].path, wrong[0].why, more)
	}
	r.highestFile = r.state.catalog.LastFile
	for n := range onDisk {
		r.highestFile = max(r.highestFile, queend.FileID(n))
	}
	kept, _, err := numbered(r.dir.quarantine(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("quarantine: %w", err)
	}
	for n := range kept {
		r.highestFile = max(r.highestFile, queend.FileID(n))
	}
	return nil
}

// wrongFile is a live segment file that is not there as it was written.
type wrongFile struct{ path, why string }

// wrongFiles are those among the live segment files, by number. onDisk is what
// the directory has.
func (r *recovery) wrongFiles(onDisk map[uint64]os.DirEntry) (wrong []wrongFile, err error) {
	for _, id := range r.state.catalog.IDs() {
		path := r.dir.segment(id)
		e := onDisk[uint64(id)]
		if e == nil {
			wrong = append(wrong, wrongFile{path, "is missing"})
			continue
		}
		st, err := e.Info()
		if err != nil {
			return nil, fmt.Errorf("segments: %w", err)
		}
		if want := r.state.catalog.Files[id].Bytes; st.Size() != want {
			wrong = append(wrong, wrongFile{path, fmt.Sprintf("has %d bytes, not %d", st.Size(), want)})
		}
	}
	return wrong, nil
}
