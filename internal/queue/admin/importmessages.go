package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// MessageImport holds exported messages, in their order.
type MessageImport struct {
	Tenant   queend.ID
	Producer *string
	Messages []ImportMessage
	Purged   bool // a message that its own partition has removed is stored again

	unmatched map[*ImportMessage]bool // see matchMissed
}

// ImportMessage is an exported message. It keeps its partition, and has no delay.
type ImportMessage struct {
	produce.PushItem
	Origin    header.Origin
	Offset    queend.Offset // in the source, or queend.NoOffset
	Time      int64         // of its push there, as wall time in microseconds; 0: not known
	Done      []string      // the groups that have completed it; those that the queue lacks are ignored
	OnlyGroup string        // the group that it was replayed to, or ""
	Cancelled []string      // the groups for which it is cancelled; "" stands for all
	Repeated  bool          // an earlier message of the export has its transaction id
	Missed    bool          // it is from this partition, and is appended again if it matches the filter of OnlyGroup

	// Attach, if set, adds the journal of the message to the record that stores it. That takes AttachedBytes.
	Attach        func(*state.Record, *state.Queue, outcome.Job) error
	AttachedBytes int64

	// These say how far the import has come in the partition.
	Before queend.Offset // the first offset that it has written, or math.MaxInt64
	After  queend.Offset // the offset after the last copy that it has written or found, or 0

	searched queend.Offset // no copy is before this offset
}

// ImportedMessage is the result for one message.
type ImportedMessage struct {
	Status  produce.PushStatus
	Offset  queend.Offset
	Copy    bool // this import or an earlier one has written the message at Offset
	Removed bool // that message is no longer retained
	Error   string
}

// ImportMessages stores the messages that their partitions lack. The same record marks them as done for the groups
// that have completed them, so that no worker gets them in between. It also returns how many cursors that has created.
func (svc *Service) ImportMessages(ctx context.Context, in MessageImport) ([]ImportedMessage, int, error) {
	size, err := in.check(svc)
	if err != nil {
		return nil, 0, err
	}
	release, err := svc.engine.Admission.Admit(ctx, size)
	if err != nil {
		return nil, 0, err
	}
	defer release()
	envelopes := svc.producer.EncryptAhead(engine.Request, in.Tenant, func(yield func(*produce.PushItem) bool) {
		for i := range in.Messages {
			if !yield(&in.Messages[i].PushItem) {
				return
			}
		}
	})
	svc.matchMissed(&in)
	var x messagePlan
	err = svc.store.NewLookupUntil(ctx).Plan(func(lookup *store.IDLookup) bool {
		x = messagePlan{cursorPlan: cursorPlan{svc: svc, lookup: lookup}, in: &in, rec: svc.engine.Begin()}
		x.refused = x.commit(envelopes)
		return !x.unready
	})
	if err = cmp.Or(err, x.refused); err != nil {
		return nil, 0, err
	}
	if x.pushed > 0 {
		svc.producer.CountPushes(new(produce.OneRequest(x.pushed)))
	}
	return x.results, x.created, svc.engine.AwaitAll(ctx)
}

// matchMissed finds the missed messages that the filter of their group rejects. It compares them outside the lock.
func (svc *Service) matchMissed(in *MessageImport) {
	in.unmatched = map[*ImportMessage]bool{}
	for i := range in.Messages {
		m := &in.Messages[i]
		if !m.Missed {
			continue
		}
		var filter *where.Filter
		var partition string
		svc.engine.Locked(func() {
			if g, err := svc.findGroup(in.Tenant, m.Queue, m.OnlyGroup); err == nil {
				filter = g.Filter
				partition, _ = g.Queue.Options.PinnedName(m.Partition)
			}
		})
		stored := segment.Message{TxnID: m.TxnID, Headers: m.Headers, Payload: m.Payload}
		in.unmatched[m] = filter != nil && !svc.engine.Matches(filter, m.Queue, partition, &stored)
	}
}

// maxImportedMarks bounds the cursors that one hold of the lock changes.
const maxImportedMarks = 50_000

// check rejects overlong names and ids, completes the messages, and returns the bytes to charge to the write budget.
func (in *MessageImport) check(svc *Service) (size int64, err error) {
	if len(in.Messages) > MaxImportedMessages {
		return 0, engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("more than %d messages", MaxImportedMessages))
	}
	marks := 0
	for i := range in.Messages {
		m := &in.Messages[i]
		marks += len(m.Done) + len(m.Cancelled)
		if marks > maxImportedMarks {
			return 0, engine.Refuse(engine.CodePayloadTooLarge,
				fmt.Sprintf("more than %d names in done and cancelled", maxImportedMarks))
		}
		m.Partition, m.Delay = cmp.Or(m.Partition, state.DefaultPartition), nil
		if err := engine.CheckNames(m.Queue, m.Partition, m.OnlyGroup); err != nil {
			return 0, err
		}
		for _, group := range m.Cancelled {
			if err := engine.CheckNames(m.Queue, "", group); err != nil {
				return 0, err
			}
		}
		if max(len(m.TxnID), len(m.Origin.TxnID)) > produce.MaxTxnBytes {
			return 0, errLongTxnID
		}
		m.Headers = svc.withOrigin(m.Headers, m.Origin)
		size += int64(len(m.Payload) + len(m.TxnID) + len(m.Headers) + 64*(1+len(m.Done)))
		size += int64((64+len(m.TxnID))*len(m.Cancelled)) + m.AttachedBytes
	}
	return size, nil
}

// messagePlan is one attempt of ImportMessages.
type messagePlan struct {
	cursorPlan
	in  *MessageImport
	rec *state.Record

	items   []produce.PushItem // the messages to push
	indexes []int              // of those among all messages

	results []ImportedMessage
	pushed  uint64
	created int
	refused error
}

// commit changes nothing if it fails, or leaves the plan unready.
func (x *messagePlan) commit(envelopes produce.Envelopes) error {
	svc := x.svc
	if svc.state.Maintenance && len(x.in.Messages) > 0 {
		return engine.ErrPushMaintenance
	}
	x.reserved = map[queend.PartitionID][]state.Reservation{}
	x.results = make([]ImportedMessage, len(x.in.Messages))
	for i := range x.in.Messages {
		x.identify(i)
	}
	push := svc.producer.NewPushPlan(x.rec, x.lookup, x.in.Tenant, x.in.Producer)
	push.Envelopes = produce.Envelopes{}
	for k, i := range x.indexes {
		push.Envelopes[&x.items[k]] = envelopes[&x.in.Messages[i].PushItem]
	}
	pushed, ready, err := push.AddImported(x.items)
	x.unready = x.unready || !ready
	if full, ok := errors.AsType[*engine.Refusal](err); ok && full.Code == engine.CodeQueueFull && len(x.items) > 1 {
		// Fewer may fit, and completed ones then take no room.
		err = engine.Refuse(engine.CodePayloadTooLarge, full.Text)
	}
	if x.unready || err != nil {
		return err
	}
	push.Finish()
	for k, i := range x.indexes {
		x.notePushed(i, &pushed[k], push.PartitionOf(&x.items[k]))
		if err := x.attach(&x.in.Messages[i], &pushed[k], push.PartitionOf(&x.items[k])); err != nil {
			return err
		}
	}
	x.noteRestored()
	if err := x.checkConflation(); x.unready || err != nil {
		return err
	}
	if x.created, err = x.finish(x.rec); err != nil {
		return err
	}
	if x.rec.Size() > engine.MaxAtomicRecord {
		return errImportTooLarge
	}
	x.pushed = x.rec.Totals.PushMessages
	x.rec.Totals.PushRequests = min(x.pushed, 1)
	svc.engine.Commit(x.rec)
	return nil
}

func (x *messagePlan) partitionOf(m *ImportMessage) *state.Partition {
	return x.svc.state.PartitionNamed(x.in.Tenant, m.Queue, m.Partition)
}

// identify gives a message its result if the partition has it already, and otherwise lists it for the push.
func (x *messagePlan) identify(i int) {
	m := &x.in.Messages[i]
	original := false
	if p := x.partitionOf(m); p != nil && m.identified() {
		var ready bool
		original, ready = m.isOriginalIn(x.lookup, p, &x.svc.state.Clock)
		x.unready = x.unready || !ready
		removed := m.Offset < p.Start
		needsCopy := !original || (removed && x.in.Purged) || (m.Missed && x.isWanted(m, p))
		if !needsCopy {
			x.results[i] = ImportedMessage{Status: produce.PushDuplicate, Offset: m.Offset, Removed: removed}
			return
		}
		found, ready := m.copyIn(x.lookup, p)
		x.unready = x.unready || !ready
		if found.Found {
			x.results[i] = ImportedMessage{
				Status: produce.PushDuplicate, Offset: found.Offset, Copy: true, Removed: found.Offset < p.Start,
			}
			x.markDone(m, p, found.Offset)
			return
		}
	}
	item := m.PushItem
	produce.KeepPartition(&item)
	produce.SetID(&item, m.copyID(x.svc.engine.NextMessageID(queend.ID{}, x.rec.Timestamp), i))
	if original || m.Repeated || m.Missed {
		produce.SkipDedup(&item)
	}
	x.items, x.indexes = append(x.items, item), append(x.indexes, i)
}

// isWanted reports whether the group that has missed a message would have received it.
func (x *messagePlan) isWanted(m *ImportMessage, p *state.Partition) bool {
	g := p.Queue.Groups[m.OnlyGroup]
	return g != nil && !x.in.unmatched[m] && p.Reservations().Next(g.Name, m.Offset) == m.Offset
}

func (x *messagePlan) notePushed(i int, res *produce.PushResult, partition queend.PartitionID) {
	m := &x.in.Messages[i]
	duplicate := res.Status == produce.PushDuplicate
	x.results[i] = ImportedMessage{
		Status: res.Status, Offset: res.Offset, Error: res.Error, Removed: duplicate && res.ID.IsZero(),
		// A duplicate is a copy if its line has no time, or if another import runs at the same time.
		Copy: res.Status == produce.PushQueued || (duplicate && m.isCopy(res.ID)),
	}
	if res.Status != produce.PushQueued {
		return
	}
	if m.OnlyGroup != "" {
		only := state.Reservation{First: res.Offset, Last: res.Offset, Group: m.OnlyGroup}
		x.rec.Add(&state.Reserved{Partition: partition, Reservation: only})
		x.reserved[partition] = append(x.reserved[partition], only)
	}
	q := x.svc.state.Queue(x.in.Tenant, m.Queue)
	for i := 0; i < len(m.Cancelled) && q != nil; i++ {
		at := state.Address{Partition: partition, Offset: res.Offset}
		key := state.AnnotationKey{Kind: state.Cancellation, Queue: q.ID, At: at, Group: m.Cancelled[i]}
		x.rec.Add(&state.AnnotationSet{JobAnnotation: state.JobAnnotation{
			AnnotationKey: key, Time: x.rec.Timestamp, TxnID: string(res.TxnID),
		}})
	}
	if q != nil && len(m.Done) > 0 {
		x.markDone(m, cmp.Or(x.partitionOf(m), x.svc.plannedPartition(q, m.Partition, partition)), res.Offset)
	}
}

func (x *messagePlan) attach(m *ImportMessage, res *produce.PushResult, partition queend.PartitionID) error {
	if m.Attach == nil || res.Status != produce.PushQueued {
		return nil
	}
	q := x.svc.state.Queue(x.in.Tenant, m.Queue)
	if q == nil {
		return engine.NoSuchQueue(m.Queue)
	}
	at := state.Address{Partition: partition, Offset: res.Offset}
	return m.Attach(x.rec, q, outcome.Job{Home: state.JobHome(m.Partition), ID: res.TxnID, At: at})
}

// noteRestored lets the new copies of purged messages keep what is recorded about their originals (J2).
func (x *messagePlan) noteRestored() {
	var p *state.Partition
	var copies state.OffsetRange
	var original queend.Offset
	flush := func() {
		if p != nil {
			w := outcome.For(x.svc.engine, x.rec, outcome.AllGroups(p.Queue))
			w.AddRestored(p.ID, copies.From, copies.End, original)
		}
	}
	for _, i := range x.indexes {
		m, res := &x.in.Messages[i], &x.results[i]
		at := x.partitionOf(m)
		isStored := x.in.Purged && res.Status == produce.PushQueued && at != nil && m.identified() && !m.Missed
		if !isStored || m.Offset >= at.Start || x.svc.state.Clock.Steady(m.Time) < at.Created {
			continue
		}
		if at != p || res.Offset != copies.End || m.Offset-original != res.Offset-copies.From {
			flush()
			p, copies.From, original = at, res.Offset, m.Offset
		}
		copies.End = res.Offset + 1
	}
	flush()
}

func (x *messagePlan) markDone(m *ImportMessage, p *state.Partition, at queend.Offset) {
	for _, name := range m.Done {
		if g := p.Queue.Groups[state.OrQueueMode(name)]; g != nil {
			change, _ := x.of(g, p)
			change.complete(at, at+1)
		}
	}
}

// checkConflation refuses to append to a producer's message that a conflating group has yet to get, because the group
// would pass it.
func (x *messagePlan) checkConflation() error {
	checked := map[*state.Partition]bool{}
	for i, res := range x.results {
		m := &x.in.Messages[i]
		p := x.partitionOf(m)
		if p == nil || checked[p] || !res.Copy || res.Offset < p.End-1 {
			continue
		}
		checked[p] = true
		if endsWithCopy := res.Offset == p.End-1 || m.After == p.End; endsWithCopy {
			continue
		}
		for g := range p.Queue.ActiveGroups {
			if pos, _ := delivery.PositionOf(nil, g, p); g.Conflation && pos.Lag(g, p) > 0 {
				return mustCatchUp(g, p, "conflates, and would take an imported message in place of the newest")
			}
		}
	}
	return nil
}
