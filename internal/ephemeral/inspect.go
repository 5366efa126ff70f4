package ephemeral

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
)

// Stats describes the queues of all tenants. Its counters begin at the start of the broker.
type Stats struct {
	Queues    int
	Waiting   int   // pops
	Messages  int64 // held
	Bytes     int64 // all that counts against MaxBytes
	MaxBytes  int64
	Pushed    int64
	Delivered int64
	Drops     Drops
}

// Stats takes constant time.
func (svc *Service) Stats() Stats {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	s := svc.totals
	s.Queues, s.Waiting, s.MaxBytes = svc.queues.Len(), svc.deadlines.Len(), svc.limits.MaxBytes
	return s
}

// Listed describes a queue.
type Listed struct {
	Name       string
	Declared   bool
	Depth      int64 // messages held
	Bytes      int64 // of their payloads
	Memory     int64 // its share of Stats.Bytes
	Partitions int
	Groups     int
	Drops      Drops
	Options    Options // in force
}

func (q *queue) listed() Listed {
	return Listed{q.name(), q.declared, q.length(), q.bytes, q.memory, q.partitions.Len(), q.groups.Len(), q.drops, q.options}
}

// Queues yields the queues of a tenant and a scope whose names sort after a name. It yields without the lock.
func (svc *Service) Queues(tenant queend.ID, scope queend.Scope, after string) iter.Seq[Listed] {
	return func(yield func(Listed) bool) {
		for page := svc.page(tenant, after); len(page) > 0; page = svc.page(tenant, page[len(page)-1].Name) {
			for _, q := range page {
				if scope.Allows(q.Name) && !yield(q) {
					return
				}
			}
		}
	}
}

func (svc *Service) page(tenant queend.ID, after string) (page []Listed) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	prefix := queueKey(tenant, "")
	svc.queues.Ascend(prefix+after+"\x00", func(key string, q *queue) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		page = append(page, q.listed())
		return len(page) < stepsPerHold
	})
	return page
}

// Depth is what is pending in a queue: for a group the messages that it has not finished, otherwise all.
type Depth struct {
	Declared   bool
	Pending    int64
	Bytes      int64 // of the pending payloads
	Partitions []PartitionDepth
	Groups     []GroupDepth // the first 1,000 by name, or the one that was asked for
	Truncated  bool         // there are more groups
	Options    Options      // in force
}

// PartitionDepth is Depth for one partition that holds messages.
type PartitionDepth struct {
	Name           string
	Pending, Bytes int64
}

// GroupDepth is the progress of one group.
type GroupDepth struct {
	Name    string
	Pending int64
	Skipped int64 // messages that were dropped before it had read them
}

const maxListedGroups = 1000

// Depth describes a queue, as a group sees it unless that is "". A group that has not popped yet would get every
// message. Each group is counted at a moment of its own.
func (svc *Service) Depth(ctx context.Context, tenant queend.ID, name, group string) (*Depth, error) {
	if err := checkName("queue", name); err != nil {
		return nil, err
	}
	if err := checkOptionalName("group", group); err != nil {
		return nil, err
	}
	depth, partitions, err := svc.count(ctx, queueKey(tenant, name), group)
	if err != nil {
		return nil, err
	}
	if depth == nil {
		return nil, engine.Refuse(engine.CodeEphemeralNotFound, fmt.Sprintf("there is no ephemeral queue %q", name))
	}
	for _, name := range slices.Sorted(maps.Keys(partitions)) {
		p := partitions[name]
		depth.Partitions = append(depth.Partitions, *p)
		depth.Pending += p.Pending
		depth.Bytes += p.Bytes
	}
	return depth, nil
}

// count is the part of Depth that needs the lock. It returns nil if there is no such queue.
func (svc *Service) count(ctx context.Context, key, group string) (*Depth, map[string]*PartitionDepth, error) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	q, _ := svc.upToDate(key)
	if q == nil {
		return nil, nil, nil
	}
	depth, names := &Depth{Declared: q.declared, Options: q.options}, []string{group}
	if group == "" {
		names, depth.Truncated = q.firstGroups(), q.groups.Len() > maxListedGroups
	}
	partitions := svc.partitionDepths(q, q.group(group))
	for _, name := range names {
		if g := q.group(name); g != nil {
			depth.Groups = append(depth.Groups, svc.groupDepth(q, name, g))
		}
		svc.yield(1 + q.messages.Len())
		if ctx.Err() != nil {
			return nil, nil, engine.ErrReadDeadline
		}
	}
	return depth, partitions, nil
}

func (q *queue) firstGroups() (names []string) {
	q.groups.Scan(func(name string, _ *group) bool {
		names = append(names, name)
		return len(names) < maxListedGroups
	})
	return names
}

// standing reports whether a group has yet to read a message, and whether it has yet to finish it.
func (q *queue) standing(g *group, m *message) (unread, pending bool) {
	if g == nil || m.seq >= g.unreadFrom(m.partition) {
		return true, true
	}
	_, pending = q.delivery(g, m)
	return false, pending
}

// walk visits the messages that a queue has now, unless they go meanwhile. It may release the lock. It begins with the
// newest, because pops and drops change the oldest.
func (svc *Service) walk(q *queue, visit func(*message)) {
	for from := svc.serial; ; svc.yield(messagesPerHold) {
		steps := 0
		q.messages.Descend(from, func(seq uint64, m *message) bool {
			if from, steps = seq, steps+1; steps <= messagesPerHold {
				visit(m)
			}
			return steps <= messagesPerHold
		})
		if steps <= messagesPerHold {
			return
		}
	}
}

func (svc *Service) partitionDepths(q *queue, g *group) map[string]*PartitionDepth {
	depths := map[string]*PartitionDepth{}
	svc.walk(q, func(m *message) {
		own := depths[m.partition.name]
		if own == nil {
			own = &PartitionDepth{Name: m.partition.name}
			depths[own.Name] = own
		}
		if _, pending := q.standing(g, m); pending {
			own.Pending++
			own.Bytes += int64(len(m.payload))
		}
	})
	return depths
}

// groupDepth subtracts a message twice from Skipped if the group reads it after the walk has visited it. So Skipped
// may be too low, but it never shows a loss that has not happened.
func (svc *Service) groupDepth(q *queue, name string, g *group) GroupDepth {
	depth, resets := GroupDepth{Name: name, Skipped: q.pushed}, q.resets
	svc.walk(q, func(m *message) {
		unread, pending := q.standing(g, m)
		if unread {
			depth.Skipped--
		}
		if pending {
			depth.Pending++
		}
	})
	if q.removed || q.resets != resets {
		return GroupDepth{Name: name}
	}
	depth.Skipped = max(depth.Skipped-g.passed, 0)
	return depth
}
