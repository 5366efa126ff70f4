package adminapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/queue/deadletter"
)

// deadLetterSample is how many of the newest dead letters a summary examines.
const deadLetterSample = 500

// signature summarizes the dead letters that have the same error message.
type signature struct {
	Error  string       `json:"error"`
	Count  int          `json:"count"`
	First  wire.Instant `json:"firstSeen"`
	Last   wire.Instant `json:"lastSeen"`
	Groups int          `json:"groups"`
	Sample string       `json:"sampleId"` // newest dead letter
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
	page, err := sampleDeadLetters(ctx, r, r.Query.Optional("queue"))
	if err != nil {
		return deadSummary{}, err
	}
	partitions := map[queend.ID]bool{}
	for i := range page.Letters {
		partitions[page.Letters[i].PartitionUUID] = true
	}
	s := deadSummary{Total: page.Total, Top: signaturesOf(r.Clock(), page.Letters)}
	if len(page.Letters) == page.Total {
		s.Partitions = new(len(partitions))
	}
	s.Top = s.Top[:min(len(s.Top), topErrors)]
	return s, nil
}

func sampleDeadLetters(ctx context.Context, r *httpx.Request, queue *string) (deadletter.DeadLetterPage, error) {
	return r.Broker.DeadLetters.DeadLetters(ctx,
		deadletter.DeadLetterQuery{Tenant: r.Tenant, Queue: queue, Limit: deadLetterSample})
}

// signaturesOf groups dead letters, given newest first, by error. The most frequent comes first.
func signaturesOf(clock broker.Clock, deadLetters []deadletter.DeadLetter) []signature {
	index := map[string]int{}
	groups := map[string]map[string]bool{}
	out := []signature{}
	for i := range deadLetters {
		l := &deadLetters[i]
		n, known := index[l.Error]
		if !known {
			n = len(out)
			index[l.Error], groups[l.Error] = n, map[string]bool{}
			out = append(out, signature{Error: l.Error, Last: httpx.InstantOf(clock, l.FailedAt), Sample: l.ID.String()})
		}
		out[n].Count++
		out[n].First = httpx.InstantOf(clock, l.FailedAt)
		groups[l.Error][l.Group] = true
		out[n].Groups = len(groups[l.Error])
	}
	slices.SortStableFunc(out, func(x, y signature) int {
		return cmp.Or(cmp.Compare(y.Count, x.Count), strings.Compare(x.Error, y.Error))
	})
	return out
}

type signaturesPage struct {
	Queue      string      `json:"queue"`
	Total      int         `json:"total"`
	Sampled    int         `json:"sampled"`
	Signatures []signature `json:"signatures"`
}

var _ = Routes.Add("GET /api/v1/analytics/dlq-signatures", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("dlq signatures", deadLetterSignatures), httpx.Params("queue"))

func deadLetterSignatures(ctx context.Context, r *httpx.Request) (*signaturesPage, error) {
	queue := r.Query.Optional("queue")
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	if queue == nil {
		return nil, httpx.Invalid("queue required")
	}
	page, err := sampleDeadLetters(ctx, r, queue)
	if err != nil {
		return nil, err
	}
	return &signaturesPage{*queue, page.Total, len(page.Letters), signaturesOf(r.Clock(), page.Letters)}, nil
}
