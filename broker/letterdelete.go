package broker

import (
	"context"

	"queend"
)

// DeleteDeadLetter removes one dead letter and reports whether it was there.
func (svc *deadLetterService) DeleteDeadLetter(ctx context.Context, tenant, id queend.ID) (bool, error) {
	var lsn queend.LSN
	found := false
	svc.locked(func() {
		rec := svc.begin()
		if l := svc.state.deadLetters[id]; l != nil && l.queue.tenant == tenant {
			found = true
			rec.add(&deadLetterGone{id: id})
		}
		lsn = svc.commit(rec)
	})
	return found, svc.await(ctx, lsn)
}

// DeleteAddress removes the dead letters of an address, those of all groups,
// and returns how many there were (docs/rules.md, S6).
func (svc *deadLetterService) DeleteAddress(ctx context.Context, tenant, partitionUUID queend.ID, txn []byte) (int, error) {
	var lsn queend.LSN
	n := 0
	err := svc.store.planWithLookup(func(lookup *idLookup) (ready bool) {
		var all []*deadLetter
		if p := svc.state.partitionByUUID(partitionUUID); p != nil && p.queue.tenant == tenant {
			if all, ready = svc.deadLettersAt(lookup, p, txn); !ready {
				return false
			}
		}
		rec := svc.begin()
		for _, l := range all {
			rec.add(&deadLetterGone{id: l.id})
		}
		n, lsn = len(all), svc.commit(rec)
		return true
	})
	if err != nil {
		return 0, err
	}
	return n, svc.await(ctx, lsn)
}

// DeleteDeadLetters removes the dead letters a query chooses, whatever its
// Limit and Offset, and returns how many those were (A4).
func (svc *deadLetterService) DeleteDeadLetters(ctx context.Context, query DeadLetterQuery) (int, error) {
	selection, err := svc.selectDeadLetters(ctx, &query)
	if err != nil {
		return 0, err
	}
	return svc.deleteSelection(selection), svc.awaitAll(ctx)
}

// deleteSelection removes a selection, a batch in each record, and returns its size.
func (svc *deadLetterService) deleteSelection(selection deadLetterSelection) (n int) {
	for some := range selection.batches() {
		svc.locked(func() {
			rec := svc.begin()
			for _, l := range some {
				if svc.state.deadLetters[l.id] == l {
					n++
					rec.add(&deadLetterGone{id: l.id})
				}
			}
			svc.commit(rec)
		})
	}
	return n
}
