package jobapi

import (
	"context"
	"encoding/json"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/job"
	"queend/internal/job/journal"
)

var _ = Routes.Add("GET /api/v1/jobs/:queue/:txn/journal", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("journal", getJournal), httpx.Awaits|httpx.Strict, selectorParams+" leaseId from:integer earlier")

// getJournal follows rule WF2.
func getJournal(ctx context.Context, r *httpx.Request) (*wire.Journal, error) {
	q := job.JournalQuery{From: r.Query.Int("from", 0), Earlier: r.Query.Text("earlier", "")}
	if q.From < 0 {
		r.Query.Reject("from", "less than 0")
	}
	var err error
	q.Report, err = heldSelector{LeaseID: r.Query.Text("leaseId", "")}.held(r)
	if err != nil {
		return nil, err
	}
	page, err := r.Broker.Jobs.Journal(ctx, q)
	run := &page.Run
	out := &wire.Journal{
		Entries: make([]wire.JournalEntry, len(page.Entries)), Earlier: page.Earlier, Now: wire.Instant(page.Now),
		Length: run.Journal.Length, Written: run.Written, Generation: run.Generation, Events: run.Events,
		ChildrenEnded: run.ChildrenEnded,
	}
	out.Parent = wire.JobName{Queue: page.ParentQueue, Partition: page.Parent.Partition, ID: string(page.Parent.ID)}
	for i := range page.Entries {
		out.Entries[i] = entryOf(&page.Entries[i])
	}
	return out, err
}

func entryOf(x *journal.Entry) wire.JournalEntry {
	return wire.JournalEntry{
		Index: x.Index, Kind: wire.EntryKind(journal.KindNames[x.Kind]), At: wire.Instant(x.At), Name: x.Name,
		Event: x.Event, Until: wire.Instant(x.Until), Number: x.Number, Count: x.Count, Queue: x.Queue, ID: x.ID,
		State: wire.JobState(x.State), Value: json.RawMessage(x.Value), Error: x.Error, ValueOmitted: x.Omitted,
	}
}

var _ = Routes.Add("GET /api/v1/jobs/:queue/:txn/children", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("children", listChildren), httpx.Strict, selectorParams+" after:integer limit:integer")

// listChildren follows rule WF7.
func listChildren(ctx context.Context, r *httpx.Request) (*wire.Children, error) {
	after, limit := r.Query.Int("after", 0), r.Query.Limit(100, maxIDs)
	if after < 0 {
		r.Query.Reject("after", "less than 0")
	}
	scope, ref, err := jobSelector{}.target(r)
	if err != nil {
		return nil, err
	}
	page, err := r.Broker.Jobs.Children(ctx, scope, ref, after, limit)
	out := &wire.Children{Jobs: make([]wire.Job, len(page.Jobs))}
	for i := range page.Jobs {
		out.Jobs[i] = jobOf(page.Queues[i], &page.Jobs[i])
	}
	if page.Next != "" {
		out.Next = &page.Next
	}
	return out, err
}
