package inspect

import (
	"cmp"
	"context"
	"math"

	"queend"
	"queend/internal/engine"
	"queend/internal/membudget"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// FetchError is the error of one entry of a fetch, or "".
type FetchError string

// Errors of entries (docs/rules/rules.md, S11).
const (
	FetchUnknown    FetchError = "UNKNOWN_TOPIC_OR_PARTITION" // the queue does not exist
	FetchOutOfRange FetchError = "OFFSET_OUT_OF_RANGE"        // below the first retained message or above the end
	FetchDiverged   FetchError = "OFFSET_DIVERGED"            // see FetchEntry.Previous
	FetchBadCursor  FetchError = "BAD_CURSOR"
)

// Bounds of a fetch (docs/rules/rules.md, S11).
const (
	maxFetchBytes  = 8 << 20
	maxFetchWaitMS = 30000
	// fetchCount bounds the messages of one entry. fetchOverhead is charged on top of each
	// payload, so that many small messages are bounded too.
	fetchCount    = 20000
	fetchOverhead = 128
)

// FetchEntry requests messages of one partition.
type FetchEntry struct {
	Queue     string
	Partition string // "": DefaultPartition
	Offset    queend.Offset
	MaxBytes  int64 // payload limit, 1 byte to 8 MiB; the first message may exceed it

	// Previous is the wall time of the last message that the reader has seen, or 0. If a later message lies before
	// Offset, the offsets have been given out again.
	Previous int64
}

// FetchRequest reads by offset: it leaves no lease and moves no cursor.
type FetchRequest struct {
	Tenant    queend.ID
	Entries   []FetchEntry
	MaxWaitMS int64 // how long to wait for MinBytes of payload, at most 30000
	MinBytes  int64 // 0 counts as 1
	MaxBytes  int64 // payload limit of all entries together, which are read in order; 0: none
}

// Fetched is the result of a FetchEntry.
type Fetched struct {
	Queue, Partition string
	Records          []segment.Message // decrypted, and with wall times
	HighWatermark    queend.Offset     // the next offset to be assigned
	LogStart         queend.Offset     // the first retained offset
	Error            FetchError

	partition queend.ID
	encrypts  bool // the option of the queue
}

// pendingFetch is a fetch in progress.
type pendingFetch struct {
	svc    *Queries
	req    *FetchRequest
	out    []Fetched
	views  []*store.View // one for each entry; nil if it has nothing to read
	bytes  int64         // bytes of payload read so far
	full   bool          // req.MaxBytes has cut the result short, so waiting would add nothing
	failed bool          // an entry has an error
	due    int64
	waiter *delivery.Waiter // nil until it waits
	keys   []delivery.FetchKey
}

// Fetch reads messages by offset, delayed ones included. It waits up to MaxWaitMS until the
// entries together have MinBytes of payload, MaxBytes is reached or one fails. The response ends at
// Config.PopMaxBytes of payload, after at least one message. An entry also ends where the bucket fails or a key
// is missing, and the request fails if that is at its first message.
func (svc *Queries) Fetch(ctx context.Context, r FetchRequest) ([]Fetched, error) {
	x := &pendingFetch{svc: svc, req: &r}
	svc.engine.Locked(func() { x.due = svc.engine.Now() + min(max(r.MaxWaitMS, 0), maxFetchWaitMS)*state.Millisecond })
	defer svc.engine.Locked(x.stopWaiting)
	for {
		var waits bool
		svc.engine.Locked(func() { waits = x.prepare() })
		if err := x.read(ctx); err != nil {
			return nil, err
		}
		if err := x.findDiverged(ctx); err != nil {
			return nil, err
		}
		if x.bytes >= max(r.MinBytes, 1) || x.full || x.failed || !waits {
			break
		}
		x.out = nil // the next round reads them again
		membudget.From(ctx).Release()
		select {
		case <-x.waiter.Signal:
		case <-ctx.Done():
			return nil, engine.ErrReadDeadline
		}
	}
	if err := svc.engine.AwaitAll(ctx); err != engine.ErrRetired {
		return x.out, err
	}
	return nil, engine.ErrNotLeader
}

// prepare takes the views and registers the waiter in one hold of the lock, so that no push is
// missed. It reports whether the fetch may wait.
func (x *pendingFetch) prepare() (waits bool) {
	svc := x.svc
	x.unregister()
	x.out = make([]Fetched, len(x.req.Entries))
	x.views = make([]*store.View, len(x.req.Entries))
	x.failed, x.full, x.bytes = false, false, 0
	for i := range x.req.Entries {
		x.views[i] = x.entry(&x.req.Entries[i], &x.out[i])
	}
	if x.failed || x.waiter != nil && x.waiter.Expired || svc.delivery.Closing || svc.engine.Now() >= x.due {
		return false
	}
	if x.waiter == nil {
		x.waiter = svc.delivery.NewWaiter(x.due)
		svc.delivery.ArmWaiter(x.waiter)
	}
	for i := range x.out {
		key := delivery.FetchKey{Queue: svc.state.Queue(x.req.Tenant, x.out[i].Queue), Partition: x.out[i].Partition}
		svc.delivery.Fetches.Add(key, x.waiter)
		x.keys = append(x.keys, key)
	}
	return true
}

// entry fills out from memory and returns the view to read, if any.
func (x *pendingFetch) entry(e *FetchEntry, out *Fetched) *store.View {
	out.Queue, out.Partition = e.Queue, cmp.Or(e.Partition, state.DefaultPartition)
	out.Records = []segment.Message{}
	q := x.svc.state.Queue(x.req.Tenant, e.Queue)
	if q == nil || q.IsInternal() {
		out.Error, x.failed = FetchUnknown, true
		return nil
	}
	p := x.svc.state.Partition(q, out.Partition)
	if p == nil {
		out.HighWatermark = x.svc.engine.FirstOffset(q)
		out.LogStart = out.HighWatermark
		return nil
	}
	out.HighWatermark, out.LogStart, out.partition = p.End, p.Start, p.UUID
	out.encrypts = q.Options.EncryptionEnabled
	if e.Offset < p.Start || e.Offset > p.End {
		out.Error, x.failed = FetchOutOfRange, true
		return nil
	}
	if e.Offset == p.End {
		return nil
	}
	return x.svc.store.View(p, e.Offset, fetchCount)
}

// read reads and releases the views, without the lock.
func (x *pendingFetch) read(ctx context.Context) error {
	defer func() {
		for _, v := range x.views {
			if v != nil {
				v.Release()
			}
		}
	}()
	left, other := x.svc.engine.Config.PopMaxBytes, int64(store.MaxPageOtherBytes)
	most, patience := cmp.Or(max(x.req.MaxBytes, 0), math.MaxInt64), &store.Patience{Context: ctx}
	for i, v := range x.views {
		if v == nil || left <= 0 || other <= 0 || x.bytes >= most {
			continue
		}
		room := most - x.bytes
		want := min(max(x.req.Entries[i].MaxBytes, 1), maxFetchBytes, left, room)
		v.OtherBudget, v.Patience = other, patience
		v.Meter = store.Meter{Share: membudget.From(ctx), Copies: 1}
		msgs, err := v.Read(want)
		v.Bookmark.Release() // or each entry would keep a decoded block
		other = v.OtherBudget
		if err == nil {
			msgs, err = x.decryptable(&x.out[i], msgs)
		}
		if err != nil {
			return err
		}
		for k := range msgs {
			x.svc.engine.Keys.DecryptMessage(&msgs[k])
			msgs[k].Time = x.svc.state.Clock.CreatedAt(x.out[i].partition, msgs[k].Time)
			x.bytes += int64(max(len(msgs[k].Payload), 1))
			left -= int64(len(msgs[k].Payload)) + fetchOverhead
		}
		x.out[i].Records = msgs
		unread := x.req.Entries[i].Offset+queend.Offset(len(msgs)) < x.out[i].HighWatermark
		x.full = x.full || x.bytes >= most || want == room && unread
	}
	return nil
}

// findDiverged fails the entries whose readers have missed messages. It follows the read, so that no record of a
// history that has begun meanwhile gets through.
func (x *pendingFetch) findDiverged(ctx context.Context) error {
	var asked []OffsetEntry
	var of []int
	for i, e := range x.req.Entries {
		if e.Previous != 0 && x.out[i].Error != FetchUnknown {
			asked, of = append(asked, OffsetEntry{e.Queue, e.Partition, e.Previous + 1}), append(of, i)
		}
	}
	if len(asked) == 0 {
		return nil
	}
	found, err := x.svc.FetchOffsets(ctx, x.req.Tenant, asked)
	for k, first := range found {
		if i := of[k]; first.Found && first.Offset < x.req.Entries[i].Offset {
			x.out[i].Records, x.out[i].Error, x.failed = x.out[i].Records[:0], FetchDiverged, true
		}
	}
	return err
}

// decryptable returns the messages of an entry before the first that no key decrypts (R101).
func (x *pendingFetch) decryptable(entry *Fetched, msgs []segment.Message) ([]segment.Message, error) {
	for i := range msgs {
		switch {
		case !x.svc.engine.Undecryptable(entry.encrypts, &msgs[i]):
		case i == 0:
			return nil, x.svc.engine.MessageKeyRefusal(entry.Queue, entry.Partition, msgs[0].Offset)
		default:
			return msgs[:i], nil
		}
	}
	return msgs, nil
}

// stopWaiting removes the waiter. The caller holds the lock.
func (x *pendingFetch) stopWaiting() {
	x.unregister()
	if x.waiter != nil {
		x.svc.delivery.RemoveWaiter(x.waiter)
	}
}

func (x *pendingFetch) unregister() {
	for _, key := range x.keys {
		x.svc.delivery.Fetches.Remove(key, x.waiter)
	}
	x.keys = x.keys[:0]
}
