package jobapi

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/job"
	"queend/internal/state"
)

// outcome is something that is recorded about one job or about ranges of them, as an export has it.
type outcome struct {
	Kind  string `json:"outcome" body:"required"`
	Group string `json:"consumerGroup,omitempty"`
	place
	Ranges   offsetRanges      `json:"ranges,omitempty" schema:"any"`
	Time     wire.ExactInstant `json:"time,omitempty"`
	Started  wire.ExactInstant `json:"startedAt,omitempty"`
	Attempts int64             `json:"attempts,omitempty"`
	Failures int64             `json:"retryCount,omitempty"`
	Worker   httpx.Text        `json:"worker,omitempty"`
	Error    httpx.Text        `json:"error,omitempty"`
	Value    json.RawMessage   `json:"value,omitempty"`
	First    place             `json:"first,omitzero" schema:"any"`
	To       place             `json:"to,omitzero" schema:"any"`
	TimerKey httpx.Text        `json:"timerKey,omitempty"`
}

// offsetRanges has the first and the last offset of each range.
type offsetRanges [][]queend.Offset

func (all *offsetRanges) Decode(f httpx.Field) error {
	isList := len(f.Value.Raw) <= 64*job.MaxRanges && json.Unmarshal(f.Value.Raw, (*[][]queend.Offset)(all)) == nil
	if !isList || slices.ContainsFunc(*all, func(pair []queend.Offset) bool { return len(pair) != 2 }) {
		return fmt.Errorf("ranges must be up to %d pairs of offsets", job.MaxRanges)
	}
	return nil
}

type place struct {
	Partition string     `json:"partition,omitempty"`
	TxnID     httpx.Text `json:"transactionId,omitempty"`
	Offset    *int64     `json:"offset,omitempty"`
	Serial    int64      `json:"serial,omitempty"`
}

func (p *place) Decode(f httpx.Field) error { return f.Inner.Decode(f.Value.Raw, p, false) }

func placeOf(p *job.Place) place {
	out := place{Partition: p.Partition, TxnID: httpx.Text(p.ID), Serial: p.Serial}
	if p.ID != nil && p.Offset != queend.NoOffset {
		out.Offset = new(int64(p.Offset))
	}
	return out
}

func (p place) ofBroker() job.Place {
	out := job.Place{Ref: job.Ref{Partition: p.Partition}, Offset: queend.NoOffset, Serial: p.Serial}
	if p != (place{}) {
		out.ID = []byte(p.TxnID)
	}
	if p.Offset != nil {
		out.Offset = queend.Offset(*p.Offset)
	}
	return out
}

func (o outcome) Check() (job.Record, error) {
	var ranges []state.OffsetRange
	for _, pair := range o.Ranges {
		ranges = append(ranges, state.OffsetRange{From: pair[0], End: pair[1] + 1})
	}
	return job.Record{
		Ranges: ranges, Started: int64(o.Started),
		Kind: o.Kind, Group: o.Group, Place: o.ofBroker(), Time: int64(o.Time), Attempts: o.Attempts,
		Failures: o.Failures, Worker: string(o.Worker), Error: string(o.Error), Value: o.Value,
		First: o.First.ofBroker(), To: o.To.ofBroker(), Timer: string(o.TimerKey),
	}, nil
}

type outcomePage struct {
	Outcomes []outcome `json:"outcomes"`
	Next     *string   `json:"next"` // null at the end
}

type outcomesRequest struct {
	Queue string `json:"queue" body:"required"`
	After string `json:"after,omitempty"`
}

var _ = Routes.Add("POST /internal/export/jobs", httpx.ReadOnly, httpx.ByHandler,
	httpx.AnswerBody("export", exportOutcomes), httpx.Strict)

func exportOutcomes(ctx context.Context, r *httpx.Request, body *outcomesRequest) (*outcomePage, error) {
	if !r.MayUse(body.Queue) {
		return nil, httpx.ErrResponded
	}
	records, next, err := r.Broker.Jobs.Export(ctx, job.Scope{Tenant: r.Tenant, Queue: body.Queue}, body.After)
	page := &outcomePage{Outcomes: make([]outcome, len(records))}
	for i := range records {
		x := &records[i]
		page.Outcomes[i] = outcome{
			Kind: x.Kind, Group: x.Group, place: placeOf(&x.Place), Attempts: x.Attempts,
			Time: wire.ExactInstant(x.Time), Started: wire.ExactInstant(x.Started),
			Failures: x.Failures, Worker: httpx.Text(x.Worker), Error: httpx.Text(x.Error), Value: x.Value,
			First: placeOf(&x.First), To: placeOf(&x.To), TimerKey: httpx.Text(x.Timer),
		}
		for _, one := range x.Ranges {
			page.Outcomes[i].Ranges = append(page.Outcomes[i].Ranges, []queend.Offset{one.From, one.End - 1})
		}
	}
	if next != "" {
		page.Next = &next
	}
	return page, err
}

type outcomesImport struct {
	Queue    string                          `json:"queue" body:"required"`
	Outcomes httpx.List[outcome, job.Record] `json:"outcomes" max:"1000"`
}

type outcomesImported struct {
	Stored int `json:"stored"`
}

var _ = Routes.Add("POST /internal/import/jobs", httpx.AdminOnly, httpx.ByHandler,
	httpx.AnswerBody("import", importOutcomes), httpx.Strict)

func importOutcomes(ctx context.Context, r *httpx.Request, body *outcomesImport) (*outcomesImported, error) {
	if !r.MayUse(body.Queue) {
		return nil, httpx.ErrResponded
	}
	stored, err := r.Broker.Jobs.Import(ctx, job.Scope{Tenant: r.Tenant, Queue: body.Queue}, body.Outcomes)
	return &outcomesImported{stored}, err
}
