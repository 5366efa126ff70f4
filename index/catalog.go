package index

import (
	"maps"
	"slices"

	"queend"
)

// Catalog lists the live segment files of this node, and counts how much of each is still
// in use. It describes one disk, not the queues: another node with the same messages would
// have another catalog.
//
// The zero value is empty. It is not safe for concurrent use.
type Catalog struct {
	Files    map[queend.FileID]*File
	LastFile queend.FileID // the highest number that was ever live
}

// File is a live segment file. Only ID and Bytes are logged. The counts are derived from
// the runs of the partitions.
type File struct {
	ID    queend.FileID
	Bytes int64
	Runs  int    // runs that partitions still reference; at 0 the file can be retired
	Dead  int64  // bytes known to be unused
	Whole int    // runs that a merge would not improve; 0 after a restart
	Raw   int64  // bytes that were left for a merge to compress; 0 after a restart
	Epoch uint32 // the checkpoint epoch in which the file last changed
	// ExpiredIDs is the size of the ids of expired messages in runs that also have retained ones. Such
	// a run can span a long time, so a merge can probably drop them, but that is not certain.
	ExpiredIDs int64
}

// LiveBytes estimates how many bytes of the file are in use.
func (f *File) LiveBytes() int64 { return max(f.Bytes-f.Dead, 0) }

// MergedBytes estimates the size of the file after a merge, which halves its raw bytes.
func (f *File) MergedBytes() int64 { return f.LiveBytes() - min(f.Raw, f.LiveBytes())/2 }

// Add returns the file with a number, and makes it live if it is not yet.
func (c *Catalog) Add(id queend.FileID) *File {
	if c.Files == nil {
		c.Files = map[queend.FileID]*File{}
	}
	if c.Files[id] == nil {
		c.Files[id] = &File{ID: id}
	}
	c.LastFile = max(c.LastFile, id)
	return c.Files[id]
}

// IDs returns the numbers of the live files in ascending order.
func (c *Catalog) IDs() []queend.FileID { return slices.Sorted(maps.Keys(c.Files)) }

// Reference counts a run that a partition now uses. start is the first retained offset
// of that partition. The file of the run must be live.
func (c *Catalog) Reference(run *Run, start queend.Offset) {
	c.Files[run.File].Runs++
	c.Files[run.File].countExpired(run, 0, start)
}

// Unreference counts a run as unused. start is the first retained offset of its partition, so that
// the expired part of the run is not counted twice.
func (c *Catalog) Unreference(run *Run, start queend.Offset) {
	if f := c.Files[run.File]; f != nil {
		f.countExpired(run, start, 0)
		f.Runs--
		f.Dead += int64(run.Bytes)
	}
}

// Trim counts the payloads that become unused when the first retained offset of a
// partition moves from one offset up to another.
func (c *Catalog) Trim(runs Runs, from, to queend.Offset) {
	for i := runs.At(from); i < len(runs) && runs[i].First < to; i++ {
		if f := c.Files[runs[i].File]; f != nil {
			f.countExpired(&runs[i], from, to)
		}
	}
}

// countExpired updates the counts for a run whose partition's first retained offset has moved.
func (f *File) countExpired(run *Run, from, to queend.Offset) {
	payloadsBefore, idsBefore := run.expiredBytes(from)
	payloads, ids := run.expiredBytes(to)
	f.Dead += payloads - payloadsBefore
	f.ExpiredIDs += ids - idsBefore
}

// expiredBytes estimates the size of the messages below start that have expired since the run was
// written. The ids of a wholly expired run do not count, because retention releases the run with them.
func (r *Run) expiredBytes(start queend.Offset) (payloads, ids int64) {
	const idBytes = 24
	stored := int64(r.Last + 1 - r.PayloadFrom)
	expired := min(int64(start-r.PayloadFrom), stored)
	if expired <= 0 {
		return 0, 0
	}
	messages := int64(r.Last + 1 - r.First)
	allIDs := min(idBytes*messages, int64(r.Bytes))
	if expired < stored {
		ids = allIDs * expired / messages
	}
	return (int64(r.Bytes) - allIDs) * expired / stored, ids
}

// Assess completes a run that a flush or a merge has just added to the runs of a
// partition. It copies the id range, which is not logged, and counts the run as whole if
// merging it would gain nothing. mergeFan is how many files a merge combines.
func (c *Catalog) Assess(runs Runs, written *Run, flushed bool, mergeFan int) {
	i := runs.At(written.First)
	if i == len(runs) || runs[i].File != written.File || runs[i].Pos != written.Pos {
		return
	}
	runs[i].Low, runs[i].High = written.Low, written.High
	// In a partition that is written rarely, no merge would join a flushed run to the one
	// before it. File numbers say nothing of the kind about merged runs.
	alone := flushed && (i == 0 || runs[i-1].File+queend.FileID(mergeFan) <= runs[i].File)
	if alone || runs[i].Bytes >= wholeRun {
		c.Files[written.File].Whole++
	}
}

// CountRaw records how many bytes of a live file were left for a merge to compress. That is not
// logged.
func (c *Catalog) CountRaw(id queend.FileID, bytes int64) { c.Files[id].Raw = bytes }

// wholeRun is the size from which a run reads as fast as a part of a longer one.
const wholeRun = 64 << 10
