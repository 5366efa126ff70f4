package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// StepOption changes how [Step] treats its function.
type StepOption int

// Catch records an error of the function too. The step then returns it as a [*StepError], now and at each replay.
// A [RetryAfter] is not recorded, nor is an error after the end of the step's context, as at a shutdown.
const Catch StepOption = 1

// StepError is the recorded error of a step with [Catch]. It matches [ErrDeadLetter], so a handler that returns it
// fails its job for good: each retry would get the same error.
type StepError struct {
	Step string
	Text string // up to 8 KiB of the original error's text
}

func (e *StepError) Error() string { return fmt.Sprintf("step %q: %s", e.Step, e.Text) }

// Is reports whether target is [ErrDeadLetter].
func (e *StepError) Is(target error) bool { return target == ErrDeadLetter }

// Step calls run and records its value in the journal of the job of a [Handler]. Each later delivery of the job gets
// that value without calling run. ctx is the handler's context, or derives from it. A delivery may use a name only
// once, for a step of any kind.
//
// The value has up to 256 KiB of JSON, and Step returns it as it is decoded from that, also the first time. If run
// returns an error, Step records nothing and returns it. The effect of run can happen twice if a worker dies before
// the value is recorded, so give key to the other system: it is the same at each attempt of this step of this job.
func Step[T any](
	ctx context.Context, name string, run func(ctx context.Context, key string) (T, error), options ...StepOption,
) (value T, err error) {
	b, err := branchOf(ctx)
	if err != nil {
		return value, err
	}
	entry, key, err := b.startStep(ctx, name)
	if err == nil && entry == nil {
		defer b.running.Done()
		inside := b.fork()
		result, failure := run(inside.attachTo(ctx), key)
		entry, err = inside.endStep(ctx, name, result, usable(failure), slices.Contains(options, Catch))
	}
	switch {
	case err != nil:
		return value, err
	case entry.Error != "":
		return value, &StepError{Step: name, Text: entry.Error}
	}
	return decodeRecorded[T](name, entry.Value)
}

// startStep returns the entry of a step that is finished. Otherwise it counts the step as running, and returns its key.
func (b *branch) startStep(ctx context.Context, name string) (finished *JournalEntry, key string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	finished, err = b.begin(ctx, EntryStep, name)
	if err == nil && finished == nil {
		b.running.Add(1)
		key = b.key(name)
	}
	return finished, key, err
}

// endStep records what the function of a step has returned. b is the branch in which that has run.
func (b *branch) endStep(
	ctx context.Context, name string, result any, failure error, catches bool,
) (*JournalEntry, error) {
	value, invalid := encodeResult(result) // outside the lock, because it runs the user's code
	b.mu.Lock()
	defer b.mu.Unlock()
	request := entryRequest{Kind: EntryStep, Name: name}
	switch {
	case b.endsSuspended(failure): // the function has waited, so its result is not final
		return nil, b.parent.suspend(*b.wake)
	case errors.Is(failure, ErrSuspended): // the function has waited with the context of the handler
		return nil, failure
	case failure != nil && ctx.Err() != nil: // it was interrupted, which says nothing about the step
		return nil, failure
	case failure != nil && !catches, asksForRetry(failure):
		b.failures = append(b.failures, failure)
		return nil, failure
	case failure != nil:
		request.Error = cmp.Or(shorten(fmt.Sprint(failure), maxErrorBytes), "failed")
	case invalid != nil:
		return nil, b.failForGood(fmt.Errorf("the value of step %q: %w", name, invalid))
	default:
		request.Value = json.RawMessage(value)
	}
	if err := b.write(request); err != nil {
		return nil, err
	}
	if b.hand.run.options.ReplaySteps {
		return nil, b.parent.suspend(wake{Until: longAgo})
	}
	return &JournalEntry{Value: request.Value, Error: request.Error}, nil
}

func asksForRetry(err error) bool {
	delayed, ok := errors.AsType[delayError](err)
	return ok && delayed.status == AckRetry
}

// decodeRecorded ignores fields that T lacks, because an older version of the handler may have recorded them.
func decodeRecorded[T any](step string, data json.RawMessage) (value T, err error) {
	if len(data) == 0 {
		return value, nil
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return *new(T), fmt.Errorf("decoding the value of step %q: %w", step, err)
	}
	return value, nil
}

// Sleep is a [Step] that ends d after the job has first reached it. Until then it returns [ErrSuspended].
func Sleep(ctx context.Context, name string, d time.Duration) error {
	b, err := branchOf(ctx)
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	request := entryRequest{Kind: EntrySleep, Name: name, DelayMs: new(wholeMilliseconds(d))}
	return b.await(ctx, request, func(sleep *JournalEntry) *wake {
		if sleep.Until <= b.journal.now {
			return nil
		}
		return &wake{Until: sleep.Until}
	})
}

// wholeMilliseconds rounds d up. A negative d has passed already.
func wholeMilliseconds(d time.Duration) int64 {
	if d <= 0 {
		return 0
	}
	return int64((d-1)/time.Millisecond) + 1
}

// EventOptions holds the settings of [Event].
type EventOptions struct {
	Timeout time.Duration // from when the job first reaches the wait; 0 means never, and a negative one has passed

	// Step is the name of the wait in the journal, by default that of the event. To await an event several times, give
	// each wait another one.
	Step string
}

// Event is a [Step] that takes the oldest unused event with a name, which [Client.SendEvent] may also have sent before
// the job got here. It returns the event's value, or false after the timeout. Until then it returns [ErrSuspended].
func Event[T any](ctx context.Context, name string, o EventOptions) (value T, arrived bool, err error) {
	b, err := branchOf(ctx)
	if err != nil {
		return value, false, err
	}
	request := entryRequest{Kind: EntryWait, Name: cmp.Or(o.Step, name), Event: name}
	if o.Timeout != 0 {
		request.DelayMs = new(wholeMilliseconds(o.Timeout))
	}
	event, err := b.receive(ctx, request)
	if event == nil {
		return value, false, err
	}
	value, err = decodeRecorded[T](request.Name, event.Value)
	return value, err == nil, err
}

// receive returns the event that a wait takes, or nil after its timeout.
func (b *branch) receive(ctx context.Context, request entryRequest) (*JournalEntry, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := checkStepName(request.Event); err != nil {
		return nil, b.failForGood(err)
	}
	j := &b.journal
	var number int64
	var isRecorded bool
	err := b.await(ctx, request, func(wait *JournalEntry) *wake {
		number, isRecorded = j.received[wait.Name]
		if isRecorded {
			return nil
		}
		number = j.oldestUnused(request.Event, wait.Until)
		isLate := wait.Until != 0 && wait.Until <= j.now
		if number != 0 || isLate {
			return nil
		}
		return &wake{Until: wait.Until, Events: new(j.eventCount)}
	})
	if err == nil && !isRecorded {
		j.take(request.Name, number)
		err = b.write(entryRequest{Kind: EntryReceived, Name: request.Name, Number: number})
	}
	if err != nil {
		return nil, err
	}
	return j.events[number], nil
}

// ChildFailed is the error of [Children] if a child has ended without completing. It matches [ErrDeadLetter], so a
// handler that returns it fails its job for good.
type ChildFailed struct {
	Step     string
	Outcomes []ChildOutcome // of all children, in the order of their items
}

// ChildOutcome says how a child has ended.
type ChildOutcome struct {
	Queue, ID string
	State     JobState
	Result    json.RawMessage
	Error     string
	Omitted   bool // the result or the error was erased, or the parent's journal had no room for it
}

func (o ChildOutcome) failed() bool { return o.State != JobCompleted }

func (e *ChildFailed) Error() string {
	failed := slices.DeleteFunc(slices.Clone(e.Outcomes), func(o ChildOutcome) bool { return !o.failed() })
	text := fmt.Sprintf("step %q: %d of %d children have not completed", e.Step, len(failed), len(e.Outcomes))
	if len(failed) == 0 {
		return text
	}
	first := failed[0]
	text += fmt.Sprintf("; job %q of queue %q is %s", first.ID, first.Queue, first.State)
	if first.Error != "" {
		text += ": " + first.Error
	}
	return text
}

// Is reports whether target is [ErrDeadLetter].
func (e *ChildFailed) Is(target error) bool { return target == ErrDeadLetter }

// ErrResultOmitted is an error of [Children]: all have completed, but the result of one was erased, or the journal had
// no room for it. It also matches [ErrDeadLetter].
var ErrResultOmitted = fmt.Errorf("%w: the result of a child was omitted: it is erased or the journal is full",
	ErrDeadLetter)

// Children is a [Step] that pushes up to 10,000 jobs once, and returns their results in the order of items. Until all
// have ended it returns [ErrSuspended], and if one has not completed, a [*ChildFailed]. A child without a result
// gives the zero T. The broker chooses the ids, so an item must have no TransactionID.
func Children[T any](ctx context.Context, name string, items []Item) ([]T, error) {
	b, err := branchOf(ctx)
	if err != nil {
		return nil, err
	}
	outcomes, err := b.awaitChildren(ctx, name, items)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(outcomes, ChildOutcome.failed) {
		return nil, &ChildFailed{Step: name, Outcomes: outcomes}
	}
	results := make([]T, len(outcomes))
	for i, child := range outcomes {
		results[i], err = decodeRecorded[T](name, child.Result)
		if child.Omitted {
			err = ErrResultOmitted
		}
		if err != nil {
			return nil, fmt.Errorf("child %q of queue %q: %w", child.ID, child.Queue, err)
		}
	}
	return results, nil
}

func (b *branch) awaitChildren(ctx context.Context, name string, items []Item) (outcomes []ChildOutcome, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	j := &b.journal
	err = b.await(ctx, entryRequest{Kind: EntryChildren, Name: name, Items: items}, func(pushed *JournalEntry) *wake {
		outcomes = j.endedAmong(pushed)
		if missing := pushed.Count - int64(len(outcomes)); missing > 0 {
			return &wake{ChildrenEnded: j.childrenEnded + missing}
		}
		return nil
	})
	return outcomes, err
}

// Has reports whether the journal of the job of a [Handler] has a step with this name, which may be a wait that is not
// over. A new version of a handler can thus tell the jobs that have passed a step of the old one.
func Has(ctx context.Context, name string) (bool, error) {
	b, err := branchOf(ctx)
	if err != nil {
		return false, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.prepare(ctx); err != nil {
		return false, err
	}
	return b.journal.steps[name] != nil, nil
}

// Restart begins the job of a [Handler] anew, with another payload and a journal that has only its unused events. A job
// that loops for ever thus stays within the limits of a journal. The handler must return the error of Restart, which
// is [ErrSuspended] unless something has failed.
func Restart(ctx context.Context, payload any) error {
	b, err := branchOf(ctx)
	if err != nil {
		return err
	}
	text, invalid := encode(payload)
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.refusal(); err != nil {
		return err
	}
	if invalid != nil {
		return b.failForGood(fmt.Errorf("the payload of the restart is not JSON: %w", invalid))
	}
	return b.suspend(wake{restart: bytes.Clone(text)})
}
