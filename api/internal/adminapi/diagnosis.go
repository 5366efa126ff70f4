package adminapi

import (
	"context"

	"queend/api/internal/httpx"
)

// finding is one reason why messages do not move. The facts that do not apply are left out. The
// causes are not an enum, so that a generated client accepts those of a later version.
type finding struct {
	Cause    string `json:"cause"`
	Severity string `json:"severity" enum:"problem notice ok"`
	Summary  string `json:"summary"`
	Remedy   string `json:"remedy"`

	Partition  *string       `json:"partition,omitempty"`
	Key        *string       `json:"key,omitempty"`
	Offset     *int64        `json:"offset,omitempty"`
	TxnID      string        `json:"transactionId,omitempty"`
	Error      string        `json:"error,omitempty"`
	Worker     string        `json:"worker,omitempty"`
	Address    string        `json:"address,omitempty"`
	Lease      string        `json:"leaseId,omitempty"`
	Count      int64         `json:"count,omitempty"`
	Partitions int           `json:"partitions,omitempty"`
	Messages   int64         `json:"messages,omitempty"`
	Since      httpx.Instant `json:"since,omitempty"`
	Until      httpx.Instant `json:"until,omitempty"`
	Parallel   bool          `json:"advisesParallel,omitempty"`
}

type diagnosisPage struct {
	Queue     string    `json:"queue"`
	Group     string    `json:"consumerGroup"`
	Healthy   bool      `json:"healthy"`
	Lag       int64     `json:"lag"`
	OldestAge *int64    `json:"oldestAgeSeconds"`
	Unused    bool      `json:"neverConsumed"`
	Jobs      jobCounts `json:"jobs,omitzero"`
	Findings  []finding `json:"findings"`
}

var _ = Routes.Add("GET /api/v1/consumer-groups/:group/queues/:queue/diagnosis", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("diagnosis", diagnosis), httpx.Strict)

func diagnosis(ctx context.Context, r *httpx.Request) (*diagnosisPage, error) {
	d, err := r.Broker.Inspect.Diagnose(ctx, r.Tenant, r.Param("queue"), r.Param("group"))
	if err != nil {
		return nil, err
	}
	page := diagnosisPage{
		Queue: d.Queue, Group: d.Group, Healthy: d.Healthy, Lag: d.Lag, OldestAge: ageOf(d.Lag, d.OldestAge),
		Unused: d.NeverConsumed, Jobs: jobCounts(d.Jobs),
	}
	for _, f := range d.Findings {
		lease := ""
		if !f.Lease.IsZero() {
			lease = f.Lease.String()
		}
		page.Findings = append(page.Findings, finding{
			Cause: string(f.Cause), Severity: string(f.Severity), Summary: f.Summary, Remedy: f.Remedy,
			Partition: f.Partition, Key: f.Key, Offset: (*int64)(f.Offset), TxnID: f.TxnID, Error: f.Error,
			Parallel: f.AdvisesParallel,
			Worker:   f.Worker.Worker, Address: addressOf(f.Worker), Lease: lease, Count: f.Count,
			Partitions: f.Partitions, Messages: f.Messages, Since: httpx.InstantOf(r.Clock(), f.Since), Until: httpx.InstantOf(r.Clock(), f.Until),
		})
	}
	return &page, nil
}
