package admin

import (
	"context"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/state"
	"queend/internal/store"
)

// PurgeRequest removes messages from a queue, whether they were consumed or not.
type PurgeRequest struct {
	Tenant    queend.ID
	Queue     string
	Partition *string // nil: all; a pool stands for all its partitions
	Prefix    string  // without Partition: only those whose names begin with it
	Before    *int64  // only messages pushed before this wall time, in microseconds; nil: all
	DryRun    bool    // only count
}

// PurgeResult counts what a purge removed, or would remove.
type PurgeResult struct {
	Messages   int64
	Partitions int // partitions that had at least one of these messages
	// Before is set by a dry run. A purge with this value keeps the messages pushed after the dry run.
	Before int64
}

// Purge removes messages as retention would. Options, groups, dead letters and the ids for duplicate
// detection stay.
//
// It writes one record for each hold of the lock. A crash can therefore leave a large queue partly
// purged, which a repeated request completes.
func (svc *Service) Purge(ctx context.Context, r PurgeRequest) (PurgeResult, error) {
	x := purger{svc: svc, ctx: ctx, req: r}
	for lookup := svc.store.NewLookupUntil(ctx); !x.done && x.refused == nil; {
		if err := lookup.Plan(x.step); err != nil {
			return PurgeResult{}, err
		}
	}
	if x.refused != nil {
		return PurgeResult{}, x.refused
	}
	return x.result, svc.engine.AwaitAll(ctx)
}

// purger is a purge in progress.
type purger struct {
	svc     *Service
	ctx     context.Context
	began   int64 // the timestamp of the first step
	req     PurgeRequest
	queue   *state.Queue       // nil before the first step
	next    queend.PartitionID // the number at which the next step begins
	found   bool               // the request has named some partition
	done    bool
	refused error
	result  PurgeResult
}

// step purges the next partitions, unless the lookup must load first.
func (x *purger) step(lookup *store.IDLookup) (ready bool) {
	parts, next := x.partitions()
	rec, sum := x.svc.engine.Begin(), x.result
	if x.began == 0 {
		x.began = rec.Timestamp
	}
	cutoff := x.began // no restore of one moment could bring back what is pushed between the steps
	if x.req.Before != nil {
		cutoff = min(cutoff, x.svc.state.Clock.Cutoff(*x.req.Before))
	}
	ready, unfinished := true, false
	for _, p := range parts {
		start := p.End
		if cutoff <= p.LastPush {
			var known bool
			start, known = lookup.FirstAt(p, cutoff)
			ready = ready && known
		}
		if ready && start > p.Start {
			if stop := p.RemovalStep(start); stop < start && !x.req.DryRun {
				start, unfinished = stop, true
			} else {
				sum.Partitions++
			}
			sum.Messages += int64(start - p.Start)
			if x.req.DryRun {
				continue
			}
			if len(p.Cold()) > 0 {
				rec.Add(&state.ObjectsPurged{Partition: p.ID, Below: start})
			}
			outcome.Remove(x.svc.engine, rec, p, start, outcome.ByPurge)
		}
	}
	if !ready || x.refused != nil {
		return ready
	}
	if !x.req.DryRun {
		engine.NoteChangeTime(x.ctx, rec)
		x.svc.engine.Commit(rec)
	} else if x.next == 0 {
		sum.Before = x.svc.state.Clock.Wall(x.svc.state.LastTimestamp + 1)
		if x.req.Before != nil {
			sum.Before = min(sum.Before, *x.req.Before)
		}
	}
	x.result = sum
	if !unfinished {
		x.next, x.done = next, next == 0
	}
	return true
}

// partitions returns the partitions of the next step, and the number after them, or 0 if they are the last.
func (x *purger) partitions() (parts []*state.Partition, next queend.PartitionID) {
	if x.queue == nil {
		if x.queue, x.refused = x.svc.findQueue(x.req.Tenant, x.req.Queue); x.refused != nil {
			return nil, 0
		}
	}
	if name := x.req.Partition; name == nil || x.queue.Options.NamesPool(*name) {
		walk := x.queue.WalkFrom(x.next)
		parts = x.svc.nextInPool(&walk, store.BulkStepFor(x.queue), name)
		parts = slices.DeleteFunc(parts, x.lacksPrefix)
		x.found = x.found || name == nil || len(parts) > 0
		if !walk.Done() {
			return parts, walk.From
		}
		if x.found {
			return parts, 0
		}
	}
	var p *state.Partition
	if p, x.refused = x.svc.findPartition(x.queue, *x.req.Partition); x.refused != nil {
		return nil, 0
	}
	return []*state.Partition{p}, 0
}

func (x *purger) lacksPrefix(p *state.Partition) bool {
	return !strings.HasPrefix(p.Name, x.req.Prefix)
}
