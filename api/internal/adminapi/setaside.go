package adminapi

import (
	"context"
	"encoding/base64"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/queue/produce"
)

var _ = Routes.Add("GET /api/v1/system/spool/failed", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("spool", listSetAside), httpx.Bulky, httpx.Params("after limit:integer payloads:boolean"))

func listSetAside(ctx context.Context, r *httpx.Request) (*wire.SetAsidePage, error) {
	q := &r.Query
	after, limit, whole := q.Text("after", ""), q.Limit(100, 1000), q.Bool("payloads", false)
	if err := r.TakesOnly(); err != nil {
		return nil, err
	}
	found, err := r.Broker.Producer.ListSetAside(ctx, after, limit)
	if err != nil {
		return nil, err
	}
	page := wire.SetAsidePage{Records: []wire.SetAsideRecord{}}
	for i := range found {
		page.Records, page.NextAfter = append(page.Records, describeSetAside(&found[i], whole)), &found[i].ID
	}
	return &page, nil
}

func describeSetAside(s *produce.SetAside, whole bool) wire.SetAsideRecord {
	out, m := wire.SetAsideRecord{ID: s.ID, Bytes: int64(len(s.Raw)), Damaged: s.Damaged}, &s.Message
	if s.Damaged {
		if whole {
			out.Raw = base64.StdEncoding.EncodeToString(s.Raw)
		}
		return out
	}
	out.Tenant, out.Queue, out.Partition = s.Tenant.String(), s.Queue, s.Partition
	out.MessageID, out.TransactionID = m.ID.String(), string(m.TxnID)
	out.Producer, out.Encrypted = string(m.Producer), m.Encrypted
	out.Priority, out.TTLSeconds = int64(m.Priority), int64(m.TTLSeconds)
	if !m.TraceID.IsZero() {
		out.TraceID = m.TraceID.String()
	}
	if whole {
		out.Headers, out.Payload = m.Headers, m.Payload
	}
	return out
}

var _ = Routes.Add("DELETE /api/v1/system/spool/failed", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("spool", clearSetAside), httpx.Params("through"),
	httpx.Audit{Action: "spool.clear", Details: "through deleted", Effect: "deleted"})

// clearSetAside needs the last id, so that it cannot delete a record that was set aside after the caller has
// looked.
func clearSetAside(ctx context.Context, r *httpx.Request) (*wire.SetAsideCleared, error) {
	through := r.Query.Text("through", "")
	if err := r.TakesOnly(); err != nil {
		return nil, err
	}
	if through == "" {
		return nil, httpx.Invalid("through is required: give the id of the last record to delete")
	}
	deleted, err := r.Broker.Producer.ClearSetAside(ctx, through)
	return &wire.SetAsideCleared{Deleted: deleted}, err
}
