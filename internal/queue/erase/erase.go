// Package erase removes all that some partitions hold, and takes it out of the files (OS40 to OS43).
//
// An erasure is a hidden row, so it is durable and replicated before anything is removed. It then passes three stages,
// each of which is repeated after a crash or a change of leader:
//
//  1. The leader removes the messages, dead letters, timers and annotations from the state (remove.go).
//  2. The leader rewrites the objects with those messages, and releases the erasure to the members (lead.go).
//  3. Each member scrubs its own files (scrub.go). That also redacts what is in partitions that others share
//     (redactor.go).
//
// The row stays for good, because a directory that is restored from the bucket may have files from before the erasure.
//
// # Design
//
//   - An erasure redacts shared partitions in place. Appending the dead letters, outcomes and traces of the others
//     again would change their times and their order. A redacted message keeps its offset, so each member does that
//     without a record.
package erase

import (
	"context"
	"sync"
	"time"

	"queend"
	"queend/internal/backup"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
	"queend/internal/store"
	"queend/internal/timer"
)

// Parts are the services that an erasure works through.
type Parts struct {
	Store       *store.Store
	DeadLetters *deadletter.Service
	Timers      *timer.Service
	Jobs        *job.Service
	Admin       *admin.Service
	Shipper     *backup.Shipper
	Offloader   *backup.Offloader
}

// Service serves the requests and runs the two jobs.
type Service struct {
	engine                  *engine.Engine
	state                   *state.State
	parts                   Parts
	LeadSignal, ScrubSignal chan struct{}

	removing chan struct{} // is full during a removal; a request can give up waiting for it
	scrub    scrubJob      // only Scrub uses it

	mu       sync.Mutex // guards the rest, and is never held while another lock is taken
	leading  string     // what Lead is doing
	leadsFor state.QueueKey
	progress Progress
	members  []Member
}

// New returns a Service.
func New(e *engine.Engine, parts Parts) *Service {
	signal := func() chan struct{} { return make(chan struct{}, 1) }
	svc := &Service{
		engine: e, state: e.State, parts: parts, LeadSignal: signal(), ScrubSignal: signal(), removing: signal(),
	}
	parts.Jobs.Erased = svc.unscrubbed
	return svc
}

// Request chooses the partitions of a queue to erase. Neither they nor their messages need to exist any more.
type Request struct {
	Tenant    queend.ID
	Queue     string
	Partition *string // one partition, or all of a pool
	Prefix    string  // without Partition: those whose names begin with it; empty: all
	DryRun    bool    // only count
}

// Result counts what an erasure has removed, or would remove.
type Result struct {
	ID          int64 // for Status; 0 after a dry run
	Partitions  int64 // that match, whether or not they have messages
	Messages    int64
	DeadLetters int64
	Timers      int64 // with delayed messages
	Results     int64 // results, errors and progress reports of jobs
	Traces      int64
	Partial     bool // not all could be counted, and the removal may still go on
}

// Erase removes what the partitions hold, and returns when that is durable. The files follow in the background, as does
// the rest of a removal that takes too long. After an error the erasure may go on too, and repeating it is harmless.
func (svc *Service) Erase(ctx context.Context, r Request) (res Result, err error) {
	x, err := svc.resolve(r)
	if err == nil {
		err = svc.checkSpool()
	}
	if err == nil {
		err = res.inTime(ctx, func(ctx context.Context) error { return svc.countShared(ctx, &x, &res) })
	}
	if err == nil { // an unreadable timer would hold the removal up, which would then take later pushes too
		err = res.inTime(ctx, func(ctx context.Context) error {
			return removal{svc, ctx, &x, &res, true}.cancelTimers()
		})
	}
	switch {
	case err != nil:
	case r.DryRun:
		err = removal{svc, ctx, &x, &res, true}.emptyQueue()
	default:
		err = svc.begin(ctx, &x, &res)
	}
	if err != nil {
		return Result{}, err
	}
	return res, svc.engine.AwaitAll(ctx)
}

// inTime gives some work half of the time that the request has left. That work reads the data of other partitions too,
// of which there may be too much for any request, so running out of time only makes the result partial.
func (res *Result) inTime(request context.Context, work func(context.Context) error) error {
	deadline, limited := request.Deadline()
	if !limited {
		return work(request)
	}
	ctx, cancel := context.WithTimeout(request, time.Until(deadline)/2)
	defer cancel()
	err := work(ctx)
	if ranOut := err != nil && ctx.Err() != nil; ranOut && request.Err() == nil {
		res.Partial = true
		return nil
	}
	return err
}

// resolve refuses an unknown queue, so that a mistyped name does not pass for an erasure.
func (svc *Service) resolve(r Request) (x erasure, err error) {
	x = erasure{QueueKey: state.QueueKey{Tenant: r.Tenant, Name: r.Queue}, kind: byPrefix, text: r.Prefix}
	if r.Partition != nil {
		x.kind, x.text = byName, *r.Partition
	}
	if len(x.text) > state.MaxNameBytes {
		return x, engine.Refuse(engine.CodeBadRequest, "no partition can have so long a name")
	}
	svc.engine.Locked(func() {
		q := svc.state.Queue(r.Tenant, r.Queue)
		if q != nil && !q.IsInternal() {
			if x.kind == byName && q.Options.NamesPool(x.text) {
				x.kind = byPool
			}
		} else if !svc.state.HasTimers(x.QueueKey) {
			err = engine.NoSuchQueue(r.Queue)
		}
	})
	return x, err
}

var (
	errSpooled = engine.Refuse(engine.CodeConflict,
		"pushes are in the spool of maintenance mode, which is not erased; end the maintenance and let them drain")
	errSetAside = engine.Refuse(engine.CodeConflict,
		`the spool has set pushes aside, which are not erased; delete them with "queend spool clear"`)
)

func (svc *Service) checkSpool() error {
	switch status := svc.parts.Admin.SpoolStatus(); {
	case status.Buffered > 0:
		return errSpooled
	case status.FailedFiles > 0:
		return errSetAside
	}
	return nil
}

// begin logs an erasure, and does its removal.
func (svc *Service) begin(ctx context.Context, x *erasure, res *Result) error {
	if !svc.tryRemoving() {
		select {
		case svc.removing <- struct{}{}:
		case <-ctx.Done():
			return engine.Refuse(engine.CodeRetry, "another erasure is still removing its messages")
		}
	}
	defer engine.Notify(svc.LeadSignal)
	defer func() { <-svc.removing }()
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		engine.NoteChangeTime(ctx, rec)
		x.id, res.ID = rec.Timestamp, rec.Timestamp
		svc.state.SetHiddenRow(rec, rowOf(x.id), x.encode())
		svc.engine.Commit(rec)
	})
	return res.inTime(ctx, func(ctx context.Context) error { return removal{svc, ctx, x, res, false}.run() })
}

// tryRemoving fills svc.removing, unless another removal is running.
func (svc *Service) tryRemoving() bool {
	select {
	case svc.removing <- struct{}{}:
		return true
	default:
		return false
	}
}
