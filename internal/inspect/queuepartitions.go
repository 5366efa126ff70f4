package inspect

import (
	"cmp"
	"context"
	"strings"

	"queend"
	"queend/internal/delivery"
	"queend/internal/engine"
	"queend/internal/scan"
	"queend/internal/state"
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

// QueuePartitions returns a page of partitions, and the After of the next page or "". It reads no file.
func (svc *Service) QueuePartitions(ctx context.Context, query QueuePartitionsQuery) (rows []QueuePartition, nextAfter string, err error) {
	q, err := svc.scanner.QueueNamed(query.Tenant, query.Queue)
	if err != nil {
		return nil, "", errNoQueue(query.Queue)
	}
	order := cmp.Or(query.Sort, ByBacklog)
	page, err := order.pageAfter(query.After, query.Limit)
	if err != nil {
		return nil, "", err
	}
	var groups []*state.Group
	svc.Locked(func() { groups = activeGroups(q) })
	var key ranked
	svc.eachPartition(q, func(p *state.Partition) {
		if !strings.HasPrefix(p.Name, query.Prefix) {
			return
		}
		switch key = (ranked{name: p.Name, partition: p}); order {
		case ByBacklog:
			key.rank = -svc.backlogOf(p, groups)
		case ByRecency:
			key.rank = -p.LastPush
		}
		page.offer(&key)
	})
	if ctx.Err() != nil {
		return nil, "", engine.ErrReadDeadline
	}
	keys := page.rows()
	svc.Locked(func() {
		pace := pacer{svc: svc}
		for _, key := range keys {
			if p := key.partition; p.Ordinal >= 0 {
				bytes, _ := scan.RetainedBytes(p)
				rows = append(rows, QueuePartition{p.Name, p.UUID, p.Start, p.End, svc.backlogOf(p, groups), int(p.DeadLetters), bytes, p.LastPush})
			}
			pace.step(1 + len(groups))
		}
	})
	if page.more {
		nextAfter = order.bookmarkOf(keys[len(keys)-1])
	}
	return rows, nextAfter, svc.AwaitAll(ctx)
}

// backlogOf returns the largest lag of the groups on a partition. The caller holds the lock.
func (svc *Service) backlogOf(p *state.Partition, groups []*state.Group) (backlog int64) {
	if len(groups) == 0 {
		return p.Retained()
	}
	for _, g := range groups {
		var pos delivery.Position
		if cur := p.Cursors.Find(g.ID); cur != nil {
			pos.Committed = cur.Committed
		} else {
			pos.Committed, _ = svc.impliedOffset(nil, g, p)
		}
		pos.PassReserved(p, g)
		backlog = max(backlog, p.Pending(pos.Next(p)-1))
	}
	return backlog
}
