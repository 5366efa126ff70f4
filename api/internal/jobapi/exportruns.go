package jobapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// exportedRun is a job with a journal, as an export has it. Values and payloads are texts with their JSON, so that
// they stay byte for byte, and no depth of theirs is too much for the line around them.
type exportedRun struct {
	ID        uuid       `json:"id"`
	Partition string     `json:"partition"`
	TxnID     string     `json:"transactionId"`
	Group     string     `json:"consumerGroup,omitempty"`
	Entries   []runEntry `json:"entries,omitempty"`
	Awaited   []link     `json:"awaited,omitempty"`

	Written       int64 `json:"written,omitempty"`
	Generation    int64 `json:"generation,omitempty"`
	Events        int64 `json:"events,omitempty"`
	Children      int64 `json:"children,omitempty"`
	ChildrenEnded int64 `json:"childrenEnded,omitempty"`
	Confidential  bool  `json:"confidential,omitempty"`

	DeadLetter uuid      `json:"deadLetterId,omitzero"`
	Timer      *runTimer `json:"timer,omitempty"`
	Message    place     `json:"message,omitzero"` // that Timer stands for
}

type uuid queend.ID

func (id uuid) MarshalText() ([]byte, error) { return queend.ID(id).Append(nil), nil }

func (id *uuid) UnmarshalText(text []byte) error {
	parsed, err := queend.ParseID(string(text))
	*id = uuid(parsed)
	return err
}

type runEntry struct {
	wire.JournalEntry
	Value     string `json:"value,omitempty"`
	Partition string `json:"partition,omitempty"` // of a child
}

type runTimer struct {
	Key        string            `json:"key,omitempty"`
	DeliverAt  wire.ExactInstant `json:"deliverAt"`
	WakeEvents int64             `json:"wakeEvents,omitempty"`
	WakeEnded  int64             `json:"wakeEnded,omitempty"`
	Payload    string            `json:"payload"`
	Headers    string            `json:"headers,omitempty"`
	OriginalID uuid              `json:"originalId"`
	Priority   uint8             `json:"priority,omitempty"`
	TTLSeconds uint32            `json:"ttlSeconds,omitempty"`
}

type link struct {
	Number    int64  `json:"number"`
	Depth     int64  `json:"depth"`
	Queue     string `json:"queue"`
	Partition string `json:"partition"`
	ID        uuid   `json:"id"`
}

func runOf(x *job.ExportedRun) exportedRun {
	out := exportedRun{
		ID: uuid(x.RunID), Partition: x.Partition, TxnID: string(x.ID), Group: x.Group, Written: x.Written,
		Generation: x.Generation, Events: x.Events, Children: x.Children, ChildrenEnded: x.ChildrenEnded,
		Confidential: x.Confidential, DeadLetter: uuid(x.DeadLetter),
	}
	for i := range x.Entries {
		entry := &x.Entries[i]
		out.Entries = append(out.Entries, runEntry{entryOf(entry), entry.Value, entry.Partition})
	}
	for _, l := range x.Awaited {
		out.Awaited = append(out.Awaited, link{l.Number, l.Depth, l.Queue, l.Home, uuid(l.ID)})
	}
	if t := x.Timer; t != nil {
		out.Timer = &runTimer{
			t.Key, wire.ExactInstant(t.Due), t.WakeEvents, t.WakeEnded, string(t.Payload), string(t.Headers),
			uuid(t.OriginalID), t.Priority, t.TTLSeconds,
		}
	}
	if x.Timer != nil && x.Timer.Key == "" {
		out.Message = place{Partition: x.Message.Partition, Offset: new(int64(x.Message.Offset))}
	}
	return out
}

// ImportedRun is a member of a body that has an exported run.
type ImportedRun job.ExportedRun

// Decode implements httpx.Decoder.
func (x *ImportedRun) Decode(f httpx.Field) error {
	var in exportedRun
	err := json.Unmarshal(f.Value.Raw, &in)
	if err == nil {
		err = x.take(&in)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.Key, err)
	}
	return nil
}

func (x *ImportedRun) take(in *exportedRun) error {
	*x = ImportedRun{
		Ref: job.Ref{Partition: in.Partition, ID: []byte(in.TxnID)}, RunID: queend.ID(in.ID), Group: in.Group,
		Written: in.Written, Generation: in.Generation, Events: in.Events, Children: in.Children,
		ChildrenEnded: in.ChildrenEnded, Confidential: in.Confidential, DeadLetter: queend.ID(in.DeadLetter),
		Awaited: make([]job.ChildLink, len(in.Awaited)),
	}
	switch {
	case x.RunID.IsZero() || in.TxnID == "" || len(in.TxnID) > produce.MaxTxnBytes:
		return errors.New("a run needs an id and a transactionId")
	case min(in.Written, in.Generation, in.Events, in.Children, in.ChildrenEnded) < 0:
		return errors.New("the counts of a run must not be negative")
	}
	for i := range in.Entries {
		entry, err := in.Entries[i].ofBroker()
		if err != nil {
			return fmt.Errorf("entries[%d]: %w", i, err)
		}
		x.Entries = append(x.Entries, entry)
	}
	if t := in.Timer; t != nil {
		x.Timer = &job.ExportedTimer{
			Due: int64(t.DeliverAt), WakeEvents: t.WakeEvents, WakeEnded: t.WakeEnded, Payload: []byte(t.Payload),
			OriginalID: queend.ID(t.OriginalID), Priority: t.Priority, TTLSeconds: t.TTLSeconds,
		}
		if t.Headers != "" {
			x.Timer.Headers = []byte(t.Headers)
		}
		return t.check()
	}
	return nil
}

func (t *runTimer) check() error {
	if !json.Valid([]byte(t.Payload)) || timer.TooDeep([]byte(t.Payload)) || t.Priority > state.MaxPriority {
		return errors.New("the timer of a run needs a payload and a priority that a push could have")
	}
	if t.Headers == "" {
		return nil
	}
	s, err := jsonscan.New([]byte(t.Headers))
	if err != nil {
		return err
	}
	headers, err := s.Value()
	err = cmp.Or(err, s.End())
	if err == nil {
		err = httpx.CheckHeaders(headers)
	}
	if err != nil {
		return fmt.Errorf("the headers of its timer: %w", err)
	}
	return nil
}

func (x *runEntry) ofBroker() (journal.Entry, error) {
	kind := slices.Index(journal.KindNames[:], string(x.Kind))
	entry := journal.Entry{
		Kind: journal.Kind(kind), At: int64(x.At), Until: int64(x.Until), Number: x.Number, Count: x.Count,
		Name: x.Name, Event: x.Event, Queue: x.Queue, ID: x.ID, State: string(x.State), Error: x.Error, Value: x.Value,
		Omitted: x.ValueOmitted, Partition: x.Partition,
	}
	switch {
	case kind < int(journal.Step):
		return entry, fmt.Errorf("%.64q is no kind of entry", x.Kind)
	case x.Value != "" && !json.Valid([]byte(x.Value)):
		return entry, errors.New("value is not a text with JSON")
	case x.Count < 0 || x.Count > journal.MaxChildrenAtOnce:
		return entry, errors.New("count is not that of a step")
	}
	return entry, nil
}

type runsRequest struct {
	Queue     string `json:"queue" body:"required"`
	After     string `json:"after,omitempty"`
	Partition string `json:"partition,omitempty"`
	Offset    *int64 `json:"offset,omitempty"`
}

type runPage struct {
	Runs []any   `json:"runs"`
	Next *string `json:"next"` // null at the end
}

var _ = Routes.Add("POST /internal/export/runs", httpx.ReadOnly, httpx.ByHandler,
	httpx.AnswerBody("export", exportRuns), httpx.Strict)

func exportRuns(ctx context.Context, r *httpx.Request, body *runsRequest) (_ *runPage, err error) {
	if !r.MayUse(body.Queue) {
		return nil, httpx.ErrResponded
	}
	scope, page := job.Scope{Tenant: r.Tenant, Queue: body.Queue}, &runPage{Runs: []any{}}
	var runs []job.ExportedRun
	var next string
	if body.Offset != nil {
		runs, err = r.Broker.Jobs.ExportRunAt(ctx, scope, body.Partition, queend.Offset(*body.Offset))
	} else {
		runs, next, err = r.Broker.Jobs.ExportRuns(ctx, scope, body.After)
	}
	for i := range runs {
		page.Runs = append(page.Runs, runOf(&runs[i]))
	}
	if next != "" {
		page.Next = &next
	}
	return page, err
}

type importedRun struct {
	Run ImportedRun `json:"run" body:"required" schema:"any"`
}

func (x importedRun) Check() (job.ExportedRun, error) { return job.ExportedRun(x.Run), nil }

type importedLink struct {
	Parent    place  `json:"parent" body:"required" schema:"any"`
	Number    int64  `json:"number" body:"required"`
	Depth     int64  `json:"depth" body:"required"`
	Queue     string `json:"queue" body:"required"`
	Partition string `json:"partition" body:"required"`
	ID        string `json:"id" body:"required"`
}

func (x importedLink) Check() (job.ParentLink, error) {
	id, err := queend.ParseID(x.ID)
	inRange := x.Number > 0 && x.Number < 1<<62 && x.Depth > 0 && x.Depth <= journal.MaxDepth
	if err != nil || !inRange || x.Queue == "" || strings.Contains(x.Queue, "\x00") {
		return job.ParentLink{}, errors.New("a child needs a queue, an id, a number and a depth as an export has them")
	}
	return job.ParentLink{
		Parent:    x.Parent.ofBroker().Ref,
		ChildLink: job.ChildLink{Number: x.Number, Depth: x.Depth, Queue: x.Queue, Home: x.Partition, ID: id},
	}, nil
}

type runsImport struct {
	Queue    string                                   `json:"queue" body:"required"`
	Runs     httpx.List[importedRun, job.ExportedRun] `json:"runs,omitempty" max:"1000"`
	Children httpx.List[importedLink, job.ParentLink] `json:"children,omitempty" max:"1000"`
	Revive   bool                                     `json:"revive,omitempty"`
}

var _ = Routes.Add("POST /internal/import/runs", httpx.AdminOnly, httpx.ByHandler,
	httpx.AnswerBody("import", importRuns), httpx.Strict)

func importRuns(ctx context.Context, r *httpx.Request, body *runsImport) (*outcomesImported, error) {
	isAllowed := r.MayUse(body.Queue)
	for i := range body.Children {
		isAllowed = isAllowed && r.MayUse(body.Children[i].Queue)
	}
	if !isAllowed {
		return nil, httpx.ErrResponded
	}
	stored, err := r.Broker.Jobs.ImportRuns(ctx, &job.RunImport{
		Scope: job.Scope{Tenant: r.Tenant, Queue: body.Queue}, Runs: body.Runs, Links: body.Children,
		Revive: body.Revive, Producer: r.Producer,
	})
	return &outcomesImported{stored}, err
}
