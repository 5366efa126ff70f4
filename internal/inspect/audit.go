package inspect

import (
	"context"
	"fmt"
	"math"
	"slices"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// The audit trails are one internal queue, with a partition for each tenant. Earlier versions hide
// only the internal queues whose names they know, so this one has the name of the history queue.
// Its owner tells the two apart, and keeps the history's retention from applying to it.
var (
	auditOwner = queend.ID{}
	auditQueue = state.HistoryQueue
)

// AuditEntriesKept is how many entries the trail of a tenant holds. Each further one removes the
// oldest.
const AuditEntriesKept = 100_000

// RecordAudit logs an entry, adds it to a tenant's trail and waits until it is durable. An error
// is a failure of the log, or a *Refusal with CodeTimeout.
//
// The change has already been made, so nothing may refuse its entry. RecordAudit therefore ignores
// the disk gate, the write budget, push maintenance and the size limit of messages.
func (svc *Telemetry) RecordAudit(ctx context.Context, tenant queend.ID, entry AuditEntry) error {
	svc.LogAudit(tenant, entry)
	return svc.engine.Await(ctx, svc.StoreAudit(tenant, entry))
}

// LogAudit is the part of RecordAudit that writes to the process's log, which may block.
func (svc *Telemetry) LogAudit(tenant queend.ID, entry AuditEntry) {
	entry.shorten()
	fields := entry.logFields()
	if tenant != state.DefaultTenant {
		fields = append(fields, "tenant", tenant.String())
	}
	svc.engine.Config.Log.Info("audit", fields...)
}

// StoreAudit is the part of RecordAudit that adds to the trail. It does not wait, so a commit batch may call it.
func (svc *Telemetry) StoreAudit(tenant queend.ID, entry AuditEntry) (lsn queend.LSN) {
	entry.shorten()
	payload := entry.encode()
	svc.engine.Locked(func() { lsn = svc.appendAudit(tenant, payload, entry.At) })
	return lsn
}

// appendAudit stores an encoded entry and trims the trail. The caller holds the lock.
func (svc *Telemetry) appendAudit(tenant queend.ID, payload []byte, at int64) queend.LSN {
	p := svc.ensureAuditPartition(tenant)
	rec := svc.engine.Begin()
	id := svc.engine.MintID(rec.Timestamp)
	rec.AddMessage(p.ID, p.End, &segment.Message{ID: id, TxnID: auditTxnID(id, at), Payload: payload})
	if start := p.End + 1 - AuditEntriesKept; start > p.Start {
		rec.Add(&state.LogStart{Partition: p.ID, Start: start})
	}
	return svc.engine.Commit(rec)
}

// AppendsAudit reports whether an event adds the entry with a number and a request id to a trail.
func AppendsAudit(ev *state.Pushed, number int64, request string) bool {
	if auditNumber(ev.First) != number {
		return false
	}
	var m segment.Message
	codec.ReadMessage(&codec.Decoder{Buf: ev.Raw}, &m)
	entry, err := decodeAudit(&m)
	return err == nil && entry.Request == request
}

func (svc *Telemetry) ensureAuditPartition(tenant queend.ID) *state.Partition {
	if p := svc.auditPartition(tenant); p != nil {
		return p
	}
	svc.ensureInternalQueue(auditOwner, auditQueue, 0)
	rec := svc.engine.Begin()
	rec.Add(svc.engine.NewPartition(rec, svc.state.Queue(auditOwner, auditQueue).ID, tenant.String()))
	svc.engine.Commit(rec)
	return svc.auditPartition(tenant)
}

// auditPartition returns nil before the tenant's first entry.
func (svc *Telemetry) auditPartition(tenant queend.ID) *state.Partition {
	return svc.state.PartitionNamed(auditOwner, auditQueue, tenant.String())
}

// AuditQuery selects entries of a tenant's trail. Zero filters match all.
type AuditQuery struct {
	Tenant                queend.ID
	Action                string
	Subject, Queue, Group *string
	Partition             *string
	From, To              int64 // microseconds, To excluded
	After                 int64 // Next of the previous page; 0: begin with the newest entry
	Limit                 int   // less than 1 counts as 1
}

func (q *AuditQuery) matches(a *AuditEntry) bool {
	same := func(wanted, got *string) bool { return wanted == nil || got != nil && *got == *wanted }
	return (q.Action == "" || a.Action == q.Action) && a.At >= q.From && (q.To == 0 || a.At < q.To) &&
		same(q.Subject, a.Subject) && same(q.Queue, a.Queue) && same(q.Group, a.Group) &&
		same(q.Partition, a.Partition)
}

// AuditPage is a page of entries, the newest first.
type AuditPage struct {
	Entries []AuditEntry
	Next    int64 // 0 if no older entry matches
}

// Audit lists entries. A limited scope in ctx hides all that are not about one of its queues. A
// filter that matches few entries reads the whole trail.
func (svc *Telemetry) Audit(ctx context.Context, q AuditQuery) (AuditPage, error) {
	var page AuditPage
	end := queend.Offset(math.MaxInt64)
	if q.After > 0 {
		end = queend.Offset(q.After - 1)
	}
	for {
		if ctx.Err() != nil {
			return page, engine.ErrReadDeadline
		}
		msgs, err := svc.readAuditBefore(q.Tenant, end)
		if err != nil {
			return page, err
		}
		if full, err := page.add(&q, engine.ScopeOf(ctx), msgs); err != nil {
			return page, err
		} else if full || len(msgs) == 0 || msgs[0].Time < q.From {
			return page, svc.engine.AwaitAll(ctx)
		}
		end = msgs[0].Offset
	}
}

// add appends the entries that match, from the last to the first, and reports whether one more
// matched than the page holds.
func (page *AuditPage) add(q *AuditQuery, scope queend.Scope, msgs []segment.Message) (full bool, err error) {
	for _, m := range slices.Backward(msgs) {
		if m.Gone || m.Time < q.From {
			continue
		}
		a, err := decodeAudit(&m)
		switch n := len(page.Entries); {
		case err != nil:
			return false, fmt.Errorf("audit entry %d: %w", a.Number, err)
		case !q.matches(&a), scope.Limited() && (a.Queue == nil || !scope.Allows(*a.Queue)):
		case n == max(q.Limit, 1):
			page.Next = page.Entries[n-1].Number
			return true, nil
		default:
			a.Details = slices.Clone(a.Details) // so that the page does not keep whole blocks in memory
			page.Entries = append(page.Entries, a)
		}
	}
	return false, nil
}

// auditStep is how many entries are read at a time.
const auditStep = 512

// readAuditBefore reads the last entries below an offset, the oldest first. Entries are small, so
// their number bounds the read.
func (svc *Telemetry) readAuditBefore(tenant queend.ID, end queend.Offset) ([]segment.Message, error) {
	var v *store.View
	svc.engine.Locked(func() {
		if p := svc.auditPartition(tenant); p != nil {
			end = min(end, p.End)
			if from := max(end-auditStep, p.Start); from < end {
				v = svc.store.View(p, from, int64(end-from))
			}
		}
	})
	if v == nil {
		return nil, nil
	}
	defer v.Release()
	return v.Read(math.MaxInt32)
}
