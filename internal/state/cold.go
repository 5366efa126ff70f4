package state

import (
	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// Cold returns the runs of the partition that are in objects. Unlike those in segment files they are logical state,
// because all members of a cluster share the objects. They are contiguous, and the first contains Start (OS19).
//
// The slice is valid until the next event.
func (p *Partition) Cold() index.Runs {
	if p.cold == nil {
		return nil
	}
	return p.cold.runs
}

// ColdBytes returns the stored size of those runs.
func (p *Partition) ColdBytes() int64 {
	if p.cold == nil {
		return 0
	}
	return p.cold.bytes
}

// coldRuns keeps the size beside the runs, because there may be too many to add up for each push.
type coldRuns struct {
	runs  index.Runs
	bytes int64
}

func bytesOf(runs index.Runs) (n int64) {
	for i := range runs {
		n += int64(runs[i].Bytes)
	}
	return n
}

func (p *Partition) setCold(runs index.Runs, bytes int64) {
	p.cold = nil
	if len(runs) > 0 {
		p.cold = &coldRuns{runs, bytes}
	}
}

// LocalStart returns the first offset whose payload this node must keep (OS21). It only rises.
func (p *Partition) LocalStart() queend.Offset {
	if cold := p.Cold(); len(cold) > 0 {
		return cold[len(cold)-1].Last + 1
	}
	return p.Start
}

// LocalIDs returns the first offset whose id this node has. That may be of a message that has expired or is offloaded.
func (p *Partition) LocalIDs() queend.Offset {
	if first, found := p.Runs().First(); found {
		return first
	}
	return p.Flushed
}

// dropCold drops the cold runs that lie wholly below an offset.
func (s *State) dropCold(p *Partition, below queend.Offset) {
	cold := p.Cold()
	if n := cold.At(below); n > 0 {
		s.Objects.count(cold[:n], -1)
		p.setCold(cold[n:], p.ColdBytes()-bytesOf(cold[:n]))
	}
}

// ObjectRuns gives partitions their runs in an object that has been uploaded. Each run continues the cold runs of its
// partition, or replaces the one that ends at the same offset. Others are left out, because their messages were removed
// during the upload.
type ObjectRuns struct {
	Number queend.FileID  `dump:"number"`
	Runs   []PartitionRun `dump:"runs"`
}

func (v *ObjectRuns) encode(e *codec.Encoder) {
	e.Byte(kindObjectRuns)
	e.Uint(uint64(v.Number))
	encodePartitionRuns(e, v.Runs)
}

func (v *ObjectRuns) decode(d *codec.Decoder) {
	v.Number = decodeObjectNumber(d)
	v.Runs = decodePartitionRuns(d, v.Number)
}

func (v *ObjectRuns) apply(s *State, timestamp int64) {
	o := s.Objects.Get(v.Number)
	for i := 0; i < len(v.Runs) && o != nil; i++ {
		p, run := s.Partitions.Get(v.Runs[i].Partition), v.Runs[i].Run
		if p == nil || !s.installCold(p, run) || run.First < p.Start {
			s.notePurged(o, timestamp)
		}
	}
}

// installCold reports whether the partition has taken the run.
func (s *State) installCold(p *Partition, run index.Run) bool {
	cold, local := p.Cold(), p.LocalStart()
	i := cold.At(run.Last)
	follows := run.First <= p.Start
	if i > 0 {
		follows = run.First == cold[i-1].Last+1
	}
	if !follows || run.Last < p.Start || run.Last >= p.End || i < len(cold) && cold[i].Last != run.Last {
		return false
	}
	s.touchPartition(p)
	s.Objects.count(index.Runs{run}, 1)
	if i < len(cold) {
		s.Objects.count(cold[i:i+1], -1)
		p.setCold(cold, p.ColdBytes()+int64(run.Bytes)-int64(cold[i].Bytes))
		cold[i] = run
		return true
	}
	p.setCold(cold.Insert(run), p.ColdBytes()+int64(run.Bytes))
	s.Catalog.Trim(p.Runs(), local, run.Last+1)
	s.Observer.Offloaded(p)
	return true
}

// ObjectsPurged precedes the LogStart of a purge. It marks the objects with messages of a partition before an offset,
// which are then rewritten soon. Expired messages can wait until their object is mostly unused (OS28).
type ObjectsPurged struct {
	Partition queend.PartitionID `dump:"partition"`
	Below     queend.Offset      `dump:"below"`
}

func (v *ObjectsPurged) encode(e *codec.Encoder) {
	e.Byte(kindObjectsPurged)
	e.Uint(uint64(v.Partition))
	e.Offset(v.Below)
}

func (v *ObjectsPurged) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.Below = d.Offset()
}

func (v *ObjectsPurged) apply(s *State, timestamp int64) {
	if p := s.Partitions.Get(v.Partition); p != nil {
		for _, run := range p.Cold().Overlapping(p.Start, v.Below-1) {
			s.notePurged(s.Objects.Get(run.File), timestamp)
		}
	}
}

func (s *State) notePurged(o *Object, timestamp int64) {
	if o != nil && o.PurgedAt == 0 {
		s.touchObject(o)
		o.PurgedAt = timestamp
	}
}

// ColdRunsSet holds the cold runs of a partition in a checkpoint.
type ColdRunsSet struct {
	Partition queend.PartitionID `dump:"partition"`
	Runs      index.Runs         `dump:"runs"`
}

func (v *ColdRunsSet) encode(e *codec.Encoder) {
	e.Byte(kindColdRunsSet)
	e.Uint(uint64(v.Partition))
	encodeRuns(e, v.Runs)
}

func (v *ColdRunsSet) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.Runs = decodeRuns(d, nil)
}

// apply leaves the counts to Derive, because a checkpoint may have an object after its runs.
func (v *ColdRunsSet) apply(s *State, _ int64) {
	if p := s.Partitions.Get(v.Partition); p != nil {
		s.touchPartition(p)
		p.setCold(v.Runs, bytesOf(v.Runs))
	}
}
