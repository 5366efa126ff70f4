package state

import (
	"queend"
	"queend/internal/disk/codec"
	"queend/segment"
)

// The options of a message are its priority and its lifetime. They are stored with the message. So that no
// decision needs a disk read, each partition also notes where the last messages with options are (FL39).

// The limits of the options (FL35, FL42).
const (
	MaxPriority   = 9
	MaxTTLSeconds = 365 * 24 * 3600
)

// Expiry returns the time from which a message is no longer delivered, or Never.
func Expiry(m *segment.Message) int64 {
	if m.TTLSeconds == 0 {
		return Never
	}
	return m.Time + int64(m.TTLSeconds)*Second
}

// OptionEnds has the offsets after the last messages of a partition that have options, or 0 where there is none.
type OptionEnds struct {
	Expiring queend.Offset               `dump:"expiring"`
	Urgent   *[MaxPriority]queend.Offset `dump:"urgent"` // by priority minus one; nil if all are 0
}

// PriorityFrom returns the highest priority among the messages from an offset on (FL36).
func (p *Partition) PriorityFrom(from queend.Offset) uint8 {
	if urgent := p.Queue.optionEnds[p.ID].Urgent; urgent != nil {
		for priority := uint8(MaxPriority); priority > 0; priority-- {
			if urgent[priority-1] > from {
				return priority
			}
		}
	}
	return 0
}

// HasOptions reports whether a retained message of the queue has options.
func (q *Queue) HasOptions() bool { return len(q.optionEnds) > 0 }

// ExpiresFrom reports whether a message from an offset on has a lifetime.
func (p *Partition) ExpiresFrom(from queend.Offset) bool {
	return p.Queue.optionEnds[p.ID].Expiring > from
}

// noteOptions notes the options of messages that have been appended. Nothing pops the partitions that hold dead
// letters and timers.
func (p *Partition) noteOptions(v *Pushed) {
	if !p.Listed || p.Queue.IsInternal() {
		return
	}
	ends, d := p.Queue.optionEnds[p.ID], codec.Decoder{Buf: v.Raw}
	for end := v.First + 1; len(d.Buf) > 0; end++ {
		priority, ttl := codec.ReadOptions(&d)
		if ttl != 0 {
			ends.Expiring = end
		}
		if priority == 0 {
			continue
		}
		if ends.Urgent == nil {
			ends.Urgent = new([MaxPriority]queend.Offset)
		}
		ends.Urgent[min(priority, MaxPriority)-1] = end
	}
	p.setOptionEnds(ends)
}

func (p *Partition) setOptionEnds(ends OptionEnds) {
	if p.Queue.optionEnds == nil {
		p.Queue.optionEnds = map[queend.PartitionID]OptionEnds{}
	}
	p.Queue.optionEnds[p.ID] = ends
}

// trimOptionEnds forgets the ends once no retained message has options.
func (p *Partition) trimOptionEnds() {
	if !p.ExpiresFrom(p.Start) && p.PriorityFrom(p.Start) == 0 {
		delete(p.Queue.optionEnds, p.ID)
	}
}

// OptionEndsSet restores the OptionEnds of a partition from a checkpoint. In the log they follow from Pushed, and
// this event occurs only without a partition, where version 0.4.0 wrote it to raise the data format.
type OptionEndsSet struct {
	Partition queend.PartitionID `dump:"partition"`
	OptionEnds
}

func (v *OptionEndsSet) encode(e *codec.Encoder) {
	e.Byte(kindOptionEndsSet)
	e.Uint(uint64(v.Partition))
	e.Offset(v.Expiring)
	e.Bool(v.Urgent != nil)
	if v.Urgent != nil {
		for _, end := range v.Urgent {
			e.Offset(end)
		}
	}
}

func (v *OptionEndsSet) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.Expiring = d.Offset()
	if d.Bool() {
		v.Urgent = new([MaxPriority]queend.Offset)
		for i := range v.Urgent {
			v.Urgent[i] = d.Offset()
		}
	}
}

func (v *OptionEndsSet) apply(s *State, _ int64) {
	if p := s.Partitions.Get(v.Partition); p != nil {
		s.touchPartition(p)
		p.setOptionEnds(v.OptionEnds)
	}
}
