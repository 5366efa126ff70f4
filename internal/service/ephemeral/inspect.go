package ephemeral

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"queend"
	"queend/internal/core/engine"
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
// message. Each group is counted in a hold of the lock of its own.
func (svc *Service) Depth(ctx context.Context, tenant queend.ID, name, group string) (*Depth, error) {
	if err := checkName("queue", name); err != nil {
		return nil, err
	}
	if err := checkOptionalName("group", group); err != nil {
		return nil, err
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	q, found := svc.queues.Get(queueKey(tenant, name))
	if !found {
		return nil, engine.Refuse(engine.CodeEphemeralNotFound, fmt.Sprintf("there is no ephemeral queue %q", name))
	}
	svc.expire(q, svc.now())
	svc.changed(q)
	depth := q.depth(q.group(group))
	names := []string{group}
	if group == "" {
		names, depth.Truncated = q.firstGroups(), q.groups.Len() > maxListedGroups
	}
	for _, name := range names {
		if g := q.group(name); g != nil {
			depth.Groups = append(depth.Groups, q.groupDepth(name, g))
		}
		svc.yield(1 + q.messages.Len())
		if ctx.Err() != nil {
			return nil, engine.ErrReadDeadline
		}
	}
	return depth, nil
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

func (q *queue) depth(g *group) *Depth {
	depth := &Depth{Declared: q.declared, Options: q.options}
	q.partitions.Scan(func(name string, p *partition) bool {
		own := PartitionDepth{Name: name}
		p.messages.Scan(func(_ uint64, m *message) bool {
			if _, pending := q.standing(g, m); pending {
				own.Pending++
				own.Bytes += int64(len(m.payload))
			}
			return true
		})
		depth.Partitions = append(depth.Partitions, own)
		depth.Pending += own.Pending
		depth.Bytes += own.Bytes
		return true
	})
	return depth
}

func (q *queue) groupDepth(name string, g *group) GroupDepth {
	depth := GroupDepth{Name: name, Skipped: q.pushed - g.passed}
	q.messages.Scan(func(_ uint64, m *message) bool {
		unread, pending := q.standing(g, m)
		if unread {
			depth.Skipped--
		}
		if pending {
			depth.Pending++
		}
		return true
	})
	return depth
}
