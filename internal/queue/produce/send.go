package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// SendRequest stores a few messages in a queue that exists. Unlike a push it finds duplicates by keys, which
// hold for the whole queue, and not by transaction ids (SQ26, SQ27).
type SendRequest struct {
	Tenant   queend.ID
	Producer *string
	Queue    string
	Items    []PushItem // their Queue is ignored
	// Keys is empty, or has one for each item. An item is a duplicate if its key was stored within KeySeconds.
	// Items with keys are ordered, so they stay in their partitions even if those have the names of pools.
	Keys       []string
	KeySeconds int64
}

// Sent is the result of one item of a SendRequest. A duplicate has the values of its original.
type Sent struct {
	ID        queend.ID
	Offset    queend.Offset // NoOffset if the item is delayed or spooled
	CreatedAt int64         // in wall time; set only for an item with a key
	Error     string        // why the item was not stored, or ""
}

// Limits of a SendRequest, which is planned in one hold of the lock.
const (
	maxSendItems    = 100
	maxSendKeyBytes = 1024
)

// Send stores items in one record, and returns their results once they are durable. During push maintenance it
// spools items without keys, and refuses those with keys. Errors are those of Push.
func (svc *Service) Send(ctx context.Context, r *SendRequest) ([]Sent, error) {
	if err := r.prepare(); err != nil {
		return nil, err
	}
	_, release, err := svc.AdmitItems(ctx, r.Items)
	if err != nil {
		return nil, err
	}
	defer release()
	x := sending{svc: svc, SendRequest: r, envelopes: svc.EncryptItems(r.Tenant, r.Items)}
	for err = errIndexing; err == errIndexing || err == errFrozen; {
		svc.engine.Locked(func() { err = x.commit() })
		if err == errFrozen {
			<-x.thawed
		}
	}
	if err == errMustSpool {
		results, err := svc.spoolRequest(ctx, r.Tenant, r.Producer, r.Items)
		return sentOf(results), err
	}
	if err == nil {
		err = svc.engine.Await(ctx, x.lsn)
	}
	if err != nil {
		return nil, err
	}
	svc.CountPushes(new(OneRequest(x.queued)))
	return x.sent, nil
}

// SendInBatch is to Send what PushInBatch is to Push.
func (svc *Service) SendInBatch(batch *Batch, r *SendRequest) ([]Sent, error) {
	if err := r.prepare(); err != nil {
		return nil, err
	}
	size, err := checkItems(r.Items)
	if err = cmp.Or(err, svc.engine.Disk.Refusal()); err != nil {
		return nil, err
	}
	x := sending{svc: svc, SendRequest: r, envelopes: svc.EncryptItems(r.Tenant, r.Items)}
	svc.engine.Locked(func() {
		if err = engine.ErrMustWait; svc.engine.Admission.Fits(batch.bytes + size) {
			err = x.commit()
		}
	})
	switch err {
	case nil:
	case errMustSpool, errIndexing, errFrozen:
		return nil, engine.ErrMustWait
	default:
		return nil, err
	}
	batch.bytes, batch.Requests, batch.messages = batch.bytes+size, batch.Requests+1, batch.messages+x.queued
	return x.sent, nil
}

func (r *SendRequest) prepare() error {
	invalid := func(key string) bool {
		return len(key) > maxSendKeyBytes || strings.Contains(key, "\t") || strings.Contains(key, "\n")
	}
	if len(r.Items) > maxSendItems || len(r.Keys) > 0 && len(r.Keys) != len(r.Items) || slices.ContainsFunc(r.Keys, invalid) {
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf(
			"a send has at most %d items, and no keys or one for each, of at most %d bytes without tab or line feed", maxSendItems, maxSendKeyBytes))
	}
	for i := range r.Items {
		r.Items[i].Queue, r.Items[i].unchecked = r.Queue, true
		r.Items[i].placed = len(r.Keys) > 0
	}
	return nil
}

// What keeps a send from being committed in this hold of the lock.
var (
	errMustSpool = errors.New("push maintenance is on")
	errIndexing  = errors.New("the index of keys is being built")
	errFrozen    = errors.New("the queue is frozen")
)

// sending is a SendRequest in progress.
type sending struct {
	*SendRequest
	svc       *Service
	envelopes Envelopes
	sent      []Sent
	queued    uint64 // how many messages it has appended
	lsn       queend.LSN
	thawed    <-chan struct{} // what to wait for after errFrozen
}

// commit plans and commits the items. The caller holds the lock.
func (x *sending) commit() (err error) {
	svc, keyed := x.svc, len(x.Keys) > 0
	q := svc.state.Queue(x.Tenant, x.Queue)
	x.thawed = svc.engine.FrozenUntil(state.QueueKey{Tenant: x.Tenant, Name: x.Queue})
	var index *keyIndex
	switch {
	case x.thawed != nil:
		return errFrozen
	case q == nil || q.IsInternal():
		return engine.NoSuchQueue(x.Queue)
	case svc.state.Maintenance && keyed:
		return engine.Refuse(engine.CodeMaintenance, "push maintenance is on: messages that must be checked for duplicates across partitions are refused")
	case svc.state.Maintenance:
		return errMustSpool
	case keyed:
		if index = svc.keyIndexOf(q); index == nil {
			return errIndexing
		}
	}
	p, rec := &svc.spare.plan, &svc.spare.record
	defer svc.spare.clear()
	rec.Reset(svc.engine.NextTimestamp())
	p.begin(svc, rec, nil, x.Tenant, x.Producer)
	p.Size, p.Envelopes = len(x.Items), x.envelopes
	var row *state.RowSet
	if keyed {
		x.sent = make([]Sent, len(x.Items))
		row, err = x.addKeyed(p, index)
	} else {
		x.addAll(p)
	}
	if err = cmp.Or(err, p.CheckRoom(), p.CheckMemory()); err != nil {
		return err
	}
	if row != nil {
		rec.Encoder.Grow(p.RecordSize() + int(row.Size()))
		rec.Add(row)
		index.add(&row.Row)
	}
	p.Finish()
	svc.engine.NoteSQSSend(rec, q)
	rec.Totals.PushRequests++
	p.CountDelayed()
	x.lsn = svc.engine.Commit(rec)
	svc.Capacity.MakeRoom()
	return nil
}

// addAll plans items without keys.
func (x *sending) addAll(p *PushPlan) {
	results := make([]PushResult, len(x.Items))
	p.addAll(x.Items, results)
	p.failTooLarge(x.Items, results)
	var counted Batch
	counted.add(results)
	x.sent, x.queued = sentOf(results), counted.messages
}

func sentOf(results []PushResult) []Sent {
	all := make([]Sent, len(results))
	for i := range results {
		all[i] = Sent{ID: results[i].ID, Offset: results[i].Offset, Error: results[i].Error}
	}
	return all
}
