package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
)

var _ = Routes.Add("GET /api/v1/consumer-groups/:group/queues/:queue/diagnosis", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("diagnosis", diagnosis), httpx.Strict)

func diagnosis(ctx context.Context, r *httpx.Request) (*wire.DiagnosisPage, error) {
	d, err := r.Broker.Inspect.Diagnose(ctx, r.Tenant, r.Param("queue"), r.Param("group"))
	if err != nil {
		return nil, err
	}
	page := wire.DiagnosisPage{
		Queue: d.Queue, Group: d.Group, Healthy: d.Healthy, Lag: d.Lag, OldestAgeSeconds: ageOf(d.Lag, d.OldestAge),
		NeverConsumed: d.NeverConsumed, Status: d.Status.String(), Jobs: wire.JobCounts(d.Jobs),
	}
	for _, f := range d.Findings {
		lease := ""
		if !f.Lease.IsZero() {
			lease = f.Lease.String()
		}
		page.Findings = append(page.Findings, wire.Finding{
			Cause: string(f.Cause), Severity: string(f.Severity), Summary: f.Summary, Remedy: f.Remedy,
			Partition: f.Partition, Key: f.Key, Offset: (*int64)(f.Offset), TransactionID: f.TxnID, Error: f.Error,
			AdvisesParallel: f.AdvisesParallel, Worker: f.Worker.Worker, Address: addressOf(f.Worker), LeaseID: lease,
			Count: f.Count, Partitions: f.Partitions, Messages: f.Messages,
			Since: httpx.InstantOf(r.Clock(), f.Since), Until: httpx.InstantOf(r.Clock(), f.Until),
		})
	}
	return &page, nil
}
