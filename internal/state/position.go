package state

import (
	"queend"
	"queend/internal/disk/codec"
)

// Metadata returns the text that a client has stored with the cursor of a group (X16), or "". Nearly
// all cursors have none, and claims and acks should not log it again, so the queue keeps it.
func (p *Partition) Metadata(g queend.GroupID) string { return p.Queue.metadata[p.ID][g] }

func (p *Partition) setMetadata(g queend.GroupID, text string) {
	q := p.Queue
	if text == "" {
		delete(q.metadata[p.ID], g)
		if len(q.metadata[p.ID]) == 0 {
			delete(q.metadata, p.ID)
		}
		return
	}
	if q.metadata == nil {
		q.metadata = map[queend.PartitionID]map[queend.GroupID]string{}
	}
	if q.metadata[p.ID] == nil {
		q.metadata[p.ID] = map[queend.GroupID]string{}
	}
	q.metadata[p.ID][g] = text
}

// MetadataSet replaces the metadata of a cursor that exists.
type MetadataSet struct {
	Partition queend.PartitionID `dump:"partition"`
	Group     queend.GroupID     `dump:"group"`
	Text      string             `dump:"text"`
}

func (v *MetadataSet) encode(e *codec.Encoder) {
	e.Byte(kindMetadataSet)
	e.Uint(uint64(v.Partition))
	e.Uint(uint64(v.Group))
	e.Text(v.Text)
}

func (v *MetadataSet) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.Group = queend.GroupID(d.Uint())
	v.Text = d.Text()
}

// apply does not look for the group, because a checkpoint may have it after the partition.
func (v *MetadataSet) apply(s *State, _ int64) {
	if p := s.Partitions.Get(v.Partition); p != nil && p.Cursors.Find(v.Group) != nil {
		s.touchPartition(p)
		p.setMetadata(v.Group, v.Text)
	}
}

// CursorGone removes a cursor with its lease and metadata. The group is then at its implied cursor
// again (X12).
type CursorGone struct {
	Partition queend.PartitionID `dump:"partition"`
	Group     queend.GroupID     `dump:"group"`
}

func (v *CursorGone) encode(e *codec.Encoder) {
	e.Byte(kindCursorGone)
	e.Uint(uint64(v.Partition))
	e.Uint(uint64(v.Group))
}

func (v *CursorGone) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.Group = queend.GroupID(d.Uint())
}

func (v *CursorGone) apply(s *State, timestamp int64) {
	p, g := s.Partitions.Get(v.Partition), s.Groups[v.Group]
	if p == nil || g == nil || p.Cursors.Find(g.ID) == nil {
		return
	}
	s.touchPartition(p)
	old := p.Cursors.Find(g.ID)
	p.Cursors.remove(g.ID)
	p.setMetadata(g.ID, "")
	p.LastUse = timestamp
	s.Observer.CursorChanged(p, g, old, nil)
}
