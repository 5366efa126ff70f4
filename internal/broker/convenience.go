package broker

import (
	"context"
	"slices"

	"queend"
)

// Queues lists the queues of a tenant by name.
func (b *Broker) Queues(ctx context.Context, tenant queend.ID) ([]QueueRow, error) {
	return b.ListQueues(ctx, QueueQuery{Tenant: tenant})
}

// QueueDetail describes a queue, or fails with CodeNotFound. For very many partitions, use
// ScanQueue.
func (b *Broker) QueueDetail(ctx context.Context, tenant queend.ID, name string) (*QueueDetail, error) {
	all := []PartitionRow{}
	d, err := b.ScanQueue(ctx, tenant, name, &Page{}, func(part *QueueDetail) error {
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
func (b *Broker) Depth(ctx context.Context, tenant queend.ID, name string, group *string) (*Depth, error) {
	all := []DepthRow{}
	d, err := b.ScanDepth(ctx, tenant, name, group, Page{}, func(part *Depth) error {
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
func (b *Broker) ConsumerGroups(ctx context.Context, tenant queend.ID) ([]GroupRow, error) {
	rows := []GroupRow{}
	err := b.ScanConsumerGroups(ctx, tenant, Page{}, func(some []GroupRow) error {
		rows = append(rows, some...)
		return nil
	})
	return rows, err
}

// GroupDetail describes a group on every queue that it has popped. For very many partitions, use
// ScanGroup.
func (b *Broker) GroupDetail(ctx context.Context, tenant queend.ID, name string) ([]QueueLag, error) {
	out := []QueueLag{}
	err := b.ScanGroup(ctx, tenant, name, Page{}, func(part *QueueLag) error {
		if len(out) == 0 || out[len(out)-1].Queue != part.Queue {
			out = append(out, QueueLag{Queue: part.Queue, Conflation: part.Conflation, Partitions: []LagRow{}})
		}
		last := &out[len(out)-1]
		last.Partitions = append(last.Partitions, part.Partitions...)
		return nil
	})
	return out, err
}

// Lagging is LaggingPage without paging.
func (b *Broker) Lagging(ctx context.Context, tenant queend.ID, minAge int64) ([]LagRow, error) {
	rows, _, err := b.LaggingPage(ctx, tenant, minAge, Page{})
	if err != nil {
		return nil, err
	}
	return slices.AppendSeq([]LagRow{}, rows), nil
}

// SeekQueue is Seek for every partition of a queue. It returns how many there are.
func (b *Broker) SeekQueue(ctx context.Context, tenant queend.ID, group, name string, to SeekTarget) (int, error) {
	res, err := b.Seek(ctx, SeekRequest{Tenant: tenant, Group: group, Queue: name, To: to})
	return res.Partitions, err
}

// SeekPartition is Seek for one partition, by name; found is false when there is none.
func (b *Broker) SeekPartition(ctx context.Context, tenant queend.ID, group, name, part string, to SeekTarget) (found bool, err error) {
	res, err := b.Seek(ctx, SeekRequest{Tenant: tenant, Group: group, Queue: name, Partition: &part, To: to})
	return res.Partitions > 0, err
}

// Traffic returns the traffic of queues, sorted by name. The last two hours come from memory, and
// older data from the stored history.
func (b *Broker) Traffic(ctx context.Context, query TrafficQuery) ([]QueueSeries, error) {
	var all []QueueSeries
	err := b.ScanTraffic(ctx, query, func(s *QueueSeries) error {
		all = append(all, *s)
		return nil
	})
	return all, err
}

// TracesOf returns the traces of a message, the oldest first. See ScanTraces for very many.
func (b *Broker) TracesOf(ctx context.Context, tenant queend.ID, partitionID, txn string) ([]Trace, error) {
	all := []Trace{}
	err := b.ScanTraces(ctx, tenant, partitionID, txn, Page{}, collectTraces(&all))
	return all, err
}

// TracesByName returns a page of the traces with a name, the newest first.
// See ScanTracesByName for large traces.
func (b *Broker) TracesByName(ctx context.Context, tenant queend.ID, name string, limit, offset int) (page TracePage, err error) {
	page.Traces = []Trace{}
	page.Total, err = b.ScanTracesByName(ctx, tenant, name, limit, offset, collectTraces(&page.Traces))
	return page, err
}

func collectTraces(all *[]Trace) func(*Trace) error {
	return func(t *Trace) error {
		*all = append(*all, *t)
		return nil
	}
}
