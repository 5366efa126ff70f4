package inspect

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// OffsetEntry requests the offset for a time.
type OffsetEntry struct {
	Queue     string
	Partition string // "": DefaultPartition
	Time      int64  // wall time in microseconds
}

// FoundOffset is the first retained message at or after the time of an OffsetEntry.
type FoundOffset struct {
	Queue, Partition string
	Found            bool
	Offset           queend.Offset // if Found
	Time             int64         // its wall time in microseconds, if Found
	HighWatermark    queend.Offset // the next offset to be assigned
	LogStart         queend.Offset // the first retained offset
	Error            FetchError
}

// FetchOffsets finds offsets by time (docs/rules/rules.md, S11).
func (svc *Queries) FetchOffsets(ctx context.Context, tenant queend.ID, entries []OffsetEntry) ([]FoundOffset, error) {
	out := make([]FoundOffset, len(entries))
	err := svc.store.NewLookupUntil(ctx).Plan(func(lookup *store.IDLookup) bool {
		ready := true
		for i := range entries {
			var ok bool
			out[i], ok = svc.findOffset(lookup, tenant, &entries[i])
			ready = ready && ok
		}
		return ready
	})
	if err != nil {
		return nil, err
	}
	return out, svc.engine.AwaitAll(ctx)
}

func (svc *Queries) findOffset(lookup *store.IDLookup, tenant queend.ID, e *OffsetEntry) (out FoundOffset, ready bool) {
	out.Queue, out.Partition = e.Queue, cmp.Or(e.Partition, state.DefaultPartition)
	q := svc.state.Queue(tenant, e.Queue)
	if q == nil || q.IsInternal() {
		out.Error = FetchUnknown
		return out, true
	}
	p := svc.state.Partition(q, out.Partition)
	if p == nil {
		out.HighWatermark = svc.engine.FirstOffset(q)
		out.LogStart = out.HighWatermark
		return out, true
	}
	out.HighWatermark, out.LogStart = p.End, p.Start
	off, ready := svc.store.FirstCreatedAt(lookup, p, e.Time)
	if !ready || off == p.End {
		return out, ready
	}
	timestamp, ready := lookup.TimeAt(p, off)
	out.Offset, out.Time = off, svc.state.Clock.CreatedAt(p.UUID, timestamp)
	out.Found = ready
	return out, ready
}

// ChangedEntry requests the partitions of a queue that were written to.
type ChangedEntry struct {
	Queue string
	Since *int64 // exclusive, wall time in microseconds; nil: every partition
	After string // Next of the previous page, or ""
	Limit int    // 1 to 1000; 0: 1000
}

// ChangedPartition is a partition with its newest message.
type ChangedPartition struct {
	ID        queend.ID
	Name      string
	Last      queend.Offset // newest message ever, NoOffset before the first
	LogStart  queend.Offset
	LastWrite *int64 // wall time in microseconds; nil before the first message
}

// Changed is the result of a ChangedEntry, with partitions in creation order.
type Changed struct {
	Queue      string
	Partitions []ChangedPartition
	Next       string // of a full page, else ""
	Error      FetchError
}

// PartitionsChanged lists recently written partitions. Every message with a wall time up to safe
// is readable when it returns, so safe is the next Since.
func (svc *Queries) PartitionsChanged(ctx context.Context, tenant queend.ID, entries []ChangedEntry) (safe int64, out []Changed, err error) {
	// Future records get timestamps after the newest one and not before now.
	svc.engine.Locked(func() { safe = svc.state.Clock.Wall(max(svc.state.LastTimestamp, svc.engine.Now()-1)) })
	out = make([]Changed, len(entries))
	for i := range entries {
		out[i] = svc.changed(tenant, &entries[i])
	}
	return safe, out, svc.engine.AwaitAll(ctx)
}

// cursorPrefix marks a valid page token.
const cursorPrefix = "after-"

// changed serves one entry, in bounded holds of the lock.
func (svc *Queries) changed(tenant queend.ID, e *ChangedEntry) Changed {
	out := Changed{Queue: e.Queue, Partitions: []ChangedPartition{}}
	var after uint64
	if e.After != "" {
		var err error
		digits, ours := strings.CutPrefix(e.After, cursorPrefix)
		if after, err = strconv.ParseUint(digits, 10, 64); err != nil || !ours {
			out.Error = FetchBadCursor
			return out
		}
	}
	q, err := svc.scanner.QueueNamed(tenant, e.Queue)
	if err != nil {
		out.Error = FetchUnknown
		return out
	}
	since := int64(state.BeforeAll)
	if e.Since != nil {
		for span := range svc.state.Clock.From(*e.Since) {
			since = span.Start // the earliest reading, because a partition that is left out would be missed
			break
		}
	}
	limit := min(max(cmp.Or(e.Limit, 1000), 1), 1000)
	walk := q.WalkFrom(queend.PartitionID(min(after, math.MaxInt64)) + 1)
	for more := true; more; {
		svc.engine.Locked(func() {
			for p := range svc.state.Partitions.Views(slices.Values(walk.Next(store.ScanStep))) {
				out.add(&svc.state.Clock, p, since, limit)
				if out.Next != "" {
					break
				}
			}
			more = out.Next == "" && !walk.Done()
		})
	}
	return out
}

// add appends p if it was written to after since.
func (c *Changed) add(clock *state.Clock, p *state.Partition, since int64, limit int) {
	if p.LastPush <= since {
		return
	}
	one := ChangedPartition{ID: p.UUID, Name: p.Name, Last: p.End - 1, LogStart: p.Start}
	if p.LastPush > 0 {
		one.LastWrite = new(clock.CreatedAt(p.UUID, p.LastPush))
	}
	c.Partitions = append(c.Partitions, one)
	if len(c.Partitions) == limit {
		c.Next = cursorPrefix + strconv.FormatUint(uint64(p.ID), 10)
	}
}
