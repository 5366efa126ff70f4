package state

import (
	"queend"
	"queend/internal/disk/codec"
)

// Readers is what is known about those who read a job queue through one group (J12).
type Readers struct {
	// Unnamed says that workers without a group mean this one. At most one named group of a queue has it: Queue.Heir.
	Unnamed bool `dump:"unnamed"`
	// OthersUntil is the time until which pops that are not from workers count as readers, or 0 if there was none.
	OthersUntil int64 `dump:"othersUntil"`
}

// ReadersSet replaces the Readers of a group.
type ReadersSet struct {
	ID queend.GroupID `dump:"id"`
	Readers
}

func (v *ReadersSet) encode(e *codec.Encoder) {
	e.Byte(kindReadersSet)
	e.Uint(uint64(v.ID))
	e.Bool(v.Unnamed)
	e.Int(v.OthersUntil)
}

func (v *ReadersSet) decode(d *codec.Decoder) {
	v.ID = queend.GroupID(d.Uint())
	v.Unnamed = d.Bool()
	v.OthersUntil = d.Int()
}

func (v *ReadersSet) apply(s *State, _ int64) {
	if g := s.Groups[v.ID]; g != nil {
		s.touchGroup(g)
		g.Readers = v.Readers
		g.noteHeir()
	}
}

func (g *Group) noteHeir() {
	if g.Readers.Unnamed && g.Name != QueueMode {
		g.Queue.Heir = g
	}
}

// GroupOrHeir returns the group with a name, or nil. The heir stands in for a default group that does not exist.
func (q *Queue) GroupOrHeir(name string) *Group {
	g := q.Groups[name]
	if g == nil && name == QueueMode {
		return q.Heir
	}
	return g
}
