package consume

import (
	"errors"
	"slices"

	"queend"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// candidate is a partition that a pop has taken from a group's ready queue. It does not reserve the
// partition: the state may change while the pop reads from disk, so prepare checks it again.
type candidate struct {
	partition  *state.Partition
	group      *state.Group
	taking     delivery.Taking
	queueTurn  delivery.QueueTurn
	max        int   // the most messages to claim
	noRoom     bool  // the claim found no room for it in the response, or within the limits
	readsAhead bool  // its first message is unwanted, so more may be
	cold       bool  // its next message is offloaded
	postponed  bool  // the bucket was slow or memory short, so the partition goes back to the ready queue
	damage     error // why its messages are damaged or unavailable
	asOf       int64 // the time of the first attempt, by which all attempts judge delayedProcessing
	pos        delivery.Position
	from       queend.Offset     // the first message of the claim
	msgs       []segment.Message // the batch that prepare has found
	fromTail   []segment.Message // what an earlier prepare has decoded
	read       reading
	superseded outcome.Superseded // since the last locate
	jobs       *jobCandidate      // nil unless it delivers jobs
	portion    int                // of jobs in one turn, or 0 if it has only one turn
	reserved   int                // the messages that it was picked for
	deliversAt int                // a max at which prepare has just found that it delivers msgs and no more, or 0
}

// DamagePause is how long pops skip an unreadable partition and serve the others.
const DamagePause = 5 * state.Second

// markDamaged remembers that a partition is unreadable, until a claim on it succeeds.
func markDamaged(g *state.Group, p *state.Partition, err error) {
	if delivery.Of(g).Damaged == nil {
		delivery.Of(g).Damaged = map[queend.PartitionID]error{}
	}
	old := delivery.Of(g).Damaged[p.ID]
	if old == nil || errors.Is(old, store.ErrUnavailable) != errors.Is(err, store.ErrUnavailable) {
		traffic.NoteChange(g.Queue) // the queue's gauges change, although no event is logged
	}
	delivery.Of(g).Damaged[p.ID] = err
}

// overtaken reports whether the cursor has changed during the candidate's read, so that a seek may have passed the damage.
func (c *candidate) overtaken() bool { return c.partition.Cursors.Find(c.group.ID) != c.pos.Cursor }

// noteDamage shows the diagnosis the damage with which a pinned pop fails, and returns err.
func (rd *popReader) noteDamage(err error) error {
	if rd.req.Pinned && store.IsDamage(err) {
		rd.svc.engine.Locked(func() {
			for _, c := range rd.pop.picker.picked {
				if !c.overtaken() {
					markDamaged(c.group, c.partition, err)
				}
			}
		})
	}
	return err
}

// damageError returns the error of an unreadable partition, which a pop must report instead of an
// empty result.
func (p *popPlan) damageError() error {
	for _, g := range p.groups() {
		if p.svc.delivery.Paused(g) {
			continue
		}
		for id, err := range delivery.Of(g).Damaged {
			if lost := p.svc.state.Partitions.Get(id); lost == nil || lost.Retained() == 0 || p.isOver(err) {
				delete(delivery.Of(g).Damaged, id)
				continue
			}
			if len(p.pinned) == 0 || slices.Contains(p.pinned, p.svc.state.Partitions.Get(id)) {
				return cause(err)
			}
		}
	}
	return nil
}

// locate finds the group's position in a candidate. It returns actionDeliver unless the state of either prevents that.
func (cl *popClaim) locate(c *candidate) action {
	svc, now := cl.svc, cl.svc.engine.Now()
	if c.postponed || !cl.pop.exists(c) || c.group.Paused(now) {
		return actionDrop
	}
	if c.damage != nil && c.overtaken() {
		c.damage = nil
	}
	if c.damage != nil {
		why := c.damage
		if errors.Is(why, store.ErrUnavailable) {
			why = outage{why, now + DamagePause + state.Second}
		}
		markDamaged(c.group, c.partition, why)
		svc.delivery.Arm(c.partition, c.group, now+DamagePause)
		return actionDrop
	}
	if svc.delivery.Examine(c.partition, c.group, now) != delivery.Ready {
		return actionDrop
	}
	pos, exact := delivery.PositionOf(cl.pop.reader.lookup, c.group, c.partition)
	c.pos, c.from, c.superseded = pos, pos.Next, outcome.Superseded{}
	c.cold = pos.Next < c.partition.LocalStart()
	if !exact || cl.pop.reader.waitsForThaw(c.partition.Queue) {
		return actionLoad
	}
	return actionDeliver
}

// isSuperseded reports whether a claim must pass a message of a candidate, because its run has moved on (WF5).
func (c *candidate) isSuperseded(s *state.State, off queend.Offset) bool {
	return c.superseded.Passes(s, c.partition, &c.pos, off)
}

// exists reports whether neither the partition nor the group of a candidate has been deleted.
func (p *popPlan) exists(c *candidate) bool {
	return c.partition.Listed && p.svc.state.Groups[c.group.ID] == c.group
}

// positionHint returns a readiness hint with the candidate's position, and whether only a read could tell that.
func (c *candidate) positionHint() (hint delivery.Hint, learned bool) {
	hint = delivery.Hint{Seed: c.group.SeedFor(c.partition), Committed: c.pos.Committed, First: queend.NoOffset}
	if c.pos.Cursor != nil {
		return hint, false
	}
	_, known := store.ImpliedOffset(c.group, c.partition, nil)
	return hint, !known
}

// saveHint saves what the pop has read from disk as a readiness hint, and checks readiness again with it.
func (cl *popClaim) saveHint(c *candidate, hint delivery.Hint) action {
	delivery.Of(c.group).SetHint(c.partition.ID, hint)
	if cl.svc.delivery.Examine(c.partition, c.group, cl.svc.engine.Now()) != delivery.Ready {
		return actionDrop
	}
	return actionDeliver
}
