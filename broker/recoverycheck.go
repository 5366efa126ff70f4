package broker

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"queend"
)

// checkConsistent is what a start asks of the state.
func (b *Broker) checkConsistent() error {
	if err := b.checkHoles(); err != nil {
		return err
	}
	return b.checkFiles()
}

// checkHoles makes sure that runs and tail hold every retained message.
func (b *Broker) checkHoles() error {
	for p := range b.state.partitions.all() {
		if why := b.hole(p); why != "" {
			return fmt.Errorf("%w: queue %q, partition %q: %s", ErrDamaged, p.queue.name, p.name, why)
		}
	}
	return nil
}

func (b *Broker) hole(p *partition) string {
	if t := p.currentTail(); t.from != p.flushed || t.end != p.end {
		return fmt.Sprintf("messages from %d on are neither in segments nor in the log, which has %d to %d",
			p.flushed, t.from, t.end-1)
	}
	next := p.start
	for i := range p.runs() {
		r := &p.runs()[i]
		if i > 0 && r.First != p.runs()[i-1].Last+1 || i == 0 && r.First > next {
			return fmt.Sprintf("messages before %d are in no segment", r.First)
		}
		if b.state.files[r.File] == nil {
			return fmt.Sprintf("messages from %d on are in segment file %d, which is not live", r.First, r.File)
		}
		next = max(next, r.Last+1)
	}
	if next < p.flushed || len(p.runs()) > 0 && p.runs()[len(p.runs())-1].Last+1 != p.flushed {
		return fmt.Sprintf("messages %d to %d are in no segment", next, p.flushed-1)
	}
	return ""
}

// checkFiles makes sure that every live segment file is there in its size, and
// that there are none without a log: a log is durable before the first of them.
func (b *Broker) checkFiles() error {
	s := &b.storage
	onDisk, _, err := numbered(s.dir.segments(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("segments: %w", err)
	}
	noLog, logErr := isEmpty(s.dir.wal())
	noCheckpoint, checkpointErr := isEmpty(s.dir.checkpoints())
	if err := errors.Join(logErr, checkpointErr); err != nil {
		return err
	}
	if len(onDisk) > 0 && noLog && noCheckpoint {
		return fmt.Errorf("%w: %s has files, but there is neither a log nor a checkpoint", ErrDamaged, s.dir.segments())
	}
	wrong, err := b.wrongFiles(onDisk)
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
	s.nextFile = b.state.lastFile
	for n := range onDisk {
		s.nextFile = max(s.nextFile, queend.FileID(n))
	}
	kept, _, err := numbered(s.dir.quarantine(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("quarantine: %w", err)
	}
	for n := range kept {
		s.nextFile = max(s.nextFile, queend.FileID(n))
	}
	return nil
}

// wrongFile is a live segment file that is not there as it was written.
type wrongFile struct{ path, why string }

// wrongFiles are those among the live segment files, by number. onDisk is what
// the directory has.
func (b *Broker) wrongFiles(onDisk map[uint64]os.DirEntry) (wrong []wrongFile, err error) {
	for _, id := range slices.Sorted(maps.Keys(b.state.files)) {
		path := b.storage.dir.segment(id)
		e := onDisk[uint64(id)]
		if e == nil {
			wrong = append(wrong, wrongFile{path, "is missing"})
			continue
		}
		st, err := e.Info()
		if err != nil {
			return nil, fmt.Errorf("segments: %w", err)
		}
		if want := b.state.files[id].bytes; st.Size() != want {
			wrong = append(wrong, wrongFile{path, fmt.Sprintf("has %d bytes, not %d", st.Size(), want)})
		}
	}
	return wrong, nil
}
