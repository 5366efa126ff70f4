package engine

import (
	"fmt"

	"queend"
	"queend/internal/state"
)

// A limit of a queue, and the scheduler of a group, keep an entry and an object for each partition with a backlog. One
// small event can give millions of packed partitions such entries, and every start would build them again. The checks
// here refuse it if they would not fit (A20). Their callers hold the lock.
const (
	trackedBytes = 800  // of one such partition
	fewTracked   = 4096 // this many are always allowed
	trackedProbe = 256  // how many partitions an estimate examines
)

// Any other group needs far less for each partition of its backlog, but there may be hundreds of groups.
const (
	ReadyBytes  = 12 // a place in its ready queue
	CursorBytes = 24 // later a cursor, once that is packed
)

func isScheduled(q *state.Queue, group string) bool {
	return q.Options.Scheduled() || q.Flows[group] != nil
}

// AddGroupSet adds an event to a record, and returns the result of CheckGroupSet. After an error the record must be
// dropped.
func (mem *Memory) AddGroupSet(rec *state.Record, ev *state.GroupSet) error {
	rec.Add(ev)
	return mem.CheckGroupSet(ev)
}

// CheckGroupSet checks an event that registers, activates or changes a group.
func (mem *Memory) CheckGroupSet(ev *state.GroupSet) error {
	q := mem.state.Queues[ev.Queue]
	if q == nil || !ev.Popped {
		return nil
	}
	if !q.HasActiveGroup() && mem.admitsFirstGroup(q, ev.Name) {
		return nil
	}
	g := ev.Preview(mem.state.Queues[ev.Queue])
	return mem.checkGain(q, ev.Name, func(p *state.Partition) bool {
		return p.Cursors.Find(g.ID) == nil && p.LastPush >= g.SeedFor(p)
	})
}

// CheckSeek checks that a group can be given the messages of all partitions since a time.
func (mem *Memory) CheckSeek(q *state.Queue, group string, since int64) error {
	return mem.checkGain(q, group, func(p *state.Partition) bool { return p.LastPush >= since })
}

func (mem *Memory) checkGain(q *state.Queue, group string, gains func(*state.Partition) bool) error {
	g := q.Groups[group]
	isNew := g == nil || !g.Popped
	joinsBacklog := func(p *state.Partition) bool {
		hasNoBacklog := isNew || g.HasFinished(p)
		return hasNoBacklog && gains(p)
	}
	switch {
	case isScheduled(q, group):
		return mem.checkTracked(q, group, 1, joinsBacklog)
	case q.Options.Limited(): // it tracks the unfinished ones already
		err := mem.checkTracked(q, group, 1, func(p *state.Partition) bool { return gains(p) && p.Finished() })
		if err != nil {
			return err
		}
	}
	return mem.checkReady(q, group, joinsBacklog)
}

// checkReady checks that a group without a scheduler can be given the backlog of some partitions.
func (mem *Memory) checkReady(q *state.Queue, group string, gains func(*state.Partition) bool) error {
	bytes := ReadyBytes
	if g := q.Groups[group]; g == nil || !g.Popped {
		bytes += CursorBytes
	}
	if mem.tightest().Budget == 0 || q.ByName.Len() <= fewTracked {
		return nil
	}
	key, partitions := trackerKey{q.ID, "\x00ready " + group}, mem.estimate(q, gains)
	if entries := partitions * bytes / trackedBytes; entries <= mem.roomBesides(key) || partitions <= fewTracked {
		mem.promise(key, entries)
		return nil
	}
	return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q: the broker's memory has no room to give group %q a "+
		"backlog in about %d more partitions; %s", q.Name, group, partitions, MemoryRemedy))
}

// GroupEntities returns how many entities the groups of a queue add if one of its partitions, which may be nil, gets a
// message. It is 0 for a few groups, which the size of an entity allows for.
func GroupEntities(q *state.Queue, p *state.Partition) int {
	if q == nil || len(q.Groups) <= fewGroups {
		return 0
	}
	groups, bytes := len(q.Groups)-fewGroups, 64 // a cursor of a partition in use
	if p != nil {
		groups = max(groups-p.Cursors.Len(), 0)
	}
	if q.Options.Scheduled() {
		bytes = trackedBytes
	}
	return groups * bytes / usualEntityBytes
}

// CheckGroupGone checks the deletion of a group. Without any, a limit counts all retained messages.
func (mem *Memory) CheckGroupGone(g *state.Group) error {
	if !g.Popped || !g.Queue.Options.Limited() {
		return nil
	}
	for other := range g.Queue.ActiveGroups {
		if other != g {
			return nil
		}
	}
	return mem.checkTracked(g.Queue, g.Name, 1, (*state.Partition).Finished)
}

// CheckNewFlow checks a flow policy for a group.
func (mem *Memory) CheckNewFlow(q *state.Queue, group string) error {
	if g := q.Groups[group]; g == nil || !g.Popped || isScheduled(q, group) {
		return mem.checkFirstScheduler(q)
	}
	return mem.checkTracked(q, group, 1, unfinished)
}

// CheckQueueSet checks a change of options.
func (mem *Memory) CheckQueueSet(ev *state.QueueSet) error {
	q, trackers := mem.state.Queues[ev.ID], 0
	if q == nil {
		return nil
	}
	if ev.Options.Scheduled() {
		if err := mem.checkFirstScheduler(q); err != nil {
			return err
		}
	}
	if ev.Options.Limited() && !q.Options.Limited() {
		trackers++
	}
	for g := range q.ActiveGroups {
		if ev.Options.Scheduled() && !isScheduled(q, g.Name) {
			trackers++
		}
	}
	since := state.Never // from when the groups of new labels get messages
	moves := ev.Namespace != q.Namespace || ev.Task != q.Task
	if moves {
		for _, l := range mem.engine.newLabelsOf(ev) {
			if ev.Options.Limited() || ev.Options.Scheduled() || q.Flows[l.Group] != nil {
				trackers++
				since = min(since, l.Seed)
			}
		}
	}
	gains := func(p *state.Partition) bool { return p.LastPush >= since || unfinished(p) }
	return mem.checkTracked(q, changeName(ev), trackers, gains)
}

// changeName stands for a group in the trackerKey of a change of options, so that the promise for a limit and a later
// one for schedulers add up.
func changeName(ev *state.QueueSet) string {
	return fmt.Sprint("\x00", ev.Options.Limited(), ev.Options.Scheduled())
}

func unfinished(p *state.Partition) bool { return !p.Finished() }

// trackerKey names a group, or a change of the options of its queue.
type trackerKey struct {
	queue queend.QueueID
	group string
}

// promise is the entries that a check has allowed, and that the meter may not have seen yet.
type promise struct {
	entries int
	until   int64
}

// promise notes entries. It keeps an earlier promise that is larger, because the new entries may be among those.
func (mem *Memory) promise(key trackerKey, entries int) {
	if earlier := mem.promised[key]; earlier.until >= mem.engine.Now() {
		entries = max(entries, earlier.entries)
	}
	mem.promised[key] = promise{entries, mem.engine.Now() + 2*memoryWindow}
}

func (mem *Memory) promisedBesides(own trackerKey) (entries int) {
	for key, p := range mem.promised {
		if p.until < mem.engine.Now() {
			delete(mem.promised, key)
		} else if key != own {
			entries += p.entries
		}
	}
	return entries
}

// roomBesides returns how many entries fit, besides those that are promised to others.
func (mem *Memory) roomBesides(own trackerKey) int {
	return mem.tightest().room()*usualEntityBytes/trackedBytes - mem.promisedBesides(own)
}

// trackingRoom is roomBesides with the few entries that are always allowed.
func (mem *Memory) trackingRoom(own trackerKey) int { return max(mem.roomBesides(own), fewTracked) }

// estimate counts the partitions with messages that meet a condition, from a sample.
func (mem *Memory) estimate(q *state.Queue, meets func(*state.Partition) bool) (partitions int) {
	for walk, i := q.Walk(), 0; !walk.Done(); i++ {
		stride := q.ByName.Len()/trackedProbe + 1 + i%2 // uneven, because kinds of partitions may alternate
		if p := mem.state.Partitions.Peek(walk.Next(1)[0]); !p.Empty() && meets(p) {
			partitions += stride
		}
		walk.Skip(stride - 1)
	}
	return partitions
}

// checkTracked checks that some partitions can get an entry in each of some trackers.
func (mem *Memory) checkTracked(q *state.Queue, group string, trackers int, gains func(*state.Partition) bool) error {
	if mem.tightest().Budget == 0 || trackers*q.ByName.Len() <= fewTracked {
		return nil
	}
	key, partitions := trackerKey{q.ID, group}, mem.estimate(q, gains)
	if trackers*partitions <= mem.trackingRoom(key) {
		mem.promise(key, trackers*partitions)
		return nil
	}
	return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q: the broker's memory has no room to apply maxMessages, "+
		"maxBytes, priorities, parallel delivery or a flow policy to a backlog in about %d more partitions; "+
		"do without those until the backlog is smaller, or give the broker more memory", q.Name, partitions))
}
