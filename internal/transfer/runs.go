package transfer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"queend/internal/cli/command"
	"queend/internal/state"
)

// The journal of an unfinished message is in the line of that message, so that no worker gets it without. The other
// jobs with steps have lines of their own, which follow the outcomes. Children are linked to their parents at the end
// of an import, when all of them are there.

// runHead is what this program must know of an exported run. It passes the rest on unread.
type runHead struct {
	Partition     string
	TransactionID string
	Awaited       []childLink
	DeadLetterID  string
	Timer         *struct{ Key string }
	Message       *jobPlace
}

type childLink struct {
	Parent    jobPlace `json:"parent"`
	Number    int64    `json:"number"`
	Depth     int64    `json:"depth"`
	Queue     string   `json:"queue"`
	Partition string   `json:"partition"`
	ID        string   `json:"id"`
}

type runPage struct {
	Runs []json.RawMessage
	Next *string
}

func (e *exporter) readRuns(body map[string]any) (page runPage, err error) {
	ctx, cancel := e.Context(0)
	defer cancel()
	return page, e.Post(ctx, "/internal/export/runs", body, &page)
}

// addRun gives the line of a message its run.
func (e *exporter) addRun(v *exportLine) error {
	page, err := e.readRuns(map[string]any{"queue": v.Queue, "partition": v.Partition, "offset": *v.Offset})
	if err != nil || len(page.Runs) == 0 {
		return err
	}
	v.Run = page.Runs[0]
	return e.noteRun(v.Queue, v.Run, new(runHead))
}

func (e *exporter) noteRun(queue string, run json.RawMessage, head *runHead) error {
	err := json.Unmarshal(run, head)
	for _, child := range head.Awaited {
		if child.Queue != queue {
			e.childQueues[child.Queue] = true
		}
	}
	return err
}

// runs writes the runs of a queue that no line of a message has. They replace the lines of their timers, which it
// returns without those. A server without their route has none.
func (e *exporter) runs(queue string, timers []exportLine) ([]exportLine, error) {
	replaced := map[string]bool{}
	for after := new(""); after != nil; {
		page, err := e.readRuns(map[string]any{"queue": queue, "after": *after})
		if lacksRoute(err) {
			break
		}
		for i := 0; i < len(page.Runs) && err == nil; i++ {
			err = e.run(queue, page.Runs[i], replaced)
		}
		if err != nil {
			return nil, fmt.Errorf("the jobs with steps of queue %q: %w", queue, err)
		}
		after = page.Next
	}
	if len(replaced) == 0 {
		return timers, nil
	}
	isReplaced := func(t exportLine) bool { return t.Queue == queue && replaced[t.Key] }
	return slices.DeleteFunc(slices.Clone(timers), isReplaced), nil
}

func (e *exporter) run(queue string, run json.RawMessage, replaced map[string]bool) error {
	var head runHead
	if err := e.noteRun(queue, run, &head); err != nil {
		return err
	}
	v := exportLine{Kind: "run", Queue: queue, Partition: head.Partition, TransactionID: head.TransactionID, Run: run}
	inPartition := e.onlyPartition == "" || state.JobHome(head.Partition) == state.JobHome(e.onlyPartition)
	switch {
	case head.Message != nil: // it is needed only if it has woken since its partition was read
		isNew := *head.Message.Offset >= e.ends[partitionName{queue, head.Message.Partition}]
		if !isNew || !inPartition || e.undo != nil || !e.before.IsZero() {
			return nil
		}
	case head.Timer != nil:
		v.Key, replaced[head.Timer.Key] = head.Timer.Key, true
	case head.DeadLetterID == "":
		return nil
	}
	return e.line(v)
}

// noteChildQueues warns if the export of one queue has parents without their children.
func (e *exporter) noteChildQueues() {
	if len(e.childQueues) > 0 {
		e.Note("some jobs wait for children in %s; import those queues first, or the parents find them missing",
			command.Truncate(command.QuoteEach(slices.Sorted(maps.Keys(e.childQueues))), 200))
	}
}

// runImport is the part of an importer that deals with runs.
type runImport struct {
	runs    keyedBatch[map[string]json.RawMessage]
	runsOf  string                  // the queue of that batch
	awaited map[jobName][]childLink // as the last line of each parent has them
}

// noteAwaited remembers the children that the run of a line waits for.
func (m *importer) noteAwaited(v *exportLine) error {
	var head runHead
	if err := json.Unmarshal(v.Run, &head); err != nil {
		return fmt.Errorf("run: %w", err)
	}
	name := jobName{v.Queue, head.Partition, head.TransactionID}
	delete(m.awaited, name)
	for _, child := range head.Awaited {
		child.Parent = jobPlace{Partition: head.Partition, TransactionID: head.TransactionID}
		m.awaited[name] = append(m.awaited[name], child)
	}
	return nil
}

// addRun adds a run to its batch.
func (m *importer) addRun(v *exportLine, size int) error {
	if v.Run == nil {
		return errors.New(`the line of a run has no "run"`)
	}
	if len(m.runs.ops) == 0 || v.Queue != m.runsOf {
		if err := m.flush(); err != nil {
			return err
		}
	}
	m.runsOf = v.Queue
	if m.runs.add(map[string]json.RawMessage{"run": v.Run}, m.location, size) {
		return m.flush()
	}
	return nil
}

func (m *importer) storeRuns(batch []map[string]json.RawMessage) error {
	return m.postRuns(map[string]any{"queue": m.runsOf, "runs": batch, "revive": m.undo != nil})
}

func (m *importer) postRuns(body map[string]any) error {
	ctx, cancel := m.Context(0)
	defer cancel()
	return m.Post(ctx, "/internal/import/runs", body, new(struct{}))
}

// linkChildren makes the imported parents wait for their children.
func (m *importer) linkChildren() error {
	byQueue := map[string][]childLink{}
	byID := func(a, b jobName) int { return cmp.Compare(a.id, b.id) }
	for _, name := range slices.SortedFunc(maps.Keys(m.awaited), byID) {
		byQueue[name.queue] = append(byQueue[name.queue], m.awaited[name]...)
	}
	for _, queue := range slices.Sorted(maps.Keys(byQueue)) {
		for some := range slices.Chunk(byQueue[queue], KeyedOps) {
			if err := m.postRuns(map[string]any{"queue": queue, "children": some}); err != nil {
				return fmt.Errorf("the children of the jobs of queue %q: %w", queue, err)
			}
		}
	}
	return nil
}
