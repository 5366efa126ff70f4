package inspect

import (
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
	"queend/internal/store"
)

// TrafficQuery selects traffic of a tenant's queues.
type TrafficQuery struct {
	Tenant          queend.ID
	Queue           *string // nil: every queue
	Namespace, Task string  // "": any
	From, To        int64   // buckets that begin in [From, To), microseconds
	Step            int64   // width of a bucket, microseconds, a multiple of a minute; 0: a minute
}

// QueueSeries is the traffic of one queue in time order, without empty buckets.
type QueueSeries struct {
	QueueStats
	Points []traffic.TrafficPoint
	// The backlog when the period began, and the last that is known. Each may be nil.
	BacklogBefore, LatestBacklog *int64
	id                           queend.QueueID
}

// add merges points, which are in time order, into the query's buckets.
func (s *QueueSeries) add(points []traffic.TrafficPoint, query *TrafficQuery) {
	for i := range points {
		if p := &points[i]; p.At >= query.From && p.At < query.To {
			traffic.BucketAt(&s.Points, p.At-p.At%query.Step, len(s.Points)+1).Merge(p)
		}
	}
}

// ScanTraffic visits one queue at a time, so that it never copies the minutes of all queues at
// once. Recent minutes come from memory and older ones from the history.
func (svc *Telemetry) ScanTraffic(ctx context.Context, query TrafficQuery, visit func(*QueueSeries) error) error {
	query.Step = max(query.Step-query.Step%state.Minute, state.Minute)
	queues := svc.scanner.QueuesOf(ctx, query.Tenant, store.MatchQueues(query.Queue, query.Namespace, query.Task))
	all := make([]QueueSeries, len(queues))
	for i, q := range queues {
		all[i].id = q.ID
	}
	var cut int64
	svc.engine.Locked(func() { cut = svc.traffic.MemoryStart() })
	if query.From < cut {
		if err := svc.addHistory(all, query, cut); err != nil {
			return err
		}
	}
	if err := svc.engine.AwaitAll(ctx); err != nil {
		return err
	}
	for i, q := range queues {
		s := all[i]
		all[i].Points = nil
		svc.engine.Locked(func() {
			s.QueueStats = statsOf(q, svc.engine.Now())
			s.add(traffic.Since(traffic.Of(q).Minutes, max(query.From, cut)), &query)
			s.BacklogBefore, s.LatestBacklog = traffic.BacklogAt(q, query.From), traffic.LatestBacklog(q)
			if s.BacklogBefore == nil && len(s.Points) == 0 && query.To > svc.engine.Now()-state.Minute {
				s.BacklogBefore = s.LatestBacklog // the queue has been quiet ever since
			}
		})
		if err := visit(&s); err != nil {
			return err
		}
	}
	return nil
}

// addHistory adds the traffic before cut.
func (svc *Telemetry) addHistory(all []QueueSeries, query TrafficQuery, cut int64) error {
	at := map[queend.QueueID]*QueueSeries{}
	for i := range all {
		at[all[i].id] = &all[i]
	}
	query.To = min(query.To, cut)
	return svc.readHistory(engine.Request, query.From, func(points []traffic.QueuePoint) {
		for i := range points {
			if s := at[points[i].Queue]; s != nil {
				s.add([]traffic.TrafficPoint{points[i].TrafficPoint}, &query)
			}
		}
	})
}
