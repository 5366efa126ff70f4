package deadletter

import (
	"context"
	"errors"

	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// ReplaySummary is the outcome of a bulk replay (A4).
type ReplaySummary struct {
	Matched    int // all matches, regardless of the limit
	Replayed   int
	Duplicates int
	Failed     int
	Remaining  int // matches that still exist
}

const defaultReplayLimit = 1000

// BulkReplay is a request to replay up to Query.Limit matches (0: 1000).
type BulkReplay struct {
	Query     DeadLetterQuery
	OnlyGroup bool    // see ReplayTarget
	DryRun    bool    // only count
	Producer  *string // the subject of the caller's token
}

// ReplayMatches replays dead letters as ReplayByID does, the oldest first. It stops when the write
// budget, the disk or the queue is full, which is an error only if nothing was replayed.
func (svc *Service) ReplayMatches(ctx context.Context, req BulkReplay) (ReplaySummary, error) {
	query := req.Query
	selection, err := svc.selectDeadLetters(ctx, &query)
	if err != nil {
		return ReplaySummary{}, err
	}
	_, matched := selection.page(0, 0)
	sum, left := ReplaySummary{Matched: matched, Remaining: matched}, query.Limit
	if left <= 0 {
		left = defaultReplayLimit
	}
	if req.DryRun {
		return sum, svc.engine.AwaitAll(ctx)
	}
	messages := svc.store.NewLoader(&store.Patience{Context: ctx})
	for some := range selection.Batches() {
		for i, dl := range some {
			r := svc.replayOf(query.Tenant, dl.ID, req.Producer)
			r.messages, r.to.OnlyGroup = messages, req.OnlyGroup
			err := svc.readAhead(messages, some[i:][:min(left, len(some)-i)])
			if err == nil {
				err = r.run(ctx)
			}
			if stop := sum.count(r, err); stop && sum.Replayed == 0 {
				return sum, err
			} else if stop {
				return sum, svc.engine.AwaitAll(ctx)
			}
			if err != errPassedOver { // those stay the oldest, and would use up the limit of every call
				left--
			}
			if left == 0 || err == errPassedOver && ctx.Err() != nil {
				return sum, svc.engine.AwaitAll(ctx)
			}
		}
	}
	return sum, svc.engine.AwaitAll(ctx)
}

// readAhead loads the first of some dead letters, and with it the next ones, which usually share
// its compressed block.
func (svc *Service) readAhead(messages *store.MessageLoader, some []*state.DeadLetter) error {
	svc.engine.Locked(func() {
		internal := some[0].Queue.DeadLetterPartition
		if internal == nil {
			return
		}
		if messages.Has(internal, some[0].StoredAt) || internal.InTail(some[0].StoredAt) {
			return
		}
		messages.Reset()
		for _, dl := range some[:min(len(some), store.ReadChunk)] {
			if dl.Queue == internal.Queue && !internal.InTail(dl.StoredAt) {
				messages.Get(internal, dl.StoredAt)
			}
		}
	})
	messages.Budget = store.ReadChunkBytes
	defer func() { messages.Budget = 0 }() // the replay's own load must not be limited
	return messages.Load()
}

// count records one replay. stop means that the remaining ones would fail too.
func (s *ReplaySummary) count(r *replay, err error) (stop bool) {
	var refusal *engine.Refusal
	switch {
	case err == nil && r.out.Duplicate:
		s.Duplicates++
	case err == nil:
		s.Replayed++
		s.Remaining--
	case err == errDeadLetterGone:
		s.Remaining-- // another request removed it
	case errors.As(err, &refusal) && refusal.Code == engine.CodeBadRequest:
		s.Failed++
	default:
		return true
	}
	return false
}
