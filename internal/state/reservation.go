package state

import (
	"iter"
	"slices"
	"sort"

	"queend"
	"queend/internal/disk/codec"
)

// Reservation marks consecutive messages of a partition that only one group receives. The cursors
// of all other groups pass over them. It names the group, because it must outlive a registration.
type Reservation struct {
	First queend.Offset `dump:"first"`
	Last  queend.Offset `dump:"last"`
	Group string        `dump:"group"`

	// streak is the same only for neighbours with one group, so that a search can skip them together.
	streak int `dump:"-"`
}

// Reservations are those of one partition, in the order of their offsets.
type Reservations []Reservation

// Reservations returns the reservations of the partition's retained messages. Nearly all
// partitions have none, so the queue keeps them.
func (p *Partition) Reservations() Reservations { return p.Queue.reservations[p.ID] }

// from returns the reservations that end at or after an offset.
func (r Reservations) from(off queend.Offset) Reservations {
	return r[sort.Search(len(r), func(i int) bool { return r[i].Last >= off }):]
}

// Within returns the reservations that have a message in [from, end).
func (r Reservations) Within(from, end queend.Offset) Reservations {
	if from >= end {
		return nil
	}
	r = r.from(from)
	return r[:sort.Search(len(r), func(i int) bool { return r[i].First >= end })]
}

// fromOther returns the reservations from the first one for another group on.
func (r Reservations) fromOther(group string) Reservations {
	for len(r) > 0 && r[0].Group == group {
		r = r[sort.Search(len(r), func(i int) bool { return r[i].streak != r[0].streak }):]
	}
	return r
}

// IsReserved reports whether a retained message is for one group only. The partition may be nil.
func (p *Partition) IsReserved(off queend.Offset) bool {
	return p != nil && off >= p.Start && len(p.Reservations().Within(off, off+1)) > 0
}

// CountFor counts the retained messages in [from, end) that are not reserved for another group.
func (p *Partition) CountFor(group string, from, end queend.Offset) int64 {
	from, end = max(from, p.Start), min(end, p.End)
	n := max(end-from, 0)
	for r := p.Reservations().Within(from, end).fromOther(group); len(r) > 0; r = r[1:].fromOther(group) {
		n -= min(r[0].Last+1, end) - max(r[0].First, from)
	}
	return int64(n)
}

// RangesFor yields the offsets in [from, end) that are neither removed nor reserved for another group, as ranges of
// the same form.
func (p *Partition) RangesFor(group string, from, end queend.Offset) iter.Seq2[queend.Offset, queend.Offset] {
	return func(yield func(from, end queend.Offset) bool) {
		reserved := p.Reservations()
		for at := reserved.Next(group, max(from, p.Start)); at < end; {
			until := reserved.Until(group, at, end)
			if !yield(at, until) {
				return
			}
			at = reserved.Next(group, until)
		}
	}
}

// Next returns the first offset at or after off that is not reserved for another group.
func (r Reservations) Next(group string, off queend.Offset) queend.Offset {
	for r = r.from(off); len(r) > 0 && r[0].First <= off && r[0].Group != group; r = r[1:] {
		off = r[0].Last + 1
	}
	return off
}

// Previous returns the last offset at or before off that is not reserved for another group, or
// NoOffset.
func (r Reservations) Previous(group string, off queend.Offset) queend.Offset {
	for i := len(r) - len(r.from(off)); i >= 0 && i < len(r); i-- {
		if r[i].First > off || r[i].Last < off || r[i].Group == group {
			break
		}
		off = r[i].First - 1
	}
	return off
}

// Until returns the first offset in [from, end) that is reserved for another group, or end.
func (r Reservations) Until(group string, from, end queend.Offset) queend.Offset {
	if other := r.from(from).fromOther(group); len(other) > 0 && other[0].First < end {
		return max(other[0].First, from)
	}
	return end
}

// Reserved adds a reservation after all others of its partition. The same record has pushed its
// messages. With the group "", it instead ends the reservation of the message First.
type Reserved struct {
	Partition queend.PartitionID `dump:"partition"`
	Reservation
}

func (v *Reserved) encode(e *codec.Encoder) {
	e.Byte(kindReserved)
	e.Uint(uint64(v.Partition))
	e.Offset(v.First)
	e.Offset(v.Last)
	e.Text(v.Group)
}

func (v *Reserved) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.First = d.Offset()
	v.Last = d.Offset()
	v.Group = d.Text()
}

func (v *Reserved) apply(s *State, _ int64) {
	p := s.Partitions.Get(v.Partition)
	if p == nil {
		return
	}
	s.touchPartition(p)
	all := p.Reservations()
	switch n := len(all); {
	case v.Group == "":
		all = all.without(v.First)
	case n > 0 && all[n-1].Last+1 == v.First && all[n-1].Group == v.Group:
		all[n-1].Last = v.Last // a bulk replay needs only one
	default:
		all = all.with(v.Reservation)
	}
	if p.Queue.reservations == nil {
		p.Queue.reservations = map[queend.PartitionID]Reservations{}
	}
	p.Queue.reservations[p.ID] = all
	if len(all) == 0 {
		delete(p.Queue.reservations, p.ID)
	}
	s.Observer.Reserved(p)
}

// with appends a reservation.
func (r Reservations) with(next Reservation) Reservations {
	if len(r) > 0 {
		last := &r[len(r)-1]
		next.streak = last.streak
		if last.Group != next.Group {
			next.streak++
		}
	}
	return append(r, next)
}

// without removes one message from the reservations, in place. Runs mostly end in order, so it closes a gap from the
// nearer end.
func (r Reservations) without(off queend.Offset) Reservations {
	i := len(r) - len(r.from(off))
	if i == len(r) || r[i].First > off {
		return r
	}
	parts := Reservations{r[i], r[i]}
	parts[0].Last, parts[1].First = off-1, off+1
	parts = slices.DeleteFunc(parts, func(x Reservation) bool { return x.First > x.Last })
	if len(parts) == 0 && i < len(r)/2 {
		copy(r[1:], r[:i])
		return r[1:]
	}
	return slices.Replace(r, i, i+1, parts...)
}

// trimReservations forgets the reservations that end before the partition's first message.
func (p *Partition) trimReservations() {
	all := p.Reservations()
	switch kept := all.from(p.Start); len(kept) {
	case len(all):
	case 0:
		delete(p.Queue.reservations, p.ID)
	default:
		p.Queue.reservations[p.ID] = kept
	}
}
