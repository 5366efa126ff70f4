package store

import (
	"bytes"

	"queend"
	"queend/index"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

const (
	// maxObjectBytes bounds an object, which is made in memory (OS18).
	maxObjectBytes = 64 << 20
	// maxObjectRuns bounds the memory for the descriptors of one with very short runs.
	maxObjectRuns = 64 << 10
)

// ObjectWriter makes an object in memory. It copies well-filled stripes without compressing them again.
type ObjectWriter struct {
	store   *Store
	number  queend.FileID
	file    pacedBuffer
	writer  *segment.Writer
	sources *SequentialReaders
	runs    int
	full    bool
}

type pacedBuffer struct {
	data []byte
	pace func(int)
}

func (b *pacedBuffer) Write(data []byte) (int, error) {
	b.data = append(b.data, data...)
	b.pace(len(data))
	return len(data), nil
}

// MaxBytes returns the size at which an object is full.
func (ob *Objects) MaxBytes() int64 { return min(ob.engine.Config.SegmentBytes, maxObjectBytes) }

// NewWriter returns the writer of an object that will have about the given size.
func (ob *Objects) NewWriter(number queend.FileID, size int64) *ObjectWriter {
	w := &ObjectWriter{store: ob.store, number: number, sources: ob.store.Files.Sequential()}
	pacer := ob.store.NewPacer(engine.TaskOffload, Share, ob.engine.Disk.IsTight)
	w.file = pacedBuffer{make([]byte, 0, min(size+size/8, ob.MaxBytes())), pacer.Rest}
	w.writer = segment.NewWriter(&w.file, number, segment.Config{Level: ob.engine.Config.ZstdLevel})
	return w
}

// Full reports whether the object takes no more runs.
func (w *ObjectWriter) Full() bool { return w.full || w.runs >= maxObjectRuns }

// Add copies the retained messages in [from, end) from segment files, as one run. They must be flushed, and not be
// offloaded. It returns end, or an earlier offset if the object is full.
func (w *ObjectWriter) Add(p *state.Partition, from, end queend.Offset) (next queend.Offset, err error) {
	s := w.store
	var sources index.Runs
	s.engine.LockedFor(engine.TaskOffload, func() {
		if from = max(from, p.Start); from < end && s.state.Partitions.Get(p.ID) == p {
			sources = append(sources, p.Runs().Overlapping(from, end-1)...)
		}
		for i := range sources {
			s.Files.Pin(sources[i].File)
		}
	})
	defer func() {
		for i := range sources {
			s.Files.Unpin(sources[i].File)
		}
	}()
	w.writer.Begin(p.Queue.ID, p.ID)
	for i := 0; i < len(sources) && !w.full; i++ {
		if s.engine.Tasks.Stopping() {
			return 0, engine.ErrStopped
		}
		if err := w.sources.use(sources[i].File, func(r *segment.Reader) (err error) {
			from, err = w.writer.CopyRange(r, EntryOf(p.Queue.ID, p.ID, &sources[i]), from, end, s.Objects.MaxBytes(), len(sources) == 1)
			return err
		}); err != nil {
			return 0, err
		}
		w.full = from < min(sources[i].Last+1, end)
	}
	if w.runs++; !w.full {
		from = end
	}
	return from, w.writer.End()
}

// AddRetained copies what is retained of another object, each run as a replacement of itself.
func (w *ObjectWriter) AddRetained(o *state.ObjectInfo, data []byte) error {
	s := w.store
	return readAsSegment(bytes.NewReader(data), o, func(r *segment.Reader) error {
		return r.Entries(func(e segment.Entry) error {
			from := e.Last + 1
			s.engine.LockedFor(engine.TaskOffload, func() {
				if p := s.state.Partitions.Get(e.Partition); p != nil {
					if cold, i := p.Cold(), p.Cold().At(e.Last); i < len(cold) && cold[i].File == o.Number && cold[i].Pos == e.Pos {
						from = p.Start
					}
				}
			})
			if from > e.Last {
				return nil
			}
			w.writer.Begin(e.Queue, e.Partition)
			if err := w.writer.Copy(r, e, from, from, true); err != nil {
				return err
			}
			return w.writer.End()
		})
	})
}

// Finish returns the bytes of the object, and its runs.
func (w *ObjectWriter) Finish() (data []byte, runs []state.PartitionRun, err error) {
	entries, err := w.writer.Finish()
	for i := range entries {
		runs = append(runs, runOf(w.number, &entries[i]))
	}
	return w.file.data, runs, err
}

// SoundEnd returns the first offset in [from, end) that is in a segment file with known damage, or end. The caller holds
// the lock.
func (ob *Objects) SoundEnd(p *state.Partition, from, end queend.Offset) queend.Offset {
	for _, run := range p.Runs().Overlapping(from, end-1) {
		if ob.store.Files.isDamaged(run.File) {
			return max(run.First, from)
		}
	}
	return end
}
