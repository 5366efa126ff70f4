package job

import (
	"log/slog"
	"slices"
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

const (
	// sweepStep is how many annotations one hold of the lock examines.
	sweepStep = 512
	// linkPeriod is how often the links of replays are examined.
	linkPeriod = state.Minute
)

// sweeper is the position of Sweep.
type sweeper struct {
	running sync.Mutex // guards the rest, and is taken before the state lock
	next    [len(noteKinds)]state.AnnotationKey
	nextRow string // see outcome.SweepSuperseded
	linksAt int64
}

var noteKinds = [...]state.AnnotationKind{
	state.Progress, state.Cancellation, state.TimerCancellation, state.Replacement,
}

// Sweep examines some annotations of each kind, and goes on while it finds many that are no longer needed. Now and then
// it trims the links and the journals too.
func (svc *Service) Sweep() {
	s := &svc.sweeper
	s.running.Lock()
	defer s.running.Unlock()
	var outcomeQueue []*state.Queue
	svc.engine.LockedFor(engine.TaskSweep, func() {
		if !svc.engine.Plans() || svc.state.Held() {
			return
		}
		for i, kind := range noteKinds {
			s.next[i].Kind = kind
			for svc.sweepAnnotations(&s.next[i]) && !svc.engine.Tasks.Stopping() {
				svc.engine.Unlocked(func() {})
			}
		}
		rec := svc.engine.Begin()
		s.nextRow = outcome.SweepSuperseded(svc.state, rec, s.nextRow, sweepStep)
		svc.engine.Commit(rec)
		if svc.engine.Now() >= s.linksAt {
			s.linksAt, outcomeQueue = svc.engine.Now()+linkPeriod, svc.outcomeQueues()
		}
	})
	for _, hidden := range outcomeQueue {
		if err := svc.trimLinks(hidden); err != nil && !svc.engine.Tasks.Stopping() {
			svc.engine.Tasks.LogFailure(slog.LevelError, "jobs: reading the links of replays failed", err)
		}
		if err := svc.freeJournals(hidden); err != nil && !svc.engine.Tasks.Stopping() {
			svc.engine.Tasks.LogFailure(slog.LevelError, "jobs: compacting journals failed", err)
		}
	}
}

// sweepAnnotations commits one step, moves next past it, and reports whether a further step is worthwhile.
func (svc *Service) sweepAnnotations(next *state.AnnotationKey) (more bool) {
	rec, examined, removed := svc.engine.Begin(), 0, 0
	from := *next
	*next = state.AnnotationKey{Kind: from.Kind}
	for annotation := range svc.state.AnnotationsFrom(from) {
		if examined == sweepStep {
			*next, more = annotation.AnnotationKey, removed >= sweepStep/8
			break
		}
		examined++
		if !svc.needs(&annotation, rec.Timestamp) {
			svc.retire(rec, &annotation)
			removed++
		}
	}
	svc.engine.Commit(rec)
	return more
}

// needs reports whether an annotation must stay in memory.
func (svc *Service) needs(annotation *state.JobAnnotation, now int64) bool {
	q := svc.state.Queues[annotation.Queue]
	if q == nil {
		return false
	}
	if annotation.Kind == state.TimerCancellation {
		_, pending := svc.state.Timers.Get(state.Key{Tenant: q.Tenant, Space: q.Name, Name: annotation.Timer})
		mayFollow := annotation.ID.IsZero() && now < annotation.Time+state.Day // an import brings the annotation first
		return pending || mayFollow
	}
	p := svc.state.Partitions.Peek(annotation.At.Partition)
	if p == nil {
		return false
	}
	isUnfinished := func(g *state.Group) bool {
		pos, _ := delivery.PositionOf(nil, g, p) // an estimate takes more messages to be pending
		isHeld := new(pos.Standing(p, annotation.At.Offset)).Leased(now) && !pos.Cursor.IsDone(annotation.At.Offset)
		return isHeld || pos.IsPending(g, p, annotation.At.Offset)
	}
	named := q.Groups[annotation.Group]
	if annotation.Kind == state.Progress {
		return named != nil && isUnfinished(named)
	}
	groups := slices.Collect(q.AllGroups)
	if annotation.Group != "" {
		groups = slices.DeleteFunc(groups, func(g *state.Group) bool { return g != named })
	}
	// Another group may yet register, or a seek go back.
	awaitsGroups := len(groups) == 0 || now < annotation.Time+q.Options.ResultRetention()
	mayReturn := retains(p, annotation.At.Offset) && awaitsGroups
	return mayReturn || slices.ContainsFunc(groups, isUnfinished)
}

// retire adds the removal of an annotation. The last progress of a job moves to the disk.
func (svc *Service) retire(rec *state.Record, annotation *state.JobAnnotation) {
	rec.Add(&state.AnnotationGone{AnnotationKey: annotation.AnnotationKey})
	p := svc.state.Partitions.Peek(annotation.At.Partition)
	if annotation.Kind != state.Progress || p == nil || p.Queue.Groups[annotation.Group] == nil {
		return
	}
	job := outcome.JobAt(p, annotation.At.Offset, []byte(annotation.TxnID))
	entry := outcome.Entry{Kind: outcome.Progress, Job: job, Value: []byte(annotation.Value)}
	outcome.For(svc.engine, rec, p.Queue.Groups[annotation.Group]).Add(entry)
}

// outcomeQueues returns the hidden queues with outcomes, in a fixed order.
func (svc *Service) outcomeQueues() (all []*state.Queue) {
	for _, q := range svc.state.Queues {
		if q.OutcomeOwner() != 0 {
			all = append(all, q)
		}
	}
	slices.SortFunc(all, state.CompareQueues)
	return all
}

// trimLinks removes the old links of one queue, or all its outcomes if an older version has deleted it.
func (svc *Service) trimLinks(hidden *state.Queue) error {
	var scope Scope
	var outcomeQueue []*state.Partition
	svc.engine.LockedFor(engine.TaskSweep, func() {
		owner := svc.state.Queues[hidden.OutcomeOwner()]
		if owner == nil && svc.state.Queues[hidden.ID] != nil {
			rec := svc.engine.Begin()
			rec.Add(&state.QueueGone{ID: hidden.ID})
			svc.engine.Commit(rec)
		} else if owner != nil {
			scope = Scope{Tenant: owner.Tenant, Queue: owner.Name}
			all := svc.state.Partitions.PeekAll(slices.Collect(hidden.Walk().Rest()))
			outcomeQueue = slices.DeleteFunc(all, func(p *state.Partition) bool { return !p.HoldsLinks() || p.Empty() })
		}
	})
	r := svc.newReader(engine.WithTask(svc.engine.Tasks.Context, engine.TaskSweep), scope)
	pacer := svc.store.NewPacer(engine.TaskSweep, store.Share, nil)
	for _, outcomePartition := range outcomeQueue {
		for more := true; more; {
			err := r.plan(func() error {
				more = r.trimSome(outcomePartition.ID)
				return nil
			})
			r.release()
			if err != nil {
				return err
			}
			pacer.Rest(0)
		}
	}
	return nil
}

// linkStep is how many links one record removes.
const linkStep = 64

// trimSome removes the first links of an outcome partition that have outlived the retention, and appends those again
// whose jobs have not. It reports whether there may be more.
func (r *reader) trimSome(id queend.PartitionID) (more bool) {
	outcomePartition := r.State.Partitions.Get(id)
	if outcomePartition == nil || r.queue == nil || r.queue.ID != outcomePartition.Queue.OutcomeOwner() {
		return false
	}
	old, ready := r.Lookup.FirstAt(outcomePartition, (r.Now-r.queue.Options.ResultRetention())/linkPeriod*linkPeriod)
	end := min(old, outcomePartition.Start+linkStep)
	if !r.Needs(ready) || end <= outcomePartition.Start {
		return false
	}
	_, name := state.SplitOutcomePartitionName(outcomePartition.Name)
	owner, groups := r.queue.Groups[name], r.groups()
	if name == "" {
		owner = outcome.AllGroups(r.queue)
	} else {
		groups = []*state.Group{owner}
	}
	var needed []outcome.Entry
	for off := outcomePartition.Start; off < end && owner != nil; off++ {
		if link := r.At(outcomePartition, off); link.Kind != 0 && link.Group == owner.ID &&
			r.needsLink(owner, groups, &link) {
			needed = append(needed, link)
		}
	}
	if r.Ready {
		rec := r.svc.engine.Begin()
		if len(needed) > 0 {
			w := outcome.For(r.svc.engine, rec, owner)
			w.Add(needed...)
			w.KeepHomes(needed)
		}
		rec.Add(&state.LogStart{Partition: id, Start: end})
		r.svc.engine.Commit(rec)
	}
	return end < old
}

// needsLink reports whether a link is the last for its id, and leads to a job that is unfinished or has an outcome.
func (r *reader) needsLink(owner *state.Group, groups []*state.Group, link *outcome.Entry) bool {
	if r.Find(owner, outcome.Replayed, link.Job, 0).Stored != link.Stored {
		return false
	}
	if r.StageOf(link.To.At) != outcome.Over { // in any group, for which the id stays taken (J11)
		return true
	}
	return slices.ContainsFunc(groups, func(g *state.Group) bool {
		v := r.follow(g, r.subjectOf(link.To))
		return v.State.unfinished() || v.ending.StoredAt != 0 || v.EndedAt != 0
	})
}
