package jobapi

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/job"
	"queend/internal/job/journal"
)

// heldSelector names a job that a worker holds.
type heldSelector struct {
	jobSelector
	LeaseID string `json:"leaseId" body:"required"`
}

func (s heldSelector) held(r *httpx.Request) (job.Report, error) {
	scope, ref, err := s.target(r)
	return job.Report{Scope: scope, Ref: ref, Lease: s.LeaseID}, err
}

type stepRequest struct {
	heldSelector
	Sequence int64           `json:"sequence" body:"required"`
	Kind     string          `json:"kind" body:"required" enum:"step sleep wait received children"`
	Name     string          `json:"name" body:"required"`
	Value    json.RawMessage `json:"value,omitempty" body:"null"`
	Error    *looseText      `json:"error,omitempty" schema:"string"`
	DelayMS  *int64          `json:"delayMs,omitempty"`
	Event    string          `json:"event,omitempty"`
	Number   int64           `json:"number,omitempty"`
	Items    data.Items      `json:"items,omitempty" max:"10000" schema:"any"`
}

// looseText is any string. It mends what is not Unicode, because the text of an error must not fail its step.
type looseText string

func (t *looseText) Decode(f httpx.Field) error {
	if json.Unmarshal(f.Value.Raw, t) != nil {
		return fmt.Errorf("%s must be a string", f.Key)
	}
	return nil
}

// check refuses the members that do not belong to the kind of an entry, and requires those that it needs (WF2).
func (s *stepRequest) check(kind journal.Kind) error {
	for _, member := range [...]struct {
		name                  string
		sent, belongs, needed bool
	}{
		{"value", s.Value != nil, kind == journal.Step && s.Error == nil, false},
		{"error", s.Error != nil, kind == journal.Step, false},
		{"delayMs", s.DelayMS != nil, kind == journal.Sleep || kind == journal.Wait, kind == journal.Sleep},
		{"event", s.Event != "", kind == journal.Wait, kind == journal.Wait},
		{"number", s.Number != 0, kind == journal.Received, false},
		{"items", s.Items != nil, kind == journal.Children, kind == journal.Children},
	} {
		if member.sent && !member.belongs {
			return fmt.Errorf("%s does not belong to this entry of the kind %s", member.name, s.Kind)
		}
		if member.needed && !member.sent {
			return fmt.Errorf("%s is required for the kind %s", member.name, s.Kind)
		}
	}
	switch {
	case s.Number < 0:
		return fmt.Errorf("number must be that of an event, not %d", s.Number)
	case s.Error != nil && *s.Error == "":
		return fmt.Errorf("the error of the step %.256q is empty", s.Name)
	}
	return nil
}

func (s *stepRequest) step() (*job.Step, error) {
	kind := slices.Index(journal.KindNames[:journal.Children+1], s.Kind)
	if kind < int(journal.Step) {
		return nil, fmt.Errorf("kind must be one of %q", journal.KindNames[journal.Step:journal.Children+1])
	}
	step := &job.Step{Sequence: s.Sequence, DelayMS: s.DelayMS, Children: s.Items, Entry: journal.Entry{
		Kind: journal.Kind(kind), Name: s.Name, Value: string(s.Value), Event: s.Event, Number: s.Number,
	}}
	if s.Error != nil {
		step.Error = string(*s.Error)
	}
	return step, s.check(step.Kind)
}

var _ = Routes.Add("POST /api/v1/jobs/:queue/:txn/steps", httpx.ReadWrite, httpx.ByHandler,
	httpx.AnswerBody("step", recordStep), httpx.Awaits|httpx.Batches|httpx.Strict, selectorParams)

// recordStep follows rule WF3.
func recordStep(ctx context.Context, r *httpx.Request, body *stepRequest) (*wire.ProgressStored, error) {
	held, err := body.held(r)
	if err != nil {
		return nil, err
	}
	step, err := body.step()
	if err != nil {
		return nil, r.InvalidBody(err)
	}
	for i := range step.Children {
		if !r.MayUse(step.Children[i].Queue) {
			return nil, httpx.ErrResponded
		}
	}
	step.Producer = r.Producer
	cancelled, err := r.Broker.Jobs.Record(ctx, held, step)
	return &wire.ProgressStored{Success: true, Cancelled: cancelled}, err
}

type suspendRequest struct {
	heldSelector
	Until         *wire.Instant `json:"until,omitempty"`
	Events        *int64        `json:"events,omitempty"`
	ChildrenEnded *int64        `json:"childrenEnded,omitempty"`
}

var _ = Routes.Add("POST /api/v1/jobs/:queue/:txn/suspend", httpx.ReadWrite, httpx.ByPath,
	httpx.AnswerBody("suspend", suspendJob), httpx.Awaits|httpx.Batches|httpx.Strict, selectorParams)

// suspendJob follows rule WF5.
func suspendJob(ctx context.Context, r *httpx.Request, body *suspendRequest) (*wire.Suspended, error) {
	held, err := body.held(r)
	if err != nil {
		return nil, err
	}
	s := job.Suspension{Events: body.Events, ChildrenEnded: body.ChildrenEnded}
	if body.Until != nil {
		s.Until = max(int64(*body.Until), 1)
	}
	state, err := r.Broker.Jobs.Suspend(ctx, held, s)
	return &wire.Suspended{State: wire.JobState(state)}, err
}

type restartRequest struct {
	heldSelector
	Payload json.RawMessage `json:"payload" body:"required null"`
}

var _ = Routes.Add("POST /api/v1/jobs/:queue/:txn/restart", httpx.ReadWrite, httpx.ByPath,
	httpx.AnswerBody("restart", restartJob), httpx.Awaits|httpx.Strict, selectorParams)

// restartJob follows rule WF8.
func restartJob(ctx context.Context, r *httpx.Request, body *restartRequest) (*wire.Suspended, error) {
	held, err := body.held(r)
	if err != nil {
		return nil, err
	}
	state, err := r.Broker.Jobs.Restart(ctx, held, body.Payload)
	return &wire.Suspended{State: wire.JobState(state)}, err
}

type eventRequest struct {
	jobSelector
	Name  string          `json:"name" body:"required"`
	Value json.RawMessage `json:"value,omitempty" body:"null"`
	ID    string          `json:"id,omitempty"`
}

var _ = Routes.Add("POST /api/v1/jobs/:queue/:txn/events", httpx.WriteOnly, httpx.ByPath,
	httpx.AnswerBody("event", sendEvent), httpx.Awaits|httpx.Batches|httpx.Strict, selectorParams)

// sendEvent follows rule WF6.
func sendEvent(ctx context.Context, r *httpx.Request, body *eventRequest) (*wire.EventStored, error) {
	scope, ref, err := body.target(r)
	if err != nil {
		return nil, err
	}
	number, err := r.Broker.Jobs.Send(ctx, scope, ref, job.Event{Name: body.Name, ID: body.ID, Value: body.Value})
	return &wire.EventStored{Number: number}, err
}
