package retention

import (
	"cmp"
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// The code in loss*.go counts the messages that an option of their queue removes before a group has consumed
// them, so that the metrics, the log and the diagnosis can report them.
//
// Whoever plans such a removal calls [LossCounter.NoteRemoval] just before committing it. A purge or a
// deletion does not, because an operator has asked for it and the audit trail has it. The counts are
// not part of the state: a restart forgets them, and in a cluster only the leader has them.

// LossReason names the setting of a queue that has removed messages. Programs depend on these names.
type LossReason string

// The reasons. completedRetentionSeconds is not among them, because it waits for every group.
const (
	ByRetention           LossReason = "retentionSeconds"
	ByMaxWaitTime         LossReason = "maxWaitTimeSeconds"
	ByDropOldest          LossReason = "dropOldest"
	ByDeadLetterRetention LossReason = "deadLetterRetentionSeconds"
)

// Loss counts the messages of a queue that one group has lost for one reason.
type Loss struct {
	Tenant   queend.ID
	Queue    string
	Group    string // empty if the queue had no group, or the group of a dead letter no longer existed
	Reason   LossReason
	Messages int64 // since the process started
	Last     int64 // when the last of them was counted
}

// account is a Loss with the number of its messages that no log line has reported yet.
type account struct {
	Loss
	unlogged int64
	nextLine int64 // the earliest time for the next log line
}

type accountKey struct {
	group  string
	reason LossReason
}

// LossCounter keeps the losses of all queues. The state lock guards it.
type LossCounter struct {
	engine   *engine.Engine
	state    *state.State
	accounts map[queend.QueueID]map[accountKey]*account
	unlogged []*account // the accounts that need a log line
	leased   map[cursorKey]leasedRemoval
	running  map[cursorKey]leasedRemoval // the same for jobs
}

// NewLossCounter returns a LossCounter.
func NewLossCounter(e *engine.Engine) *LossCounter {
	return &LossCounter{
		engine: e, state: e.State, accounts: map[queend.QueueID]map[accountKey]*account{}, leased: map[cursorKey]leasedRemoval{},
		running: map[cursorKey]leasedRemoval{},
	}
}

// NoteRemoval counts what each group loses when the messages before start are removed from a
// partition. The lookup, which may be nil, is as for delivery.PositionOf: where a position is only
// estimated, the count may be too high.
func (c *LossCounter) NoteRemoval(lookup *store.IDLookup, p *state.Partition, start queend.Offset, reason LossReason, now int64) {
	if !p.Listed || p.Queue.IsInternal() {
		return
	}
	if !p.Queue.HasActiveGroup() {
		c.add(p.Queue, "", reason, int64(start-p.Start), now)
		return
	}
	for g := range p.Queue.ActiveGroups {
		pos, _ := delivery.PositionOf(lookup, g, p)
		from := pos.Next
		if g.Conflation { // it would have passed over all but the newest anyway
			from = max(from, p.Reservations().Previous(g.Name, p.End-1))
		}
		if pos.Cursor.Leased(now) && pos.Cursor.HidesOnlyBefore(start) { // the lease ends with this removal
			c.settle(p, g, pos.Cursor)
		} else if pos.Cursor.Leased(now) {
			afterBatch := max(from, pos.Cursor.Inflight.BatchEnd+1)
			c.awaitLease(p, g, pos, from, min(start, afterBatch), reason)
			from = afterBatch
		}
		running := countRunning(pos.Cursor, p.Start, start, now)
		if running > 0 {
			key := cursorKey{p.ID, g.ID}
			c.running[key] = leasedRemoval{start, c.running[key].messages + running, reason}
		}
		c.add(p.Queue, g.Name, reason, pos.Count(g, p, from, start)-running, now)
	}
}

// NoteExpiry counts a dead letter that is about to expire.
func (c *LossCounter) NoteExpiry(l *state.DeadLetter, now int64) {
	group := l.Group
	if l.Queue.Groups[group] == nil {
		group = "" // an account under a deleted group's name would never be removed
	}
	c.add(l.Queue, group, ByDeadLetterRetention, 1, now)
}

func (c *LossCounter) add(q *state.Queue, group string, reason LossReason, messages, now int64) {
	if messages <= 0 {
		return
	}
	if c.accounts[q.ID] == nil {
		c.accounts[q.ID] = map[accountKey]*account{}
	}
	key := accountKey{group, reason}
	a := c.accounts[q.ID][key]
	if a == nil {
		a = &account{Loss: Loss{Tenant: q.Tenant, Queue: q.Name, Group: group, Reason: reason}}
		c.accounts[q.ID][key] = a
	}
	if a.unlogged == 0 {
		c.unlogged = append(c.unlogged, a)
	}
	a.Messages, a.unlogged, a.Last = a.Messages+messages, a.unlogged+messages, now
}

// GroupRemoving forgets the losses of a group.
func (c *LossCounter) GroupRemoving(g *state.Group) {
	for _, reason := range []LossReason{ByRetention, ByMaxWaitTime, ByDropOldest, ByDeadLetterRetention} {
		delete(c.accounts[g.Queue.ID], accountKey{g.Name, reason})
	}
}

// forgetDeleted drops the accounts of deleted queues, once more queues have accounts than exist.
func (c *LossCounter) forgetDeleted() {
	if len(c.accounts) > len(c.state.Queues) {
		maps.DeleteFunc(c.accounts, func(id queend.QueueID, _ map[accountKey]*account) bool {
			return c.state.Queues[id] == nil
		})
	}
}

// Of returns the losses of a queue, the latest first. The caller holds the lock.
func (c *LossCounter) Of(q *state.Queue) (losses []Loss) {
	for _, a := range c.accounts[q.ID] {
		losses = append(losses, a.Loss)
	}
	slices.SortFunc(losses, func(x, y Loss) int {
		return cmp.Or(cmp.Compare(y.Last, x.Last), cmp.Compare(x.Group, y.Group), cmp.Compare(x.Reason, y.Reason))
	})
	return losses
}

// All returns the losses of the queues of all tenants, in no particular order.
func (c *LossCounter) All() (losses []Loss) {
	c.engine.Locked(func() {
		for id, accounts := range c.accounts {
			if c.state.Queues[id] == nil {
				continue
			}
			for _, a := range accounts {
				losses = append(losses, a.Loss)
			}
		}
	})
	return losses
}
