package admin

import (
	"encoding/base64"
	"encoding/json"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/broker"
)

// Default and maximum size of a page of records that were set aside.
const (
	setAsideLimit    = 100
	maxSetAsideLimit = 1000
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
	Encrypted bool   `json:"encrypted,omitempty"` // no key decrypts the payload

	Headers json.RawMessage `json:"headers,omitempty"`
	Payload json.RawMessage `json:"payload,omitempty"`
	Raw     string          `json:"raw,omitempty"` // of a damaged record, in base64
}

// SetAsidePage is the response to GET /api/v1/system/spool/failed.
type SetAsidePage struct {
	Records []setAsideRecord `json:"records"`
	Next    *string          `json:"nextAfter"`
}

var _ = Routes.Add("GET /api/v1/system/spool/failed", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(listSetAside),
	httpx.Params("after limit:integer payloads:boolean"))

func listSetAside(r *httpx.Request) {
	q := &r.Query
	after, limit, whole := q.Text("after", ""), min(max(q.Int("limit", setAsideLimit), 1), maxSetAsideLimit), q.Bool("payloads", false)
	if !r.TakesOnly() || !r.MaySeeAllTenants() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	found, err := r.Broker.ListSetAside(ctx, after, int(limit))
	if err != nil {
		r.Refuse(err, "spool")
		return
	}
	page := SetAsidePage{Records: []setAsideRecord{}}
	for i := range found {
		page.Records, page.Next = append(page.Records, describeSetAside(&found[i], whole)), &found[i].ID
	}
	r.Respond(fasthttp.StatusOK, page)
}

func describeSetAside(s *broker.SetAside, whole bool) setAsideRecord {
	out, m := setAsideRecord{ID: s.ID, Bytes: len(s.Raw), Damaged: s.Damaged}, &s.Message
	if s.Damaged {
		if whole {
			out.Raw = base64.StdEncoding.EncodeToString(s.Raw)
		}
		return out
	}
	out.Tenant, out.Queue, out.Partition = s.Tenant.String(), s.Queue, s.Partition
	out.MessageID, out.TxnID, out.Producer, out.Encrypted = m.ID.String(), string(m.TxnID), string(m.Producer), m.Encrypted
	if !m.TraceID.IsZero() {
		out.TraceID = m.TraceID.String()
	}
	if whole {
		out.Headers, out.Payload = m.Headers, m.Payload
	}
	return out
}

// SetAsideCleared is the response to DELETE /api/v1/system/spool/failed.
type SetAsideCleared struct {
	Deleted int64 `json:"deleted"`
}

var _ = Routes.Add("DELETE /api/v1/system/spool/failed", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(clearSetAside),
	httpx.Params("through"), httpx.Audit{Action: "spool.clear", Details: "through deleted", Effect: "deleted"})

// clearSetAside needs the last id, so that it cannot delete a record that was set aside after the caller has
// looked.
func clearSetAside(r *httpx.Request) {
	through := r.Query.Text("through", "")
	if !r.TakesOnly() || !r.MaySeeAllTenants() {
		return
	}
	if through == "" {
		r.BadRequest("through is required: give the id of the last record to delete")
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	deleted, err := r.Broker.ClearSetAside(ctx, through)
	if err != nil {
		r.Refuse(err, "spool")
		return
	}
	r.Respond(fasthttp.StatusOK, SetAsideCleared{deleted})
}
