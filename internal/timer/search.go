package timer

import (
	"context"
	"iter"
	"strconv"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Query selects a page of the timers of a queue.
type Query struct {
	Tenant           queend.ID
	Queue            string
	Prefix, Contains string // of the key
	ByDue            bool   // in the order of firing, instead of the byte order of the keys
	After            string // Page.NextAfter of the previous page
	Limit            int    // clamped to between 1 and MaxPageTimers
}

// Page is a part of the timers of a queue.
type Page struct {
	Timers    []Info
	Truncated bool   // more follow the last one
	NextAfter string // if so, where they begin
}

// Limits of a page.
const (
	MaxPageTimers = 1000
	maxPageBytes  = 8 << 20 // of transaction ids, headers and producers
)

// Search returns a page of timers (T14, T32). It examines a frozen copy, without the lock. A timer whose
// body cannot be read is listed with that error.
func (svc *Service) Search(ctx context.Context, q Query) (page Page, err error) {
	timers, cursors, more, err := svc.choose(ctx, q)
	if err != nil {
		return Page{}, err
	}
	page.Truncated = more
	size := 0
	for t := range svc.withBodies(engine.Request, timers) {
		if ctx.Err() != nil {
			return Page{}, engine.ErrReadDeadline
		}
		if size >= maxPageBytes {
			page.Truncated = true
			break
		}
		page.Timers, size = append(page.Timers, svc.info(t)), size+t.body.Size()-len(t.body.Payload)
	}
	if page.Truncated {
		page.NextAfter = cursors[len(page.Timers)-1]
	}
	return page, svc.engine.AwaitAll(ctx)
}

// Select is Search without the bodies. next is "" at the end.
func (svc *Service) Select(ctx context.Context, q Query) (timers []state.Timer, next string, err error) {
	timers, cursors, more, err := svc.choose(ctx, q)
	if more {
		next = cursors[len(cursors)-1]
	}
	return timers, next, err
}

// choose returns the timers of a page, with the cursor behind each.
func (svc *Service) choose(
	ctx context.Context, q Query,
) (timers []state.Timer, cursors []string, more bool, err error) {
	candidates, err := svc.candidates(q)
	if err != nil {
		return nil, nil, false, err
	}
	for firesAt, t := range candidates {
		if ctx.Err() != nil {
			return nil, nil, false, engine.ErrReadDeadline
		}
		if !strings.HasPrefix(t.Name, q.Prefix) || !strings.Contains(t.Name, q.Contains) {
			continue
		}
		if len(timers) == min(max(q.Limit, 1), MaxPageTimers) {
			return timers, cursors, true, nil
		}
		timers, cursors = append(timers, t), append(cursors, q.cursor(firesAt, t.Name))
	}
	return timers, cursors, false, nil
}

// cursor returns the value of After that continues behind a timer.
func (q *Query) cursor(firesAt int64, key string) string {
	if !q.ByDue {
		return key
	}
	return strconv.FormatInt(firesAt, 10) + ":" + key
}

// candidates yields the timers from q.After on, in the order of q. Their times of firing are set only with
// q.ByDue.
func (svc *Service) candidates(q Query) (timers iter.Seq2[int64, state.Timer], err error) {
	prefix, possible := keyOf(q.Tenant, q.Queue, q.Prefix)
	switch {
	case !possible:
		return func(func(int64, state.Timer) bool) {}, nil
	case !q.ByDue:
		return func(yield func(int64, state.Timer) bool) {
			svc.frozen().WithPrefix(prefix, q.After)(func(t state.Timer) bool { return yield(0, t) })
		}, nil
	case q.After == "":
		svc.engine.Locked(func() { timers = svc.state.TimersByFiring(state.QueueKey{Tenant: q.Tenant, Name: q.Queue}) })
		return timers, nil
	}
	number, name, cut := strings.Cut(q.After, ":")
	firesAt, err := strconv.ParseInt(number, 10, 64)
	last, possible := keyOf(q.Tenant, q.Queue, name)
	if !cut || err != nil || !possible {
		return nil, engine.Refuse(engine.CodeBadRequest, "after is not the nextAfter of a page with sort=due")
	}
	svc.engine.Locked(func() { timers = svc.state.TimersAfter(last, firesAt) })
	return timers, nil
}

// frozen returns the timers as they are now. The caller must not hold the lock.
func (svc *Service) frozen() (timers state.View[state.Timer]) {
	svc.engine.Locked(func() { timers = svc.state.Timers.Frozen() })
	return timers
}
