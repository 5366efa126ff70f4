package state

import (
	"queend"
	"queend/internal/disk/codec"
	"queend/internal/queue/where"
)

// GroupFiltered gives a group a filter, or another one (G2, G4).
type GroupFiltered struct {
	ID     queend.GroupID `dump:"id"`
	Filter *where.Filter  `dump:"where"`
}

func (v *GroupFiltered) encode(e *codec.Encoder) {
	e.Byte(kindGroupFiltered)
	e.Uint(uint64(v.ID))
	e.Text(v.Filter.Stored())
}

func (v *GroupFiltered) decode(d *codec.Decoder) {
	v.ID = queend.GroupID(d.Uint())
	var err error
	if v.Filter, err = where.Load(d.Text()); err != nil {
		d.Fail("the filter of a group is invalid: " + err.Error())
	}
}

// apply tells no observer, because readiness does not depend on the filter.
func (v *GroupFiltered) apply(s *State, _ int64) {
	if g := s.Groups[v.ID]; g != nil {
		s.touchGroup(g)
		g.Filter = v.Filter
	}
}
