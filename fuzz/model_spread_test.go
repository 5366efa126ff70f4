package fuzz

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

// poolMember matches the name of a partition in a pool.
var poolMember = regexp.MustCompile(`~(0|[1-9][0-9]*)$`)

// mostFrom returns how many of n messages a pop may take from a partition (FL8, FL9).
func (c *popCall) mostFrom(p *mPart, n int) int {
	switch {
	case c.PerPartition > 0:
		return min(n, c.PerPartition)
	case p.q.opts.SpreadPartitions > 0 && poolMember.MatchString(p.name):
		return min(n, 1)
	}
	return n
}

// poolOf returns the pool over which an item is spread, or "" (FL1, FL2).
func (m *model) poolOf(it pushItem) string {
	switch q := m.queues[it.Queue]; {
	case q == nil || q.opts.SpreadPartitions == 0:
	case it.Part == "" || it.Part == state.DefaultPartition:
		return "~"
	case strings.HasSuffix(it.Part, "~"):
		return it.Part
	}
	return ""
}

// place returns the items with the partitions that they go to. chosen has the partitions that the broker
// has reported, which must follow the rules, or is empty if it has refused the request.
func (m *model) place(items []pushItem, chosen []string) ([]pushItem, error) {
	items = slices.Clone(items)
	taken := map[[2]string]bool{} // by queue and partition
	for i := range items {
		it, want := &items[i], ""
		switch pool, q := m.poolOf(*it), m.queues[it.Queue]; {
		case pool == "":
		case it.Txn != "" && q.opts.DedupWindowSeconds > 0: // FL3
			want = m.hashed(*it)
			if m.precedesSpreading(*it, want) {
				want = ""
			}
		case len(chosen) == 0:
			want = pool + "unknown" + itoa(i) // the item may have got a partition of its own
		default:
			if err := m.checkChoice(q, pool, chosen[i], taken); err != nil {
				return nil, fmt.Errorf("item %d: %w", i, err)
			}
			want = chosen[i]
			taken[[2]string{q.name, want}] = true
		}
		if len(chosen) > 0 && chosen[i] != want {
			return nil, fmt.Errorf("item %d names the partition %q, want %q", i, chosen[i], want)
		}
		it.Part = orText(want, it.Part)
	}
	return items, nil
}

// hashed returns the partition of its pool that an item's id selects (FL3).
func (m *model) hashed(it pushItem) string {
	size := uint64(m.queues[it.Queue].opts.SpreadPartitions)
	return m.poolOf(it) + itoa(int(xxhash.Sum64String(it.Txn)%size))
}

// orderNewPartitions puts the partitions that a push has created into the order of their first items. That includes
// a duplicate from before the spreading, which is not stored in the partition that its id selects.
func (m *model) orderNewPartitions(items []pushItem, now int64) {
	firstItem := func(p *mPart) int {
		return slices.IndexFunc(items, func(it pushItem) bool {
			if m.poolOf(it) != "" { // place has left only such a duplicate in a pool
				it.Part = m.hashed(it)
			}
			return m.find(it.Queue, it.Part) == p
		})
	}
	for _, q := range m.queues {
		from := slices.IndexFunc(q.order, func(p *mPart) bool { return p.created == now })
		if from >= 0 && q.opts.SpreadPartitions > 0 {
			slices.SortStableFunc(q.order[from:], func(x, y *mPart) int { return firstItem(x) - firstItem(y) })
		}
	}
}

// precedesSpreading reports whether an item repeats one in the partition that it names, and none in the chosen (FL7).
func (m *model) precedesSpreading(it pushItem, chosen string) bool {
	now := max(m.now, m.last+1) // of the next record
	unspread, _ := m.inWindow(it, now)
	it.Part = chosen
	spread, _ := m.inWindow(it, now)
	return unspread != nil && spread == nil
}

// placeParts is place for the pushes of a transaction, which it replaces.
func (m *model) placeParts(parts []txnPart, results []consume.TxnResult) error {
	var items []pushItem
	var chosen []string
	for i := range parts {
		if parts[i].push != nil {
			if items = append(items, *parts[i].push); len(results) > 0 {
				chosen = append(chosen, results[i].Partition)
			}
		}
	}
	items, err := m.place(items, chosen)
	for i := 0; err == nil && i < len(parts); i++ {
		if parts[i].push != nil {
			parts[i].push, items = &items[0], items[1:]
		}
	}
	return err
}

// checkChoice checks that a partition is the lowest of its pool without a backlog. If all have one, any
// may have its turn (FL4). Those that the request has already taken count as having a backlog.
func (m *model) checkChoice(q *mQueue, pool, chosen string, taken map[[2]string]bool) error {
	size := int(q.opts.SpreadPartitions)
	number, err := strconv.Atoi(strings.TrimPrefix(chosen, pool))
	if err != nil || number < 0 || number >= size || chosen != pool+itoa(number) {
		return fmt.Errorf("%q is not among the %d partitions of the pool %q", chosen, size, pool)
	}
	for n := range size {
		name := pool + itoa(n)
		p := q.parts[name]
		unsure := p != nil && m.backlogIsUnsure(p)
		free := p == nil || m.backlogStart(p) >= p.end()
		switch {
		case taken[[2]string{q.name, name}]:
		case name == chosen && (free || unsure):
			return nil
		case free && !unsure:
			return fmt.Errorf("the broker chose %q, but %q is the first without a backlog", chosen, name)
		}
	}
	return nil
}

// backlogIsUnsure reports whether a group starts in the middle of a partition and has not popped it yet.
// The broker may then count all of it as backlog.
func (m *model) backlogIsUnsure(p *mPart) bool {
	return slices.ContainsFunc(m.poppedGroups(p.q), func(g *mGroup) bool {
		seed := g.seedOn(p)
		return p.cursors[g] == nil && p.created < seed && seed <= p.lastTime()
	})
}
