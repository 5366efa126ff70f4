package inspect

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/retention"
	"queend/internal/queue/where"
	"queend/internal/state"
)

// BacklogOrder is the order of the queues of a BacklogReport. Ties are in the order of the names.
type BacklogOrder string

// The orders. The zero value is WorstFirst.
const (
	WorstFirst       BacklogOrder = "worst" // by status, then age, backlog and dead letters
	NameFirst        BacklogOrder = "name"
	BacklogFirst     BacklogOrder = "backlog"
	OldestFirst      BacklogOrder = "age"
	DeadLettersFirst BacklogOrder = "deadLetters"
)

// BacklogQuery selects the queues of a BacklogReport.
type BacklogQuery struct {
	Tenant        queend.ID
	Queue         *string // nil: any
	Contains      string  // a part of the name, in any letter case
	Sort          BacklogOrder
	Limit, Offset int
}

// BacklogReport has a page of queues, and the totals of all that match.
type BacklogReport struct {
	Now                             int64
	PopMaintenance, PushMaintenance bool
	MemoryWarning                   string
	Matched, NeedAttention          int
	Unmeasured                      int // the queues of which it is not known yet whether they need attention
	Totals                          Flow
	Queues                          []*QueueBacklog
}

// Flow has the figures of a queue that can be summed over queues.
type Flow struct {
	Partitions, DeadLetters         int
	Backlog, StoredBytes            int64
	OffloadedBytes                  int64 // the part of StoredBytes that is in objects
	OldestAge                       int64 // the age of the oldest waiting message; set only if Backlog > 0
	Pushed, Consumed                int64 // messages since the process started
	PushPerSecond, ConsumePerSecond float64
	DrainSeconds                    float64 // infinite if a backlog is not shrinking
}

func (f *Flow) add(o *Flow) {
	f.Partitions += o.Partitions
	f.DeadLetters += o.DeadLetters
	f.Backlog += o.Backlog
	f.StoredBytes += o.StoredBytes
	f.OffloadedBytes += o.OffloadedBytes
	f.Pushed += o.Pushed
	f.Consumed += o.Consumed
	f.PushPerSecond += o.PushPerSecond
	f.ConsumePerSecond += o.ConsumePerSecond
	f.OldestAge, f.DrainSeconds = max(f.OldestAge, o.OldestAge), max(f.DrainSeconds, o.DrainSeconds)
}

// QueueBacklog is the condition of a queue.
type QueueBacklog struct {
	Flow
	Queue    string
	Status   Status
	Retained int64
	Measured int64 // when the measured figures were last exact; 0 if the queue was never measured
	Groups   []GroupBacklog
	Losses   []retention.Loss // the latest first
}

// GroupBacklog is the condition of a group on a queue.
type GroupBacklog struct {
	GroupGauges
	Status      Status
	Waiting     int   // long polls
	PausedUntil int64 // 0 unless the group is paused for a limited time

	Where  string // its filter for display, or ""
	filter *where.Filter
}

// listedGroups is how many groups and losses a queue has in a report that is not about that queue alone.
const listedGroups = 20

// Backlog reports the condition of queues. Counters, rates, pauses and workers are current, and the
// rest comes from measurements that freshen renews.
func (svc *Service) Backlog(ctx context.Context, query BacklogQuery) (*BacklogReport, error) {
	queues, outdated := svc.selectQueues(engine.ScopeOf(ctx), &query)
	if query.Queue != nil && len(queues) == 0 {
		if _, err := svc.scanner.QueueNamed(query.Tenant, *query.Queue); err != nil {
			return nil, errNoQueue(*query.Queue)
		}
	}
	svc.freshen(outdated, query.Queue != nil)
	report := &BacklogReport{Matched: len(queues)}
	page, offset := newFirstRows(query.Limit, query.Sort.less), min(max(query.Offset, 0), len(queues))
	page.limit += offset
	svc.engine.Locked(func() {
		pace, at := pacer{svc: svc, now: svc.engine.Now()}, svc.currentMoment()
		var row QueueBacklog
		for _, q := range queues {
			at.now = pace.now
			svc.fillBacklog(&row, q, &at)
			report.Totals.add(&row.Flow)
			if row.Status.NeedsAttention() {
				report.NeedAttention++
			}
			if row.Measured == 0 {
				report.Unmeasured++
			}
			if kept := page.offer(&row); kept != nil {
				kept.Groups = slices.Clone(row.Groups) // the next queue reuses row.Groups
				kept.Losses = svc.losses.Of(q)
			}
			pace.step(1 + len(row.Groups))
		}
		report.Now, report.PopMaintenance, report.PushMaintenance = pace.now, svc.state.PopMaintenance, svc.state.Maintenance
		report.MemoryWarning = svc.engine.Memory.Advice()
	})
	rows := page.rows()
	report.Queues = rows[min(offset, len(rows)):]
	for _, row := range report.Queues {
		slices.SortFunc(row.Groups, worstGroupFirst)
		if query.Queue == nil {
			row.Groups = row.Groups[:min(len(row.Groups), listedGroups)]
			row.Losses = row.Losses[:min(len(row.Losses), listedGroups)]
		}
		for i := range row.Groups { // without the lock, and only for the groups that are listed
			row.Groups[i].Where = row.Groups[i].filter.String()
		}
	}
	return report, svc.engine.AwaitAll(ctx)
}

// selectQueues returns the queues that match, and those of them that must be measured. It does not
// use Scanner.QueuesOf, whose sorting would cost a report of many queues more than all the rest.
func (svc *Service) selectQueues(scope queend.Scope, query *BacklogQuery) (queues []*state.Queue, outdated []outdatedQueue) {
	part := strings.ToLower(query.Contains)
	svc.engine.Locked(func() {
		pace := pacer{svc: svc, now: svc.engine.Now()}
		take := func(q *state.Queue) {
			if q.Tenant != query.Tenant || q.IsInternal() || !scope.Allows(q.Name) || part != "" && !strings.Contains(strings.ToLower(q.Name), part) {
				return
			}
			queues = append(queues, q)
			if m := svc.measured[q.ID]; !svc.holds(m, q, pace.now) {
				outdated = append(outdated, outdatedAt(q, m, pace.now))
			}
		}
		if query.Queue != nil {
			if q := svc.state.Queue(query.Tenant, *query.Queue); q != nil {
				take(q)
			}
			return
		}
		svc.forgetDeleted(&pace)
		queues = make([]*state.Queue, 0, len(svc.state.Queues))
		for _, q := range svc.state.Queues {
			take(q)
			pace.step(1)
		}
	})
	return queues, outdated
}

// fillBacklog overwrites row with the condition of a queue. The caller holds the lock.
func (svc *Service) fillBacklog(row *QueueBacklog, q *state.Queue, at *moment) {
	now, counters, began := at.now, traffic.Of(q), max(q.Created, at.brokerStarted)
	*row = QueueBacklog{Queue: q.Name, Groups: row.Groups[:0], Flow: Flow{
		Partitions: q.ByName.Len(), DeadLetters: q.DeadLetters.Len(), Pushed: counters.Pushed.Total, Consumed: counters.Consumed.Total,
		PushPerSecond: counters.Pushed.PerSecond(now, began), ConsumePerSecond: counters.Consumed.PerSecond(now, began),
	}}
	m := svc.measured[q.ID]
	if m == nil {
		return
	}
	row.Measured, row.Retained, row.StoredBytes, row.OffloadedBytes = m.at, m.retained, m.StoredBytes, m.offloaded
	if m.version == svc.versionOf(q) {
		row.Measured = min(now, m.until)
	}
	if len(m.Groups) == 0 && m.retained > 0 {
		row.Status, row.Backlog, row.OldestAge, row.DrainSeconds = StatusNoGroup, m.retained, max(now-m.oldest, 0), math.Inf(1)
		if svc.capacity.Full(q).Option != "" && !q.Options.DropOldest {
			row.Status = StatusFull
		}
	}
	for i := range m.Groups {
		g := svc.state.Groups[m.details[i].groupID]
		if g == nil {
			continue // deleted since the measurement
		}
		one := GroupBacklog{GroupGauges: m.Groups[i], filter: g.Filter}
		if one.Paused = g.Paused(now); one.Paused {
			one.PausedUntil = pauseEnd(g)
		}
		c := svc.conditionOf(g, &m.details[i], at)
		one.Waiting, one.Status = c.demand.Waiting, c.status()
		if one.Lag > 0 {
			one.OldestAge += max(now-m.at, 0)
			row.Backlog, row.OldestAge = max(row.Backlog, one.Lag), max(row.OldestAge, one.OldestAge)
			// Each group must get through every push, so the queue is drained when its slowest group is.
			row.DrainSeconds = max(row.DrainSeconds, float64(one.Lag)/max(c.progress-row.PushPerSecond, 0))
		}
		row.Status, row.Groups = max(row.Status, one.Status), append(row.Groups, one)
	}
}

func (o BacklogOrder) less(x, y *QueueBacklog) bool {
	var order int
	switch o {
	case NameFirst:
	case BacklogFirst:
		order = cmp.Compare(y.Backlog, x.Backlog)
	case OldestFirst:
		order = cmp.Compare(y.OldestAge, x.OldestAge)
	case DeadLettersFirst:
		order = cmp.Compare(y.DeadLetters, x.DeadLetters)
	default:
		order = cmp.Or(cmp.Compare(y.Status, x.Status),
			unlessFlowing(x.Status, cmp.Or(compareAges(y.OldestAge, x.OldestAge), cmp.Compare(y.Backlog, x.Backlog))),
			cmp.Compare(y.DeadLetters, x.DeadLetters))
	}
	return order < 0 || order == 0 && x.Queue < y.Queue
}

func worstGroupFirst(x, y GroupBacklog) int {
	return cmp.Or(cmp.Compare(y.Status, x.Status),
		unlessFlowing(x.Status, cmp.Or(compareAges(y.OldestAge, x.OldestAge), cmp.Compare(y.Lag, x.Lag))),
		cmp.Compare(y.DeadLetters, x.DeadLetters), strings.Compare(x.Group, y.Group))
}

// unlessFlowing returns order, or 0 for healthy rows, which are not sorted by their backlog. Their
// backlogs change all the time, and a list that is refreshed would keep shuffling them.
func unlessFlowing(s Status, order int) int {
	if s == StatusFlowing {
		return 0
	}
	return order
}

// compareAges compares whole seconds, which is what a report shows. Finer ages would hardly ever be
// equal, so the later sort keys would never apply.
func compareAges(x, y int64) int { return cmp.Compare(x/state.Second, y/state.Second) }
