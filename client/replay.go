package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"queend/api/wire"
)

// maxStepNameBytes is the broker's limit for the name of a step or an event (WF9).
const maxStepNameBytes = 256

// replay is one delivery of a job that uses steps. The first step creates it, so other jobs do not pay for it.
type replay struct {
	hand    *inHand
	running sync.WaitGroup // the steps whose functions have started, until they are recorded

	// mu guards the fields below and all branches. It is also held during requests, because the entries of a job must
	// arrive one at a time (WF3), but never while the function of a step runs.
	mu       sync.Mutex
	root     branch
	journal  journalIndex
	isLoaded bool
	written  int64           // the sequence number of the last entry
	used     map[string]bool // the names of this delivery
	failures []error         // which the functions of steps have returned
	returned bool            // the handler has ended

	// broken ends the delivery whatever the handler returns: an entry was refused or may be missing, or the handler
	// has broken a rule.
	broken error
}

// replayOf returns the replay of a handler, and creates it if there is none.
func replayOf(hand *inHand) *replay {
	if p := hand.replay.Load(); p != nil {
		return p
	}
	p := &replay{hand: hand, journal: newJournalIndex(), used: map[string]bool{}, isLoaded: !hand.message.HasJournal}
	p.root.replay = p
	hand.replay.CompareAndSwap(nil, p)
	return hand.replay.Load()
}

// key returns the idempotency key of a step (WF4).
func (p *replay) key(name string) string {
	id := cmp.Or(p.hand.message.OriginalID, p.hand.message.ID)
	if p.journal.generation > 0 {
		id += "." + strconv.FormatInt(p.journal.generation, 10)
	}
	return id + ":" + name
}

// checkStepName refuses a name that the broker would refuse, but only after the step had taken effect.
func checkStepName(name string) error {
	hasControl := strings.ContainsFunc(name, func(r rune) bool { return r < ' ' })
	if name == "" || len(name) > maxStepNameBytes || !utf8.ValidString(name) || hasControl {
		return fmt.Errorf("the name %.300q must have 1 to %d bytes of UTF-8, and no control character",
			name, maxStepNameBytes)
	}
	return nil
}

// failForGood makes the job a dead letter, unless the delivery has broken already. It returns the delivery's error.
func (p *replay) failForGood(reason error) error {
	if p.broken == nil {
		p.broken = fmt.Errorf("%w: %w", ErrDeadLetter, reason)
	}
	return p.broken
}

// entryRequest is the body that adds an entry to a journal.
type entryRequest struct {
	LeaseID  string          `json:"leaseId"`
	Sequence int64           `json:"sequence"`
	Kind     wire.EntryKind  `json:"kind"`
	Name     string          `json:"name"`
	Value    json.RawMessage `json:"value,omitempty"`
	Error    string          `json:"error,omitempty"`
	Event    string          `json:"event,omitempty"`
	DelayMs  *int64          `json:"delayMs,omitempty"`
	Number   int64           `json:"number,omitempty"`
	Items    []Item          `json:"items,omitempty"`
}

// write adds an entry to the journal.
func (p *replay) write(request entryRequest) error {
	if p.broken != nil {
		return p.broken
	}
	hand := p.hand
	request.LeaseID, request.Sequence = hand.message.LeaseID, p.written+1
	var body json.RawMessage
	var err error
	request.Items, err = hand.run.client.prepareItems(request.Items)
	if err == nil {
		body, err = encode(request)
	}
	if err != nil {
		return p.failForGood(fmt.Errorf("step %q: %w", request.Name, err))
	}
	var out wire.ProgressStored
	err = hand.insist(func(ctx context.Context) (err error) {
		out, err = callJob[wire.ProgressStored](ctx, hand.run.client, hand.ref(), true, "steps", body)
		return err
	})
	if err != nil {
		p.broken = fmt.Errorf("recording step %q: %w", request.Name, err)
		return p.broken
	}
	p.written++
	if request.Kind != EntryReceived {
		p.journal.steps[request.Name] = &JournalEntry{Kind: request.Kind} // until a read brings the broker's entry
	}
	if out.Cancelled {
		hand.cancel()
		return ErrJobCancelled
	}
	return nil
}

// read adds the entries that are new since the last read.
func (p *replay) read() error {
	hand := p.hand
	parameters := map[string]string{"leaseId": hand.message.LeaseID, "from": numberText(int(p.journal.length))}
	news, err := joinPages(func(earlier string) (page Journal, err error) {
		parameters["earlier"] = earlier
		var moved error
		err = hand.insist(func(ctx context.Context) (err error) {
			page, err = getBelowJob[Journal](ctx, hand.run.client, hand.ref(), "journal", parameters)
			if earlier != "" && isConflict(err) { // only the 409 of a first page proves that the lease is lost
				moved, err = err, nil
			}
			return err
		})
		return page, cmp.Or(err, moved)
	})
	if err != nil {
		p.broken = fmt.Errorf("reading the journal: %w", err)
		return p.broken
	}
	p.journal.add(&news)
	p.written, p.isLoaded = news.Written, true
	return nil
}

// insist repeats a request that needs the lease of the job, until the broker accepts or refuses it or the lease ends.
// The request outlasts the handler's context by a moment, so that a shutdown does not waste a finished step.
func (hand *inHand) insist(request func(context.Context) error) error {
	r := hand.run
	ctx, cancel := context.WithCancel(r.leased)
	defer cancel()
	defer context.AfterFunc(hand.working, func() {
		r.client.sleep(ctx, hand.graceOfRequests())
		cancel()
	})()
	for failures := 1; ; failures++ {
		attempt, endAttempt := context.WithTimeout(ctx, requestTimeout)
		err := request(attempt)
		endAttempt()
		refusal, isResponse := errors.AsType[*Error](err)
		isOwn := isResponse && !refusal.Foreign
		switch {
		case err == nil:
			return nil
		case isConflict(err):
			hand.letGo.Store(true)
			hand.stop(ErrLeaseLost)
			return ErrLeaseLost
		case errors.Is(err, ErrBadRequest), errors.Is(err, ErrTooLarge):
			return fmt.Errorf("%w: %w", ErrDeadLetter, err)
		case isOwn && refusal.Status < http.StatusInternalServerError && !transient(err):
			return err // such as a token without the role, which would otherwise keep the job running for ever
		case !r.client.sleep(ctx, backoff(failures)):
			return fmt.Errorf("%w; last attempt: %w", context.Cause(hand.working), err)
		}
	}
}

// graceOfRequests is shorter after a timeout, when the handler would otherwise count as one that hangs.
func (hand *inHand) graceOfRequests() time.Duration {
	if errors.Is(context.Cause(hand.working), ErrJobTimedOut) {
		return hangGrace / 2
	}
	return settleGrace
}

// journalIndex has the entries of a journal that a worker has read, so that no step needs to search them.
type journalIndex struct {
	steps    map[string]*JournalEntry // by name: steps, sleeps, waits and pushes of children
	received map[string]int64         // by the name of a wait: the number of its event, or 0 after its timeout
	children map[int64]*JournalEntry  // by number: those that have ended

	events   map[int64]*JournalEntry    // by number
	unused   map[string][]*JournalEntry // by name, the oldest first; may also have some that are taken
	isTaken  map[int64]bool             // by number
	eventIDs map[string]bool

	// These are from the last read.
	now                                           wire.Instant
	length, generation, eventCount, childrenEnded int64
}

func newJournalIndex() journalIndex {
	return journalIndex{
		steps: map[string]*JournalEntry{}, received: map[string]int64{}, children: map[int64]*JournalEntry{},
		events: map[int64]*JournalEntry{}, unused: map[string][]*JournalEntry{}, isTaken: map[int64]bool{},
		eventIDs: map[string]bool{},
	}
}

func (j *journalIndex) add(news *Journal) {
	j.now, j.length, j.generation = news.Now, news.Length, news.Generation
	j.eventCount, j.childrenEnded = news.Events, news.ChildrenEnded
	for i := range news.Entries {
		switch entry := &news.Entries[i]; entry.Kind {
		case EntryStep, EntrySleep, EntryWait, EntryChildren:
			j.steps[entry.Name] = entry
		case EntryReceived:
			j.take(entry.Name, entry.Number)
		case EntryChild:
			j.children[entry.Number] = entry
		case EntryEvent:
			j.events[entry.Number] = entry
			if entry.ID == "" || !j.eventIDs[entry.ID] {
				j.eventIDs[entry.ID], j.unused[entry.Name] = true, append(j.unused[entry.Name], entry)
			}
		}
	}
}

// take gives a wait the event with a number, or its timeout if that is 0.
func (j *journalIndex) take(wait string, number int64) {
	j.received[wait], j.isTaken[number] = number, true
}

// oldestUnused returns the number of the event that a wait with a deadline, or with 0, would take, or else 0 (WF4).
func (j *journalIndex) oldestUnused(name string, until wire.Instant) int64 {
	events := j.unused[name]
	for len(events) > 0 && j.isTaken[events[0].Number] {
		events = events[1:]
	}
	j.unused[name] = events
	if len(events) == 0 {
		return 0
	}
	if until != 0 && events[0].At > until {
		return 0
	}
	return events[0].Number
}

// endedAmong returns the outcomes of those children of an entry that have ended, in their order.
func (j *journalIndex) endedAmong(pushed *JournalEntry) (outcomes []ChildOutcome) {
	for i := range pushed.Count {
		if child := j.children[pushed.Number+i]; child != nil {
			outcomes = append(outcomes, ChildOutcome{
				Queue: child.Queue, ID: child.ID, State: child.State,
				Result: child.Value, Error: child.Error, Omitted: child.ValueOmitted,
			})
		}
	}
	return outcomes
}
