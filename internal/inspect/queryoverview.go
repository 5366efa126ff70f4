package inspect

import (
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// LabelRow adds up the queues of one namespace or task.
type LabelRow struct {
	Name       string // namespace or task, "" for queues without
	Queues     int
	Partitions int
	Counts     MessageCounts
}

// Namespaces lists the namespaces of a tenant's queues, by name.
func (svc *Queries) Namespaces(ctx context.Context, tenant queend.ID) ([]LabelRow, error) {
	return svc.labelRows(ctx, tenant, func(r *QueueRow) string { return r.Namespace })
}

// Tasks lists the tasks of a tenant's queues, by name.
func (svc *Queries) Tasks(ctx context.Context, tenant queend.ID) ([]LabelRow, error) {
	return svc.labelRows(ctx, tenant, func(r *QueueRow) string { return r.Task })
}

func (svc *Queries) labelRows(ctx context.Context, tenant queend.ID, of func(*QueueRow) string) ([]LabelRow, error) {
	queues, err := svc.ListQueues(ctx, QueueQuery{Tenant: tenant})
	if err != nil {
		return nil, err
	}
	at := map[string]int{}
	rows := []LabelRow{}
	for i := range queues {
		name := of(&queues[i])
		n, known := at[name]
		if !known {
			n = len(rows)
			at[name] = n
			rows = append(rows, LabelRow{Name: name})
		}
		rows[n].Queues++
		rows[n].Partitions += queues[i].Partitions
		rows[n].Counts.Add(queues[i].Counts)
	}
	slices.SortFunc(rows, func(x, y LabelRow) int { return cmp.Compare(x.Name, y.Name) })
	return rows, nil
}

// Spread summarizes a set of values. It is zero for an empty set.
type Spread struct{ Avg, Median, Min, Max float64 }

// spreadOf sorts values in place.
func spreadOf(values []float64) Spread {
	if len(values) == 0 {
		return Spread{}
	}
	slices.Sort(values)
	sum := 0.0
	for _, v := range values {
		sum += v
	}
	n := len(values)
	return Spread{Avg: sum / float64(n), Median: (values[n/2] + values[(n-1)/2]) / 2, Min: values[0], Max: values[n-1]}
}

// Overview sums up everything a tenant has (docs/rules/rules.md, S5).
type Overview struct {
	Queues, Partitions, Namespaces, Tasks int
	Counts                                MessageCounts
	// Lags of the partitions with pending messages, from their lowest cursor. TimeLag is in
	// seconds. It comes from memory, so it may be short by the time that a run spans.
	TimeLag, OffsetLag Spread
	// Messages per second over the last five minutes.
	Ingested, Processed float64
	At                  int64 // when it was taken, microseconds
}

// Overview sums up all queues of a tenant.
func (svc *Queries) Overview(ctx context.Context, tenant queend.ID) (*Overview, error) {
	o := &Overview{}
	var ages, lags, newAges, newLags []float64 // the long slices grow outside the lock
	namespaces, tasks := map[string]bool{}, map[string]bool{}
	for _, q := range svc.scanner.QueuesOf(ctx, tenant, nil) {
		row, err := svc.queueRow(ctx, q, func(p *state.Partition, v *partitionSummary) {
			if v.Pending > 0 {
				_, latest := p.TimestampBounds(v.slowest.Next)
				newLags = append(newLags, float64(v.Pending))
				newAges = append(newAges, state.Seconds(max(svc.engine.Now()-latest, 0)))
			}
		}, func() error {
			ages, newAges = append(ages, newAges...), newAges[:0]
			lags, newLags = append(lags, newLags...), newLags[:0]
			return nil
		})
		if err != nil {
			return nil, err
		}
		o.Queues++
		o.Partitions += row.Partitions
		o.Counts.Add(row.Counts)
		namespaces[row.Namespace], tasks[row.Task] = true, true
		ingested, processed := svc.traffic.Rates(q)
		o.Ingested += ingested
		o.Processed += processed
	}
	delete(namespaces, "")
	delete(tasks, "")
	o.Namespaces, o.Tasks = len(namespaces), len(tasks)
	o.TimeLag, o.OffsetLag = spreadOf(ages), spreadOf(lags)
	svc.engine.Locked(func() { o.At = svc.engine.Now() })
	return o, svc.engine.AwaitAll(ctx)
}

// BusyPartition is one of the partitions with the most pending messages.
type BusyPartition struct {
	Queue, Partition string
	ID               queend.ID
	Pending          int64
	Processing       int64
	Lag              *int64 // age of the oldest pending message, microseconds; nil when caught up
}

// Partitions lists up to limit partitions by descending backlog, of one queue or, if name is nil,
// of all. An unknown queue has none.
func (svc *Queries) Partitions(ctx context.Context, tenant queend.ID, name *string, limit int) ([]BusyPartition, error) {
	busiest := top[backlog]{limit: max(limit, 0), compare: func(x, y backlog) int {
		return cmp.Or(cmp.Compare(y.pending, x.pending), cmp.Compare(x.partition, y.partition))
	}}
	for _, q := range svc.scanner.QueuesOf(ctx, tenant, store.MatchQueues(name, "", "")) {
		var last queend.PartitionID
		offer := func(lookup *store.IDLookup, p *state.Partition) bool {
			v, ready := svc.summarize(lookup, p, svc.engine.Now())
			if ready && p.ID > last {
				last = p.ID
				busiest.add(backlog{p.ID, v.Pending})
			}
			return ready
		}
		// Of the partitions without a backlog, only the first ones can be listed.
		err := svc.scanner.Partitions(ctx, q, store.Page{Limit: max(limit, 1)}, offer, nil)
		if err == nil {
			err = svc.scanner.Busy(ctx, q, nil, offer, nil)
		}
		if err != nil {
			return nil, err
		}
	}
	rows := []BusyPartition{}
	for _, x := range busiest.items {
		err := svc.store.NewTolerantLookup().Plan(func(lookup *store.IDLookup) bool {
			p := svc.state.Partitions.Peek(x.partition)
			if p == nil {
				return true
			}
			row, ready := svc.busyPartition(lookup, p)
			if ready {
				rows = append(rows, row)
			}
			return ready
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(rows, func(x, y BusyPartition) int {
		return cmp.Or(cmp.Compare(y.Pending, x.Pending), cmp.Compare(x.Queue, y.Queue), cmp.Compare(x.Partition, y.Partition))
	})
	return rows, svc.engine.AwaitAll(ctx)
}

func (svc *Queries) busyPartition(lookup *store.IDLookup, p *state.Partition) (BusyPartition, bool) {
	now := svc.engine.Now()
	v, ready := svc.summarize(lookup, p, now)
	row := BusyPartition{
		Queue: p.Queue.Name, Partition: p.Name, ID: p.UUID, Pending: v.Pending, Processing: v.Processing,
	}
	if v.Pending > 0 && ready {
		var at int64
		at, ready = lookup.TimeAt(p, v.slowest.Next)
		row.Lag = new(max(now-at, 0))
	}
	return row, ready
}

type backlog struct {
	partition queend.PartitionID
	pending   int64
}
