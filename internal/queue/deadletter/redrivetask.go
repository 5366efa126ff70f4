package deadletter

import (
	"encoding/json"
	"fmt"
	"strconv"

	"queend"
	"queend/internal/state"
)

// RedriveTask moves the messages that a queue had when it started. Its JSON is stored.
type RedriveTask struct {
	// Without a Destination, each message returns to the queue that it came from, which must be among Origins.
	// A producer can write any origin into the headers, so they alone must not decide where the broker writes.
	Destination string   `json:"destination,omitempty"`
	Origins     []string `json:"origins,omitempty"`
	PerSecond   int64    `json:"perSecond,omitempty"` // 0: no limit
	ToMove      int64    `json:"toMove"`              // the backlog at the start, which is only shown

	ID      string `json:"id"`
	Started int64  `json:"started"` // in steady time
	Moved   int64  `json:"moved"`
	Status  string `json:"status"`            // as SQS names it
	Failure string `json:"failure,omitempty"` // why a task has failed
}

// The values of RedriveTask.Status.
const (
	running   = "RUNNING"
	completed = "COMPLETED"
	cancelled = "CANCELLED"
	failed    = "FAILED"
)

// IsRunning reports whether the task has not ended.
func (t *RedriveTask) IsRunning() bool { return t.Status == running }

// A queue has a row in each of these namespaces, named by its number. That of its tasks changes only when one starts
// or ends, and expires unless one is running. The count of a running task is apart, because every move logs it.
const (
	tasksSpace = "\x00redrives"
	countSpace = "\x00redriven"

	maxTasks    = 10
	historyTime = 14 * state.Day
)

func keyOf(space string, q queend.QueueID) state.Key {
	return state.Key{Tenant: state.DefaultTenant, Space: space, Name: strconv.FormatUint(uint64(q), 10)}
}

// history has the last tasks of a queue, the newest first. Only that one can be running.
type history struct {
	queue *state.Queue
	tasks []RedriveTask
}

func (h *history) isRunning() bool { return len(h.tasks) > 0 && h.tasks[0].IsRunning() }

// load reads the rows of a queue. The caller holds the lock, as for save and end.
func (svc *Redriver) load(q *state.Queue) (*history, error) {
	h := &history{queue: q}
	row, found := svc.state.Rows.Get(keyOf(tasksSpace, q.ID))
	if !found || !row.Live(svc.engine.Now()) {
		return h, nil
	}
	err := json.Unmarshal([]byte(row.Value), &h.tasks)
	count, found := svc.state.Rows.Get(keyOf(countSpace, q.ID))
	if err == nil && found && h.isRunning() {
		h.tasks[0].Moved, err = strconv.ParseInt(count.Value, 10, 64)
	}
	if err != nil {
		return nil, fmt.Errorf("the move tasks of queue %q: %w", q.Name, err)
	}
	return h, nil
}

// save commits a record with a history in which a task has started or ended.
func (svc *Redriver) save(rec *state.Record, h *history) error {
	value, err := json.Marshal(h.tasks)
	if err != nil {
		return err
	}
	expires := int64(state.Never)
	if !h.isRunning() {
		expires = rec.Timestamp + historyTime
		rec.Add(&state.RowGone{Key: keyOf(countSpace, h.queue.ID)})
	}
	rec.Add(svc.state.NewRow(rec, keyOf(tasksSpace, h.queue.ID), string(value), expires))
	svc.engine.Commit(rec)
	return nil
}

// end ends the running task of a history.
func (svc *Redriver) end(h *history, status, failure string) error {
	task := &h.tasks[0]
	task.Status, task.Failure, task.Origins = status, failure, nil
	return svc.save(svc.engine.Begin(), h)
}
