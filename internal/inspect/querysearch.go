package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"queend/internal/engine"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// SearchQuery selects messages by their content, or by their status for one group. A message must
// match every filter that is set. Unlike in a listing, From 0 means the oldest message, and Offset
// is not used.
type SearchQuery struct {
	MessagesQuery
	TxnID    string
	Header   string // "name" or "name:value"
	Contains string // in the payload
	Where    string // a filter in either form
	Group    string // search only its queues, and give the status that a message has for it

	Budget int    // the most messages to examine; with TxnID, the most lookups. At least 1
	After  string // Next of the previous page, or ""
}

// SearchPage is the result of one part of a search.
type SearchPage struct {
	MessagesPage
	Scanned int    // how much of the budget was used
	Next    string // "" if the search is complete
}

// maxSearchBytes ends a page after this much has been examined, because a budget in messages
// does not bound the time that large ones take.
const maxSearchBytes = 256 << 20

// SearchMessages examines messages until the page is full or the budget is used up. It also stops
// half-way to the deadline of ctx, so that a slow disk gives short pages instead of errors.
// Payloads are decrypted and compared without the lock.
func (svc *Queries) SearchMessages(ctx context.Context, q SearchQuery) (*SearchPage, error) {
	q.Limit, q.Budget = max(q.Limit, 1), max(q.Budget, 1)
	start, err := parsePosition(q.After, q.TxnID != "")
	if err != nil {
		return nil, err
	}
	filter, err := svc.engine.ParseFilter(q.Where)
	if err != nil {
		return nil, err
	}
	queues, err := svc.searchedQueues(ctx, &q)
	if err != nil {
		return nil, err
	}
	s := &search{SearchQuery: &q, filter: filter, room: svc.scanner.NewPageBudget(ctx), page: SearchPage{MessagesPage: MessagesPage{Messages: []Message{}}}}
	if deadline, ok := ctx.Deadline(); ok {
		halfway, cancel := context.WithTimeout(context.Background(), time.Until(deadline)/2)
		defer cancel()
		s.late = halfway.Done()
	}
	s.merge = pageSearch{svc: svc, query: new(q.MessagesQuery), group: q.Group, searching: true}
	svc.engine.Locked(func() {
		s.merge.from, s.merge.to = q.bounds(&svc.state.Clock, svc.engine.Now())
		s.page.Mode = modeOf(queues)
	})
	if q.From == 0 {
		s.merge.from = state.BeforeAll
	}
	s.merge.findDead(queues, func(state.Address) bool { return true })
	walk := s.byTime
	if q.TxnID != "" {
		walk = s.byID
	}
	if err := walk(ctx, queues, start); err != nil {
		return nil, err
	}
	if err := svc.correctAll(ctx, q.Tenant, q.Group, s.page.Messages); err != nil {
		return nil, err
	}
	if s.stopped() {
		s.page.Next = s.at.String()
	}
	return &s.page, svc.engine.AwaitAll(ctx)
}

// searchedQueues refuses a queue or group that does not exist, because an empty result would look
// as if the message did not.
func (svc *Queries) searchedQueues(ctx context.Context, q *SearchQuery) ([]*state.Queue, error) {
	if q.Queue != nil {
		if _, err := svc.scanner.QueueNamed(q.Tenant, *q.Queue); err != nil {
			return nil, engine.Refuse(engine.CodeNotFound, fmt.Sprintf("queue %.411q does not exist", *q.Queue))
		}
	}
	selected := store.MatchQueues(q.Queue, q.Namespace, q.Task)
	queues := svc.scanner.QueuesOf(ctx, q.Tenant, func(queue *state.Queue) bool {
		g := queue.Groups[q.Group]
		return selected(queue) && (q.Group == "" || g != nil && g.Popped)
	})
	if len(queues) == 0 && q.Group != "" {
		return nil, engine.Refuse(engine.CodeNotFound, fmt.Sprintf("consumer group %.411q reads none of the selected queues", q.Group))
	}
	return queues, nil
}

// search is one page of a search in progress.
type search struct {
	*SearchQuery
	filter *where.Filter // of Where, or nil
	merge  pageSearch    // also gives the status of messages, and holds the time range
	page   SearchPage
	room   store.PageBudget
	full   bool            // the page takes no more messages
	bytes  int             // bytes of payloads and headers examined so far
	at     position        // how far the search has come
	late   <-chan struct{} // closed half-way to the deadline; nil without a deadline
}

func (s *search) stopped() bool {
	select {
	case <-s.late:
		return s.page.Scanned > 0 // every page must make progress
	default:
		return s.full || s.page.Scanned >= s.Budget || s.bytes >= maxSearchBytes
	}
}

// byTime examines every message, the newest first.
func (s *search) byTime(ctx context.Context, queues []*state.Queue, start *position) error {
	m := &s.merge
	m.after = start
	if err := m.collectHeads(ctx, queues); err != nil {
		return err
	}
	// The steps grow, so that a search whose first messages all match reads no more than its page.
	for step := s.Limit; !s.stopped(); step *= 2 {
		step = min(step, store.ScanStep, s.Budget-s.page.Scanned)
		m.page, m.query.Limit = m.page[:0], step
		if err := m.run(ctx); err != nil || len(m.page) == 0 {
			return err
		}
		n, err := s.examine(ctx, m.page)
		if err != nil {
			return err
		}
		last := m.page[n-1]
		s.at = position{last.time, last.partition.ID, last.off}
		s.page.Scanned += n
	}
	return nil
}

// indexed is a value with the index of the message that it was read for.
type indexed[T any] struct {
	index int
	value T
}

// examine adds the messages that match to the page. It returns how many of refs it has dealt with,
// which is at least one, and all unless the search must stop.
func (s *search) examine(ctx context.Context, refs []messageRef) (n int, err error) {
	matches, n, err := s.matchContent(ctx, refs)
	if err != nil {
		return 0, err
	}
	svc := s.merge.svc
	err = store.ReadEach(ctx, svc.scanner, matches, func(lookup *store.IDLookup, messages *store.MessageLoader, i int) (indexed[Message], bool, bool) {
		m, found, ready := s.merge.detail(lookup, messages, refs[i])
		return indexed[Message]{i, m}, found && (s.Status == "" || m.Status == s.Status), ready
	}, func(got indexed[Message]) bool {
		m := &got.value
		m.WasEncrypted = svc.engine.Keys.DecryptMessage(&m.Message)
		s.page.Messages = append(s.page.Messages, *m)
		if s.full = !s.room.Fits(len(m.Payload), len(m.TxnID)+len(m.Headers)) || len(s.page.Messages) == s.Limit; s.full {
			n = got.index + 1
		}
		return !s.full
	})
	return n, err
}

// matchContent returns the indexes of the messages whose time, headers and payload match, among the
// first n of refs.
func (s *search) matchContent(ctx context.Context, refs []messageRef) (matches []int, n int, err error) {
	all := make([]int, len(refs))
	for i := range all {
		all[i] = i
	}
	svc, n := s.merge.svc, len(refs)
	var noKey error
	err = store.ReadEach(ctx, svc.scanner, all, func(_ *store.IDLookup, messages *store.MessageLoader, i int) (got indexed[segment.Message], found, ready bool) {
		if !refs[i].partition.Listed {
			return got, false, true
		}
		got.index = i
		got.value, found, ready = messages.Get(refs[i].partition, refs[i].off)
		return got, found, ready
	}, func(got indexed[segment.Message]) bool {
		m := &got.value
		s.bytes += len(m.Payload) + len(m.Headers)
		var isMatch bool
		isMatch, noKey = s.matches(refs[got.index].partition, m)
		if isMatch {
			matches = append(matches, got.index)
		}
		if s.bytes >= maxSearchBytes {
			n = got.index + 1
		}
		return s.bytes < maxSearchBytes && noKey == nil
	})
	return matches, n, cmp.Or(err, noKey)
}

// matches fails if it needs a payload that no key decrypts.
func (s *search) matches(p *state.Partition, m *segment.Message) (bool, error) {
	svc, readsPayload := s.merge.svc, s.filter != nil || s.Contains != ""
	switch {
	case m.Time < s.merge.from, m.Time >= s.merge.to, s.Header != "" && !hasHeader(m.Headers, s.Header):
		return false, nil
	case readsPayload && svc.engine.Undecryptable(true, m):
		return false, svc.engine.MessageKeyRefusal(p.Queue.Name, p.Name, m.Offset)
	case s.filter != nil && !svc.engine.Matches(s.filter, p.Queue.Name, p.Name, m):
		return false, nil
	case s.Contains == "":
		return true, nil
	}
	svc.engine.Keys.DecryptMessage(m)
	return payloadContains(m.Payload, s.Contains), nil
}

// sortPage puts the newest message first.
func (s *search) sortPage() {
	slices.SortStableFunc(s.page.Messages, func(x, y Message) int {
		return cmp.Or(cmp.Compare(y.Time, x.Time), cmp.Compare(y.Offset, x.Offset))
	})
}
