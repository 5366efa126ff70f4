package engine

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"queend/internal/state"
)

// Every group gets every message, so a second group on a job queue runs each job again. The functions here keep the
// workers of our clients, and queend apply, from making one by accident (J12). They rest on state.Readers, which pops
// record. Their callers hold the lock.

const (
	// othersCountFor is how long a pop that is not from a worker keeps its group from being given to workers.
	othersCountFor = state.Day
	// othersSlack is added to that, so that such pops write at most one record in this time.
	othersSlack = state.Hour

	listedGroups = 10 // in a refusal
)

// HasWorkerGroups reports whether J12 applies to a queue, which may be nil. An heir stays one if its queue becomes
// ordered, because its workers would otherwise begin again in the default group.
func HasWorkerGroups(q *state.Queue) bool {
	if q == nil {
		return false
	}
	return q.Options.Parallel || q.Heir != nil
}

// UnnamedGroup returns the name of the group that a worker without one reads on a queue, which may be nil.
func (e *Engine) UnnamedGroup(q *state.Queue) (string, error) {
	if !HasWorkerGroups(q) {
		return state.QueueMode, nil
	}
	var only *state.Group
	count := 0
	for g := range q.ActiveGroups {
		only = g
		count++
	}
	switch {
	case count == 0, q.Heir == nil && activeDefault(q) != nil:
		return state.QueueMode, nil
	case count > 1:
		return "", refuseGroup("queue %q has the groups %s, and each gets every job; give the worker the group "+
			"that it belongs to, or delete the others with queend group delete", q.Name, groupNames(q))
	case only == q.Heir:
		return only.Name, nil
	}
	if obstacle := e.obstacleToWorkers(only); obstacle != "" {
		return "", refuseGroup("the only group of queue %q is %q, but %s; give the worker that group to share its "+
			"jobs, or another one to get every job too", q.Name, only.Name, obstacle)
	}
	return only.Name, nil
}

// obstacleToWorkers says why workers that do not name a group cannot be sent to this one, or returns "".
func (e *Engine) obstacleToWorkers(g *state.Group) string {
	switch {
	case !e.IsUpgraded():
		return "the cluster cannot record who reads it until queend cluster upgrade has run"
	case g.Filter != nil || g.Conflation:
		return "it does not get every job"
	case e.Now() < g.Readers.OthersUntil:
		return "clients other than the workers of queend have read it within the last day"
	}
	return ""
}

// TakeOver plans a named group that a worker or apply is about to register or activate. If that is the first, it adds
// the events that give it the place of the default group, and returns that group. Otherwise it returns nil.
// selective says that the group would have a filter or conflate.
func (e *Engine) TakeOver(rec *state.Record, q *state.Queue, name string, selective bool) (*state.Group, error) {
	g := activeDefault(q)
	if !HasWorkerGroups(q) || g == nil || q.Heir != nil {
		return nil, nil
	}
	kept := q.Groups[name]
	if kept != nil {
		selective = selective || kept.Filter != nil || kept.Conflation
	}
	if obstacle := e.obstacleToTakeOver(g, selective); obstacle != "" {
		return nil, refuseGroup("group %q would run the jobs of queue %q a second time, and cannot take the place "+
			"of the default group: %s. Leave the group out, or, if it is meant to get every job too, register it "+
			"with queend pop -group", name, q.Name, obstacle)
	}
	if kept != nil {
		rec.Add(&state.GroupGone{ID: kept.ID})
	}
	rec.Add(&state.GroupRenamed{ID: g.ID, Name: name})
	if q.Flows[name] != nil { // otherwise the event moves the policy, with its tokens
		inheritFlow(rec, q, name)
	}
	return g, nil
}

// inheritFlow adds the events that move the flow policy of the default group to its heir, because no worker would
// obey it any more. A policy or an override that the heir has already stays, and so does the longer of two pauses.
// A policy of the heir takes further keys only while it has room, and if they mean the same under its separator.
func inheritFlow(rec *state.Record, q *state.Queue, heir string) {
	from, own, to := q.Flows[state.QueueMode], q.Flows[heir], state.FlowRef{Queue: q.ID, Group: heir}
	if from == nil || heir == state.QueueMode {
		return
	}
	if own == nil {
		rec.Add(&state.FlowSet{FlowRef: to, Policy: *from.Policy})
		own = state.NewFlow(q, heir, from.Policy)
	}
	room := state.MaxFlowKeys - own.KeyCount()
	for _, key := range from.KeysFrom("", from.KeyCount()) {
		k, had := from.Key(key), own.Key(key)
		if had == (state.FlowKey{}) {
			if room == 0 || !state.KeyOutlasts(key, from.Policy.KeySeparator, own.Policy.KeySeparator) {
				continue
			}
			room--
		}
		k.Override, k.PausedUntil = cmp.Or(had.Override, k.Override), max(had.PausedUntil, k.PausedUntil)
		rec.Add(&state.FlowKeySet{FlowRef: to, Key: key, FlowKey: k})
	}
	rec.Add(&state.FlowGone{FlowRef: from.Ref()})
}

func (e *Engine) obstacleToTakeOver(g *state.Group, selective bool) string {
	if obstacle := e.obstacleToWorkers(g); obstacle != "" {
		return obstacle
	}
	switch {
	case !isOnlyGroup(g.Queue, g.Name):
		return "the queue has the groups " + groupNames(g.Queue)
	case e.isDiscovered(g):
		return "pops by namespace or task read it"
	case !g.Readers.Unnamed:
		return "its readers are unknown until a worker without a group has run on the job queue"
	case selective:
		return "its filter or conflation would skip jobs of that group"
	}
	return ""
}

// isDiscovered reports whether a label reads a group.
func (e *Engine) isDiscovered(g *state.Group) bool {
	for _, l := range e.State.Labels {
		if l.Group == g.Name && LabelCovers(l, g.Queue) {
			return true
		}
	}
	return false
}

// DeclareGroup is TakeOver for apply, which can also name the default group.
func (e *Engine) DeclareGroup(rec *state.Record, q *state.Queue, name string, selective bool) (*state.Group, error) {
	switch {
	case name != state.QueueMode:
		return e.TakeOver(rec, q, name, selective)
	case q.Heir != nil:
		return nil, refuseGroup("group %q has the place of the default group on queue %q, and a new default "+
			"group would get every job again; leave it out", q.Heir.Name, q.Name)
	}
	return nil, nil
}

// NoteFirstGroup makes a group that apply registers the heir, if its job queue has no other.
func (e *Engine) NoteFirstGroup(rec *state.Record, g *state.Group) {
	if HasWorkerGroups(g.Queue) && e.mayInherit(g) {
		rec.Add(&state.ReadersSet{ID: g.ID, Readers: state.Readers{Unnamed: true}})
		inheritFlow(rec, g.Queue, g.Name)
	}
}

// NoteReader records who pops a group of a queue with HasWorkerGroups. That rarely changes anything. It commits a
// record of its own.
func (e *Engine) NoteReader(g *state.Group, isWorker bool, now int64) {
	readers := g.Readers
	switch {
	case !isWorker && readers.OthersUntil < now+othersCountFor:
		readers.OthersUntil = now + othersCountFor + othersSlack
	case isWorker && !readers.Unnamed:
		readers.Unnamed = g.Name == state.QueueMode || e.mayInherit(g)
	}
	if readers != g.Readers && e.IsUpgraded() {
		rec := e.Begin()
		rec.Add(&state.ReadersSet{ID: g.ID, Readers: readers})
		if readers.Unnamed && !g.Readers.Unnamed {
			inheritFlow(rec, g.Queue, g.Name)
		}
		e.Commit(rec)
	}
}

func (e *Engine) mayInherit(g *state.Group) bool {
	return g.Name != state.QueueMode && isOnlyGroup(g.Queue, g.Name) && e.obstacleToWorkers(g) == ""
}

func activeDefault(q *state.Queue) *state.Group {
	if g := q.Groups[state.QueueMode]; g != nil && g.Popped {
		return g
	}
	return nil
}

// isOnlyGroup reports whether a queue has no active group with another name.
func isOnlyGroup(q *state.Queue, name string) bool {
	for g := range q.ActiveGroups {
		if g.Name != name {
			return false
		}
	}
	return true
}

func groupNames(q *state.Queue) string {
	var names []string
	for g := range q.ActiveGroups {
		names = append(names, fmt.Sprintf("%q", g.Name))
	}
	slices.Sort(names)
	if len(names) > listedGroups {
		names = append(names[:listedGroups], "and others")
	}
	return strings.Join(names, ", ")
}

func refuseGroup(format string, args ...any) error {
	return Refuse(CodeConflict, fmt.Sprintf(format, args...))
}
