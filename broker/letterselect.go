package broker

import (
	"context"
	"iter"
	"math"
	"slices"
	"strings"

	"queend"
)

// deadLetterSelection is the dead letters that a query chooses: those of a list that failed
// in [from, to).
type deadLetterSelection struct {
	svc      *deadLetterService
	list     *deadLetterList
	from, to int64
}

// selectDeadLetters resolves a query. Dead letters that are filed later are not part of it.
func (svc *deadLetterService) selectDeadLetters(ctx context.Context, query *DeadLetterQuery) (deadLetterSelection, error) {
	s := deadLetterSelection{svc: svc, list: &svc.state.deadLetterIndex.deadLetterList, from: query.From, to: query.To}
	filter := deadLetterFilter{tenant: query.Tenant, partition: query.Partition, group: query.Group, errorContains: query.ErrorContains}
	var search *deadLetterSearch
	svc.locked(func() {
		if s.to == 0 || s.to > svc.state.lastTimestamp {
			s.to = svc.state.lastTimestamp + 1
		}
		if query.Queue != nil {
			q := svc.state.queue(query.Tenant, *query.Queue)
			if q == nil {
				s.list = &deadLetterList{}
				return
			}
			s.list, filter.queue = &q.deadLetters, q.id
		}
		if filter.queue == 0 || filter != (deadLetterFilter{tenant: query.Tenant, queue: filter.queue}) {
			search = svc.state.deadLetterIndex.search(filter)
		}
	})
	if search == nil {
		return s, nil
	}
	source := s.list
	s.list = &search.matches
	return s, svc.extendSearch(ctx, search, source, s.to)
}

// extendSearch examines the dead letters of source that a search has not seen, up to a
// time. Several requests may extend one search at once; they then repeat some work.
func (svc *deadLetterService) extendSearch(ctx context.Context, s *deadLetterSearch, source *deadLetterList, until int64) error {
	for ctx.Err() == nil {
		var some []*deadLetter
		var last *deadLetter
		svc.locked(func() {
			if some = source.after(s.examined, bulkStep); len(some) > 0 && some[0].failedAt < until {
				last = some[len(some)-1]
				some = slices.DeleteFunc(some, func(l *deadLetter) bool { return !svc.matches(&s.filter, l) })
			}
		})
		if last == nil {
			return nil
		}
		some, err := svc.keepByError(some, s.filter.errorContains)
		if err != nil {
			return err
		}
		svc.locked(func() {
			for _, l := range some {
				if svc.state.deadLetters[l.id] == l {
					s.matches.add(l)
				}
			}
			if s.examined == nil || filedBefore(s.examined, last) {
				s.examined = last
			}
		})
	}
	return errDeadline
}

// matches applies the part of a filter that memory can answer.
func (svc *deadLetterService) matches(f *deadLetterFilter, l *deadLetter) bool {
	if l.queue.tenant != f.tenant || f.group != "" && l.group != f.group {
		return false
	}
	if f.partition == "" {
		return true
	}
	p := svc.state.partitions.get(l.partition)
	return p != nil && p.name == f.partition
}

// keepByError keeps the dead letters whose error contains the text.
func (svc *deadLetterService) keepByError(some []*deadLetter, text string) ([]*deadLetter, error) {
	if text == "" {
		return some, nil
	}
	matching := map[queend.ID]bool{}
	err := readEach(svc.scanner, some, svc.storedDeadLetter, func(l DeadLetter) bool {
		if strings.Contains(svc.keys.decryptText(l.Error), text) {
			matching[l.ID] = true
		}
		return true
	})
	return slices.DeleteFunc(some, func(l *deadLetter) bool { return !matching[l.id] }), err
}

// page returns a page of the selection, the newest first, and the size of the selection.
func (s *deadLetterSelection) page(limit, offset int) (some []*deadLetter, total int) {
	s.svc.locked(func() {
		first, end := s.list.countBefore(s.from), s.list.countBefore(s.to)
		total = max(end-first, 0)
		for i := end - 1 - max(offset, 0); i >= first && len(some) < limit; i-- {
			some = append(some, s.list.at(i))
		}
	})
	return some, total
}

// batches yields the selection, the oldest first, without the lock. A dead letter that is
// yielded may have been removed by then.
func (s *deadLetterSelection) batches() iter.Seq[[]*deadLetter] {
	return func(yield func([]*deadLetter) bool) {
		last := &deadLetter{failedAt: s.from, storedAt: math.MinInt64}
		for {
			var some []*deadLetter
			s.svc.locked(func() { some = s.list.after(last, bulkStep) })
			some = slices.DeleteFunc(some, func(l *deadLetter) bool { return l.failedAt >= s.to })
			if len(some) == 0 {
				return
			}
			if last = some[len(some)-1]; !yield(some) {
				return
			}
		}
	}
}

// deadLettersOf selects the dead letters that a queue has now.
func (svc *deadLetterService) deadLettersOf(q *queue) deadLetterSelection {
	s := deadLetterSelection{svc: svc, list: &q.deadLetters, from: beforeAll}
	svc.locked(func() { s.to = svc.state.lastTimestamp + 1 })
	return s
}
