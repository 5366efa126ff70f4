package produce

import (
	"cmp"
	"math"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// Beyond the dedup window, an item meets the earlier jobs with its id (J11). It is a duplicate of one that is
// unfinished, or replaces that. And it takes the name of one that is over, so that it inherits nothing.

// queueJobs is where a queue has such jobs besides its messages. Most have none of it.
type queueJobs struct {
	known     bool
	unique    bool // an id names one unfinished job
	hasTimers bool
	names     *state.Partition
	links     []*state.Partition
	planned   map[idInHome]plannedJob // the items that target.repeated must not or cannot find
}

type idInHome struct{ home, id string }

// plannedJob is an item of the plan.
type plannedJob struct {
	target  *target
	index   int
	delayed bool
}

func (j plannedJob) item() *plannedItem {
	if j.delayed {
		return &j.target.delayed[j.index]
	}
	return &j.target.items[j.index]
}

// earlier is what an item does about the jobs that had its id.
type earlier struct {
	renames  bool
	follows  bool // the item becomes a timer (see replace.go)
	timers   []state.ScheduledJob
	letters  []*state.DeadLetter
	message  outcome.Unfinished // unless the item has Replace
	versions []outcome.Version  // if it has
	planned  plannedJob         // one of the same request; its target is nil if there is none
}

func (p *PushPlan) jobsOf(q *plannedQueue) *queueJobs {
	jobs := &q.jobs
	if jobs.known {
		return jobs
	}
	jobs.known, jobs.unique = true, q.opts.HasUniqueJobs()
	if q.live != nil {
		jobs.names = outcome.NamePartition(p.svc.state, q.live)
	}
	if q.opts.Parallel {
		jobs.hasTimers = p.svc.state.HasTimers(state.QueueKey{Tenant: p.tenant, Name: q.name})
	}
	if q.opts.Parallel && q.live != nil {
		jobs.links = outcome.LinkPartitions(p.svc.state, q.live)
	}
	return jobs
}

// checkID compares the id of an item with those of other messages and jobs. stop means that the outcome is final.
func (p *PushPlan) checkID(tg *target, item *plannedItem, out *pushOutcome) (stop, ready bool) {
	if !item.unchecked && !item.Replace {
		if i, known := tg.repeated(item); known {
			out.repeat(tg, i)
			return true, true
		}
	}
	if !item.unchecked && !item.Replace && !item.follows {
		stop, ready = p.inWindow(tg, item, out)
		if ready && !stop {
			stop, ready = p.inPool(tg, item, out)
		}
		if stop || !ready {
			return stop, ready
		}
	}
	jobs := p.jobsOf(tg.queue)
	hasRecords := jobs.names != nil || len(jobs.links) > 0 || tg.hasDeadLetters()
	switch {
	case p.lookup == nil: // a copy of a message, whose plan cannot read
		if hasRecords {
			item.earlier = &earlier{renames: true}
		}
		return false, true
	case hasRecords, item.Replace, item.follows:
	case !jobs.unique || item.unchecked:
		return false, true
	case !jobs.hasTimers && len(jobs.planned) == 0 && !p.mayBeInOldBacklog(tg, item.txn):
		return false, true
	}
	x := &p.search
	*x = earlierSearch{plan: p, target: tg, item: *item, jobs: jobs, home: state.JobHome(tg.name)}
	x.Reader = outcome.ReaderOf(p.svc.state, p.lookup, p.rec.Timestamp)
	stop = x.run(out)
	item.earlier, p.refused = x.item.earlier, cmp.Or(p.refused, x.Err)
	return stop, x.Ready
}

// homes returns the partitions in which the job of an item for the target may be. They are only searched.
func (tg *target) homes(yield func(*target) bool) {
	if tg.live != nil && !yield(tg) {
		return
	}
	if tg.pool == nil || !tg.comparesInPool() {
		return
	}
	for i := range tg.pool.stored {
		if other := &tg.pool.stored[i]; other.live != tg.live && !yield(other) {
			return
		}
	}
}

func (tg *target) hasDeadLetters() bool {
	for home := range tg.homes {
		if home.live.DeadLetters > 0 {
			return true
		}
	}
	return false
}

// oldBacklog is the part of a partition that may have unfinished messages from before the dedup window.
type oldBacklog struct {
	known  bool
	end    queend.Offset // 0 if it has none
	maxKey uint64        // see target.maxKey
}

func (p *PushPlan) oldBacklogOf(home *target) oldBacklog {
	live := home.live
	if home.old.known || live.Created >= home.since {
		return home.old
	}
	end, runs := live.End, live.Runs()
	if i := runs.SinceTime(home.since); i < len(runs) {
		end = runs[i].Last + 1
	}
	r := outcome.Reader{State: p.svc.state, Lookup: p.lookup, Ready: true} // an estimate takes more to be pending
	home.old.known = true
	if first := r.NextPending(live, live.LocalIDs()); first < end {
		since := int64(math.MaxInt64)
		if !live.InTail(first) {
			since = runs[runs.At(first)].LastTime
		}
		home.old.end, home.old.maxKey = end, live.MaxSortKey(min(since, home.since))
	}
	return home.old
}

func (p *PushPlan) mayBeInOldBacklog(tg *target, txn []byte) bool {
	for home := range tg.homes {
		if old := p.oldBacklogOf(home); old.end > 0 && !sortsAbove(txn, old.maxKey) {
			return true
		}
	}
	return false
}

// earlierSearch finds the earlier jobs of one item.
type earlierSearch struct {
	plan   *PushPlan
	target *target
	item   plannedItem // a copy, or every item would be allocated
	jobs   *queueJobs
	home   string
	outcome.Reader
}

// run sets plannedItem.earlier, or else reports that the outcome is final.
func (x *earlierSearch) run(out *pushOutcome) (stop bool) {
	it, found := &x.item, earlier{}
	replay, wasReplayed := x.FindReplay(x.jobs.links, x.home, it.txn)
	hasName := x.jobs.names != nil && x.HasName(x.jobs.names, x.home, it.txn)
	found.renames = hasName || wasReplayed || x.hasDeadLetter()
	isUnique := x.jobs.unique && !it.unchecked
	if it.Replace {
		x.findReplaced(&found)
	} else if isUnique || it.follows {
		found.planned, found.message, found.timers = x.planned(), replay, x.timers()
		if replay.Stage == outcome.Over {
			found.message = x.unfinished()
		}
		// Such a job gets a name when it is passed, which must not be taken for that of this one.
		found.renames = found.renames || found.message.ID != nil || found.planned.target != nil
		if found.message.Stage != outcome.Over && x.planEnds(found.message.At) {
			found.message = outcome.Unfinished{}
		}
		switch {
		case it.follows && found.message.Stage != outcome.Over:
			out.Status = PushScheduled
			return true
		case !it.follows && x.isDuplicate(&found, hasName, out):
			return true
		}
	}
	if found.renames || it.Replace {
		it.earlier = new(found)
	}
	return false
}

// planEnds reports whether an ack of the same record ends a message.
func (x *earlierSearch) planEnds(at state.Address) bool { return x.plan.Ends != nil && x.plan.Ends(at) }

func (x *earlierSearch) timers() []state.ScheduledJob {
	if !x.jobs.hasTimers || x.item.fired || x.plan.imported {
		return nil
	}
	return x.Scheduled(state.QueueKey{Tenant: x.plan.tenant, Name: x.target.queue.name}, x.home, x.item.txn)
}

// findReplaced adds all that an item with Replace ends.
func (x *earlierSearch) findReplaced(found *earlier) {
	replays := x.ReplaysOfID(x.jobs.links, x.home, x.item.txn)
	found.planned, found.timers, found.letters = x.planned(), x.timers(), x.deadLetters(replays)
	found.versions = replays
	for home := range x.target.homes {
		found.versions = append(found.versions, x.Versions(home.live, x.item.txn)...)
	}
	found.renames = found.renames || len(found.versions) > 0 || found.planned.target != nil
	found.follows = x.target.plannedInPool(&x.item).target != nil
	for i := range found.versions {
		v := &found.versions[i]
		if v.Stage != outcome.Over && x.planEnds(v.At) {
			v.Stage = outcome.Over
		}
		found.follows = found.follows || v.Stage == outcome.Running
	}
	if found.planned.target != nil && found.planned.item().Replace { // that item has dealt with them
		found.timers, found.letters, found.versions = nil, nil, nil
	}
	for i := range found.timers {
		x.Err = cmp.Or(x.Err, outcome.CheckOnce(&found.timers[i]))
	}
}

func (x *earlierSearch) isDuplicate(found *earlier, hasName bool, out *pushOutcome) bool {
	switch m := &found.message; {
	case found.planned.target != nil && found.planned.delayed:
		out.ID, out.Repeat = found.planned.item().id, true
	case found.planned.target != nil:
		out.repeat(found.planned.target, found.planned.index)
	case m.Stage != outcome.Over:
		out.ID, out.Offset = m.MessageID, m.At.Offset
		if name := x.State.Partitions.Peek(m.At.Partition).Name; name != x.target.name {
			out.Partition = name
			if x.plan.imported {
				out.Offset = queend.NoOffset // see inPool
			}
		}
	case len(found.timers) > 0:
		out.ID = found.timers[0].Message.ID
	case !hasName || x.item.fired || !x.isHeld():
		return false
	}
	out.Status = PushDuplicate
	return true
}

// isHeld reports whether a delayed push with the id was cancelled within the dedup window.
func (x *earlierSearch) isHeld() bool {
	name := x.Name(x.target.queue.live, x.home, x.item.txn)
	return name.Kind == outcome.Held && name.Time >= x.plan.windowStart(x.target)
}

// planned returns the last item of the request with the id.
func (x *earlierSearch) planned() plannedJob {
	if job, found := x.jobs.planned[idInHome{x.home, string(x.item.txn)}]; found || !x.item.Replace {
		return job
	}
	if i, found := x.target.repeated(&x.item); found {
		return plannedJob{target: x.target, index: i}
	}
	return x.target.plannedInPool(&x.item)
}

// unfinished searches the messages that the dedup window has not ruled out.
func (x *earlierSearch) unfinished() (found outcome.Unfinished) {
	for home := range x.target.homes {
		end := home.live.End
		if !x.item.follows {
			end = x.plan.oldBacklogOf(home).end
		}
		if m := x.FindUnfinished(home.live, x.item.txn, end); m.Stage != outcome.Over {
			return m
		} else if m.ID != nil {
			found = m
		}
	}
	return found
}

// deadLetters returns those of the earlier jobs, and of their replays.
func (x *earlierSearch) deadLetters(replays []outcome.Version) (all []*state.DeadLetter) {
	q := x.target.queue.live
	if q == nil || q.DeadLetters.Len() == 0 {
		return nil
	}
	own := outcome.Version{Job: outcome.Job{Home: x.target.name, ID: x.item.txn}}
	for _, job := range append(replays, own) {
		for _, home := range x.plan.svc.Homes(q, job.Home, job.ID) {
			letters, ready := x.Lookup.DeadLetters(home, job.ID)
			x.Needs(ready)
			all = append(all, letters...)
		}
	}
	return all
}

func (x *earlierSearch) hasDeadLetter() bool {
	if !x.target.hasDeadLetters() {
		return false
	}
	letters := x.target.queue.live.DeadLetterPartition
	m, ready := x.Lookup.Find(letters, x.item.txn, 0, letters.Start, letters.End-1)
	return x.Needs(ready) && m.Found
}
