package broker

import (
	"context"

	"queend"
)

// DeleteDeadLetter removes one dead letter and reports whether it was there.
func (b *Broker) DeleteDeadLetter(ctx context.Context, tenant, id queend.ID) (bool, error) {
	var lsn queend.LSN
	found := false
	b.locked(func() {
		rec := b.begin()
		if l := b.state.deadLetters[id]; l != nil && l.queue.tenant == tenant {
			found = true
			rec.add(&deadLetterGone{id: id})
		}
		lsn = b.commit(rec)
	})
	return found, b.await(ctx, lsn)
}

// DeleteAddress removes the dead letters of an address, those of all groups,
// and returns how many there were (docs/rules.md, S6).
func (b *Broker) DeleteAddress(ctx context.Context, tenant, partitionUUID queend.ID, txn []byte) (int, error) {
	var lsn queend.LSN
	n := 0
	err := b.planWithLookup(func(lookup *idLookup) (ready bool) {
		var all []*deadLetter
		if p := b.state.partitionByUUID(partitionUUID); p != nil && p.queue.tenant == tenant {
			if all, ready = b.deadLettersAt(lookup, p, txn); !ready {
				return false
			}
		}
		rec := b.begin()
		for _, l := range all {
			rec.add(&deadLetterGone{id: l.id})
		}
		n, lsn = len(all), b.commit(rec)
		return true
	})
	if err != nil {
		return 0, err
	}
	return n, b.await(ctx, lsn)
}

// DeleteDeadLetters removes the dead letters a query chooses, whatever its
// Limit and Offset, and returns how many those were (A4).
func (b *Broker) DeleteDeadLetters(ctx context.Context, query DeadLetterQuery) (int, error) {
	selection, err := b.selectDeadLetters(ctx, &query)
	if err != nil {
		return 0, err
	}
	return b.deleteSelection(selection), b.awaitAll(ctx)
}

// deleteSelection removes a selection, a batch in each record, and returns its size.
func (b *Broker) deleteSelection(selection deadLetterSelection) (n int) {
	for some := range selection.batches() {
		b.locked(func() {
			rec := b.begin()
			for _, l := range some {
				if b.state.deadLetters[l.id] == l {
					n++
					rec.add(&deadLetterGone{id: l.id})
				}
			}
			b.commit(rec)
		})
	}
	return n
}
