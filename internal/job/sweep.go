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
	// sweepStep is how many notes one hold of the lock examines.
	sweepStep = 512
	// linkPeriod is how often the links of replays are examined.
	linkPeriod = state.Minute
)

// sweeper is the position of Sweep.
type sweeper struct {
	running sync.Mutex // guards the rest, and is taken before the state lock
	next    [len(noteKinds)]state.NoteKey
	linksAt int64
}

var noteKinds = [...]state.NoteKind{state.NoteProgress, state.NoteCancel, state.NoteTimerCancel}

// Sweep examines some notes of each kind, and goes on while it finds many that are no longer needed. Now and then it
// trims the links too.
func (svc *Service) Sweep() {
	s := &svc.sweeper
	s.running.Lock()
	defer s.running.Unlock()
	var shelves []*state.Queue
	svc.LockedFor(engine.JobSweep, func() {
		if !svc.Plans() || svc.State.Held() {
			return
		}
		for i, kind := range noteKinds {
			s.next[i].Kind = kind
			for svc.sweepNotes(&s.next[i]) && !svc.Stopping() {
				svc.Unlocked(func() {})
			}
		}
		if svc.Now() >= s.linksAt {
			s.linksAt, shelves = svc.Now()+linkPeriod, svc.allShelves()
		}
	})
	for _, hidden := range shelves {
		if err := svc.trimLinks(hidden); err != nil && !svc.Stopping() {
			svc.LogFailure(slog.LevelError, "jobs: reading the links of replays failed", err)
		}
	}
}

// sweepNotes commits one step, moves next past it, and reports whether a further step is worthwhile.
func (svc *Service) sweepNotes(next *state.NoteKey) (more bool) {
	rec, examined, removed := svc.Begin(), 0, 0
	from := *next
	*next = state.NoteKey{Kind: from.Kind}
	for note := range svc.State.NotesFrom(from) {
		if examined == sweepStep {
			*next, more = note.NoteKey, removed >= sweepStep/8
			break
		}
		examined++
		if !svc.needs(&note, rec.Timestamp) {
			svc.retire(rec, &note)
			removed++
		}
	}
	svc.Commit(rec)
	return more
}

// needs reports whether a note must stay in memory.
func (svc *Service) needs(note *state.Note, now int64) bool {
	q := svc.State.Queues[note.Queue]
	if q == nil {
		return false
	}
	if note.Kind == state.NoteTimerCancel {
		_, pending := svc.State.Timers.Get(state.Key{Tenant: q.Tenant, Space: q.Name, Name: note.Timer})
		mayFollow := note.ID.IsZero() && now < note.Time+state.Day // an import brings the note first
		return pending || mayFollow
	}
	p := svc.State.Partitions.Peek(note.At.Partition)
	if p == nil {
		return false
	}
	isUnfinished := func(g *state.Group) bool {
		pos, _ := delivery.PositionOf(nil, g, p) // an estimate takes more messages to be pending
		isHeld := new(pos.Standing(p, note.At.Offset)).Leased(now) && !pos.Cursor.IsDone(note.At.Offset)
		return isHeld || pos.IsPending(g, p, note.At.Offset)
	}
	named := q.Groups[note.Group]
	if note.Kind == state.NoteProgress {
		return named != nil && isUnfinished(named)
	}
	groups := slices.Collect(q.AllGroups)
	if note.Group != "" {
		groups = slices.DeleteFunc(groups, func(g *state.Group) bool { return g != named })
	}
	// Another group may yet register, or a seek go back.
	awaitsGroups := len(groups) == 0 || now < note.Time+q.Options.ResultRetention()
	mayReturn := retains(p, note.At.Offset) && awaitsGroups
	return mayReturn || slices.ContainsFunc(groups, isUnfinished)
}

// retire adds the removal of a note. The last progress of a job moves to the disk.
func (svc *Service) retire(rec *state.Record, note *state.Note) {
	rec.Add(&state.NoteGone{NoteKey: note.NoteKey})
	p := svc.State.Partitions.Peek(note.At.Partition)
	if note.Kind != state.NoteProgress || p == nil || p.Queue.Groups[note.Group] == nil {
		return
	}
	job := outcome.JobAt(p, note.At.Offset, []byte(note.TxnID))
	entry := outcome.Entry{Kind: outcome.Progress, Job: job, Value: []byte(note.Value)}
	outcome.For(svc.Engine, rec, p.Queue.Groups[note.Group]).Add(entry)
}

// allShelves returns the hidden queues with outcomes, in a fixed order.
func (svc *Service) allShelves() (all []*state.Queue) {
	for _, q := range svc.State.Queues {
		if q.ShelvesOwner() != 0 {
			all = append(all, q)
		}
	}
	slices.SortFunc(all, state.CompareQueues)
	return all
}

// trimLinks removes the old links of one queue, or all its outcomes if an older version has deleted it.
func (svc *Service) trimLinks(hidden *state.Queue) error {
	var scope Scope
	var shelves []*state.Partition
	svc.LockedFor(engine.JobSweep, func() {
		owner := svc.State.Queues[hidden.ShelvesOwner()]
		if owner == nil && svc.State.Queues[hidden.ID] != nil {
			rec := svc.Begin()
			rec.Add(&state.QueueGone{ID: hidden.ID})
			svc.Commit(rec)
		} else if owner != nil {
			scope = Scope{Tenant: owner.Tenant, Queue: owner.Name}
			all := svc.State.Partitions.PeekAll(slices.Collect(hidden.Walk().Rest()))
			shelves = slices.DeleteFunc(all, func(p *state.Partition) bool { return !p.HoldsLinks() || p.Empty() })
		}
	})
	r := svc.newReader(engine.WithJob(svc.Background, engine.JobSweep), scope)
	pacer := svc.store.NewPacer(engine.JobSweep, store.Share, nil)
	for _, shelf := range shelves {
		for more := true; more; {
			err := r.plan(func() error {
				more = r.trimSome(shelf.ID)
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

// trimSome removes the first links of a shelf that have outlived the retention, and appends those again whose jobs have
// not. It reports whether there may be more.
func (r *reader) trimSome(id queend.PartitionID) (more bool) {
	shelf := r.State.Partitions.Get(id)
	if shelf == nil || r.queue == nil || r.queue.ID != shelf.Queue.ShelvesOwner() {
		return false
	}
	old, ready := r.Lookup.FirstAt(shelf, (r.Now-r.queue.Options.ResultRetention())/linkPeriod*linkPeriod)
	end := min(old, shelf.Start+linkStep)
	if !r.Needs(ready) || end <= shelf.Start {
		return false
	}
	_, name := state.SplitShelfName(shelf.Name)
	owner, groups := r.queue.Groups[name], r.groups()
	if name == "" {
		owner = outcome.AllGroups(r.queue)
	} else {
		groups = []*state.Group{owner}
	}
	var needed []outcome.Entry
	for off := shelf.Start; off < end && owner != nil; off++ {
		if link := r.At(shelf, off); link.Kind != 0 && link.Group == owner.ID && r.needsLink(owner, groups, &link) {
			needed = append(needed, link)
		}
	}
	if r.Ready {
		rec := r.svc.Begin()
		outcome.For(r.svc.Engine, rec, owner).Add(needed...)
		rec.Add(&state.LogStart{Partition: id, Start: end})
		r.svc.Commit(rec)
	}
	return end < old
}

// needsLink reports whether a link is the last for its id, and leads to a job that is unfinished or has an outcome.
func (r *reader) needsLink(owner *state.Group, groups []*state.Group, link *outcome.Entry) bool {
	if r.Find(owner, outcome.Replayed, link.Job, 0).Stored != link.Stored {
		return false
	}
	return slices.ContainsFunc(groups, func(g *state.Group) bool {
		v := r.follow(g, r.subjectOf(link.To))
		return !v.State.Final() || v.EndedAt != 0
	})
}
