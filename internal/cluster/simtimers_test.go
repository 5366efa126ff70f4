package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"queend"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/kv"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/segment"
)

// simTimed receives the messages of timers. It does not deduplicate, which would hide a second firing.
var simTimed = simPartition{"timed", "p0"}

// simTimer is a timer as its client knows it. Its id is its key and its transaction id.
type simTimer struct {
	id        string
	recurs    bool // every minute
	outcome   simOutcome
	notBefore int64 // the steady time at which its delay ends; 0 if it recurs or is a rider
	// cancel is simDone if a cancel has found it pending, simUnknown if one may have, or else simRefused.
	cancel simOutcome
	// with is the message of the transaction that has scheduled it, or nil. That has also written a row
	// and a position under its id.
	with *simMessage
}

func (s *sim) newTimer(recurs bool) (*simTimer, []timer.Op) {
	t := &simTimer{id: fmt.Sprint("timer-", len(s.timers)), recurs: recurs, cancel: simRefused}
	s.timers = append(s.timers, t)
	op := timer.Op{
		Queue: simTimed.queue, Partition: simTimed.name, Key: t.id, TxnID: []byte(t.id), Payload: simPayload(t.id),
		Delay: s.between(0, 3*time.Second).Microseconds(),
	}
	if recurs {
		op.Cron, op.Delay = "* * * * *", 0
	}
	return t, []timer.Op{op}
}

func (s *sim) createTimedQueue() {
	s.check(s.configure(simTimed.queue, state.Setting{Name: "dedupWindowSeconds"}) == simDone, "%v cannot be created", simTimed)
}

// schedule sends a timer once. A repeat might come after its firing, and would then rightly fire too.
func (s *sim) schedule(recurs bool) *simTimer {
	t, ops := s.newTimer(recurs)
	t.outcome = s.request("schedule", func(ctx context.Context, b *simBroker) error {
		sent := b.replica.Clock().Now()
		_, err := b.replica.Timers.Apply(ctx, state.DefaultTenant, nil, ops)
		if err == nil && !recurs {
			t.notBefore = sent + ops[0].Delay
		}
		return err
	})
	return t
}

// scheduleBesideWaste schedules a timer for the next minute, beside the large body of a cancelled one.
func (s *sim) scheduleBesideWaste() {
	t, ops := s.newTimer(false)
	noise := make([]byte, 16<<10)
	for i := range noise {
		noise[i] = byte(s.random.Uint32())
	}
	ops[0].Delay = state.Minute
	ops = append(ops, timer.Op{Queue: "wasted", Key: "k", TxnID: []byte("k"), Payload: noise, Delay: ops[0].Delay})
	s.mustRequest("schedule", func(ctx context.Context, b *simBroker) error {
		if _, err := b.replica.Timers.Apply(ctx, state.DefaultTenant, nil, ops); err != nil {
			return err
		}
		_, err := b.replica.Timers.Cancel(ctx, state.DefaultTenant, "wasted", "k", nil)
		return err
	})
	t.outcome = simDone
}

// useTimer is a client that schedules a timer, and sometimes races its firing with a cancel.
func (s *sim) useTimer() {
	t := s.schedule(s.chance(0.2))
	if t.outcome != simDone || t.recurs || s.chance(0.7) {
		return
	}
	s.sleep(s.between(0, 3*time.Second))
	var result timer.Result
	t.cancel = s.request("cancel", func(ctx context.Context, b *simBroker) (err error) {
		result, err = b.replica.Timers.Cancel(ctx, state.DefaultTenant, simTimed.queue, t.id, nil)
		return err
	})
	if t.cancel == simDone && result.Status == timer.Absent {
		t.cancel = simRefused
	}
}

// useRiders is a client that sends a transaction with a push, a row, a timer and a position.
func (s *sim) useRiders() {
	t, timers := s.newTimer(false)
	t.with = s.newMessage(simResults[0])
	riders := broker.Riders{
		KV:        []kv.Op{{Kind: kv.Put, Namespace: "app", Key: t.id, Value: "1"}},
		Timers:    timers,
		Positions: []consume.Position{{Queue: simTimed.queue, Partition: simTimed.name, Group: t.id, Metadata: t.id}},
	}
	t.outcome = s.request("riders", func(ctx context.Context, b *simBroker) error {
		out, _, err := b.replica.TransactionWith(ctx, state.DefaultTenant, nil, []consume.TxnOp{{Push: new(t.with.item())}}, nil, riders)
		s.check(err != nil || out.Success, "a transaction was rolled back: %s", out.Error)
		return err
	})
	t.with.sent, t.with.promised = t.outcome != simRefused, t.outcome == simDone
}

// mustRequest sends a request to a cluster without faults.
func (s *sim) mustRequest(what string, call simRequest) {
	s.check(s.request(what, call) == simDone, "%s has failed", what)
}

// awaitTimers returns the keys of the pending timers, once all of them recur.
func (s *sim) awaitTimers() (pending map[string]bool) {
	for waiting := true; waiting && s.failure == ""; s.sleep(500 * time.Millisecond) {
		s.mustRequest("list timers", func(ctx context.Context, b *simBroker) error {
			page, err := b.replica.Timers.Search(ctx,
				timer.Query{Tenant: state.DefaultTenant, Queue: simTimed.queue, Limit: timer.MaxPageTimers})
			pending, waiting = map[string]bool{}, false
			for _, t := range page.Timers {
				pending[t.Key], waiting = true, waiting || t.Cron == ""
			}
			return err
		})
	}
	return pending
}

// firings returns the messages of each timer with their steady times. It checks that no transaction id
// is there twice, and that no slot has fired early (T6, T21).
func (s *sim) firings() map[string][]segment.Message {
	var messages []segment.Message
	var steady []inspect.Message
	s.mustRequest("fetch", func(ctx context.Context, b *simBroker) error {
		entry := inspect.FetchEntry{Queue: simTimed.queue, Partition: simTimed.name, MaxBytes: 8 << 20}
		got, err := b.replica.Query.Fetch(ctx, inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{entry}})
		if err != nil {
			return err
		}
		messages = got[0].Records
		page, err := b.replica.Query.Messages(ctx, inspect.MessagesQuery{Tenant: state.DefaultTenant, Queue: &simTimed.queue, From: 1, Limit: 1000})
		if err == nil {
			steady = page.Messages
		}
		return err
	})
	s.check(slices.IsSortedFunc(messages, func(a, b segment.Message) int { return cmp.Compare(a.Time, b.Time) }), "A18: createdAt falls")
	fired, seen := map[string][]segment.Message{}, map[string]bool{}
	for _, m := range messages {
		id, slot, recurs := strings.Cut(string(m.TxnID), "@")
		s.check(!recurs || time.UnixMicro(m.Time).UTC().Format(time.RFC3339) >= slot, "T3: %s has fired early", m.TxnID)
		if i := slices.IndexFunc(steady, func(listed inspect.Message) bool { return listed.Offset == m.Offset }); i >= 0 {
			m.Time = steady[i].Time
		} else {
			m.Time = math.MaxInt64 // it has fired between the two requests
		}
		s.check(!seen[string(m.TxnID)], "T6: %s has fired twice", m.TxnID)
		s.check(string(m.Payload) == string(simPayload(id)), "%s has the payload %q", m.TxnID, m.Payload)
		fired[id], seen[string(m.TxnID)] = append(fired[id], m), true
	}
	return fired
}

// auditTimers checks that every timer has fired exactly once, unless it was cancelled, and that every
// transaction with riders is whole or absent. It follows auditMessages.
func (s *sim) auditTimers() {
	if len(s.timers) == 0 {
		return
	}
	pending, fired := s.awaitTimers(), s.firings()
	for _, t := range s.timers {
		messages := fired[t.id]
		exists := pending[t.id] || len(messages) > 0 && !t.recurs
		s.check(exists || t.outcome != simDone || t.cancel != simRefused, "T6: %s was acknowledged, but is lost", t.id)
		s.check(!exists || t.outcome != simRefused && t.cancel != simDone, "%s was refused or cancelled, but exists", t.id)
		for _, m := range messages {
			s.check(m.Time >= t.notBefore, "T3: %s has fired early", m.TxnID)
			s.reach(map[bool]string{false: "timers fired", true: "slots fired"}[t.recurs])
		}
		if t.cancel == simDone {
			s.reach("timers cancelled")
		}
		if t.with != nil {
			s.auditRiders(t, exists)
		}
	}
}

func (s *sim) auditRiders(t *simTimer, fired bool) {
	var row kv.Outcome
	s.mustRequest("get", func(ctx context.Context, b *simBroker) (err error) {
		row, err = b.replica.KV.Run(ctx, state.DefaultTenant, []kv.Op{{Kind: kv.Get, Namespace: "app", Key: t.id}})
		return err
	})
	position := []inspect.StoredPosition{{Queue: simTimed.queue, Partition: simTimed.name}}
	s.mustRequest("read a position", func(ctx context.Context, b *simBroker) error {
		return b.replica.Query.ReadPositions(ctx, state.DefaultTenant, t.id, position)
	})
	if s.failure != "" {
		return
	}
	pushed, written, placed := t.with.offset != queend.NoOffset, row.Results[0].OK, position[0].Metadata == t.id
	s.check(pushed == written && pushed == fired && pushed == placed,
		"X3: the transaction with %s is there in part: push %t, row %t, timer %t, position %t", t.id, pushed, written, fired, placed)
	if pushed {
		s.reach("transactions with riders")
	}
}
