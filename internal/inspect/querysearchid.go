package inspect

import (
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// idHit is the result of looking for a transaction id in a partition.
type idHit struct {
	messageRef
	found bool
}

// byID asks each partition for the transaction id, the newest partition first. That reads the
// filters of its runs instead of its messages, so the cost hardly depends on their number.
func (s *search) byID(ctx context.Context, queues []*state.Queue, start *position) error {
	parts, err := s.partitionsFrom(ctx, queues, start)
	if err != nil {
		return err
	}
	defer s.sortPage()
	var failed error
	find := func(lookup *store.IDLookup, _ *store.MessageLoader, id queend.PartitionID) (idHit, bool, bool) {
		p := s.merge.svc.state.Partitions.Get(id)
		if p == nil {
			p = &state.Partition{ID: id} // a deleted one counts as searched
		}
		from := p.Start
		if start != nil && start.partition == p.ID {
			from = start.off
		}
		hit, ready := s.findID(lookup, p, from)
		return hit, true, ready
	}
	err = store.ReadEach(ctx, s.merge.svc.scanner, parts, find, func(hit idHit) bool {
		failed = s.followHits(ctx, hit)
		return failed == nil && !s.stopped()
	})
	return cmp.Or(err, failed)
}

// partitionsFrom returns the partitions that the budget may reach, in the order of the search.
func (s *search) partitionsFrom(
	ctx context.Context, queues []*state.Queue, start *position,
) ([]queend.PartitionID, error) {
	// Partitions come mostly in ascending order. That is the worst case of a heap, where each would
	// displace another, and the best case of sorting now and then.
	var found []queend.PartitionID
	trim := func() {
		slices.Sort(found)
		found = slices.Delete(found, 0, max(len(found)-s.Budget, 0))
	}
	err := s.merge.eachPartition(ctx, queues, func(p *state.Partition) {
		if !p.Empty() && p.LastPush >= s.merge.from && (start == nil || p.ID <= start.partition) {
			found = append(growIfFull(found), p.ID)
		}
	}, func() {
		if len(found)/2 >= s.Budget {
			trim()
		}
	})
	trim()
	slices.Reverse(found)
	return found, err
}

// findID looks for the first message with the id at or after an offset. The caller holds the lock.
func (s *search) findID(lookup *store.IDLookup, p *state.Partition, from queend.Offset) (hit idHit, ready bool) {
	hit.partition = p
	from = max(from, p.Start)
	if !p.Listed || from >= p.End {
		return hit, true
	}
	m, ready := lookup.Find(p, []byte(s.TxnID), state.BeforeAll, from, p.End-1)
	hit.off, hit.found = m.Offset, m.Found
	return hit, ready
}

// followHits examines a hit and the later ones in its partition, which has an id again if it was
// pushed again after the dedup window.
func (s *search) followHits(ctx context.Context, hit idHit) error {
	for p := hit.partition; ctx.Err() == nil; {
		s.page.Scanned++
		if !hit.found {
			s.at = position{partition: p.ID - 1}
			return nil
		}
		s.at = position{partition: p.ID, off: hit.off + 1}
		if _, err := s.examine(ctx, []messageRef{hit.messageRef}); err != nil || s.stopped() {
			return err
		}
		err := s.merge.svc.store.NewLookupUntil(ctx).Plan(func(lookup *store.IDLookup) (ready bool) {
			hit, ready = s.findID(lookup, p, s.at.off)
			return ready
		})
		if err != nil {
			return err
		}
	}
	return engine.ErrReadDeadline
}
