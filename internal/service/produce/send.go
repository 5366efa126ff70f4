package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/state"
)

// SendRequest stores a few messages in a queue that exists. Unlike a push it finds duplicates by keys, which
// hold for the whole queue, and not by transaction ids (SQ26, SQ27).
type SendRequest struct {
	Tenant   queend.ID
	Producer *string
	Queue    string
	Items    []PushItem // their Queue is ignored
	// Keys is nil, or has one for each item. An item is a duplicate if its key was stored within KeySeconds.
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
	_, release, err := svc.admitItems(ctx, r.Items)
	if err != nil {
		return nil, err
	}
	defer release()
	x := sending{svc: svc, SendRequest: r, envelopes: svc.EncryptItems(r.Tenant, r.Items)}
	svc.Locked(func() { err = x.commit() })
	switch err {
	case nil:
		if err = svc.Await(ctx, x.lsn); err == nil {
			svc.countPush(x.results)
		}
	case errMustSpool:
		x.results, err = svc.spoolPush(ctx, r.Tenant, r.Producer, r.Items)
	}
	if err != nil {
		return nil, err
	}
	return x.sent(), nil
}

// SendInBatch is to Send what PushInBatch is to Push.
func (svc *Service) SendInBatch(batch *Batch, r *SendRequest) ([]Sent, error) {
	if err := r.prepare(); err != nil {
		return nil, err
	}
	size, err := checkItems(r.Items)
	if err = cmp.Or(err, svc.DiskRefusal()); err != nil {
		return nil, err
	}
	x := sending{svc: svc, SendRequest: r, envelopes: svc.EncryptItems(r.Tenant, r.Items)}
	svc.Locked(func() {
		if err = engine.ErrMustWait; svc.Admission.Fits(batch.bytes+size) && !svc.State.Maintenance {
			err = x.commit()
		}
	})
	if err != nil {
		return nil, err
	}
	batch.bytes += size
	batch.add(x.results)
	return x.sent(), nil
}

func (r *SendRequest) prepare() error {
	tooLong := func(key string) bool { return len(key) > maxSendKeyBytes }
	if len(r.Items) > maxSendItems || r.Keys != nil && len(r.Keys) != len(r.Items) || slices.ContainsFunc(r.Keys, tooLong) {
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("a send has at most %d items, and no keys or one of at most %d bytes for each", maxSendItems, maxSendKeyBytes))
	}
	for i := range r.Items {
		r.Items[i].Queue, r.Items[i].unchecked = r.Queue, true
	}
	return nil
}

var errMustSpool = errors.New("push maintenance is on")

// sending is a SendRequest in progress.
type sending struct {
	*SendRequest
	svc       *Service
	envelopes Envelopes
	results   []PushResult
	createdAt []int64 // beside results, if there are keys
	lsn       queend.LSN
}

// commit plans and commits the items. The caller holds the lock.
func (x *sending) commit() error {
	svc := x.svc
	q := svc.State.Queue(x.Tenant, x.Queue)
	switch {
	case q == nil || q.IsInternal():
		return engine.NoSuchQueue(x.Queue)
	case svc.State.Maintenance && x.Keys != nil:
		return engine.Refuse(engine.CodeMaintenance, "push maintenance is on: messages that must be checked for duplicates across partitions are refused")
	case svc.State.Maintenance:
		return errMustSpool
	}
	p, rec := &svc.spare.plan, &svc.spare.record
	defer svc.spare.clear()
	rec.Reset(svc.NextTimestamp())
	p.begin(svc, rec, nil, x.Tenant, x.Producer)
	p.Size, p.Envelopes, x.results = len(x.Items), x.envelopes, make([]PushResult, len(x.Items))
	var rows []state.RowSet
	var err error
	if x.Keys == nil {
		p.addAll(x.Items, x.results)
		p.failTooLarge(x.Items, x.results)
	} else if rows, err = x.addKeyed(p, q); err != nil {
		return err
	}
	if err := p.CheckRoom(); err != nil {
		return err
	}
	p.Finish()
	for i := range rows {
		rec.Add(&rows[i])
	}
	rec.Totals.PushRequests++
	p.CountDelayed()
	x.lsn = svc.Commit(rec)
	svc.Capacity.MakeRoom()
	return nil
}

func (x *sending) sent() []Sent {
	all := make([]Sent, len(x.results))
	for i, r := range x.results {
		all[i] = Sent{ID: r.ID, Offset: r.Offset, Error: r.Error}
		if x.createdAt != nil {
			all[i].CreatedAt = x.createdAt[i]
		}
	}
	return all
}
