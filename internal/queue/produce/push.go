package produce

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// MaxTxnBytes bounds a transaction id (S1).
const MaxTxnBytes = 65535

// RecordBytes is the size at which a request continues in a new record. One partition's messages
// always stay together (S4).
const RecordBytes = 16 << 20

// The errors of items that a retry cannot fix.
const (
	ReasonTooLarge         = "too large: the items for one partition exceed QUEEN_ENTRY_MAX_BYTES"
	reasonNoKey            = "encryption required: no key is configured"
	reasonEncryptionFailed = "encryption failed"
)

// Push stores items, atomically per partition, and returns their results in request order once
// they are durable. producer is the subject of the caller's token, or nil. The results may overwrite buffer.
//
// An error is a failure of the log, or a *Refusal, which stored nothing unless it is a timeout.
func (svc *Service) Push(
	ctx context.Context, buffer []PushResult, tenant queend.ID, producer *string, items []PushItem,
) ([]PushResult, error) {
	size, release, err := svc.AdmitItems(ctx, items)
	if err != nil {
		return nil, err
	}
	defer release()
	if len(items) <= PartItems && size <= partBytes {
		results, spool, err := svc.storePush(ctx, buffer, tenant, producer, items, nil)
		if spool {
			return svc.spoolRequest(ctx, tenant, producer, items)
		}
		if err != errTooWide {
			return results, err
		}
	}
	receipts, err := svc.pushParts(ctx, tenant, producer, items)
	if err != nil {
		return nil, err
	}
	results := make([]PushResult, len(items))
	for i := range results {
		results[i] = receipts.At(i, nil)
	}
	return results, nil
}

// AdmitItems checks items and reserves write budget for them.
func (svc *Service) AdmitItems(ctx context.Context, items []PushItem) (size int64, release func(), err error) {
	if size, err = checkItems(items); err == nil {
		release, err = svc.engine.Admission.Admit(ctx, size)
	}
	return size, release, err
}

// checkItems validates items, fills in the default partition, and estimates their size.
func checkItems(items []PushItem) (size int64, err error) {
	for i := range items {
		it := &items[i]
		if it.Partition == "" {
			it.Partition = state.DefaultPartition
		}
		if err := engine.CheckNames(it.Queue, it.Partition, ""); err != nil {
			return 0, err
		}
		if len(it.TxnID) > MaxTxnBytes {
			return 0, engine.Refuse(engine.CodeBadRequest, "transactionId is longer than 65535 bytes")
		}
		size += int64(len(it.Payload) + len(it.TxnID) + len(it.Headers) + 64)
	}
	return size, nil
}

// errTooWide means that nothing was stored, and the items must be stored in parts.
var errTooWide = errors.New("broker: too many partitions and groups for one record")

// storePush stores items, or reports that they must be spooled. If drained is set, the items come
// from the spool: they are stored even during maintenance, all or none, and in one record, to
// which drained adds the new spool position.
func (svc *Service) storePush(
	ctx context.Context, buffer []PushResult, tenant queend.ID, producer *string, items []PushItem,
	drained func(*state.Record),
) (results []PushResult, spool bool, err error) {
	results = slices.Grow(buffer[:0], len(items))[:len(items)]
	lsn, spool, err := svc.planPush(tenant, producer, items, results, pushSource{drained: drained})
	if spool || err != nil {
		return nil, spool, err
	}
	if err := svc.engine.Await(ctx, lsn); err != nil {
		return nil, false, err
	}
	svc.countPush(results)
	return results, false, nil
}

// pushSource says where the items of a plan come from. The zero value is a whole request.
type pushSource struct {
	drained    func(*state.Record) // set for items from the spool; adds the events that remove them there
	part       bool                // part of a large request, which was checked for room as a whole
	smallest   bool                // such a part that cannot be split further
	onlyTimers bool                // all items are delayed, so none is spooled
	counted    bool                // an earlier part has counted the request in the totals
}

// planPush is storePush without the wait for lsn.
func (svc *Service) planPush(tenant queend.ID, producer *string, items []PushItem, results []PushResult, from pushSource) (lsn queend.LSN, spool bool, err error) {
	job := engine.Request
	if from.drained != nil {
		job = engine.TaskSpool
	}
	c := pushCall{
		pushSource: from, svc: svc, lookup: svc.store.NewLookup().For(job), tenant: tenant, producer: producer,
		items: items, envelopes: svc.encryptItems(job, tenant, items), results: results,
	}
	defer c.lookup.Release()
	var step pushStep
	err = svc.engine.PlanFor(job, func() bool {
		step = c.attempt()
		return step != stepRead
	}, c.lookup.Load)
	if step == stepTooWide {
		err = errTooWide
	}
	return c.lsn, step == stepSpool, cmp.Or(err, c.refused)
}

// pushCall is a push in progress. Its caller must release the lookup.
type pushCall struct {
	pushSource
	svc       *Service
	lookup    *store.IDLookup
	tenant    queend.ID
	producer  *string
	items     []PushItem
	envelopes Envelopes

	results []PushResult
	lsn     queend.LSN
	refused error
}

// pushStep is the result of one attempt.
type pushStep uint8

const (
	_           pushStep = iota
	stepDone             // the results are final, or the push is refused
	stepRead             // release the lock and load the lookup
	stepSpool            // push maintenance is on, so the items must go to the spool
	stepTooWide          // the items must be stored in parts
)

// sparePlan is the memory that every attempt reuses.
type sparePlan struct {
	plan   PushPlan
	record state.Record
}

// clear drops everything that points into a request or a record.
func (s *sparePlan) clear() {
	*s = sparePlan{plan: PushPlan{targets: s.plan.targets.reset(), producer: s.plan.producer[:0]}}
}

// attempt commits the items, or says what must happen instead. The caller holds the lock.
func (c *pushCall) attempt() pushStep {
	svc, ordinary := c.svc, c.drained == nil && !c.onlyTimers
	c.refused = svc.EnsureJobQueues(c.tenant, c.items)
	if c.refused != nil {
		return stepDone
	}
	if ordinary && svc.state.Maintenance {
		return stepSpool
	}
	p, rec := &svc.spare.plan, &svc.spare.record
	defer svc.spare.clear()
	rec.Reset(svc.engine.NextTimestamp())
	p.begin(svc, rec, c.lookup, c.tenant, c.producer)
	p.Envelopes = c.envelopes
	ready := p.addAll(c.items, c.results)
	switch {
	case !ready:
		return stepRead
	case ordinary && !c.smallest && p.tooWide():
		return stepTooWide
	}
	p.failTooLarge(c.items, c.results)
	if c.drained != nil && slices.ContainsFunc(c.results, PushResult.failed) {
		return stepDone
	}
	switch {
	case c.drained != nil: // the spool's items were acknowledged, so a full queue must not refuse them
		c.refused = p.CheckMemoryReserve()
	case c.onlyTimers: // the memory was checked for the whole request
		c.refused = p.CheckRoom()
	case !c.part:
		c.refused = cmp.Or(p.CheckRoom(), p.CheckMemory())
	}
	if c.refused != nil {
		return stepDone
	}
	if !c.counted {
		rec.Totals.PushRequests++
	}
	c.lsn = p.commit(c.drained)
	return stepDone
}
