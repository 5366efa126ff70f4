package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"queend/internal/job"
	"queend/internal/job/journal"
)

func simEntryText(x *journal.Entry) string {
	if x.Kind == journal.Child {
		return fmt.Sprint("child ", x.Number, " ", x.State)
	}
	return journal.KindNames[x.Kind] + " " + x.Name + " " + x.Value
}

func (w *simWorkflow) toldBefore(began time.Duration) (entries []string) {
	for _, entry := range w.told {
		if text := entry.at(began); text != "" {
			entries = append(entries, text)
		}
	}
	return entries
}

// observeID checks that a child has been pushed only once.
func (s *sim) observeID(w *simWorkflow, id string) {
	w.id = cmp.Or(w.id, id)
	s.check(w.id == id, "WF7: one job has the ids %s and %s", w.id, id)
}

// observeJournal checks that a journal has all that was told before its request began, and nothing twice.
func (s *sim) observeJournal(w *simWorkflow, page *job.JournalPage, began time.Duration) {
	var texts []string
	var written, ended int64
	for _, x := range page.Entries {
		text := simEntryText(&x)
		s.check(!slices.Contains(texts, text), "WF3: workflow %s has %q twice", w.id, text)
		s.check(x.Kind == journal.Child || w.offered[text], "WF2: nobody has given workflow %s %q", w.id, text)
		texts = append(texts, text)
		switch x.Kind {
		case journal.Event:
		case journal.Child:
			ended++
			s.observeID(w.children[x.Number-1], x.ID)
			hasResult := x.Value == strconv.Quote(x.ID)
			s.check(hasResult == (x.State == string(job.Completed)), "WF7: workflow %s has the entry %+v", w.id, x)
		default:
			written++
			s.check(x.Name == fmt.Sprint("step", written), "WF3: entry %d of workflow %s is %q", written, w.id, text)
		}
	}
	s.check(written == page.Run.Written && ended == page.Run.ChildrenEnded && ended <= simChildren,
		"WF2: workflow %s has %q, written %d and childrenEnded %d",
		w.id, texts, page.Run.Written, page.Run.ChildrenEnded)
	for _, text := range w.toldBefore(began) {
		s.check(slices.Contains(texts, text), "WF3: workflow %s has lost %q, and has %q", w.id, text, texts)
	}
	for _, text := range texts {
		if !slices.ContainsFunc(w.told, func(k simKnown[string]) bool { return k.value == text }) {
			w.told = append(w.told, simKnown[string]{text, s.now})
		}
	}
}

func (s *sim) stateOfWorkflow(w *simWorkflow) (now job.State) {
	s.mustRequest("look a workflow up", func(ctx context.Context, b *simBroker) error {
		jobs, err := b.replica.Jobs.Get(ctx, job.Query{Scope: simWorkflowScope, Jobs: []job.Ref{w.report().Ref}})
		if err == nil {
			now = jobs[0].State
		}
		return err
	})
	s.check(now != "" || !w.stored, "J1: workflow %s is unknown", w.id)
	return now
}

// finishWorkflows gives each parent an event unless it has one, and works until all jobs have ended.
func (s *sim) finishWorkflows() {
	for i := 0; i < len(s.workflows) && s.failure == ""; {
		w := s.workflows[i]
		if w.id == "" { // a child that was never delivered, which the audit of its parent covers
			i++
			continue
		}
		switch now := s.stateOfWorkflow(w); {
		case now == "" || now.Final():
			i++
		case w.parent == nil && !w.wasAnswered:
			s.sendEvent(w)
		default:
			s.workOnWorkflows()
		}
	}
}

func (s *sim) workOnWorkflows() {
	for d := s.popWorkflow(simMaxLease); d != nil; d = s.popWorkflow(simMaxLease) {
		s.runWorkflow(d, func() {})
	}
	s.sleep(200 * time.Millisecond)
}

// auditWorkflows checks the jobs once all have ended, and the background work has seen that.
func (s *sim) auditWorkflows() {
	for _, w := range s.workflows {
		if w.parent == nil && s.stateOfWorkflow(w) != "" {
			s.auditParent(w)
		}
	}
}

func (s *sim) auditParent(w *simWorkflow) {
	var page job.JournalPage
	began := s.now
	s.mustRequest("read a journal", func(ctx context.Context, b *simBroker) (err error) {
		page, err = b.replica.Jobs.Journal(ctx, job.JournalQuery{Report: w.report()})
		return err
	})
	s.observeJournal(w, &page, began)
	end := s.stateOfWorkflow(w)
	isCompleted := end == job.Completed && int(page.Run.Written) == len(simParentSteps)
	isCancelled := end == job.Cancelled && w.mayCancel
	s.check(isCompleted || isCancelled, "WF5: workflow %s is %s after %d entries", w.id, end, page.Run.Written)
	s.check(page.Run.ChildrenEnded == page.Run.Children, "WF7: workflow %s knows the ends of %d of its %d children",
		w.id, page.Run.ChildrenEnded, page.Run.Children)
	s.reach("workflows " + string(end))
	for _, x := range page.Entries {
		if x.Kind == journal.Child {
			got := s.stateOfWorkflow(w.children[x.Number-1])
			s.check(string(got) == x.State, "WF7: child %s is %s, and was reported as %s", x.ID, got, x.State)
			s.check(got != job.Cancelled || w.mayCancel, "WF7: child %s is cancelled, but not its parent", x.ID)
			s.reach("children " + x.State)
		}
	}
}

// drainWorkflows follows the end of the faults.
func (s *sim) drainWorkflows() {
	if len(s.workflows) > 0 {
		s.awaitDeliveries("workflows have not ended", s.finishWorkflows)
		s.runFor(5 * time.Second) // for the reports to cancelled parents
	}
}

// The old leader has had no time for its background work, which the new one must make up for.
func TestScriptedANewLeaderWakesParentsAndCancelsChildrenW7(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			script(t, func(s *sim, first *simMember, _ []*simMember) {
				b := first.serving()
				s.do(func() { s.leaveParents(b) })
				if restart {
					b.job = nil
					for _, m := range s.members {
						m.kill()
					}
				} else {
					s.depose(first)
					b.job = nil
				}
				s.heal()
				s.awaitAgreement()
				s.drainWorkflows()
				s.do(s.auditWorkflows)
				ends := [...]int{s.reached["workflows completed"], s.reached["children cancelled"]}
				s.check(ends == [...]int{1, simChildren}, "WF7: completed parents and cancelled children: %v", ends)
			})
		})
	}
}

// leaveParents leaves a suspended parent whose children have ended, and a cancelled one whose children have not.
func (s *sim) leaveParents(b *simBroker) {
	s.createWorkflowQueue()
	awaitChildren := func() (*simWorkflow, []*simWorker) {
		w := s.pushWorkflow()
		s.sendEvent(w)
		var children []*simWorker
		for len(children) < simChildren && s.failure == "" {
			switch d := s.popWorkflow(simMaxLease); {
			case d == nil:
				s.sleep(100 * time.Millisecond)
			case d.parent == nil:
				s.runWorkflow(d, func() {})
			default:
				children = append(children, d)
			}
		}
		return w, children
	}
	_, ending := awaitChildren()
	cancelled, _ := awaitChildren()
	for b.job != nil {
		s.sleep(time.Millisecond)
	}
	b.job = s.current // which keeps the background work from starting
	for _, d := range ending {
		s.runWorkflow(d, func() {})
	}
	s.cancelWorkflow(cancelled)
}
