package deadletter

import (
	"cmp"
	"context"
	"fmt"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// ReplayTarget says where a dead letter goes, and with what. A zero field means the original's.
type ReplayTarget struct {
	Queue     *string
	Partition *string
	Payload   string // JSON
	// OnlyGroup reserves the message for the group that gave up on it. The queue must then be the
	// original's.
	OnlyGroup bool
	// EditRun, unless it is nil, changes the run of the job in the record of the replay, or refuses that.
	EditRun func(*state.Run) error
}

// Replayed is the result of replaying a dead letter.
type Replayed struct {
	Duplicate   bool // the id is in the destination's dedup window, or another job has it; nothing changed
	Push        produce.PushResult
	Partition   string // destination
	Group       string
	LetterID    queend.ID
	OriginalTxn []byte
}

var errDeadLetterGone = engine.Refuse(engine.CodeNotFound, "Message not found")

// replay pushes one dead letter and removes it in the same record. The new message carries no
// history of its failures.
type replay struct {
	svc        *Service
	tenant     queend.ID
	producer   *string
	to         ReplayTarget
	freshTxnID bool // the transaction id is the new message id instead of dlq:<id>
	find       func(lookup *store.IDLookup) (dl *state.DeadLetter, ready bool)

	lookup         *store.IDLookup
	messages       *store.MessageLoader
	links          *store.MessageLoader // for outcomes, because messages may have a budget
	replayedBefore bool
	chosen         *state.DeadLetter // the dead letter from which item was made
	byBroker       bool              // the broker, not a client, has encrypted that dead letter's payload
	item           produce.PushItem
	filter         *where.Filter // that item must match, or nil
	releaseBudget  func()
	out            Replayed
	lsn            queend.LSN
}

// ReplayByID pushes a dead letter with the transaction id "dlq:<id>" and removes it. producer is
// the subject of the caller's token.
//
// After a *Refusal (CodeNotFound, CodeMaintenance, or that of a push) the dead letter stays. It may run within a
// commit batch.
func (svc *Service) ReplayByID(ctx context.Context, tenant, id queend.ID, to ReplayTarget, producer *string) (Replayed, error) {
	r := svc.replayOf(tenant, id, producer)
	r.to = to
	return r.runAndAwait(ctx)
}

// ReplayByAddress is ReplayByID for the newest dead letter of a message. Its new message id is its
// transaction id.
func (svc *Service) ReplayByAddress(ctx context.Context, tenant, partitionUUID queend.ID, txn []byte, to ReplayTarget, producer *string) (Replayed, error) {
	r := &replay{svc: svc, tenant: tenant, producer: producer, to: to, freshTxnID: true}
	r.find = func(lookup *store.IDLookup) (*state.DeadLetter, bool) {
		p := svc.state.PartitionByUUID(partitionUUID)
		if p == nil || p.Queue.Tenant != tenant {
			return nil, true
		}
		all, ready := lookup.DeadLetters(p, txn)
		if len(all) == 0 {
			return nil, ready
		}
		return all[len(all)-1], ready
	}
	return r.runAndAwait(ctx)
}

func (svc *Service) replayOf(tenant, id queend.ID, producer *string) *replay {
	return &replay{svc: svc, tenant: tenant, producer: producer, find: func(*store.IDLookup) (*state.DeadLetter, bool) {
		dl := svc.state.DeadLetters[id]
		if dl == nil || dl.Queue.Tenant != tenant {
			return nil, true
		}
		return dl, true
	}}
}

func (r *replay) runAndAwait(ctx context.Context) (Replayed, error) {
	if err := r.run(ctx); err != nil {
		return r.out, err
	}
	return r.out, r.svc.engine.Await(ctx, r.lsn)
}

// run performs the replay without waiting for r.lsn to be durable.
func (r *replay) run(ctx context.Context) error {
	r.lookup = r.svc.store.NewLookup()
	if r.messages == nil {
		r.messages = r.svc.store.NewLoader(&store.Patience{Context: ctx})
	}
	r.links = r.svc.store.NewLoader(&store.Patience{Context: ctx})
	defer r.links.Reset()
	defer r.lookup.Release()
	defer func() {
		if r.releaseBudget != nil {
			r.releaseBudget()
		}
	}()
	var step replayStep
	var stored []byte
	var refused error
	err := r.svc.engine.Plan(func() bool {
		step, stored, refused = r.plan()
		return refused != nil || step == replayDone
	}, func() error {
		waitsForNothing := step == replayPrepare && len(stored) <= engine.BatchPayloadBytes
		if err := engine.MayWait(ctx); err != nil && !waitsForNothing {
			return err
		}
		if step == replayPrepare {
			return r.prepare(ctx, stored)
		}
		return cmp.Or(store.LoadBoth(r.lookup, r.messages), r.links.Load())
	})
	return cmp.Or(err, refused)
}

// replayStep is the result of one planning attempt.
type replayStep uint8

const (
	_             replayStep = iota
	replayDone               // committed, or a duplicate
	replayRead               // needs a disk read
	replayPrepare            // the payload is loaded, but not yet decrypted
)

// plan makes one attempt under the lock. With replayPrepare it returns the stored payload.
func (r *replay) plan() (replayStep, []byte, error) {
	svc := r.svc
	r.lsn = svc.engine.Log.Last()
	if svc.state.Maintenance {
		return 0, nil, engine.ErrPushMaintenance
	}
	dl, ready := r.find(r.lookup)
	if !ready {
		return replayRead, nil, nil
	}
	if dl == nil {
		return 0, nil, errDeadLetterGone
	}
	if err := r.checkOnlyGroup(dl); err != nil {
		return 0, nil, err
	}
	d, m, found, ready := svc.Read(r.messages, dl)
	switch {
	case !ready:
		return replayRead, nil, nil
	case !found:
		return 0, nil, errDeadLetterGone
	case r.chosen != dl:
		r.describe(dl, &d, &m)
		return replayPrepare, d.Payload, engine.CheckNames(r.item.Queue, r.item.Partition, "")
	}
	return r.move()
}

// checkOnlyGroup refuses to reserve a message that its group would never see.
func (r *replay) checkOnlyGroup(dl *state.DeadLetter) error {
	switch {
	case !r.to.OnlyGroup:
	case r.to.Queue != nil && *r.to.Queue != dl.Queue.Name:
		return engine.Refuse(engine.CodeBadRequest, "onlyGroup cannot be combined with another queue")
	case dl.Queue.Groups[dl.Group] == nil:
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("onlyGroup: the group %q no longer exists on queue %q", dl.Group, dl.Queue.Name))
	}
	return nil
}

// describe builds the item to push, except for its payload.
func (r *replay) describe(dl *state.DeadLetter, d *DeadLetter, m *segment.Message) {
	r.chosen, r.byBroker = dl, m.Encrypted
	r.item = produce.PushItem{Queue: d.Queue, Partition: d.Partition, TraceID: m.TraceID, Options: produce.OptionsOf(m)}
	if r.to.Queue != nil {
		r.item.Queue = *r.to.Queue
	}
	own, origin := header.SplitOrigin(m.Headers)
	r.replayedBefore = !origin.ID.IsZero()
	origin.ID = cmp.Or(origin.ID, d.MessageID)
	switch {
	case r.item.Queue != d.Queue: // it is a new job there (J2)
		origin.TxnID = nil
	case origin.TxnID == nil && r.svc.engine.IsUpgraded():
		origin.TxnID = []byte(d.TxnID)
	}
	r.item.Headers = header.AddOrigin(own, origin)
	r.place(dl)
	if !r.freshTxnID {
		r.item.TxnID = append([]byte("dlq:"), dl.ID.String()...)
	}
	r.filter = nil
	if g := dl.Queue.Groups[dl.Group]; g != nil && !r.to.OnlyGroup && r.item.Queue == dl.Queue.Name {
		r.filter = g.Filter
	}
	r.out = Replayed{Partition: r.item.Partition, Group: dl.Group, LetterID: dl.ID, OriginalTxn: d.TxnID}
}

// place decides the partition of the item. It is the original's, but a job returns to its pool, where its
// priority decides. The item then has the name by which filters know that pool.
func (r *replay) place(dl *state.DeadLetter) {
	var to state.Options // a queue that the replay creates has no pools
	if q := r.svc.state.Queue(r.tenant, r.item.Queue); q != nil {
		to = q.Options
	}
	pool, inPool := state.JobPool(r.item.Partition)
	isPool := to.NamesPool(pool) || dl.Queue.Options.NamesPool(pool)
	switch {
	case r.to.Partition != nil:
		r.item.Partition, _ = to.PinnedName(*r.to.Partition)
	case inPool && isPool:
		r.item.Partition = state.PlainName(pool)
	default:
		produce.KeepPartition(&r.item)
	}
}

// prepare decrypts the payload and reserves write budget, outside the lock. A client's own envelope is pushed
// unchanged, and a payload that the broker can no longer decrypt stays a dead letter (R103, S20).
func (r *replay) prepare(ctx context.Context, stored []byte) error {
	payload := []byte(r.to.Payload)
	if len(payload) == 0 {
		var decrypted bool
		payload, decrypted = r.svc.engine.Keys.Decrypt(stored)
		switch {
		case decrypted || !encryption.IsEnvelope(stored):
		case r.byBroker:
			return r.svc.engine.KeyRefusal("the payload of a dead letter")
		default:
			produce.MarkEncrypted(&r.item, false)
		}
	}
	r.item.Payload = payload
	if err := r.checkFilter(); err != nil {
		return err
	}
	if r.releaseBudget != nil {
		r.releaseBudget()
		r.releaseBudget = nil
	}
	release, err := r.svc.engine.Admission.Admit(ctx, int64(len(payload)+len(r.item.Headers)+len(r.item.TxnID)+64))
	r.releaseBudget = release
	return err
}

// checkFilter refuses a replay that the group which gave up on the message would pass over, so that it would be neither
// a dead letter nor delivered (G5).
func (r *replay) checkFilter() error {
	if r.filter == nil {
		return nil
	}
	m := segment.Message{TxnID: r.item.TxnID, Headers: r.item.Headers, Payload: r.item.Payload}
	if r.freshTxnID && r.filter.ReadsTxnID() || !r.svc.engine.Matches(r.filter, r.item.Queue, r.item.Partition, &m) { // a fresh id is not known yet
		return errPassedOver
	}
	// Matches has decrypted the payload if it could. A claim does not if the push encrypts it once more.
	asItIs := where.Message{Queue: r.item.Queue, Partition: r.item.Partition, TxnID: m.TxnID, Headers: m.Headers, Payload: m.Payload}
	if !r.filter.Matches(&asItIs) {
		return errPassedOver
	}
	return nil
}

var errPassedOver = engine.Refuse(engine.CodeBadRequest,
	"the replay, with its payload, partition and new transaction id, is not certain to match the filter of the dead letter's group; "+
		"a replay to that group alone (onlyGroup) is delivered anyway")

func (r *replay) move() (replayStep, []byte, error) {
	g := ownerOf(r.chosen.Queue, r.chosen.Group)
	isFollowed := g != nil && r.item.Queue == g.Queue.Name
	var own, first outcome.Job
	var link outcome.Entry
	if isFollowed {
		var ready bool
		own, first, link, ready = r.findFirst(g)
		if ready {
			r.out.Duplicate, ready = r.isTaken(g.Queue, own, first)
		}
		if !ready {
			return replayRead, nil, nil
		}
		if r.out.Duplicate {
			r.out.Push = produce.PushResult{
				Status: produce.PushDuplicate, TxnID: first.ID, Queue: r.item.Queue, Offset: queend.NoOffset,
			}
			return replayDone, nil, nil
		}
	}
	rec := r.svc.engine.Begin()
	out, ready := r.svc.producer.PlanOne(rec, r.lookup, r.tenant, r.producer, &r.item)
	if !ready {
		return replayRead, nil, nil
	}
	if out.Refused != nil {
		return 0, nil, out.Refused
	}
	r.out.Push, r.out.Partition = out.PushResult, cmp.Or(out.PushResult.Partition, r.item.Partition)
	switch out.Status {
	case produce.PushDuplicate:
		r.out.Duplicate = true
		r.out.Push.ID = queend.ID{}
		return replayDone, nil, nil
	case produce.PushFailed:
		return 0, nil, engine.Refuse(engine.CodeBadRequest, out.Error)
	}
	rec.Add(&state.DeadLetterGone{ID: r.chosen.ID})
	at := state.Address{Partition: out.Partition, Offset: out.Offset}
	to := outcome.Job{Home: state.JobHome(r.out.Partition), ID: out.TxnID, At: at}
	if isFollowed {
		r.addLinks(rec, g, &link, own, first, to)
	}
	if err := r.moveRun(rec, to); err != nil {
		return 0, nil, err
	}
	if r.to.OnlyGroup {
		rec.Add(&state.Reserved{Partition: out.Partition, Reservation: state.Reservation{First: out.Offset, Last: out.Offset, Group: r.chosen.Group}})
	}
	r.lsn = r.svc.engine.Commit(rec)
	return replayDone, nil, nil
}
