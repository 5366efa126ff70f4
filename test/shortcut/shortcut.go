// Package shortcut has short forms of the services' calls for tests, most of which collect all parts of a listing.
package shortcut

import (
	"context"
	"slices"

	"queend"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/store"
)

// Queues lists the queues of a tenant by name.
func Queues(ctx context.Context, svc *inspect.Queries, tenant queend.ID) ([]inspect.QueueRow, error) {
	return svc.ListQueues(ctx, inspect.QueueQuery{Tenant: tenant})
}

// QueueDetail describes a queue, or fails with CodeNotFound. For very many partitions, use
// ScanQueue.
func QueueDetail(
	ctx context.Context, svc *inspect.Queries, tenant queend.ID, name string,
) (*inspect.QueueDetail, error) {
	all := []inspect.PartitionRow{}
	d, err := svc.ScanQueue(ctx, tenant, name, &store.Page{}, func(part *inspect.QueueDetail) error {
		all = append(all, part.Partitions...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	d.Partitions = all
	return d, nil
}

// Depth counts a group's backlog, or that of the lowest cursor if group is nil. For an
// unregistered group it counts all retained messages. An unknown queue is CodeNotFound.
func Depth(
	ctx context.Context, svc *inspect.Queries, tenant queend.ID, name string, group *string,
) (*inspect.Depth, error) {
	all := []inspect.DepthRow{}
	d, err := svc.ScanDepth(ctx, tenant, name, group, store.Page{}, func(part *inspect.Depth) error {
		all = append(all, part.Partitions...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	d.Partitions = all
	return d, nil
}

// ConsumerGroups lists every group that has popped, by name and queue.
func ConsumerGroups(ctx context.Context, svc *inspect.Queries, tenant queend.ID) ([]inspect.GroupRow, error) {
	rows := []inspect.GroupRow{}
	err := svc.ScanConsumerGroups(ctx, tenant, store.Page{}, func(some []inspect.GroupRow) error {
		rows = append(rows, some...)
		return nil
	})
	return rows, err
}

// GroupDetail describes a group on every queue that it has popped. For very many partitions, use
// ScanGroup.
func GroupDetail(ctx context.Context, svc *inspect.Queries, tenant queend.ID, name string) ([]inspect.QueueLag, error) {
	out := []inspect.QueueLag{}
	err := svc.ScanGroup(ctx, tenant, name, store.Page{}, func(part *inspect.QueueLag) error {
		if len(out) == 0 || out[len(out)-1].Queue != part.Queue {
			out = append(out, inspect.QueueLag{
				Queue: part.Queue, Conflation: part.Conflation, Partitions: []inspect.LagRow{},
			})
		}
		last := &out[len(out)-1]
		last.Partitions = append(last.Partitions, part.Partitions...)
		return nil
	})
	return out, err
}

// Lagging is LaggingPage without paging.
func Lagging(ctx context.Context, svc *inspect.Queries, tenant queend.ID, minAge int64) ([]inspect.LagRow, error) {
	rows, _, err := svc.LaggingPage(ctx, tenant, minAge, store.Page{})
	if err != nil {
		return nil, err
	}
	return slices.AppendSeq([]inspect.LagRow{}, rows), nil
}

// SeekQueue is Seek for every partition of a queue. It returns how many there are.
func SeekQueue(
	ctx context.Context, svc *admin.Service, tenant queend.ID, group, name string, to admin.SeekTarget,
) (int, error) {
	res, err := svc.Seek(ctx, admin.SeekRequest{Tenant: tenant, Group: group, Queue: name, To: to})
	return res.Partitions, err
}

// SeekPartition is Seek for one partition, by name; found is false when there is none.
func SeekPartition(
	ctx context.Context, svc *admin.Service, tenant queend.ID, group, name, part string, to admin.SeekTarget,
) (found bool, err error) {
	res, err := svc.Seek(ctx, admin.SeekRequest{Tenant: tenant, Group: group, Queue: name, Partition: &part, To: to})
	return res.Partitions > 0, err
}

// TrafficSeries returns the traffic of queues, sorted by name. The last two hours come from memory, and
// older data from the stored history.
func TrafficSeries(
	ctx context.Context, svc *inspect.Telemetry, query inspect.TrafficQuery,
) ([]inspect.QueueSeries, error) {
	var all []inspect.QueueSeries
	err := svc.ScanTraffic(ctx, query, func(s *inspect.QueueSeries) error {
		all = append(all, *s)
		return nil
	})
	return all, err
}

// TracesOf returns the traces of a message, the oldest first. See ScanTraces for very many.
func TracesOf(
	ctx context.Context, svc *inspect.Telemetry, tenant queend.ID, partitionID, txn string,
) ([]inspect.Trace, error) {
	all := []inspect.Trace{}
	err := svc.ScanTraces(ctx, tenant, partitionID, txn, store.Page{}, collectTraces(&all))
	return all, err
}

// TracePage is a page of traces with the total count.
type TracePage struct {
	Traces []inspect.Trace
	Total  int
}

// TracesByName returns a page of the traces with a name, the newest first.
// See ScanTracesByName for large traces.
func TracesByName(
	ctx context.Context, svc *inspect.Telemetry, tenant queend.ID, name string, limit, offset int,
) (page TracePage, err error) {
	page.Traces = []inspect.Trace{}
	page.Total, err = svc.ScanTracesByName(ctx, tenant, name, limit, offset, collectTraces(&page.Traces))
	return page, err
}

// DeleteGroup removes the cursors of a group on one queue, or on all if name is nil.
func DeleteGroup(
	ctx context.Context, svc *admin.Service, tenant queend.ID, group string, name *string, deleteMetadata bool,
) (deletedPartitions int, err error) {
	deletedPartitions, _, err = svc.DeleteGroup(ctx, tenant, group, name, deleteMetadata)
	return deletedPartitions, err
}

// Extend renews a lease. It returns the number of its partitions and their earliest expiry.
func Extend(
	ctx context.Context, svc *consume.Service, tenant queend.ID, lease string, seconds int64,
) (renewed int, earliest int64, err error) {
	partitions, earliest, err := ExtendPartitions(ctx, svc, tenant, lease, seconds, nil)
	return len(partitions), earliest, err
}

// ExtendPartitions is Extend for the partitions with the ids in only, or for all if that is nil. It returns
// the ids of those that it has renewed.
func ExtendPartitions(
	ctx context.Context, svc *consume.Service, tenant queend.ID, lease string, seconds int64, only []queend.ID,
) (renewed []queend.ID, earliest int64, err error) {
	renewal, err := svc.Extend(ctx, tenant, lease, seconds, only)
	return renewal.Renewed, renewal.Earliest, err
}

func collectTraces(all *[]inspect.Trace) func(*inspect.Trace) error {
	return func(t *inspect.Trace) error {
		*all = append(*all, *t)
		return nil
	}
}
