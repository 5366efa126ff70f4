package inspect

import (
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// PartitionOrder is the order of a list of partitions. Ties are in the order of the names.
type PartitionOrder string

// The orders.
const (
	ByLag  PartitionOrder = "lag" // the largest backlog first
	ByAge  PartitionOrder = "age" // the oldest head first
	ByName PartitionOrder = "name"
)

// GroupPartitionsQuery selects a page of the partitions of a queue, as one group sees them.
type GroupPartitionsQuery struct {
	Tenant       queend.ID
	Queue, Group string
	State        PartitionState // "": any
	Prefix       string
	Sort         PartitionOrder // "": ByLag
	After        string         // nextAfter of the previous page, or ""
	Limit        int
}

// GroupPartition is the standing of a group on one partition.
type GroupPartition struct {
	Partition   string
	PartitionID queend.ID
	Lag         int64
	OldestAge   int64 // the age of the first unconsumed message, if Lag > 0
	State       PartitionState
	Until       int64        // when State ends by itself, or 0
	Head        *HeadMessage // nil if Lag is 0 or the message is offloaded or cannot be read
	Priority    uint8
	RetryCount  int64
	Attempts    int64            // deliveries of the outstanding batch
	Failure     delivery.Failure // if memory has no failure, only Text is set, from the cursor
	Holder      delivery.Caller  // the worker that holds the live lease

	Start, Next, End queend.Offset // the first retained message, the first that is not done, and the next push
	LeasedMessages   int64         // how many messages from Next on are leased

	Jobs delivery.JobCounts // zero unless Lag counts jobs
}

// HeadMessage identifies the first message of a partition that a group has not completed.
type HeadMessage struct {
	Offset  queend.Offset
	ID      queend.ID
	TxnID   string
	Created int64
}

// headReader reads the head message of a partition for examine.
type headReader struct {
	messages *store.MessageLoader
	head     *HeadMessage
}

func (h *headReader) read(s *standing) (ready bool) {
	if s.lag == 0 || s.head < s.partition.LocalStart() {
		return true
	}
	m, found, ready := h.messages.Get(s.partition, s.head)
	if found {
		h.head = &HeadMessage{Offset: s.head, ID: m.ID, TxnID: string(m.TxnID), Created: m.Time}
	}
	return ready
}

// ranked is a partition with its sort key.
type ranked struct {
	rank      int64
	name      string
	partition queend.PartitionID
}

func byRank(x, y *ranked) bool { return x.rank < y.rank || x.rank == y.rank && x.name < y.name }

func (o PartitionOrder) rank(s *standing) ranked {
	r := ranked{name: s.partition.Name, partition: s.partition.ID}
	switch {
	case o == ByLag:
		r.rank = -s.lag
	case o == ByAge && s.lag > 0:
		r.rank = s.oldest
	case o == ByAge:
		r.rank = state.Never
	}
	return r
}

// pageAfter returns an empty page that begins after a bookmark, or at the beginning for "".
func pageAfter(o PartitionOrder, after string, limit int) (*firstRows[ranked], error) {
	page := newFirstRows(limit, byRank)
	if after != "" {
		b, err := parseBookmark(after, string(o), 1)
		if err != nil {
			return nil, err
		}
		page.after = &ranked{rank: b.Number, name: b.Strings[0]}
	}
	return page, nil
}

func (o PartitionOrder) bookmarkOf(last *ranked) string {
	return bookmark{string(o), last.rank, []string{last.name}}.String()
}

// GroupPartitions returns a page of partitions, and the After of the next page or "".
func (svc *Service) GroupPartitions(ctx context.Context, q GroupPartitionsQuery) (rows []GroupPartition, nextAfter string, err error) {
	g, err := svc.groupNamed(q.Tenant, q.Queue, q.Group)
	if err != nil {
		return nil, "", err
	}
	q.Sort = cmp.Or(q.Sort, ByLag)
	page, err := pageAfter(q.Sort, q.After, q.Limit)
	if err != nil {
		return nil, "", err
	}
	var key ranked
	var addSums func(*state.GroupSums)
	if q.State != "" && q.State != Idle {
		addSums = skipFinished
	}
	if _, err = svc.walk(ctx, g, q.Prefix, addSums, func(s *standing, _ int64) {
		if q.State == "" || s.state == q.State {
			key = q.Sort.rank(s)
			page.offer(&key)
		}
	}); err != nil {
		return nil, "", err
	}
	budget, keys := svc.scanner.NewPageBudget(ctx), page.rows()
	for i, r := range keys {
		if ctx.Err() != nil {
			return nil, "", engine.ErrReadDeadline
		}
		row, err := svc.describe(ctx, g, r.partition)
		if err != nil {
			return nil, "", err
		}
		if row == nil || q.State != "" && row.State != q.State {
			continue // it has changed since the walk
		}
		if row.Head != nil && !budget.Fits(0, len(row.Head.TxnID)) {
			keys, page.more = keys[:i], true
			break
		}
		rows = append(rows, *row)
	}
	if page.more {
		nextAfter = q.Sort.bookmarkOf(keys[len(keys)-1])
	}
	if q.Sort == ByAge { // the walk may have used estimates
		slices.SortStableFunc(rows, func(x, y GroupPartition) int { return cmp.Compare(x.headTime(), y.headTime()) })
	}
	return rows, nextAfter, svc.engine.AwaitAll(ctx)
}

// headTime orders rows by age. A head that is offloaded or cannot be read comes first.
func (row *GroupPartition) headTime() int64 {
	switch {
	case row.Head != nil:
		return row.Head.Created
	case row.Lag > 0:
		return state.BeforeAll
	}
	return state.Never
}

// describe returns the row of a partition, or nil if the partition has been deleted.
func (svc *Service) describe(
	ctx context.Context, g *state.Group, id queend.PartitionID,
) (row *GroupPartition, err error) {
	heads := headReader{messages: svc.store.NewLoader(&store.Patience{Context: ctx})}
	defer heads.messages.Reset()
	var stored string // the error in the cursor
	err = svc.examine(engine.Request, g, id, &heads, func(s *standing, now int64) {
		p := s.partition
		row = &GroupPartition{
			Partition: p.Name, PartitionID: p.UUID, Lag: s.lag, State: s.state, Until: s.until, Head: heads.head,
			RetryCount: s.inflight().Retry, Attempts: s.inflight().Attempts, Start: p.Start, Next: min(s.head, p.End), End: p.End,
		}
		if s.lag > 0 {
			row.OldestAge, row.Priority = max(now-s.oldest, 0), delivery.PriorityOf(g, p)
		}
		if s.jobs != nil {
			stored = svc.describeJobs(row, s)
			return
		}
		if f := svc.delivery.LastFailure(p, g); s.failing && f != nil {
			row.Failure = *f
		}
		if row.Failure.Text == "" && s.lag > 0 {
			stored = s.cursor.LastError(cmp.Or(row.Failure.Offset, nextDelivered(s, g)))
		}
		if s.state == Leased {
			row.Holder = svc.delivery.Holder(s.cursor)
			row.LeasedMessages = delivery.Position{Cursor: s.cursor}.Count(g, p, s.head, s.inflight().BatchEnd+1)
		}
	})
	if stored != "" {
		row.Failure.Text = svc.readableError(stored)
	}
	return row, err
}

// readableError returns the beginning of a stored error, which may be encrypted.
func (svc *Service) readableError(stored string) string {
	return delivery.Shorten(svc.engine.Keys.DecryptText(stored), delivery.MaxFailureText)
}

// nextDelivered returns the message that a group is processing or will get next: the head, or for a
// conflating group the one that it was given last.
func nextDelivered(s *standing, g *state.Group) queend.Offset {
	if g.Conflation {
		return max(s.head, s.inflight().SpanEnd())
	}
	return s.head
}
