package adminapi

import (
	"context"
	"encoding/base64"
	"encoding/json"

	"queend/api/internal/httpx"
	"queend/internal/queue/produce"
)

// setAsideRecord is a record of the spool that could not be pushed.
type setAsideRecord struct {
	ID        string `json:"id"`
	Bytes     int    `json:"bytes"`
	Damaged   bool   `json:"damaged"`
	Tenant    string `json:"tenant,omitempty"`
	Queue     string `json:"queue,omitempty"`
	Partition string `json:"partition,omitempty"`
	MessageID string `json:"messageId,omitempty"`
	TxnID     string `json:"transactionId,omitempty"`
	TraceID   string `json:"traceId,omitempty"`
	Producer  string `json:"producerSub,omitempty"`
	Priority  int64  `json:"priority,omitempty"`
	TTL       int64  `json:"ttlSeconds,omitempty"`
	Encrypted bool   `json:"encrypted,omitempty"` // no key decrypts the payload

	Headers json.RawMessage `json:"headers,omitempty"`
	Payload json.RawMessage `json:"payload,omitempty"`
	Raw     string          `json:"raw,omitempty"` // of a damaged record, in base64
}

type setAsidePage struct {
	Records []setAsideRecord `json:"records"`
	Next    *string          `json:"nextAfter"`
}

var _ = Routes.Add("GET /api/v1/system/spool/failed", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("spool", listSetAside), httpx.Bulky, httpx.Params("after limit:integer payloads:boolean"))

func listSetAside(ctx context.Context, r *httpx.Request) (*setAsidePage, error) {
	q := &r.Query
	after, limit, whole := q.Text("after", ""), q.Limit(100, 1000), q.Bool("payloads", false)
	if err := r.TakesOnly(); err != nil {
		return nil, err
	}
	found, err := r.Broker.Producer.ListSetAside(ctx, after, limit)
	if err != nil {
		return nil, err
	}
	page := setAsidePage{Records: []setAsideRecord{}}
	for i := range found {
		page.Records, page.Next = append(page.Records, describeSetAside(&found[i], whole)), &found[i].ID
	}
	return &page, nil
}

func describeSetAside(s *produce.SetAside, whole bool) setAsideRecord {
	out, m := setAsideRecord{ID: s.ID, Bytes: len(s.Raw), Damaged: s.Damaged}, &s.Message
	if s.Damaged {
		if whole {
			out.Raw = base64.StdEncoding.EncodeToString(s.Raw)
		}
		return out
	}
	out.Tenant, out.Queue, out.Partition = s.Tenant.String(), s.Queue, s.Partition
	out.MessageID, out.TxnID, out.Producer, out.Encrypted = m.ID.String(), string(m.TxnID), string(m.Producer), m.Encrypted
	out.Priority, out.TTL = int64(m.Priority), int64(m.TTLSeconds)
	if !m.TraceID.IsZero() {
		out.TraceID = m.TraceID.String()
	}
	if whole {
		out.Headers, out.Payload = m.Headers, m.Payload
	}
	return out
}

type setAsideCleared struct {
	Deleted int64 `json:"deleted"`
}

var _ = Routes.Add("DELETE /api/v1/system/spool/failed", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("spool", clearSetAside), httpx.Params("through"),
	httpx.Audit{Action: "spool.clear", Details: "through deleted", Effect: "deleted"})

// clearSetAside needs the last id, so that it cannot delete a record that was set aside after the caller has
// looked.
func clearSetAside(ctx context.Context, r *httpx.Request) (*setAsideCleared, error) {
	through := r.Query.Text("through", "")
	if err := r.TakesOnly(); err != nil {
		return nil, err
	}
	if through == "" {
		return nil, httpx.Invalid("through is required: give the id of the last record to delete")
	}
	deleted, err := r.Broker.Producer.ClearSetAside(ctx, through)
	return &setAsideCleared{deleted}, err
}
