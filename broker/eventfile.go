package broker

import (
	"queend"
	"queend/index"
)

// fileNew names a finished, synced segment file live and retires the files
// it replaces.
type fileNew struct {
	id    queend.FileID   `dump:"id"`
	bytes int64           `dump:"bytes"`
	gone  []queend.FileID `dump:"gone"`
}

func (v *fileNew) encode(e *encoder) {
	e.byte(kindFileNew)
	e.uint(uint64(v.id))
	e.int(v.bytes)
	e.uint(uint64(len(v.gone)))
	for _, id := range v.gone {
		e.uint(uint64(id))
	}
}

func (v *fileNew) decode(d *decoder) {
	v.id = queend.FileID(d.uint())
	v.bytes = d.int()
	for range d.count(1) {
		v.gone = append(v.gone, queend.FileID(d.uint()))
	}
}

// fileRuns tells partitions that a file holds runs of theirs. replaces names
// the files whose runs of these partitions it takes the place of; none for a
// flush, whose runs leave the tail.
type fileRuns struct {
	id       queend.FileID   `dump:"id"`
	replaces []queend.FileID `dump:"replaces"`
	runs     []partitionRun  `dump:"runs"`
}

func (v *fileRuns) encode(e *encoder) {
	e.byte(kindFileRuns)
	e.uint(uint64(v.id))
	e.uint(uint64(len(v.replaces)))
	for _, id := range v.replaces {
		e.uint(uint64(id))
	}
	e.uint(uint64(len(v.runs)))
	for i := range v.runs {
		e.uint(uint64(v.runs[i].partition))
		encodeRun(e, &v.runs[i].run)
	}
}

func (v *fileRuns) decode(d *decoder) {
	v.id = queend.FileID(d.uint())
	for range d.count(1) {
		v.replaces = append(v.replaces, queend.FileID(d.uint()))
	}
	n := d.count(8)
	v.runs = make([]partitionRun, n)
	for i := range v.runs {
		v.runs[i].partition = queend.PartitionID(d.uint())
		v.runs[i].run = decodeRun(d, v.id)
	}
}

// partitionRun is a run and whose it is.
type partitionRun struct {
	partition queend.PartitionID `dump:"partition"`
	run       index.Run          `dump:"run"`
}

// encodeRun writes all of a run but its file.
func encodeRun(e *encoder, r *index.Run) {
	e.offset(r.First)
	e.uint(uint64(r.Last - r.First))
	e.offset(r.PayloadFrom)
	e.uint(r.Pos)
	e.uint(uint64(r.Size))
	e.uint(r.Bytes)
	e.int(r.LastTime)
}

func decodeRun(d *decoder, id queend.FileID) index.Run {
	r := index.Run{File: id}
	r.First = d.offset()
	r.Last = r.First + queend.Offset(d.uint())
	r.PayloadFrom = d.offset()
	r.Pos = d.uint()
	r.Size = uint32(d.uint())
	r.Bytes = d.uint()
	r.LastTime = d.int()
	return r
}

// fileGone retires a file that no partition needs any more. Runs in it stop
// to exist.
type fileGone struct {
	id queend.FileID `dump:"id"`
}

func (v *fileGone) encode(e *encoder) { e.byte(kindFileGone); e.uint(uint64(v.id)) }

func (v *fileGone) decode(d *decoder) { v.id = queend.FileID(d.uint()) }

// idsGone lets a partition forget the runs whose every offset is below the
// given one: their messages are removed and their ids too old to matter.
type idsGone struct {
	partition queend.PartitionID `dump:"partition"`
	below     queend.Offset      `dump:"below"`
}

func (v *idsGone) encode(e *encoder) {
	e.byte(kindIDsGone)
	e.uint(uint64(v.partition))
	e.offset(v.below)
}

func (v *idsGone) decode(d *decoder) {
	v.partition = queend.PartitionID(d.uint())
	v.below = d.offset()
}
