package adminapi

import (
	"context"
	"slices"
	"strconv"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

var _ = Routes.Add("GET /api/v1/audit", httpx.ReadOnly, httpx.Filtered, httpx.Answer("audit", listAudit),
	httpx.Params("action subject queue consumerGroup partition from:time to:time limit:integer after"))

func listAudit(ctx context.Context, r *httpx.Request) (*wire.AuditPage, error) {
	q := &r.Query
	filter := inspect.AuditQuery{
		Tenant: r.Tenant, Action: q.OneOf("action", "", r.Server.Actions...),
		Subject: q.Optional("subject"), Queue: q.Optional("queue"), Group: q.Optional("consumerGroup"),
		From: r.Clock().Steady(q.Time("from", 0)), To: r.Clock().Steady(q.Time("to", 0)),
		Partition: q.Optional("partition"), Limit: q.Limit(100, 1000),
	}
	if q.Text("after", "") != "" {
		if filter.After = q.Int("after", 0); filter.After < 1 {
			q.Reject("after", "not the id of an entry")
		}
	}
	// An ignored filter would attribute changes to the wrong queue or person.
	if err := r.TakesOnly(); err != nil {
		return nil, err
	}
	found, err := r.Broker.Telemetry.Audit(ctx, filter)
	if err != nil {
		return nil, err
	}
	page := wire.AuditPage{Entries: make([]wire.AuditEntry, len(found.Entries))}
	for i, a := range found.Entries {
		page.Entries[i] = wire.AuditEntry{
			ID: strconv.FormatInt(a.Number, 10), Time: wire.ExactInstant(r.Clock().Wall(a.At)), Action: a.Action,
			Subject: a.Subject, Address: a.Address, RequestID: a.Request, Queue: a.Queue, Group: a.Group,
			Partition: a.Partition, Details: a.Details, Uncertain: a.Uncertain,
		}
	}
	if found.Next > 0 {
		page.NextAfter = new(strconv.FormatInt(found.Next, 10))
	}
	return &page, nil
}

// auditConfigure gives the audit entry of a configure the new value of every option that changed.
// SDKs repeat their configure at every start, so one that changes nothing is not recorded.
func auditConfigure(r *httpx.Request, out *admin.Configured) {
	r.Unchanged = !out.Created && len(out.Changed) == 0
	r.AuditDetails = map[string]any{}
	if out.Created {
		r.AuditDetails["created"] = true
	}
	for _, name := range out.Changed {
		r.AuditDetails[name] = configuredValue(out, name)
	}
}

// configuredValue returns nil for an option that is not shown because it is back at its default.
func configuredValue(out *admin.Configured, name string) any {
	i := slices.IndexFunc(out.Options, func(o state.OptionValue) bool { return o.Name == name })
	if i < 0 {
		return nil
	}
	switch o := &out.Options[i]; o.Kind {
	case state.OptionBool:
		return o.Bool
	case state.OptionInt:
		return o.Int
	default:
		return httpx.ShortDetail(o.Text)
	}
}
