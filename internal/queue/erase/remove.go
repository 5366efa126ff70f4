package erase

import (
	"context"

	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/admin"
	"queend/internal/state"
	"queend/internal/store"
	"queend/internal/timer"
)

// removal takes what an erasure matches out of the state, in many records, and counts it.
type removal struct {
	svc    *Service
	ctx    context.Context
	x      *erasure
	res    *Result
	dryRun bool
}

// run follows the ways of a payload, so that traffic carries none from a place that is still to come to one that is
// done: a timer and a dead letter may become a message, and a message may become a dead letter. It may not
// become a timer meanwhile.
func (r removal) run() error {
	defer r.svc.parts.Jobs.DeferSuspensions(func(p *state.Partition) bool {
		return p.Queue.QueueKey == r.x.QueueKey && r.x.matches(p.Name)
	})()
	if err := r.cancelTimers(); err != nil {
		return err
	}
	if err := r.emptyQueue(); err != nil {
		return err
	}
	svc := r.svc
	// The scrub leaves what a child reports to its parent after removedAt.
	svc.parts.Jobs.EndRuns(engine.TaskOf(r.ctx))
	if err := svc.engine.Tasks.Context.Err(); err != nil {
		return err
	}
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		r.x.removedAt = rec.Timestamp
		svc.state.SetHiddenRow(rec, rowOf(r.x.id), r.x.encode())
		svc.engine.Commit(rec)
	})
	return nil
}

// cancelTimers reads no body if all partitions match.
func (r removal) cancelTimers() (err error) {
	timers := r.svc.parts.Timers
	if r.x.kind != byPrefix || r.x.text != "" {
		r.res.Timers, err = timers.CancelFor(r.ctx, r.x.QueueKey, r.x.matches, r.dryRun)
		return err
	}
	all, err := timers.CancelMany(r.ctx, timer.Selection{Tenant: r.x.Tenant, Queue: r.x.Name, DryRun: r.dryRun})
	r.res.Timers = int64(all.Cancelled)
	return err
}

func (r removal) emptyQueue() error {
	var q *state.Queue
	r.svc.engine.Locked(func() { q = r.svc.state.Names[r.x.QueueKey] })
	if q == nil {
		return nil
	}
	r.deleteDeadLetters(q)
	purge := admin.PurgeRequest{Tenant: q.Tenant, Queue: q.Name, DryRun: r.dryRun}
	if r.x.kind == byPrefix {
		purge.Prefix = r.x.text
	} else {
		purge.Partition = &r.x.text
	}
	purged, err := r.svc.parts.Admin.Purge(r.ctx, purge)
	if err != nil && !engine.IsNotFound(err) {
		return err
	}
	r.res.Messages = purged.Messages
	r.clearCursors(q)
	if !r.dryRun {
		r.deleteDeadLetters(q)
	}
	r.deleteProgress(q)
	return nil
}

func (r removal) deleteDeadLetters(q *state.Queue) {
	svc := r.svc
	letters := svc.parts.DeadLetters.OfQueue(q)
	for some := range letters.Batches() {
		svc.engine.Locked(func() {
			rec := svc.engine.Begin()
			for _, l := range some {
				p := svc.state.Partitions.Peek(l.Partition)
				if svc.state.DeadLetters[l.ID] == l && p != nil && r.x.matches(p.Name) {
					r.res.DeadLetters++
					rec.Add(&state.DeadLetterGone{ID: l.ID})
				}
			}
			r.commit(rec)
		})
	}
}

func (r removal) commit(rec *state.Record) {
	if !r.dryRun {
		r.svc.engine.Commit(rec)
	}
}

// clearCursors counts the partitions, and drops the errors that a purge leaves in their cursors: those under a lease
// that has outlived its messages, or that also has later ones.
func (r removal) clearCursors(q *state.Queue) {
	svc := r.svc
	for walk, more := q.Walk(), true; more; {
		svc.engine.Locked(func() {
			ids := walk.Next(store.ScanStepFor(q))
			more = !walk.Done()
			var inFlight []*state.Partition
			for _, p := range svc.state.Partitions.PeekAll(ids) {
				if !r.x.matches(p.Name) {
					continue
				}
				r.res.Partitions++
				if hasInflight(p) {
					inFlight = append(inFlight, p)
				}
			}
			for _, clear := range []func(*state.Record, *state.Partition){r.endLeases, dropErrors} {
				rec := svc.engine.Begin()
				for _, p := range inFlight {
					clear(rec, p)
				}
				r.commit(rec)
			}
		})
	}
}

func hasInflight(p *state.Partition) bool {
	for cur := range p.Cursors.All() {
		if cur.Inflight != nil {
			return true
		}
	}
	return false
}

func (r removal) endLeases(rec *state.Record, p *state.Partition) {
	outcome.Remove(r.svc.engine, rec, p, p.Start, outcome.ByPurge)
}

func dropErrors(rec *state.Record, p *state.Partition) {
	for cur := range p.Cursors.All() {
		if cur.InflightOrZero().Errors != nil {
			next := cur.Clone()
			next.Inflight.Errors = nil
			next.Normalize()
			rec.Add(&state.CursorSet{Partition: p.ID, Cursor: *next})
		}
	}
}

// deleteProgress does not leave the annotations to their sweep, which would move them to an outcome partition. It also
// takes those of deleted partitions and queues, for which the sweep may come too late.
func (r removal) deleteProgress(q *state.Queue) {
	svc := r.svc
	next := state.AnnotationKey{Kind: state.Progress}
	for more := true; more; {
		svc.engine.Locked(func() {
			rec, left := svc.engine.Begin(), store.ScanStep
			more = false
			for annotation := range svc.state.AnnotationsFrom(next) {
				if left == 0 {
					next, more = annotation.AnnotationKey, true
					break
				}
				left--
				switch p := svc.state.Partitions.Peek(annotation.At.Partition); {
				case p == nil:
					rec.Add(&state.AnnotationGone{AnnotationKey: annotation.AnnotationKey})
				case p.Queue == q && r.x.matches(p.Name):
					rec.Add(&state.AnnotationGone{AnnotationKey: annotation.AnnotationKey})
					r.res.Results++
				}
			}
			r.commit(rec)
		})
	}
}
