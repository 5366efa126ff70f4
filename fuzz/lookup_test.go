package fuzz

import (
	"cmp"
	"fmt"
	"slices"

	"queend"
	"queend/internal/job"
	"queend/internal/state"
)

func scopeOf(queue, group string) job.Scope {
	return job.Scope{Tenant: state.DefaultTenant, Queue: queue, Group: group}
}

func (h *harness) lookUp(scope job.Scope, refs ...job.Ref) ([]job.Job, error) {
	return h.b.Jobs.Get(h.ctx, job.Query{Scope: scope, Jobs: refs, History: true})
}

// place is where a retained message is.
type place struct {
	partition string
	offset    queend.Offset
}

// list returns all pages of a listing.
func (h *harness) list(scope job.Scope, s job.State) (all []job.Job, err error) {
	query := job.ListQuery{Scope: scope, State: s, Limit: 7}
	for more := true; more; more = query.After != "" {
		page, err := h.b.Jobs.List(h.ctx, query)
		if err != nil {
			return nil, fmt.Errorf("listing %s: %w", s, err)
		}
		all, query.After = append(all, page.Jobs...), page.Next
	}
	return all, nil
}

// verifyListings compares the listings and the counts with the lives of a group's jobs, and with some look-ups (J9).
func (h *harness) verifyListings(scope job.Scope, known []job.Job, lives []*life) error {
	counts, err := h.b.Jobs.Count(h.ctx, scope)
	if err != nil {
		return err
	}
	listed, timers, removed := map[place][]job.State{}, map[string]bool{}, map[job.State]int{}
	for _, s := range job.States {
		all, err := h.list(scope, s)
		if err != nil {
			return err
		}
		for i := range all {
			switch got, at := &all[i], (place{all[i].Current.Partition, all[i].Offset}); {
			case got.Timer != "":
				timers[got.Timer] = true
			case got.Offset == queend.NoOffset:
				removed[s]++
			default:
				listed[at] = append(listed[at], s)
			}
		}
		counts.Jobs[s] -= int64(len(all))
	}
	for i := range known {
		if one := &known[i]; one.Timer != "" && timers[one.Timer] != (one.State == scheduled) {
			return fmt.Errorf("J9: the timer of %s is %s, and listed: %t", one.ID, one.State, timers[one.Timer])
		}
	}
	return cmp.Or(verifyRetained(listed, lives), verifyRemoved(removed, lives), verifySurplus(counts, lives))
}

// listedAs returns the states in which a message may be listed. unknown stands for none.
func (l *life) listedAs(f *facts) []job.State {
	switch isPending := len(f.stages) > 0; {
	case isPending && !f.removed:
		return l.states(f)
	case isPending:
		return []job.State{unknown}
	case l.end.isReplayed && l.mayBeUnlinked:
		return []job.State{unknown, f.filedAs}
	case l.end.isReplayed:
		return []job.State{unknown}
	case f.removed && !l.end.hasOwn && f.filedAs == "" && !f.isCancelledForAll:
		return []job.State{unknown}
	case f.removed && !l.end.hasOwn, l.end.state == failed && f.filedAs == "": // its dead letter may have been deleted
		return append(l.states(f), unknown)
	}
	return l.states(f)
}

func verifyRetained(listed map[place][]job.State, lives []*life) error {
	for _, l := range lives {
		f := l.facts()
		if f.removed {
			continue
		}
		got, want := append(listed[place{f.partition, f.offset}], unknown), l.listedAs(&f)
		if len(got) > 2 || !slices.Contains(want, got[0]) {
			return fmt.Errorf("J9: %s:%d is listed as %q, want one of %q", f.partition, f.offset, got, want)
		}
	}
	return nil
}

// verifyRemoved compares numbers, because a listing does not say where a removed message was.
func verifyRemoved(listed map[job.State]int, lives []*life) error {
	least, most := map[job.State]int{}, map[job.State]int{}
	for _, l := range lives {
		if f := l.facts(); f.removed {
			states := slices.Compact(l.listedAs(&f))
			for _, s := range states {
				most[s]++
			}
			if len(states) == 1 {
				least[states[0]]++
			}
		}
	}
	for _, s := range job.States {
		if listed[s] < least[s] || listed[s] > most[s] {
			return fmt.Errorf("J9: %d removed jobs are listed as %s, want %d to %d", listed[s], s, least[s], most[s])
		}
	}
	return nil
}

// verifySurplus checks by how much the counts exceed the listings. An expired job counts as unfinished until a pop has
// passed it, and a timer that is cancelled for one group as scheduled.
func verifySurplus(surplus job.Counts, lives []*life) error {
	overdue := int64(len(those(lives, func(l *life) bool {
		f := l.facts()
		return len(f.stages) > 0 && l.states(&f)[0] == expired
	})))
	n := surplus.Jobs
	n[expired] += overdue
	isOff := func(s job.State) bool { return s.Final() && n[s] != 0 && !surplus.Partial }
	if slices.ContainsFunc(job.States, isOff) || n[waiting]+n[retrying]+n[running] != overdue || n[scheduled] < 0 {
		return fmt.Errorf("J9: the counts exceed the listings by %v, with %d expired jobs pending", n, overdue)
	}
	return nil
}

// hasPassed reports whether the broker's cursor of a group has passed a message.
func (h *harness) hasPassed(queue, group string, at place) (passed bool) {
	e := h.b.Engine
	e.Locked(func() {
		q := e.State.Queue(state.DefaultTenant, queue)
		cur := e.State.Partition(q, at.partition).Cursors.Find(q.Groups[group].ID)
		passed = cur != nil && cur.IsDone(at.offset)
	})
	return passed
}

// noteAt names an annotation in the broker's memory.
type noteAt struct {
	kind         state.AnnotationKind
	queue, group string
	place
}

// notes returns those about messages whose partitions exist.
func (h *harness) annotations() map[noteAt]bool {
	e, all := h.b.Engine, map[noteAt]bool{}
	e.Locked(func() {
		for _, kind := range []state.AnnotationKind{state.Cancellation, state.Progress, state.Replacement} {
			for n := range e.State.AnnotationsFrom(state.AnnotationKey{Kind: kind}) {
				if p := e.State.Partitions.Peek(n.At.Partition); p != nil {
					all[noteAt{kind, p.Queue.Name, n.Group, place{p.Name, n.At.Offset}}] = true
				}
			}
		}
	})
	return all
}

// verifyNothingIsLeft deletes some queues, after which no annotation and no outcome may be left.
func (h *harness) verifyNothingIsLeft(queues ...string) (err error) {
	for _, name := range queues {
		if _, err := h.b.Admin.DeleteQueue(h.ctx, state.DefaultTenant, name); err != nil {
			return err
		}
	}
	h.b.Jobs.Sweep()
	e := h.b.Engine
	e.Locked(func() {
		for _, q := range e.State.Queues {
			if owner := q.OutcomeOwner(); owner != 0 && e.State.Queues[owner] == nil {
				err = fmt.Errorf("J5: the outcomes of queue %d are left", owner)
			}
		}
		if n := e.State.JobAnnotations.Len(); n > 0 {
			err = fmt.Errorf("%d notes are left", n)
		}
	})
	return err
}

// timeoutGrace is how late the broker may be in ending a lease at its limit, before that expires as usual (A21).
const timeoutGrace = 10 * second

// runLimit returns the limit of a lease that began at a time.
func runLimit(claimed, seconds int64) int64 {
	if seconds == 0 {
		return state.Never
	}
	return claimed + seconds*second
}

// outlast returns until when a lease is live unless the broker ends it.
func outlast(until, limit int64) int64 {
	if until < limit {
		return until
	}
	return max(until, limit+timeoutGrace)
}
