package state

import (
	"queend"
	"queend/internal/disk/codec"
)

// Paused reports whether pops of the group must find nothing at now. Like a lease, a pause with a
// time limit ends by this comparison alone.
func (g *Group) Paused(now int64) bool { return now < g.PausedUntil }

// GroupPaused pauses a group until a time, which may be Never. With BeforeAll it resumes the group.
type GroupPaused struct {
	ID    queend.GroupID `dump:"id"`
	Until int64          `dump:"until"`
}

func (v *GroupPaused) encode(e *codec.Encoder) {
	e.Byte(kindGroupPaused)
	e.Uint(uint64(v.ID))
	e.Int(v.Until)
}

func (v *GroupPaused) decode(d *codec.Decoder) {
	v.ID = queend.GroupID(d.Uint())
	v.Until = d.Int()
}

func (v *GroupPaused) apply(s *State, _ int64) {
	if g := s.Groups[v.ID]; g != nil {
		s.touchGroup(g)
		g.PausedUntil = v.Until
		s.Observer.GroupChanged(g, false)
	}
}
