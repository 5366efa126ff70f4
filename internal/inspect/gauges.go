package inspect

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"runtime"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// QueueGauges are the metrics of a queue that take a walk over its partitions.
type QueueGauges struct {
	Tenant      queend.ID
	Queue       string
	StoredBytes int64
	Groups      []GroupGauges
}

// GroupGauges are the metrics of one group on a queue.
type GroupGauges struct {
	Group           string
	Lag, OldestAge  int64
	Leased, Blocked int // partitions that are leased, and that are blocked
	Workable        int // jobs and ordered partitions that are leased or could be claimed
	DeadLetters     int
	Paused          bool

	LongestWait int64 // like OldestAge, but without what is running or, among jobs, delayed; see survey.longestWait
	Parallel    bool  // the queue has that option
	Jobs        delivery.JobCounts
	OpenJobs    int64
}

// The cost of a measurement is counted in visits. A visit judges one partition for one group, which
// takes less than a tenth of a microsecond.
const (
	visitsPerGroup = 50      // the fixed cost of walking over a queue for one group
	visitsPerRead  = 500     // the cost of reading a timestamp from disk
	scrapeVisits   = 200_000 // the most that one scrape of the metrics may spend
	// restPerVisit is how many microseconds a queue rests for each visit before it is measured in
	// the background again. That keeps the work below about one percent of a core.
	restPerVisit = 10
)

// measurement holds the gauges of a queue as they were at one time. It never changes.
type measurement struct {
	QueueGauges
	at      int64
	version version
	until   int64 // the measurement is valid until this time, when a lease, delay or pause ends
	visits  int64

	retained  int64
	offloaded int64         // bytes
	oldest    int64         // the estimated time of the oldest retained message; only without groups
	details   []groupDetail // one for each element of Groups
}

// version differs whenever a queue has changed in a way that its gauges may show.
type version struct {
	changes     uint64
	popsOff     bool
	bucketFails bool
}

// holds reports whether m, which may be nil, still describes a queue. The caller holds the lock.
func (svc *Service) holds(m *measurement, q *state.Queue, now int64) bool {
	return m != nil && now < m.until && m.version == svc.versionOf(q)
}

func (svc *Service) versionOf(q *state.Queue) version {
	return version{changes: traffic.Of(q).Changes, popsOff: svc.state.PopMaintenance, bucketFails: svc.engine.Tasks.Failing(engine.TaskObjectRead)}
}

// Gauges returns the gauges of the queues of all tenants, in a time that does not depend on the
// number of partitions. It measures the queues that have changed, the smallest first, until it has
// spent scrapeVisits. For the others it returns the previous measurement, if there is one, and asks
// RefreshGauges for a new one. A broker that is not scraped therefore measures nothing.
func (svc *Service) Gauges() []QueueGauges {
	all, outdated := svc.sortOut(engine.Request)
	budget, behind := int64(scrapeVisits), false
	for _, o := range outdated {
		m := o.last
		if o.visits > budget {
			behind = true
		} else if fresh, err := svc.measure(engine.Request, o.queue, &budget); err != nil {
			behind = true // RefreshGauges tries again, and reports the error
		} else {
			m = fresh
		}
		if m != nil {
			all = append(all, m.QueueGauges)
		}
	}
	if behind {
		svc.refreshWanted.Store(true)
		engine.Notify(svc.Signal)
	}
	return all
}

// RefreshGauges measures the queues that the last scrape or backlog report had no time for.
func (svc *Service) RefreshGauges() {
	svc.measureLeftovers()
	if !svc.refreshWanted.Swap(false) {
		return
	}
	_, outdated := svc.sortOut(engine.TaskGauges)
	for _, o := range outdated {
		if o.rested && !svc.engine.Tasks.Stopping() {
			svc.measureInBackground(o.queue)
		}
	}
}

func (svc *Service) measureInBackground(q *state.Queue) {
	if _, err := svc.measure(engine.TaskGauges, q, new(int64(math.MaxInt64))); err != nil {
		svc.engine.Tasks.LogFailure(slog.LevelWarn, "the backlog of a queue could not be measured", err, "queue",
			q.Name)
	}
}

// outdatedQueue is a queue whose gauges must be measured.
type outdatedQueue struct {
	queue  *state.Queue
	last   *measurement // may be nil
	visits int64        // the cost of measuring the queue, without disk reads
	rested bool         // enough time has passed since the last measurement; see restPerVisit
}

func outdatedAt(q *state.Queue, last *measurement, now int64) outdatedQueue {
	visits := (q.Busy()+visitsPerGroup)*(len(q.Groups)+1) + q.DeadLetters.Len()
	return outdatedQueue{q, last, int64(visits), last == nil || now >= last.at+last.visits*restPerVisit}
}

// forgetDeleted drops the measurements of deleted queues, once there are more measurements than queues.
func (svc *Service) forgetDeleted(pace *pacer) {
	if len(svc.measured) <= len(svc.state.Queues) {
		return
	}
	for id := range svc.measured {
		if svc.state.Queues[id] == nil {
			delete(svc.measured, id)
		}
		pace.step(1)
	}
}

// sortOut returns the gauges that still hold, and the other queues in the order of their cost.
func (svc *Service) sortOut(job engine.TaskKind) (current []QueueGauges, outdated []outdatedQueue) {
	svc.engine.LockedFor(job, func() {
		pace := pacer{svc: svc, now: svc.engine.Now()}
		svc.forgetDeleted(&pace)
		for _, q := range svc.state.Queues {
			switch m := svc.measured[q.ID]; {
			case q.IsInternal():
			case svc.holds(m, q, pace.now):
				current = append(current, m.agedTo(pace.now))
			default:
				outdated = append(outdated, outdatedAt(q, m, pace.now))
			}
			pace.step(1 + len(q.Groups))
		}
	})
	slices.SortFunc(outdated, func(x, y outdatedQueue) int { return cmp.Compare(x.visits, y.visits) })
	return current, outdated
}

// agedTo returns the gauges at a later time, given that nothing has changed.
func (m *measurement) agedTo(now int64) QueueGauges {
	gauges := m.QueueGauges
	gauges.Groups = slices.Clone(m.Groups)
	for i := range gauges.Groups {
		if g := &gauges.Groups[i]; g.Lag > 0 {
			g.OldestAge += max(now-m.at, 0)
		}
		if g := &gauges.Groups[i]; g.LongestWait > 0 {
			g.LongestWait += max(now-m.at, 0)
		}
	}
	return gauges
}

var errOverBudget = errors.New("the measurement needs too many reads")

// measure measures a queue, keeps the result, and subtracts the visits from a budget.
func (svc *Service) measure(job engine.TaskKind, q *state.Queue, budget *int64) (*measurement, error) {
	m := &measurement{QueueGauges: QueueGauges{Tenant: q.Tenant, Queue: q.Name}, until: state.Never, oldest: state.Never}
	var groups []*state.Group
	var walk, delay, backlog int64
	svc.engine.LockedFor(job, func() {
		m.at, m.version = svc.engine.Now(), svc.versionOf(q)
		delay = delayOf(&q.Options)
		groups, walk = slices.Collect(q.ActiveGroups), int64(q.Busy()+visitsPerGroup)
		m.visits = walk + int64(q.DeadLetters.Len())
	})
	defer func() { *budget -= m.visits }()
	begin := func() state.Walk {
		m.StoredBytes, m.offloaded, m.retained = q.Finished.Bytes, q.Finished.ColdBytes, q.Finished.Messages
		return q.WalkBusy()
	}
	svc.eachPartition(job, q, begin, func(p *state.Partition) {
		p.Settle()
		bytes, _ := p.RetainedBytes()
		m.StoredBytes += bytes
		m.offloaded += p.ColdBytes()
		m.retained += p.Retained()
		if len(groups) == 0 && !p.Empty() {
			at, _ := p.EstimateTimestamp(p.Start)
			m.oldest, backlog = min(m.oldest, at), m.retained
		}
	})
	deadLetters := svc.countDeadLetters(job, q)
	for _, g := range groups {
		if m.visits > *budget {
			return nil, errOverBudget
		}
		v, err := svc.survey(engine.WithTask(context.Background(), job), g)
		m.visits += walk + int64(v.reads)*visitsPerRead
		if err != nil {
			return nil, err
		}
		m.until = min(m.until, v.changes)
		gauges := GroupGauges{
			Lag: v.lag, OldestAge: v.oldestAge(m.at), LongestWait: v.longestWait(m.at),
			Leased: v.leased.partitions + v.jobs.running.partitions, Blocked: v.blocked, Jobs: v.jobs.JobCounts,
		}
		svc.engine.LockedFor(job, func() {
			gauges.Group, gauges.DeadLetters = g.Name, deadLetters[g.Name]
			if gauges.Paused = g.Paused(m.at); gauges.Paused {
				m.until = min(m.until, g.PausedUntil)
			}
			gauges.Parallel, gauges.OpenJobs = q.Options.Parallel, delivery.Of(g).OpenJobs
			var limited bool
			if gauges.Workable, limited = v.workable(g, svc.engine.Now()); limited {
				m.until = min(m.until, m.at+state.Second)
			}
		})
		m.Groups = append(m.Groups, gauges)
		m.details, backlog = append(m.details, detailOf(g, v, delay, m.at)), max(backlog, v.lag)
	}
	svc.engine.LockedFor(job, func() {
		if last := svc.measured[q.ID]; last == nil || last.at <= m.at { // a newer measurement may have finished first
			svc.measured[q.ID] = m
			traffic.NoteMeasured(q, m.version.changes, backlog)
		}
	})
	return m, nil
}

// countDeadLetters counts the dead letters of a queue by group.
func (svc *Service) countDeadLetters(job engine.TaskKind, q *state.Queue) map[string]int {
	counts := map[string]int{}
	for last := (*state.DeadLetter)(nil); ; runtime.Gosched() {
		var some []*state.DeadLetter
		svc.engine.LockedFor(job, func() {
			some = q.DeadLetters.After(last, store.ScanStep)
			for _, last = range some {
				counts[last.Group]++
			}
		})
		if len(some) < store.ScanStep {
			return counts
		}
	}
}
