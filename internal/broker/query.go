package broker

import (
	"context"
	"iter"

	"queend/internal/inspect/query"
	"queend/internal/store/scan"

	"queend"
)

// Requests and results of queries.
type (
	Page             = scan.Page
	FetchError       = query.FetchError
	FetchEntry       = query.FetchEntry
	FetchRequest     = query.FetchRequest
	Fetched          = query.Fetched
	OffsetEntry      = query.OffsetEntry
	FoundOffset      = query.FoundOffset
	ChangedEntry     = query.ChangedEntry
	ChangedPartition = query.ChangedPartition
	Changed          = query.Changed
	MessageStatus    = query.MessageStatus
	DepthRow         = query.DepthRow
	Depth            = query.Depth
	GroupState       = query.GroupState
	GroupRow         = query.GroupRow
	LagRow           = query.LagRow
	QueueLag         = query.QueueLag
	MessagesQuery    = query.MessagesQuery
	Message          = query.Message
	MessageMode      = query.MessageMode
	MessagesPage     = query.MessagesPage
	SearchQuery      = query.SearchQuery
	SearchPage       = query.SearchPage
	GroupStanding    = query.GroupStanding
	MessageDetail    = query.MessageDetail
	LabelRow         = query.LabelRow
	Spread           = query.Spread
	Overview         = query.Overview
	BusyPartition    = query.BusyPartition
	QueueRow         = query.QueueRow
	QueueQuery       = query.QueueQuery
	PartitionRow     = query.PartitionRow
	QueueDetail      = query.QueueDetail
	MessageCounts    = query.MessageCounts
)

// The values of FetchError, MessageStatus and GroupState.
const (
	FetchUnknown     = query.FetchUnknown
	FetchOutOfRange  = query.FetchOutOfRange
	FetchBadCursor   = query.FetchBadCursor
	StatusPending    = query.StatusPending
	StatusProcessing = query.StatusProcessing
	StatusCompleted  = query.StatusCompleted
	StatusDeadLetter = query.StatusDeadLetter
	GroupStable      = query.GroupStable
	GroupLagging     = query.GroupLagging
	GroupDead        = query.GroupDead
)

// Fetch reads messages by offset, without a lease or a cursor.
func (b *Broker) Fetch(ctx context.Context, r FetchRequest) ([]Fetched, error) {
	return b.query.Fetch(ctx, r)
}

// FetchOffsets finds the first offsets at or after the given times.
func (b *Broker) FetchOffsets(ctx context.Context, tenant queend.ID, entries []OffsetEntry) ([]FoundOffset, error) {
	return b.query.FetchOffsets(ctx, tenant, entries)
}

// PartitionsChanged lists the partitions that were written to since a time.
func (b *Broker) PartitionsChanged(ctx context.Context, tenant queend.ID, entries []ChangedEntry) (safe int64, out []Changed, err error) {
	return b.query.PartitionsChanged(ctx, tenant, entries)
}

// ListQueues lists queues by name, with their message counts.
func (b *Broker) ListQueues(ctx context.Context, c QueueQuery) ([]QueueRow, error) {
	return b.query.ListQueues(ctx, c)
}

// ScanQueue describes a queue, and passes a page of its partitions to visit in parts.
func (b *Broker) ScanQueue(ctx context.Context, tenant queend.ID, name string, page *Page, visit func(*QueueDetail) error) (*QueueDetail, error) {
	return b.query.ScanQueue(ctx, tenant, name, page, visit)
}

// ScanDepth counts the backlog of a group, and passes a page of partitions to visit in parts. If visit is nil, it
// ignores the page and counts the whole queue, at a cost that does not depend on the finished partitions.
func (b *Broker) ScanDepth(ctx context.Context, tenant queend.ID, name string, group *string, page Page, visit func(*Depth) error) (*Depth, error) {
	return b.query.ScanDepth(ctx, tenant, name, group, page, visit)
}

// ScanConsumerGroups passes a page of the groups of all queues to visit in parts.
func (b *Broker) ScanConsumerGroups(ctx context.Context, tenant queend.ID, page Page, visit func([]GroupRow) error) error {
	return b.query.ScanConsumerGroups(ctx, tenant, page, visit)
}

// ScanGroup passes the lag of a group on each of its partitions to visit in parts.
func (b *Broker) ScanGroup(ctx context.Context, tenant queend.ID, name string, page Page, visit func(*QueueLag) error) error {
	return b.query.ScanGroup(ctx, tenant, name, page, visit)
}

// LaggingPage lists the partitions whose oldest unconsumed message is at least minAge old.
func (b *Broker) LaggingPage(ctx context.Context, tenant queend.ID, minAge int64, page Page) (rows iter.Seq[LagRow], total int, err error) {
	return b.query.LaggingPage(ctx, tenant, minAge, page)
}

// Messages lists retained messages, the newest first.
func (b *Broker) Messages(ctx context.Context, q MessagesQuery) (*MessagesPage, error) {
	return b.query.Messages(ctx, q)
}

// SearchMessages finds messages by their id, headers, payload, or status for one group.
func (b *Broker) SearchMessages(ctx context.Context, q SearchQuery) (*SearchPage, error) {
	return b.query.SearchMessages(ctx, q)
}

// MessageByAddress finds a message by its partition id and transaction id.
func (b *Broker) MessageByAddress(ctx context.Context, tenant queend.ID, partitionID string, txn []byte) (*MessageDetail, error) {
	return b.query.MessageByAddress(ctx, tenant, partitionID, txn, queend.NoOffset)
}

// MessageAt is MessageByAddress for the message at an offset, where an id occurs more than once.
func (b *Broker) MessageAt(ctx context.Context, tenant queend.ID, partitionID string, txn []byte, offset queend.Offset) (*MessageDetail, error) {
	return b.query.MessageByAddress(ctx, tenant, partitionID, txn, offset)
}

// Namespaces sums up the queues of each namespace.
func (b *Broker) Namespaces(ctx context.Context, tenant queend.ID) ([]LabelRow, error) {
	return b.query.Namespaces(ctx, tenant)
}

// Tasks sums up the queues of each task.
func (b *Broker) Tasks(ctx context.Context, tenant queend.ID) ([]LabelRow, error) {
	return b.query.Tasks(ctx, tenant)
}

// Overview sums up all queues of a tenant.
func (b *Broker) Overview(ctx context.Context, tenant queend.ID) (*Overview, error) {
	return b.query.Overview(ctx, tenant)
}

// Partitions lists the partitions with the most pending messages.
func (b *Broker) Partitions(ctx context.Context, tenant queend.ID, name *string, limit int) ([]BusyPartition, error) {
	return b.query.Partitions(ctx, tenant, name, limit)
}
