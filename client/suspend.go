package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"queend/api/wire"
)

// ErrSuspended is the error of a [Sleep], an [Event] or [Children] that is not over, and of [Restart]. The handler
// should return it, also wrapped. The job then gives up its place, which is no failure, and its handler starts from
// the top when it wakes. If the handler goes on instead, each further step returns ErrSuspended without running, and
// the job is suspended all the same.
var ErrSuspended = errors.New("the job is suspended")

var errNotInHandler = errors.New("only a running handler of Work or Consume has steps, with its own context")

// branch is a part of a handler whose steps follow each other: the handler itself, a function of [Concurrently], or
// the function of a step. A wait that is not over holds back the later steps of its branch, and of none beside it.
type branch struct {
	*replay
	parent *branch
	wake   *wake // is set once the branch is suspended
}

// branchKey names the replay, because the context of a handler may derive from that of another one.
type branchKey struct{ *replay }

func branchOf(ctx context.Context) (*branch, error) {
	hand, ok := ctx.Value(inHandKey{}).(*inHand)
	if !ok {
		return nil, errNotInHandler
	}
	return replayOf(hand).branchIn(ctx), nil
}

func (p *replay) branchIn(ctx context.Context) *branch {
	if b, ok := ctx.Value(branchKey{p}).(*branch); ok {
		return b
	}
	return &p.root
}

func (b *branch) fork() *branch { return &branch{replay: b.replay, parent: b} }

func (b *branch) attachTo(ctx context.Context) context.Context {
	return context.WithValue(ctx, branchKey{b.replay}, b)
}

// refusal says why the branch must not go on, if there is a reason.
func (b *branch) refusal() error {
	if b.broken != nil {
		return b.broken
	}
	for outer := b; outer != nil; outer = outer.parent {
		if outer.wake != nil {
			return ErrSuspended
		}
	}
	if b.returned {
		return errNotInHandler
	}
	return nil
}

// prepare checks that the branch may take a step, and reads the journal if that is the first.
func (b *branch) prepare(ctx context.Context) error {
	if err := cmp.Or(b.refusal(), context.Cause(ctx), context.Cause(b.hand.leaseContext())); err != nil {
		return err
	}
	switch {
	case b.hand.stepping.Load():
		return errors.New("a handler cannot take a step after it has completed its message")
	case b.isLoaded:
		return nil
	}
	return b.read()
}

// begin reserves the name of a step, and returns its entry if the journal has one.
func (b *branch) begin(ctx context.Context, kind wire.EntryKind, name string) (*JournalEntry, error) {
	if err := b.prepare(ctx); err != nil {
		return nil, err
	}
	entry, err := b.journal.steps[name], checkStepName(name)
	if b.used[name] {
		err = fmt.Errorf("the handler has used the name %q for two steps", name)
		if kind == EntryWait {
			err = fmt.Errorf("%w; to await an event again, give each wait its own EventOptions.Step", err)
		}
	} else if entry != nil && entry.Kind != kind {
		err = fmt.Errorf("step %q is of the kind %q, but the journal has it as %q", name, kind, entry.Kind)
	}
	if err != nil {
		return nil, b.failForGood(err)
	}
	b.used[name] = true
	return entry, nil
}

// await records a wait unless the journal has it, and suspends the branch unless it is over. pending gets the entry
// of the wait, and returns nil if it is over.
func (b *branch) await(ctx context.Context, request entryRequest, pending func(*JournalEntry) *wake) error {
	entry, err := b.begin(ctx, request.Kind, request.Name)
	switch {
	case err != nil:
	case entry == nil && request.Kind == EntryChildren && len(request.Items) == 0:
		return nil
	case entry == nil:
		err = b.write(request)
	case pending(entry) == nil:
		return nil
	}
	if err == nil {
		err = b.read()
	}
	if err != nil {
		return err
	}
	if w := pending(b.journal.steps[request.Name]); w != nil {
		return b.suspend(*w)
	}
	return nil
}

// suspend holds back the branch until w, or until what it already waits for. It returns [ErrSuspended].
func (b *branch) suspend(w wake) error {
	if b.wake != nil {
		w = w.or(*b.wake)
	}
	b.wake = &w
	return ErrSuspended
}

// endsSuspended reports whether a branch whose function has returned err waits. Any error may be the result of an
// ignored [ErrSuspended], so only that of a step fails the branch instead.
func (b *branch) endsSuspended(err error) bool {
	isCause := func(failure error) bool { return errors.Is(err, failure) }
	return b.wake != nil && !slices.ContainsFunc(b.failures, isCause)
}

// Concurrently calls functions that have steps, each in a goroutine, and waits until all have returned. One that is
// suspended does not hold back the steps of the others, as it would in a goroutine that shared the handler's context.
// Each function must therefore use the context that it is given.
//
// Concurrently returns the errors of those that have failed. If there are none and one is suspended, it returns
// [ErrSuspended], and the job wakes as soon as any of them can go on.
func Concurrently(ctx context.Context, functions ...func(ctx context.Context) error) error {
	b, err := branchOf(ctx)
	if err == nil {
		err = b.refusalIn(ctx)
	}
	if err != nil {
		return err
	}
	branches, errs := make([]*branch, len(functions)), make([]error, len(functions))
	var all sync.WaitGroup
	for i, function := range functions {
		branches[i], errs[i] = b.fork(), errGoexit
		all.Go(func() {
			defer func() {
				if value := recover(); value != nil {
					errs[i] = newPanicError(value)
				}
			}()
			errs[i] = usable(function(branches[i].attachTo(ctx)))
		})
	}
	all.Wait()
	return b.join(branches, errs)
}

// join ends the branches of [Concurrently], whose functions have returned errs.
func (b *branch) join(branches []*branch, errs []error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var wakes []wake
	for i, inner := range branches {
		if crash, ok := errs[i].(*panicError); ok {
			panic(crash)
		}
		if inner.endsSuspended(errs[i]) {
			wakes, errs[i] = append(wakes, *inner.wake), nil
		}
	}
	err := errors.Join(errs...)
	if err == nil {
		for _, w := range wakes {
			err = b.suspend(w)
		}
	}
	return err
}

// refusalIn is the refusal of the branch of ctx, for a caller that does not hold the lock.
func (p *replay) refusalIn(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.branchIn(ctx).refusal()
}

// finish returns the outcome of a delivery whose handler has returned err. That is a [*wake] if the job waits.
func (p *replay) finish(err error) error {
	p.mu.Lock()
	p.returned = true
	waits := p.root.endsSuspended(err) && !p.hand.completed.Load()
	p.mu.Unlock()
	if waits {
		p.running.Wait() // the steps of other goroutines would lose their lease, and run again
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.broken != nil:
		return p.broken
	case waits:
		return p.root.wake
	}
	return err
}

// wake says when a suspended job is delivered again (WF5). As an error, it is the outcome of a handler that waits.
type wake struct {
	Until         wire.Instant `json:"until,omitempty"`
	Events        *int64       `json:"events,omitempty"`
	ChildrenEnded int64        `json:"childrenEnded,omitempty"`

	restart json.RawMessage // the new payload, if the job restarts instead
}

// longAgo wakes a job at once, whatever the broker's clock says.
const longAgo = wire.Instant(time.Second / time.Microsecond)

func (*wake) Error() string { return ErrSuspended.Error() }

// or returns the wake for whichever of the two comes first.
func (w wake) or(other wake) wake {
	w.Until, w.ChildrenEnded = leastSet(w.Until, other.Until), leastSet(w.ChildrenEnded, other.ChildrenEnded)
	if other.Events != nil {
		w.Events = new(min(*other.Events, *cmp.Or(w.Events, other.Events)))
	}
	if w.restart == nil {
		w.restart = other.restart
	}
	return w
}

// leastSet returns the smaller of two numbers, for which 0 means none.
func leastSet[T ~int64](a, b T) T { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// suspend suspends or restarts the job, in place of its ack.
func (hand *inHand) suspend(w *wake) error {
	m := &hand.message
	action := "suspend"
	var body any = struct {
		LeaseID string `json:"leaseId"`
		*wake
	}{m.LeaseID, w}
	if w.restart != nil {
		action, body = "restart", map[string]any{"leaseId": m.LeaseID, "payload": w.restart}
	}
	hand.run.lease.setEnding(true, *m)
	err := hand.insist(func(ctx context.Context) error {
		_, err := callJob[wire.Suspended](ctx, hand.run.client, hand.ref(), true, action, body)
		return err
	})
	if err == nil || hand.letGo.Load() { // the repeat of a request that has succeeded finds no lease
		hand.letGo.Store(true)
		return nil
	}
	return fmt.Errorf("the job could not %s: %w", action, err)
}
