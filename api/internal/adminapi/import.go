package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"queend"
	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/queue/admin"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
	"queend/internal/queue/where"
	"queend/internal/state"
)

type importBody struct {
	Queue   string                                         `json:"queue" body:"required"`
	Groups  httpx.List[importedGroup, admin.ImportGroup]   `json:"groups,omitempty"`
	Letters httpx.List[importedLetter, admin.ImportLetter] `json:"deadLetters,omitempty"`

	FlowKeys httpx.List[importedFlowKey, admin.ImportFlowKey] `json:"flowKeys,omitempty" max:"1000"`

	Annotations annotations `json:"annotations,omitempty" schema:"headers"`
	Deleted     bool        `json:"deleted,omitempty"`
	ForWorkers  bool        `json:"forWorkers,omitempty"`
	DryRun      bool        `json:"dryRun,omitempty"`
}

var _ = Routes.Add("POST /internal/import", httpx.AdminOnly, httpx.ByHandler, httpx.AnswerBody("import", importState),
	httpx.ManyItems, httpx.Strict,
	httpx.Audit{Action: "queue.import", Details: "queue groups cursors deadLetters flowKeys tookOver dryRun"})

// importState restores the groups, dead letters, flow keys and annotations of a queue.
func importState(ctx context.Context, r *httpx.Request, body *importBody) (*wire.Imported, error) {
	if !r.MayUse(body.Queue) {
		return nil, httpx.ErrResponded
	}
	if target := r.Server.Dialect.Target(body.Annotations); target != "" && !r.MayUse(target) {
		return nil, httpx.ErrResponded
	}
	in := admin.Import{Tenant: r.Tenant, Queue: body.Queue, Groups: body.Groups, Letters: body.Letters, FlowKeys: body.FlowKeys, Annotations: body.Annotations}
	in.Deleted, in.ForWorkers, in.DryRun = body.Deleted, body.ForWorkers, body.DryRun
	out, err := r.Broker.Admin.Import(ctx, in)
	if err == nil { // the filters are then of a bounded size
		for i := range in.Groups {
			// A copy must keep the filter that its source has, so this is no reason to refuse it.
			for _, mistake := range where.Warnings(in.Groups[i].Where, in.Queue) {
				r.Top().Warn("where", mistake)
			}
		}
	}
	return &wire.Imported{
		Success: true, Groups: out.Groups, Cursors: out.Cursors, DeadLetters: out.Letters, Known: out.Known,
		Missed: out.Missed, FlowKeys: len(in.FlowKeys), TookOver: out.TookOver,
	}, err
}

type importedGroup struct {
	Name       string                                         `json:"name,omitempty"`
	Mode       string                                         `json:"mode,omitempty"`
	Start      *httpx.Time                                    `json:"start,omitempty"`
	Conflation bool                                           `json:"conflation,omitempty"`
	Where      filterText                                     `json:"where,omitempty" schema:"any"`
	Cursors    httpx.List[importedCursor, admin.ImportCursor] `json:"cursors,omitempty"`
}

func (g importedGroup) Check() (admin.ImportGroup, error) {
	out := admin.ImportGroup{
		Name: g.Name, Mode: g.Mode, Start: -1, Conflation: g.Conflation, Where: string(g.Where), Cursors: g.Cursors,
	}
	if g.Start != nil {
		out.Start = int64(*g.Start)
	}
	return out, nil
}

type importedCursor struct {
	Partition string `json:"partition,omitempty"`
	Next      *int64 `json:"next"`
	From      *int64 `json:"from,omitempty"`
}

func (c importedCursor) Check() (admin.ImportCursor, error) {
	if c.Next == nil || *c.Next < 0 {
		return admin.ImportCursor{}, errors.New("next is required and not negative")
	}
	if c.From != nil && (*c.From < 0 || *c.From > *c.Next) {
		return admin.ImportCursor{}, errors.New("from must be between 0 and next")
	}
	return admin.ImportCursor{
		Partition: c.Partition, Next: queend.Offset(*c.Next), From: (*queend.Offset)(c.From),
	}, nil
}

type importedLetter struct {
	ID        uuid            `json:"id,omitempty" schema:"string"`
	Partition string          `json:"partition,omitempty"`
	Group     string          `json:"consumerGroup,omitempty"`
	Offset    *int64          `json:"offset,omitempty"`
	Payload   json.RawMessage `json:"payload" body:"required null"`
	TxnID     txnID           `json:"transactionId" body:"required" schema:"string"`
	Producer  *httpx.Text     `json:"producerSub,omitempty"`
	Headers   headers         `json:"headers,omitempty" schema:"headers"`
	Priority  int64           `json:"priority,omitempty"`
	Error     httpx.Text      `json:"errorMessage,omitempty"`
	LastError httpx.Text      `json:"lastError,omitempty"`
	Retries   int64           `json:"retryCount,omitempty"`
	Attempts  int64           `json:"attempts,omitempty"`
	Enqueued  httpx.Time      `json:"enqueuedAt,omitempty"`

	OriginalID    uuid  `json:"originalId,omitempty" schema:"string"`
	OriginalTxnID txnID `json:"originalTransactionId,omitempty" schema:"string"`
}

func (l importedLetter) Check() (admin.ImportLetter, error) {
	out := admin.ImportLetter{
		ID: queend.ID(l.ID), Partition: l.Partition, Group: l.Group, Offset: queend.NoOffset, TxnID: l.TxnID,
		Producer: (*string)(l.Producer), Payload: l.Payload, Error: string(l.Error),
		LastError: string(l.LastError), Retries: l.Retries, Attempts: l.Attempts, Enqueued: int64(l.Enqueued),
		Priority: uint8(l.Priority), Headers: l.Headers,
		Origin: header.Origin{ID: queend.ID(l.OriginalID), TxnID: l.OriginalTxnID},
	}
	if l.Priority < 0 || l.Priority > state.MaxPriority {
		return out, fmt.Errorf("priority must be a whole number from 0 to %d", state.MaxPriority)
	}
	if l.Offset != nil && *l.Offset >= 0 {
		out.Offset = queend.Offset(*l.Offset)
	}
	return out, nil
}

type importedFlowKey struct {
	Group    string            `json:"consumerGroup,omitempty"`
	Key      string            `json:"key" body:"required"`
	Override *importedOverride `json:"override,omitempty" body:"null"`
	Paused   bool              `json:"paused,omitempty"`
	Seconds  pauseSeconds      `json:"seconds,omitempty"`
}

type importedOverride keyOverride

func (o *importedOverride) Decode(f httpx.Field) error { return decodeInner(f, o) }

func (k importedFlowKey) Check() (admin.ImportFlowKey, error) {
	out := admin.ImportFlowKey{Group: k.Group, Key: k.Key, Paused: k.Paused, PauseSeconds: int64(k.Seconds)}
	if k.Seconds > 0 && !k.Paused {
		return out, errors.New("seconds needs paused")
	}
	if k.Override == nil {
		return out, nil
	}
	limits, err := (*keyOverride)(k.Override).limits()
	out.Override = &limits
	return out, err
}

type uuid queend.ID

func (id *uuid) Decode(f httpx.Field) error {
	var text string
	if err := httpx.ReadText(f.Key, f.Value, &text); err != nil {
		return err
	}
	parsed, err := queend.ParseID(text)
	if err != nil {
		return fmt.Errorf("%s is not a UUID", f.Key)
	}
	*id = uuid(parsed)
	return nil
}

type txnID []byte

func (id *txnID) Decode(f httpx.Field) (err error) {
	*id, err = data.NameField(f.Value, f.Key)
	return err
}

type headers []byte

func (h *headers) Decode(f httpx.Field) error {
	*h = f.Value.Raw
	return data.SetHeaders(&produce.PushItem{}, f.Value) // it checks them as a push does
}

type annotations map[string]string

func (a *annotations) Decode(f httpx.Field) error {
	const mostBytes = 1 << 20 // the broker's own limit, with room for escapes
	if len(f.Value.Raw) > mostBytes || json.Unmarshal(f.Value.Raw, (*map[string]string)(a)) != nil {
		return errors.New("annotations must be an object of strings, of at most 64 KiB")
	}
	return nil
}
