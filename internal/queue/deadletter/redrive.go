package deadletter

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// The code in redrive*.go runs the tasks that move the messages of an SQS dead-letter queue to other queues (SQ49 to
// SQ52).
//
// One record stores a message in its destination, moves the cursor of the source and counts the move, so no crash can
// lose or double it. A task is a row (redrivetask.go), and its progress is in the cursors. Whichever broker leads can
// therefore go on with it (redriverun.go, redrivevisit.go, redrivejobs.go).

// Redriver starts, lists, cancels and runs tasks. It is safe for concurrent use.
type Redriver struct {
	engine      *engine.Engine
	state       *state.State
	store       *store.Store
	scanner     *store.Scanner
	producer    *produce.Service
	deadLetters *Service

	// Signal receives when Run has a new task.
	Signal chan struct{}

	running sync.Mutex     // held by Run; guards runs
	runs    map[int64]*run // by the version of the task's row
}

// NewRedriver returns a Redriver.
func NewRedriver(
	e *engine.Engine, st *store.Store, scanner *store.Scanner, producer *produce.Service, letters *Service,
) *Redriver {
	return &Redriver{
		engine: e, state: e.State, store: st, scanner: scanner, producer: producer, deadLetters: letters,
		Signal: make(chan struct{}, 1),
	}
}

// The refusals have the texts of SQS.
var (
	errRunning = engine.Refuse(engine.CodeBadRequest,
		"There is already a task running. Only one active task is allowed for a source queue arn at a given time.")
	errEnded  = engine.Refuse(engine.CodeBadRequest, "Only active tasks can be cancelled.")
	errNoTask = engine.Refuse(engine.CodeNotFound, "Task does not exist.")
)

// Start begins a task with the Destination, Origins, PerSecond and ToMove of another, and returns its id.
func (svc *Redriver) Start(ctx context.Context, tenant queend.ID, source string, task RedriveTask) (string, error) {
	err := svc.withHistory(ctx, tenant, source, func(h *history) error {
		if h.isRunning() {
			return errRunning
		}
		rec := svc.engine.Begin()
		if h.queue.Groups[state.QueueMode] == nil {
			all := state.Subscription{Mode: "all", Seed: state.BeforeAll}
			if err := svc.engine.Memory.AddGroupSet(rec,
				svc.engine.NewGroup(rec, h.queue.ID, state.QueueMode, all, false)); err != nil {
				return err
			}
		}
		task.ID, task.Started, task.Status = svc.engine.MintID(rec.Timestamp).String(), rec.Timestamp, running
		h.tasks = slices.Insert(h.tasks[:min(len(h.tasks), maxTasks-1)], 0, task)
		return svc.save(rec, h)
	})
	engine.Notify(svc.Signal)
	return task.ID, err
}

// List returns the last tasks of a queue, the newest first.
func (svc *Redriver) List(ctx context.Context, tenant queend.ID, source string) (tasks []RedriveTask, err error) {
	err = svc.withHistory(ctx, tenant, source, func(h *history) error {
		tasks = h.tasks
		return nil
	})
	return tasks, err
}

// Cancel ends a running task at once, and returns how many messages it has moved.
func (svc *Redriver) Cancel(ctx context.Context, tenant queend.ID, source, id string) (int64, error) {
	var moved int64
	err := svc.withHistory(ctx, tenant, source, func(h *history) error {
		i := slices.IndexFunc(h.tasks, func(t RedriveTask) bool { return t.ID == id })
		switch {
		case i < 0:
			return errNoTask
		case !h.tasks[i].IsRunning():
			return errEnded
		}
		moved = h.tasks[i].Moved
		return svc.end(h, cancelled, "")
	})
	return moved, err
}

// withHistory calls use under the lock, and waits until all that it has seen or changed is durable.
func (svc *Redriver) withHistory(ctx context.Context, tenant queend.ID, source string, use func(*history) error) error {
	var err error
	svc.engine.Locked(func() {
		q := svc.state.Queue(tenant, source)
		if q == nil || q.IsInternal() {
			err = engine.NoSuchQueue(source)
			return
		}
		var h *history
		if h, err = svc.load(q); err == nil {
			err = use(h)
		}
	})
	return cmp.Or(svc.engine.AwaitAll(ctx), err)
}
