package store

import (
	"io"

	"queend/internal/engine"
	"queend/internal/state"
)

// A base of the continuous backup verifies every new segment file. For a gigabyte of short runs that takes a CPU for
// half a minute, in which the consumers of a busy broker would fall behind.

// baseRestsFor is the time after which an attempt at a base is late, which bounds the delay of a large one.
const baseRestsFor = state.Hour

// resting returns a sink that rests before each read of a file. It is late if the base is urgent, or if the disk needs
// the files that it pins.
func (cp *Checkpointer) resting(to BackupSink, urgent func() bool) BackupSink {
	late := cp.store.After(baseRestsFor)
	hurry := func() bool { return urgent() || cp.engine.Disk.IsTight() || late() }
	return restingSink{to, cp.store.NewPacer(engine.TaskBackupBase, Share, hurry), cp.store.Files}
}

type restingSink struct {
	BackupSink
	pacer *Pacer
	files *segmentFiles
}

// Add passes on r, which must be an io.ReaderAt, behind a read-ahead buffer. That is not safe for concurrent use.
func (s restingSink) Add(name string, size int64, r io.Reader) error {
	file := restingFile{s.files.readAhead(r.(io.ReaderAt)), s.pacer}
	return s.BackupSink.Add(name, size, io.NewSectionReader(file, 0, size))
}

type restingFile struct {
	file  io.ReaderAt
	pacer *Pacer
}

func (f restingFile) ReadAt(b []byte, at int64) (int, error) {
	f.pacer.Rest(0)
	return f.file.ReadAt(b, at)
}
