package inspect

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// The orders of QueuePartitions, besides ByName.
const (
	ByBacklog PartitionOrder = "backlog" // the largest first
	ByRecency PartitionOrder = "recent"  // the latest push first
)

// QueuePartitionsQuery selects a page of the partitions of a queue.
type QueuePartitionsQuery struct {
	Tenant        queend.ID
	Queue, Prefix string
	Sort          PartitionOrder // "": ByBacklog
	After         string         // nextAfter of the previous page, or ""
	Limit         int
}

// QueuePartition describes a partition regardless of any one group.
type QueuePartition struct {
	Partition   string
	PartitionID queend.ID
	Start, End  queend.Offset // the first retained message, and the next push
	Backlog     int64         // the largest lag of the groups, or without one all retained messages
	DeadLetters int
	StoredBytes int64
	LastPush    int64 // 0 if there was none
}

// QueuePartitions returns a page of partitions, and the After of the next page or "". The order
// may rest on estimates, but the rows are exact.
func (svc *Service) QueuePartitions(ctx context.Context, query QueuePartitionsQuery) (rows []QueuePartition, nextAfter string, err error) {
	q, err := svc.scanner.QueueNamed(query.Tenant, query.Queue)
	if err != nil {
		return nil, "", errNoQueue(query.Queue)
	}
	order := cmp.Or(query.Sort, ByBacklog)
	page, err := pageAfter(order, query.After, query.Limit)
	if err != nil {
		return nil, "", err
	}
	var groups []*state.Group
	svc.engine.Locked(func() { groups = slices.Collect(q.ActiveGroups) })
	var key ranked
	err = svc.scanner.Each(ctx, q, func(p *state.Partition) {
		if !strings.HasPrefix(p.Name, query.Prefix) {
			return
		}
		key = ranked{name: p.Name, partition: p.ID}
		switch order {
		case ByBacklog:
			backlog, _ := backlogOf(nil, p, groups)
			key.rank = -backlog
		case ByRecency:
			key.rank = -p.LastPush
		}
		page.offer(&key)
	}, runtime.Gosched)
	if err != nil {
		return nil, "", err
	}
	keys := page.rows()
	for _, key := range keys {
		if ctx.Err() != nil {
			return nil, "", engine.ErrReadDeadline
		}
		row, err := svc.describeForAll(key.partition, groups)
		if err != nil {
			return nil, "", err
		}
		if row != nil {
			rows = append(rows, *row)
		}
	}
	if page.more {
		nextAfter = order.bookmarkOf(keys[len(keys)-1])
	}
	return rows, nextAfter, svc.engine.AwaitAll(ctx)
}

// describeForAll returns the row of a partition, or nil if the partition has been deleted. If the disk
// is damaged, the backlog is an estimate.
func (svc *Service) describeForAll(id queend.PartitionID, groups []*state.Group) (row *QueuePartition, err error) {
	err = svc.store.PlanWithLookup(func(lookup *store.IDLookup) bool {
		p := svc.state.Partitions.Peek(id)
		if p == nil {
			row = nil
			return true
		}
		backlog, exact := backlogOf(lookup, p, groups)
		bytes, _ := p.RetainedBytes()
		row = &QueuePartition{p.Name, p.UUID, p.Start, p.End, backlog, int(p.DeadLetters), bytes, p.LastPush}
		return exact
	})
	if store.IsDamage(err) {
		return row, nil
	}
	return row, err
}

// backlogOf returns the largest lag of the groups on a partition. lookup and exact are as for
// delivery.PositionOf. The caller holds the lock.
func backlogOf(lookup *store.IDLookup, p *state.Partition, groups []*state.Group) (backlog int64, exact bool) {
	if len(groups) == 0 {
		return p.Retained(), true
	}
	exact = true
	for _, g := range groups {
		pos, known := delivery.PositionOf(lookup, g, p)
		backlog, exact = max(backlog, pos.Lag(g, p)), exact && known
	}
	return backlog, exact
}
