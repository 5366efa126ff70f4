package deadletter

import (
	"context"
	"iter"
	"math"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// Selection is the dead letters of a list that failed in [From, to).
type Selection struct {
	svc      *Service
	list     *state.DeadLetterList
	From, to int64
}

// selectDeadLetters resolves a query. Dead letters that are filed later are not part of it.
func (svc *Service) selectDeadLetters(ctx context.Context, query *DeadLetterQuery) (Selection, error) {
	s := Selection{svc: svc, list: &svc.state.DeadLetterIndex.DeadLetterList}
	s.From, s.to = svc.state.Clock.Steady(query.From), svc.state.Clock.Steady(query.To)
	filter := state.DeadLetterFilter{
		Tenant: query.Tenant, Partition: query.Partition, Group: query.Group, ErrorContains: query.ErrorContains,
		Signature: query.Signature, ID: query.ID,
	}
	scope := engine.ScopeOf(ctx)
	mayBePool := query.Partition != "" && state.IsPoolName(query.Partition)
	var search *state.DeadLetterSearch
	svc.engine.Locked(func() {
		if s.to == 0 || s.to > svc.state.LastTimestamp {
			s.to = svc.state.LastTimestamp + 1
		}
		if query.Queue != nil {
			q := svc.state.Queue(query.Tenant, *query.Queue)
			if q == nil {
				s.list = &state.DeadLetterList{}
				return
			}
			s.list, filter.Queue = &q.DeadLetters, q.ID
			filter.Pool = mayBePool && q.Options.NamesPool(query.Partition)
		}
		varies := scope.Limited() || mayBePool
		if query.Queue == nil && varies {
			// It is not cached, because the filter includes neither the scope nor the options of each queue.
			search = &state.DeadLetterSearch{Filter: filter}
		} else if filter.Queue == 0 || filter != (state.DeadLetterFilter{Tenant: query.Tenant, Queue: filter.Queue}) {
			search = svc.state.DeadLetterIndex.Search(filter)
		}
	})
	if search == nil {
		return s, nil
	}
	source := s.list
	s.list = &search.Matches
	return s, svc.extendSearch(ctx, search, source, s.to)
}

// extendSearch examines the dead letters of source that a search has not seen, up to a time.
// Concurrent requests may extend the same search, and then repeat some work.
func (svc *Service) extendSearch(ctx context.Context, s *state.DeadLetterSearch, source *state.DeadLetterList, until int64) error {
	scope := engine.ScopeOf(ctx)
	for ctx.Err() == nil {
		var some []*state.DeadLetter
		var last *state.DeadLetter
		svc.engine.Locked(func() {
			if some = source.After(s.Examined, store.BulkScanStep); len(some) > 0 && some[0].FailedAt < until {
				last = some[len(some)-1]
				some = slices.DeleteFunc(some, func(dl *state.DeadLetter) bool { return !svc.matches(&s.Filter, dl) })
			}
		})
		if last == nil {
			return nil
		}
		if s.Filter.Queue == 0 {
			some = slices.DeleteFunc(some, func(dl *state.DeadLetter) bool { return !scope.Allows(dl.Queue.Name) })
		}
		some, err := svc.keepBySignature(ctx, some, s.Filter.Signature)
		if err == nil {
			some, err = svc.keepByError(ctx, some, s.Filter.ErrorContains)
		}
		if err != nil {
			return err
		}
		svc.engine.Locked(func() {
			for _, dl := range some {
				if svc.state.DeadLetters[dl.ID] == dl {
					s.Matches.Add(dl)
				}
			}
			if s.Examined == nil || state.FiledBefore(s.Examined, last) {
				s.Examined = last
			}
		})
	}
	return engine.ErrReadDeadline
}

// matches applies the parts of a filter that need no disk read.
func (svc *Service) matches(f *state.DeadLetterFilter, dl *state.DeadLetter) bool {
	if dl.Queue.Tenant != f.Tenant || f.Group != "" && dl.Group != f.Group {
		return false
	}
	if !f.ID.IsZero() && dl.ID != f.ID {
		return false
	}
	if f.Partition == "" {
		return true
	}
	p := svc.state.Partitions.Get(dl.Partition)
	if p == nil {
		return false
	}
	byPool := f.Pool
	if f.Queue == 0 {
		byPool = dl.Queue.Options.NamesPool(f.Partition)
	}
	if byPool {
		return p.BelongsTo(f.Partition)
	}
	return p.Name == f.Partition
}

// keepByError keeps the dead letters whose error or last error contains the text.
func (svc *Service) keepByError(ctx context.Context, some []*state.DeadLetter, text string) ([]*state.DeadLetter, error) {
	if text == "" {
		return some, nil
	}
	matching := map[queend.ID]bool{}
	err := store.ReadEach(ctx, svc.scanner, some, svc.storedDeadLetter, func(d DeadLetter) bool {
		if strings.Contains(svc.engine.Keys.DecryptText(d.Error), text) || strings.Contains(svc.engine.Keys.DecryptText(d.LastError), text) {
			matching[d.ID] = true
		}
		return true
	})
	return slices.DeleteFunc(some, func(dl *state.DeadLetter) bool { return !matching[dl.ID] }), err
}

// page returns a page of the selection, the newest first, and the size of the selection.
func (s *Selection) page(limit, offset int) (some []*state.DeadLetter, total int) {
	s.svc.engine.Locked(func() {
		first, end := s.list.CountBefore(s.From), s.list.CountBefore(s.to)
		total = max(end-first, 0)
		for i := end - 1 - max(offset, 0); i >= first && len(some) < limit; i-- {
			some = append(some, s.list.At(i))
		}
	})
	return some, total
}

// Batches yields the selection, the oldest first, outside the lock. A yielded dead letter may
// already have been removed.
func (s *Selection) Batches() iter.Seq[[]*state.DeadLetter] {
	return func(yield func([]*state.DeadLetter) bool) {
		last := &state.DeadLetter{FailedAt: s.From, StoredAt: math.MinInt64}
		for {
			var some []*state.DeadLetter
			s.svc.engine.Locked(func() { some = s.list.After(last, store.BulkScanStep) })
			some = slices.DeleteFunc(some, func(dl *state.DeadLetter) bool { return dl.FailedAt >= s.to })
			if len(some) == 0 {
				return
			}
			last = some[len(some)-1]
			if !yield(some) {
				return
			}
		}
	}
}

// OfQueue selects the dead letters that a queue has now.
func (svc *Service) OfQueue(q *state.Queue) Selection {
	s := Selection{svc: svc, list: &q.DeadLetters, From: state.BeforeAll}
	svc.engine.Locked(func() { s.to = svc.state.LastTimestamp + 1 })
	return s
}
