package adminapi

import (
	"context"
	"fmt"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/queue/deadletter"
)

// deadLetterSample is how many of the newest dead letters GET /api/v1/status examines, and the most errors that any
// summary has.
const deadLetterSample = 500

// signature summarizes the dead letters whose errors have one pattern.
type signature struct {
	Error     string       `json:"error"` // of the newest
	Count     int          `json:"count"`
	First     wire.Instant `json:"firstSeen"`
	Last      wire.Instant `json:"lastSeen"`
	Groups    int          `json:"groups"`
	Sample    string       `json:"sampleId"` // newest dead letter
	Signature string       `json:"signature"`
	Pattern   string       `json:"pattern"`
}

// deadSummary describes the dead letters in GET /api/v1/status. Partitions is null if there are
// more than deadLetterSample.
type deadSummary struct {
	Total      int         `json:"totalMessages"`
	Partitions *int        `json:"affectedPartitions"`
	Top        []signature `json:"topErrors"`
}

// topErrors is how many signatures a summary shows.
const topErrors = 10

// summarizeDeadLetters summarizes the dead letters of the queue in the query, or of all queues.
func summarizeDeadLetters(ctx context.Context, r *httpx.Request) (deadSummary, error) {
	query := deadletter.DeadLetterQuery{Tenant: r.Tenant, Queue: r.Query.Optional("queue"), Limit: topErrors}
	sum, err := r.Broker.DeadLetters.Summarize(ctx, query, deadLetterSample)
	s := deadSummary{Total: sum.Total, Top: signaturesOf(r.Clock(), sum.Errors)}
	if sum.Examined == sum.Total {
		s.Partitions = &sum.Partitions
	}
	return s, err
}

func signaturesOf(clock broker.Clock, kinds []deadletter.ErrorKind) []signature {
	out := make([]signature, len(kinds))
	for i, k := range kinds {
		out[i] = signature{
			Error: k.Error, Count: k.Count, Groups: len(k.Groups), Sample: k.Newest.String(),
			First: httpx.InstantOf(clock, k.First), Last: httpx.InstantOf(clock, k.Last),
			Signature: fmt.Sprintf("%016x", k.Signature), Pattern: k.Pattern,
		}
	}
	return out
}

type signaturesPage struct {
	Queue      string      `json:"queue"`
	Total      int         `json:"total"`
	Sampled    int         `json:"sampled"`
	Distinct   int         `json:"distinct"`
	Signatures []signature `json:"signatures"`
}

var _ = Routes.Add("GET /api/v1/analytics/dlq-signatures", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("dlq signatures", deadLetterSignatures), deadLetterParams+" limit:integer")

func deadLetterSignatures(ctx context.Context, r *httpx.Request) (*signaturesPage, error) {
	query := readDeadLetterFilters(r)
	query.Limit = r.Query.Limit(deadLetterSample, deadLetterSample)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	if query.Queue == nil {
		return nil, httpx.Invalid("queue required")
	}
	sum, err := r.Broker.DeadLetters.Summarize(ctx, query, 0)
	if err != nil {
		return nil, err
	}
	return &signaturesPage{*query.Queue, sum.Total, sum.Examined, sum.Kinds, signaturesOf(r.Clock(), sum.Errors)}, nil
}
