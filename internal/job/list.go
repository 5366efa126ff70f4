package job

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/timer"
)

// ListQuery selects a page of the jobs in one state (J9).
type ListQuery struct {
	Scope
	State State
	After string // Page.Next of the page before, or ""
	Limit int    // 1 to MaxIDs
}

// Page is a part of a listing. It may have fewer jobs than the limit, or none, although more follow.
type Page struct {
	Jobs []Job  // without results
	Next string // "" at the end
}

// What one page may spend.
const (
	maxExamined     = 2 * MaxIDs
	maxSteps        = 1 << 20 // over spans, messages and dead letters that are in another state
	partitionCost   = 16      // in steps
	stepsPerHold    = 16 << 10
	examinedPerHold = 32
	maxReadBytes    = 32 << 20
)

// place is a position in a listing.
type place struct {
	source    int
	partition queend.PartitionID
	offset    queend.Offset // the next to examine; unbegun before the first
}

const unbegun = queend.Offset(math.MinInt64)

func (p place) String() string { return fmt.Sprintf("%d.%d.%d", p.source, p.partition, p.offset) }

func parsePlace(text string, sources int) (p place, err error) {
	if text == "" {
		return place{offset: unbegun}, nil
	}
	_, err = fmt.Sscanf(text, "%d.%d.%d", &p.source, &p.partition, &p.offset)
	if err != nil || p.String() != text || p.source < 0 || p.source >= sources {
		return p, badRequest("after is not the next of a page with this state")
	}
	return p, nil
}

// lister is a page in progress.
type lister struct {
	*reader
	state   State
	sources []source
	at      place
	steps   int // that this hold of the lock has left

	spentSteps, examined int
	readBytes            int64
}

// List returns a page of the jobs in one state. Its order depends on the state (see sourcesOf).
func (svc *Service) List(ctx context.Context, q ListQuery) (Page, error) {
	switch {
	case !slices.Contains(States, q.State):
		return Page{}, badRequest("state must be one of %q, got %.64q", States, q.State)
	case q.Limit < 1 || q.Limit > MaxIDs:
		return Page{}, badRequest("limit must be between 1 and %d", MaxIDs)
	}
	l := &lister{reader: svc.newReader(ctx, q.Scope), state: q.State, sources: sourcesOf[q.State]}
	defer l.release()
	if q.State == Scheduled || q.State == Suspended {
		return l.listTimers(&q)
	}
	var err error
	l.at, err = parsePlace(q.After, len(l.sources))
	if err != nil {
		return Page{}, err
	}
	var page valuePage
	err = l.run(q.Limit, func(v *status) (bool, error) {
		if v.State != q.State {
			return false, nil
		}
		v.Result = nil
		return true, page.add(l.reader, v)
	})
	result := Page{Jobs: page.jobs}
	if !l.atEnd() {
		result.Next = l.at.String()
	}
	return result, cmp.Or(err, svc.confirm(ctx))
}

func (l *lister) atEnd() bool { return l.at.source == len(l.sources) }

// groupOfQueue is group for a listing, which needs a queue that has at least timers.
func (r *reader) groupOfQueue() (*state.Group, error) {
	if r.queue == nil && !r.State.HasTimers(r.queueKey()) {
		return nil, engine.NoSuchQueue(r.scope.Queue)
	}
	return r.group()
}

// run passes the statuses of candidates to take, until that has taken a number of them or the budget is spent.
func (l *lister) run(limit int, take func(*status) (bool, error)) error {
	for limit > 0 && !l.atEnd() && l.spentSteps < maxSteps && l.examined < maxExamined && l.readBytes < maxReadBytes {
		statuses, err := l.examineSome(min(limit, examinedPerHold))
		for i := 0; i < len(statuses) && err == nil; i++ {
			var taken bool
			taken, err = take(&statuses[i])
			if taken {
				limit--
			}
		}
		l.readBytes += l.Messages.Loaded
		l.release()
		if err != nil {
			return err
		}
	}
	return nil
}

// examineSome moves the listing past at most n candidates of one source, and returns the statuses of those that belong
// to it.
func (l *lister) examineSome(n int) (statuses []status, err error) {
	began := l.at
	var some []state.Address
	err = l.plan(func() error {
		l.at, l.steps, statuses = began, stepsPerHold, statuses[:0]
		g, err := l.groupOfQueue()
		if err != nil || l.queue == nil {
			l.at.source = len(l.sources)
			return err
		}
		from := l.sources[began.source]
		var ended bool
		some, ended = from.collect(l, g, n)
		if ended {
			l.at = place{source: began.source + 1, offset: unbegun}
		}
		for _, at := range some {
			wasReady := l.Ready
			l.Ready = true // so that this candidate notes its reads too
			if v, belongs := from.status(l, g, at); belongs {
				statuses = append(statuses, v)
			}
			l.Needs(wasReady)
		}
		return nil
	})
	l.spentSteps += stepsPerHold - l.steps
	l.examined += len(some)
	return statuses, err
}

// listTimers is List for scheduled or suspended jobs, the next one first.
func (l *lister) listTimers(q *ListQuery) (Page, error) {
	query := timer.Query{Tenant: q.Tenant, Queue: q.Queue, ByDue: true, After: q.After, Limit: q.Limit}
	timers, next, err := l.svc.timers.Select(l.ctx, query)
	var page valuePage
	for i := 0; i <= len(timers) && err == nil; i += examinedPerHold {
		var statuses []status
		err = l.plan(func() (err error) {
			statuses, err = l.statusOfTimers(timers[i:min(i+examinedPerHold, len(timers))])
			return err
		})
		for k := range statuses {
			err = cmp.Or(err, page.add(l.reader, &statuses[k]))
		}
		l.release()
	}
	return Page{page.jobs, next}, cmp.Or(err, l.svc.confirm(l.ctx))
}

func (l *lister) statusOfTimers(timers []state.Timer) (statuses []status, err error) {
	g, err := l.groupOfQueue()
	for i := 0; i < len(timers) && err == nil; i++ {
		now, pending := l.State.Timers.Get(timers[i].Key)
		if !pending || now.Wakes != (l.state == Suspended) {
			continue
		}
		if t, found := l.LoadTimer(now); found {
			statuses = append(statuses, l.statusOfTimer(g, &t))
		}
	}
	return slices.DeleteFunc(statuses, func(v status) bool { return v.State != l.state }), err
}
