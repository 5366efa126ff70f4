package delivery

import (
	"math"
	"slices"

	"queend"
	"queend/internal/state"
)

// Taking is a pop's hold on a partition, from choosing it until the claim. Under a flow policy it keeps tokens
// and a place for the pop. Without one, its methods do nothing.
type Taking struct {
	Partition *state.Partition
	Group     *state.Group
	Leases    bool // the pop takes a lease
	grant     Grant
	priority  uint8 // by which NextReady has chosen the partition
}

// Overrated reports whether the partition was chosen for a message that lies before the one with which its claim
// would begin: one that has expired, or is older than the group's start. It must then wait for its turn (FL37).
func (t *Taking) Overrated(next queend.Offset) bool {
	return t.priority > 0 && t.Partition.PriorityFrom(next) < t.priority
}

// Precedence keeps the order of priorities within one claim (P4, FL37). A pop reserves for a partition before it has
// read it. If that takes a key to its limit, the pop goes on to other keys, which may be less urgent. Should the claim
// then deliver less than was reserved, the key could have had more, so those must wait for the next choice.
type Precedence struct {
	turns []Turn // of the keys that may have more
}

// Note notes that the claim delivers n messages of a partition. It must precede Reserve and EndTaking.
func (p *Precedence) Note(t *Taking, n int, now int64) {
	if t.priority == 0 {
		return
	}
	if t.grant.Overbooked(n, now) || p.Outranks(t) {
		p.turns = append(p.turns, t.Turn())
	}
}

// Outranks reports whether a partition must wait.
func (p *Precedence) Outranks(t *Taking) bool { return slices.ContainsFunc(p.turns, t.grant.Follows) }

// NextReady returns the ready partition that a pop should examine next, or nil. The pop must then call Reserve
// or Hold for it.
func (d *Dispatcher) NextReady(g *state.Group, leases bool) *state.Partition {
	if s := Of(g).scheduled; s != nil {
		return s.Next(leases, d.engine.Now())
	}
	return d.state.Partitions.Get(Of(g).Ready.take())
}

// Allowance returns the most messages that the limits let a pop claim.
func (d *Dispatcher) Allowance(t *Taking) int {
	if s := Of(t.Group).scheduled; s != nil {
		return s.Allowance(t.Partition, &t.grant, t.Leases, d.engine.Now())
	}
	return math.MaxInt
}

// Hold leaves a partition without an allowance among the ready ones, where NextReady now passes it over.
func (d *Dispatcher) Hold(t *Taking) { d.UpdateReadiness(t.Partition, t.Group) }

// Reserve keeps what n messages need, which must be within the allowance. inTurn says that the partition
// came from NextReady.
func (d *Dispatcher) Reserve(t *Taking, n int, inTurn bool) {
	if s := Of(t.Group).scheduled; s != nil && t.Partition.Listed {
		if inTurn {
			t.priority = s.PriorityOf(t.Partition)
		}
		s.Reserve(&t.grant, t.Partition, n, t.Leases, inTurn, d.engine.Now())
		d.arm(s, d.engine.Now())
	}
}

// EndTaking charges the messages that a committed claim has delivered, and frees all else that was reserved.
func (d *Dispatcher) EndTaking(t *Taking, delivered int) {
	if !t.grant.Held() {
		return
	}
	now := d.engine.Now()
	t.grant.End(delivered, now)
	if s := Of(t.Group).scheduled; s != nil {
		d.offer(s, now)
	}
}

// Turn returns what RestoreTurn needs if the pop claims nothing of the partition. It must precede EndTaking.
func (t *Taking) Turn() Turn { return t.grant.Turn() }

// RestoreTurn gives a key its turn back, once its unclaimed partition is among the ready ones again.
func (d *Dispatcher) RestoreTurn(turn Turn) {
	if turn != (Turn{}) {
		turn.Restore(d.engine.Now())
	}
}

// PutFirst gives an unclaimed partition its place back, if it is among the ready ones again.
func (t *Taking) PutFirst() {
	if s := Of(t.Group).scheduled; s != nil {
		s.PutFirst(t.Partition, t.priority)
		return
	}
	Of(t.Group).Ready.putFirst(t.Partition.ID)
}

// Refund returns the tokens of a claim, before the record that undoes it.
func (d *Dispatcher) Refund(p *state.Partition, g *state.Group, messages int, claimed int64) {
	if s := Of(g).scheduled; s != nil {
		s.Refund(p, messages, claimed, d.engine.Now())
	}
}

// Limited reports whether a group has a ready partition although a pop has found none, or, if p is not nil,
// whether that is so for p (FL29).
func (d *Dispatcher) Limited(g *state.Group, p *state.Partition) bool {
	s := Of(g).scheduled
	return s != nil && s.HasPolicy() && !d.Paused(g) && s.Len() > 0 && (p == nil || s.Has(p))
}

// OutrankedBy returns the priority for which a ready partition has been passed over since a time, or 0 (FL38).
func OutrankedBy(g *state.Group, p *state.Partition, since int64) uint8 {
	if s := Of(g).scheduled; s != nil {
		return s.OutrankedBy(p, since)
	}
	return 0
}

// CountClaimable is CountReady without the partitions that a limit holds.
func (d *Dispatcher) CountClaimable(g *state.Group) int {
	if s := Of(g).scheduled; s != nil {
		return s.Claimable(d.engine.Now())
	}
	return Of(g).Ready.Len()
}

// OpenKeys counts the keys of a group that a pop could serve now. Without a flow policy there is at most one.
func OpenKeys(g *state.Group) int {
	if s := Of(g).scheduled; s != nil {
		return s.OpenKeys()
	}
	return 0
}

// EachReady yields views of the ready partitions of a group whose keys are not held.
func (d *Dispatcher) EachReady(g *state.Group, yield func(*state.Partition) bool) {
	if s := Of(g).scheduled; s != nil {
		s.Each(yield)
		return
	}
	d.state.Partitions.Views(Of(g).Ready.each)(yield)
}

// CountReady counts the ready partitions of a group, held and stale ones included.
func CountReady(g *state.Group) int {
	if s := Of(g).scheduled; s != nil {
		return s.Len()
	}
	return Of(g).Ready.Len()
}
