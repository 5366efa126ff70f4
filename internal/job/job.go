// Package job follows single messages by their transaction ids: it tells their state, waits for their end, lists,
// cancels and retries them, and keeps their progress. docs/rules/job-rules.md has the rules J1 to J14.
//
// An unfinished job is a timer, or a message whose state is in the cursor of its group and in the annotations. A
// finished one has a recorded end (package outcome). Every request and listing asks the same function, reader.statusOf.
//
//	read.go, locate.go   a look-up: finding the message or the timer of an id
//	search.go            the same without a partition, or without a queue
//	status.go            the state of one message for one group; format6.go infers it for old ones
//	history.go           its attempts and its log
//	wait.go              long polls, and what wakes them
//	list.go, sources.go  the pages of jobs in one state
//	count.go             how many there are in each
//	statistics.go        the newest ends by name; statisticsread.go finds them, with visit.go
//	cancel.go, retry.go, delete.go, progress.go
//	export.go, import.go the outcomes in an export
//	sweep.go             removing the annotations and links that are no longer needed
//
// A job with steps also has a state.Run, and a journal (package journal). docs/rules/step-rules.md has the rules WF1 to
// WF9.
//
//	run.go                    finding the run of a job, and appending to its journal
//	steps.go, children.go     what a worker records
//	suspend.go, event.go      waiting, and what ends it
//	journal.go, rewrite.go    reading a journal, and replacing it
//	endings.go, endruns.go    noticing that a run has ended, and telling its parent and its children
//	exportruns.go, importruns.go
//	journalspace.go           freeing the space of journals
package job

import (
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/journal"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/internal/timer"
)

// Service serves the requests about jobs. It is safe for concurrent use.
type Service struct {
	engine      *engine.Engine
	state       *state.State
	store       *store.Store
	scanner     *store.Scanner
	delivery    *delivery.Dispatcher
	producer    *produce.Service
	deadLetters *deadletter.Service
	timers      *timer.Service

	Watches watches // the state lock guards it
	Endings *endings
	sweeper sweeper

	// Erased returns what the erasures of a tenant take that have not yet left the files. Package erase sets it.
	Erased func(task engine.TaskKind, tenant queend.ID) (journal.ErasedUntil, error)

	// The state lock guards these.
	mayNotSuspend func(*state.Partition) bool // or nil
	removals      int                         // how many removals of erasures have begun
}

// New returns a Service.
func New(
	e *engine.Engine, st *store.Store, sc *store.Scanner, dl *delivery.Dispatcher,
	producer *produce.Service, deadLetters *deadletter.Service, timers *timer.Service,
) *Service {
	return &Service{
		engine: e, state: e.State, store: st, scanner: sc, delivery: dl, producer: producer, deadLetters: deadLetters, timers: timers,
		Watches: newWatches(), Endings: newEndings(e),
	}
}

// State is the stage of a job for one group (J1).
type State string

// The states. Those from Completed on are final.
const (
	Scheduled State = "scheduled"
	Waiting   State = "waiting"
	Running   State = "running"
	Retrying  State = "retrying"
	Suspended State = "suspended"
	Completed State = "completed"
	Failed    State = "failed"
	Expired   State = "expired"
	Cancelled State = "cancelled"
	Skipped   State = "skipped"
	Done      State = "done" // it has ended before the upgrade or in another broker, and nothing says how (J2)
)

// States lists them in the order of a job's life.
var States = []State{
	Scheduled, Waiting, Running, Retrying, Suspended, Completed, Failed, Expired, Cancelled, Skipped, Done,
}

// continued is the state of a message whose job has been suspended. It is no state of a job, because that has gone on
// as a timer.
const continued State = "continued"

// Final reports whether only an operator can make the job run again.
func (s State) Final() bool { return slices.Index(States, s) >= slices.Index(States, Completed) }

func (s State) unfinished() bool { return s != "" && s != continued && !s.Final() }

// Scope names a queue, and the group whose view counts.
type Scope struct {
	Tenant queend.ID
	Queue  string
	Group  string // "": the queue's only group
}

// Ref names a job within a Scope.
type Ref struct {
	Partition string // its pool or ordered partition; "": the default
	ID        []byte // its transaction id
}

// Job is what the broker knows of one job. Times are wall times in microseconds, and zero fields are unknown.
type Job struct {
	Ref   // as it was first pushed
	Group string
	State State // "" if there is no such job

	UnknownGroup bool // the queue has groups, but not this one

	// Its message, or that of its last replay. Offset is queend.NoOffset if none is retained.
	Current       Ref
	PartitionUUID queend.ID
	Offset        queend.Offset

	Name               string // that a client has given it; it is read with the payload
	Attempts, Failures int64
	Error              string
	LastError          string // of a worker, if Error is the broker's
	Worker             string
	CancelRequested    bool      // it is running, and will not be retried
	DeadLetter         queend.ID // if that still exists
	Timer              string    // the key of the timer that will push it

	CreatedAt, StartedAt, NextAttemptAt, LeaseExpiresAt, EndedAt int64

	Progress, Result, Payload []byte // JSON
	History                   []Attempt
	Incomplete                bool // those four are left out, because the response is full
}

// errMayBeSpooled answers for an unknown id while the spool has pushes, because that has no index of their ids.
var errMayBeSpooled = engine.Refuse(engine.CodeMaintenance,
	"the job may be among the pushes in the spool of maintenance mode; ask again when those are stored")

// notFound is the refusal for an unknown id. The caller holds the lock.
func (r *reader) notFound(ref *Ref) error {
	if r.svc.producer.HasSpooled() {
		return errMayBeSpooled
	}
	where := ""
	if ref.Partition != "" {
		where = fmt.Sprintf(" in partition %.411q", ref.Partition)
	}
	return engine.Refuse(engine.CodeNotFound,
		fmt.Sprintf("queue %.411q has no job %.200q%s", r.scope.Queue, ref.ID, where))
}

func badRequest(format string, args ...any) error {
	return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf(format, args...))
}

func conflict(format string, args ...any) error {
	return engine.Refuse(engine.CodeConflict, fmt.Sprintf(format, args...))
}
