package deadletter

import (
	"context"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// DeleteDeadLetter removes one dead letter and reports whether it existed. It may run within a commit batch.
func (svc *Service) DeleteDeadLetter(ctx context.Context, tenant, id queend.ID) (bool, error) {
	var lsn queend.LSN
	found := false
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		if dl := svc.state.DeadLetters[id]; dl != nil && dl.Queue.Tenant == tenant {
			found = true
			rec.Add(&state.DeadLetterGone{ID: id})
		}
		lsn = svc.engine.Commit(rec)
	})
	return found, svc.engine.Await(ctx, lsn)
}

// DeleteAddress removes one message's dead letters in all groups, and returns their number (S6).
func (svc *Service) DeleteAddress(ctx context.Context, tenant, partitionUUID queend.ID, txn []byte) (int, error) {
	var lsn queend.LSN
	n := 0
	err := svc.store.PlanWithLookup(func(lookup *store.IDLookup) (ready bool) {
		var all []*state.DeadLetter
		if p := svc.state.PartitionByUUID(partitionUUID); p != nil && p.Queue.Tenant == tenant {
			all, ready = lookup.DeadLetters(p, txn)
			if !ready {
				return false
			}
		}
		rec := svc.engine.Begin()
		for _, dl := range all {
			rec.Add(&state.DeadLetterGone{ID: dl.ID})
		}
		n, lsn = len(all), svc.engine.Commit(rec)
		return true
	})
	if err != nil {
		return 0, err
	}
	return n, svc.engine.Await(ctx, lsn)
}

// DeleteDeadLetters removes all matches of a query, ignoring Limit and Offset, and returns their
// number (A4).
func (svc *Service) DeleteDeadLetters(ctx context.Context, query DeadLetterQuery) (int, error) {
	selection, err := svc.selectDeadLetters(ctx, &query)
	if err != nil {
		return 0, err
	}
	return svc.DeleteSelection(selection), svc.engine.AwaitAll(ctx)
}

// DeleteSelection removes a selection, one batch per record, and returns the number removed.
func (svc *Service) DeleteSelection(selection Selection) (n int) {
	for some := range selection.Batches() {
		svc.engine.Locked(func() {
			rec := svc.engine.Begin()
			for _, dl := range some {
				if svc.state.DeadLetters[dl.ID] == dl {
					n++
					rec.Add(&state.DeadLetterGone{ID: dl.ID})
				}
			}
			svc.engine.Commit(rec)
		})
	}
	return n
}
