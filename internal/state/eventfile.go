package state

import (
	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// FileNew adds a complete, synced segment file to the catalog, and retires the files in Gone, which
// only the logs of earlier versions use.
type FileNew struct {
	ID    queend.FileID   `dump:"id"`
	Bytes int64           `dump:"bytes"`
	Gone  []queend.FileID `dump:"gone"`
}

func (v *FileNew) encode(e *codec.Encoder) {
	e.Byte(kindFileNew)
	e.Uint(uint64(v.ID))
	e.Int(v.Bytes)
	e.Uint(uint64(len(v.Gone)))
	for _, id := range v.Gone {
		e.Uint(uint64(id))
	}
}

func (v *FileNew) decode(d *codec.Decoder) {
	v.ID = queend.FileID(d.Uint())
	v.Bytes = d.Int()
	for range d.Count(1) {
		v.Gone = append(v.Gone, queend.FileID(d.Uint()))
	}
}

// FileRuns gives partitions their runs in a new file. After a merge, Replaces lists the files
// whose runs they replace. After a flush it is empty, and the messages leave the tails.
type FileRuns struct {
	ID       queend.FileID   `dump:"id"`
	Replaces []queend.FileID `dump:"replaces"`
	Runs     []PartitionRun  `dump:"runs"`
}

func (v *FileRuns) encode(e *codec.Encoder) {
	e.Byte(kindFileRuns)
	e.Uint(uint64(v.ID))
	e.Uint(uint64(len(v.Replaces)))
	for _, id := range v.Replaces {
		e.Uint(uint64(id))
	}
	encodePartitionRuns(e, v.Runs)
}

func (v *FileRuns) decode(d *codec.Decoder) {
	v.ID = queend.FileID(d.Uint())
	for range d.Count(1) {
		v.Replaces = append(v.Replaces, queend.FileID(d.Uint()))
	}
	v.Runs = decodePartitionRuns(d, v.ID)
}

// PartitionRun is a run and the partition that it belongs to.
type PartitionRun struct {
	Partition queend.PartitionID `dump:"partition"`
	Run       index.Run          `dump:"run"`
}

func encodePartitionRuns(e *codec.Encoder, runs []PartitionRun) {
	e.Uint(uint64(len(runs)))
	for i := range runs {
		e.Uint(uint64(runs[i].Partition))
		encodeRun(e, &runs[i].Run)
	}
}

func decodePartitionRuns(d *codec.Decoder, id queend.FileID) []PartitionRun {
	runs := make([]PartitionRun, d.Count(8))
	for i := range runs {
		runs[i] = PartitionRun{queend.PartitionID(d.Uint()), decodeRun(d, id)}
	}
	return runs
}

// encodeRun writes every logged field of a run except its file.
func encodeRun(e *codec.Encoder, r *index.Run) {
	e.Offset(r.First)
	e.Uint(uint64(r.Last - r.First))
	e.Offset(r.PayloadFrom)
	e.Uint(r.Pos)
	e.Uint(uint64(r.Size))
	e.Uint(r.Bytes)
	e.Int(r.LastTime)
}

func decodeRun(d *codec.Decoder, id queend.FileID) index.Run {
	r := index.Run{File: id}
	r.First = d.Offset()
	r.Last = r.First + queend.Offset(d.Uint())
	r.PayloadFrom = d.Offset()
	r.Pos = d.Uint()
	r.Size = uint32(d.Uint())
	r.Bytes = d.Uint()
	r.LastTime = d.Int()
	return r
}

// FileGone retires a file that no partition uses any more.
type FileGone struct {
	ID queend.FileID `dump:"id"`
}

func (v *FileGone) encode(e *codec.Encoder) { e.Byte(kindFileGone); e.Uint(uint64(v.ID)) }

func (v *FileGone) decode(d *codec.Decoder) { v.ID = queend.FileID(d.Uint()) }

// IDsGone drops the runs of a partition that lie wholly below an offset. Their messages have
// expired or are offloaded, and their ids are too old for duplicate detection and acks.
type IDsGone struct {
	Partition queend.PartitionID `dump:"partition"`
	Below     queend.Offset      `dump:"below"`
}

func (v *IDsGone) encode(e *codec.Encoder) {
	e.Byte(kindIDsGone)
	e.Uint(uint64(v.Partition))
	e.Offset(v.Below)
}

func (v *IDsGone) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.Below = d.Offset()
}
