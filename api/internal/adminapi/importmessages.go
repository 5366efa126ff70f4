package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"math"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/internal/jobapi"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
)

type messagesBody struct {
	Items  httpx.List[exportedMessage, checkedMessage] `json:"items" max:"1000"`
	Purged bool                                        `json:"purged,omitempty"`
}

type exportedMessage struct {
	Queue      string          `json:"queue" body:"required"`
	Partition  string          `json:"partition,omitempty"`
	TxnID      txnID           `json:"transactionId,omitempty" schema:"string"`
	Payload    json.RawMessage `json:"payload" body:"required null"`
	Headers    headers         `json:"headers,omitempty" schema:"headers"`
	Priority   int64           `json:"priority,omitempty"`
	TTLSeconds int64           `json:"ttlSeconds,omitempty"`
	OriginalID uuid            `json:"originalId,omitempty" schema:"string"`

	OriginalTxnID txnID `json:"originalTransactionId,omitempty" schema:"string"`

	Offset    *int64     `json:"offset,omitempty"`
	Time      httpx.Time `json:"time,omitempty"`
	Done      groupNames `json:"done,omitempty"`
	Cancelled groupNames `json:"cancelled,omitempty"`
	OnlyGroup string     `json:"onlyGroup,omitempty"`
	Repeated  bool       `json:"repeated,omitempty"`
	Missed    bool       `json:"missed,omitempty"`
	Before    *int64     `json:"before,omitempty"`
	After     int64      `json:"after,omitempty"`

	Run *jobapi.ImportedRun `json:"run,omitempty" schema:"any"`
}

type checkedMessage struct {
	admin.ImportMessage
	run *job.ExportedRun
}

func (m exportedMessage) Check() (checkedMessage, error) {
	out := checkedMessage{run: (*job.ExportedRun)(m.Run)}
	out.ImportMessage = admin.ImportMessage{
		Offset: queend.NoOffset, Time: int64(m.Time), Done: m.Done, OnlyGroup: m.OnlyGroup, Repeated: m.Repeated,
		Missed: m.Missed, Before: math.MaxInt64, After: queend.Offset(m.After), Cancelled: m.Cancelled,
	}
	out.Queue, out.Partition, out.TxnID, out.Payload = m.Queue, m.Partition, m.TxnID, m.Payload
	out.Headers, out.Origin = m.Headers, header.Origin{ID: queend.ID(m.OriginalID), TxnID: m.OriginalTxnID}
	out.Options.Priority = int32(min(m.Priority, math.MaxInt32)) // the broker checks the range
	out.Options.TTLSeconds = int32(min(m.TTLSeconds, math.MaxInt32))
	if m.Offset != nil {
		out.Offset = queend.Offset(*m.Offset)
	}
	if m.Before != nil {
		out.Before = queend.Offset(*m.Before)
	}
	if min(m.Priority, m.TTLSeconds, m.After, int64(out.Before)) < 0 {
		return out, errors.New("priority, ttlSeconds, before and after must not be negative")
	}
	return out, nil
}

type groupNames []string

func (g *groupNames) Decode(f httpx.Field) error {
	if json.Unmarshal(f.Value.Raw, (*[]string)(g)) != nil {
		return errors.New(f.Key + " must be an array of the names of groups")
	}
	return nil
}

type importedMessages struct {
	Results []importedMessage `json:"results"`
	Cursors int               `json:"cursors"`
}

type importedMessage struct {
	Status  string `json:"status"`
	Offset  *int64 `json:"offset,omitempty"`
	Copy    bool   `json:"copy,omitempty"`
	Removed bool   `json:"removed,omitempty"`
	Error   string `json:"error,omitempty"`
}

var _ = Routes.Add("POST /internal/import/messages", httpx.AdminOnly, httpx.ByHandler,
	httpx.AnswerBody("import", importMessages), httpx.Strict)

func importMessages(ctx context.Context, r *httpx.Request, body *messagesBody) (*importedMessages, error) {
	in := admin.MessageImport{Tenant: r.Tenant, Producer: r.Producer, Purged: body.Purged}
	for i := range body.Items {
		m := &body.Items[i]
		if !r.MayUse(m.Queue) {
			return nil, httpx.ErrResponded
		}
		if m.run != nil {
			m.Attach, m.AttachedBytes = r.Broker.Jobs.Attacher(m.run), m.run.Size()
		}
		in.Messages = append(in.Messages, m.ImportMessage)
	}
	results, cursors, err := r.Broker.Admin.ImportMessages(ctx, in)
	out := &importedMessages{make([]importedMessage, len(results)), cursors}
	for i, res := range results {
		out.Results[i] = importedMessage{"queued", new(int64(res.Offset)), res.Copy, res.Removed, ""}
		if res.Offset == queend.NoOffset {
			out.Results[i].Offset = nil
		}
		if res.Status == produce.PushDuplicate {
			out.Results[i].Status = "duplicate"
		} else if res.Error != "" {
			out.Results[i] = importedMessage{Status: "failed", Error: res.Error}
		}
	}
	return out, err
}

type completions struct {
	Done     []groupRange `json:"done"`
	Reserved []groupRange `json:"reserved"`
	Missed   []groupRange `json:"missed"`

	Cancelled []groupRange    `json:"cancelled,omitempty"` // the group "" stands for all
	Journals  []queend.Offset `json:"journals,omitempty"`

	Pauses map[string]int64 `json:"pauses,omitempty"`
	More   int64            `json:"more,omitempty"`
}

type groupRange struct {
	Group string `json:"consumerGroup"`
	First int64  `json:"first"`
	Last  int64  `json:"last"`
}

type completionsBody struct {
	Queue     string `json:"queue" body:"required"`
	Partition string `json:"partition,omitempty"`
	From      int64  `json:"from,omitempty"`
}

var _ = Routes.Add("POST /internal/export/done", httpx.ReadOnly, httpx.ByHandler,
	httpx.AnswerBody("export", listCompletions), httpx.Strict)

func listCompletions(ctx context.Context, r *httpx.Request, body *completionsBody) (*completions, error) {
	if !r.MayUse(body.Queue) {
		return nil, httpx.ErrResponded
	}
	found, err := r.Broker.Admin.Completions(ctx, r.Tenant, body.Queue, body.Partition, queend.Offset(body.From))
	out := &completions{
		[]groupRange{}, []groupRange{}, []groupRange{}, nil, found.Journals, found.Pauses, int64(found.More),
	}
	for _, note := range found.Cancelled {
		out.Cancelled = append(out.Cancelled, groupRange{note.Group, int64(note.At.Offset), int64(note.At.Offset)})
	}
	for _, g := range found.Groups {
		if g.Joined > found.Start {
			out.Missed = append(out.Missed, groupRange{g.Name, int64(found.Start), int64(g.Joined - 1)})
		}
		if g.Next > 0 {
			out.Done = append(out.Done, groupRange{g.Name, 0, int64(g.Next - 1)})
		}
		for _, done := range g.Done {
			out.Done = append(out.Done, groupRange{g.Name, int64(done.First), int64(done.Last)})
		}
	}
	for _, only := range found.Reserved {
		out.Reserved = append(out.Reserved, groupRange{only.Group, int64(only.First), int64(only.Last)})
	}
	return out, err
}
