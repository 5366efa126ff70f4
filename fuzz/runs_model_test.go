package fuzz

import (
	"fmt"
	"slices"

	"queend/internal/job"
	"queend/internal/job/journal"
)

// modelRun is a job as docs/rules/step-rules.md describes it.
type modelRun struct {
	queue, id string
	state     job.State
	payload   string
	gone      bool // with its queue
	purged    bool // its last message is removed

	due          int64 // when it stops being scheduled or suspended, or its lease ends; 0 means never
	expires      int64 // or 0
	deadLetter   bool
	suspect      bool // it has lost a lease (A3)
	cancelled    bool // which its descendants then are too
	wasCancelled bool // which holds for a new group, even if its worker has completed it (J6)

	entries                                      []journal.Entry
	written, generation, events, children, ended int64
	wakeEvents, wakeEnded                        *int64

	parent   *modelRun // for as long as a cancel of that reaches it
	number   int64
	reported bool
}

// runModel has all jobs in the order of their pushes.
type runModel struct {
	now  int64
	runs []*modelRun
}

func (j *modelRun) String() string { return j.queue + "/" + j.id }

func (j *modelRun) isDeliverable() bool { return j.state == job.Waiting || j.state == job.Retrying }

func (j *modelRun) isRunning() bool { return j.state == job.Running }

func (j *modelRun) hasJournal() bool { return len(j.entries) > 0 || j.generation > 0 }

// isReplayed reports whether a new group must get the job (WF5).
func (j *modelRun) isReplayed() bool {
	isEnded := j.state == job.Completed || j.state == job.Failed
	return isEnded && j.hasJournal() && !j.purged && !j.wasCancelled && j.expires == 0
}

func (m *runModel) where(holds func(*modelRun) bool) (some []*modelRun) {
	for _, j := range m.runs {
		if !j.gone && holds(j) {
			some = append(some, j)
		}
	}
	return some
}

// mayHoldBack reports whether A3 lets a pop be empty although some jobs of one queue are deliverable.
func (m *runModel) mayHoldBack(ready []*modelRun) bool {
	leased := m.where(func(j *modelRun) bool { return j.queue == ready[0].queue && j.isRunning() && j.suspect })
	return len(leased) > 0 && !slices.ContainsFunc(ready, func(j *modelRun) bool { return !j.suspect })
}

func (m *runModel) hasChildren(parent *modelRun) bool {
	return slices.ContainsFunc(m.runs, func(j *modelRun) bool { return j.parent == parent })
}

// leave ends a delivery in any way but its completion (J6).
func (j *modelRun) leave(next job.State) {
	j.state, j.due = next, 0
	if j.cancelled {
		j.state = job.Cancelled
	}
}

// suspend follows WF5.
func (j *modelRun) suspend(s job.Suspension) {
	j.leave(job.Suspended)
	j.suspect = false
	j.due, j.expires, j.wakeEvents, j.wakeEnded = s.Until, 0, s.Events, s.ChildrenEnded
}

func (j *modelRun) cancel() {
	if j.state.Final() {
		return
	}
	j.cancelled, j.wasCancelled = true, true
	if j.state != job.Running {
		j.state = job.Cancelled
	}
}

func (j *modelRun) mayGoBack() bool {
	return j.state == job.Suspended || j.state == job.Retrying || j.deadLetter
}

// revive follows J7, and WF7 for the parent of a dead letter.
func (j *modelRun) revive() {
	if j.deadLetter {
		j.deadLetter, j.suspect, j.purged, j.expires = false, false, false, 0
		j.parent, j.cancelled = nil, false
	}
	if j.state != job.Retrying {
		j.state, j.due = job.Waiting, 0
	}
}

// forgetFrom follows WF8. The end of a child goes with the step that has pushed it.
func (j *modelRun) forgetFrom(first int) {
	kept := slices.Clone(j.entries[:first])
	for _, x := range j.entries[first:] {
		isPushedBefore := slices.ContainsFunc(j.entries[:first], func(step journal.Entry) bool {
			return step.Kind == journal.Children && x.Number < step.Number+step.Count
		})
		isKeptChild := x.Kind == journal.Child && isPushedBefore
		if x.Kind == journal.Event || isKeptChild {
			kept = append(kept, x)
		}
	}
	j.entries = kept
	j.generation++
}

// restart follows WF8.
func (j *modelRun) restart(payload string) {
	var kept []journal.Entry
	for i, x := range j.entries {
		isTaken := slices.ContainsFunc(j.entries, func(other journal.Entry) bool {
			return other.Kind == journal.Received && other.Number == x.Number
		})
		repeats := x.ID != "" && slices.ContainsFunc(j.entries[:i], func(other journal.Entry) bool {
			return other.Kind == journal.Event && other.ID == x.ID
		})
		if x.Kind == journal.Event && !isTaken && !repeats {
			kept = append(kept, x)
		}
	}
	j.entries, j.payload = kept, payload
	j.generation++
	j.suspend(job.Suspension{Until: 1})
}

// settle applies all that follows from the time and from the last request.
func (m *runModel) settle() {
	for _, j := range m.runs { // a parent comes before its children
		m.passTime(j)
		if j.parent != nil && j.parent.cancelled {
			j.cancel()
			j.cancelled = true
		}
	}
	for _, j := range slices.Backward(m.runs) {
		m.report(j)
		hasEvent := j.wakeEvents != nil && j.events > *j.wakeEvents
		hasChildren := j.wakeEnded != nil && j.ended >= *j.wakeEnded
		isAwaited := hasEvent || hasChildren
		if j.state == job.Suspended && isAwaited {
			j.state, j.due = job.Waiting, 0
		}
	}
}

func (m *runModel) passTime(j *modelRun) {
	switch {
	case j.due == 0 || j.due > m.now || j.state.Final():
	case j.state == job.Running:
		j.leave(job.Retrying)
		j.suspect = true
	default:
		j.state, j.due = job.Waiting, 0
	}
	if j.isDeliverable() && j.expires != 0 && j.expires <= m.now {
		j.state = job.Expired
	}
}

// report gives the parent of a child that has ended one entry (WF7).
func (m *runModel) report(j *modelRun) {
	if !j.state.Final() {
		return
	}
	if j.parent != nil && !j.reported {
		end := journal.Entry{Kind: journal.Child, Number: j.number, Queue: j.queue, State: string(j.state)}
		if j.state == job.Completed {
			end.Value = resultOfRun(j)
		}
		j.parent.entries, j.reported = append(j.parent.entries, end), true
		j.parent.ended++
	}
	if !m.hasChildren(j) {
		j.parent, j.cancelled = nil, false
	}
}

func resultOfRun(j *modelRun) string { return fmt.Sprintf("%q", "result of "+j.id) }

// describeJournal has a line for each entry. The rules leave open in which order children end at one moment.
func describeJournal(entries []journal.Entry, now int64) []string {
	var lines []string
	firstChild := 0
	for i, x := range entries {
		line := fmt.Sprintf("%s %s%s %d+%d %s/%s %s %s", journal.KindNames[x.Kind], x.Name, x.Event, x.Number, x.Count,
			x.Queue, x.ID, x.State, x.Value)
		switch {
		case x.Kind == journal.Child: // the model does not know the texts of errors
			line = fmt.Sprintf("child %d %s %s %s", x.Number, x.Queue, x.State, x.Value)
		case x.Until > now:
			line += " pending"
		case x.Until != 0:
			line += " over"
		}
		lines = append(lines, line)
		if x.Kind != journal.Child {
			firstChild = i + 1
		}
		slices.Sort(lines[firstChild:])
	}
	return lines
}
