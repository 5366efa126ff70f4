package fuzz

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/job"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/segment"
)

// This file is J11 for the sequences that use ids again: which job has an id, and what a push or a timer does to it.

// modelTimer is what a job has until it becomes a message.
type modelTimer struct {
	timerKey string
	due      int64
	waitsBy  int64   // it has met an unfinished job, and looks again by then
	isPushed bool    // by a delayed push, or one that replaces a running job
	follows  []*task // those with its id that were running when its transaction began
}

// maxFollowDelay is how long a timer may take to notice that the job before it is finished.
const maxFollowDelay = 10 * second

func (j *modelJob) name() jobName { return jobName{j.pool, j.id} }

func (j *modelJob) root() *modelJob { return cmp.Or(j.first, j) }

// tookAt returns when a job has last taken its id.
func (j *modelJob) tookAt() int64 { return max(j.pushed, j.replayedAt) }

func withName(all []*modelJob, n jobName) []*modelJob {
	return those(all, func(j *modelJob) bool { return j.name() == n })
}

// names returns every id that has been used, once.
func (m *jobModel) names() (all []jobName) {
	seen := map[jobName]bool{}
	for _, j := range slices.Concat(m.jobs, m.scheduled, m.unfired) {
		if !seen[j.name()] {
			seen[j.name()], all = true, append(all, j.name())
		}
	}
	return all
}

// unfinished returns the tasks that keep an id from being used again.
func (m *jobModel) unfinished(n jobName) []*task {
	return m.tasks(func(t *task) bool {
		isWanted := !t.passed && t.expires > m.now && t.cancelledAt() == 0
		isOpen := isWanted || m.running(t)
		return t.root().name() == n && t.pending() && isOpen
	})
}

// isContested reports whether an id has an unfinished message besides its last. A seek, a new group or the replay for
// one of several groups can cause that, and J11 then considers only one of them. Nor does it consider a message that
// became unfinished again after its id had left the disk.
func (m *jobModel) isContested(n jobName) bool {
	all := those(m.jobs, func(j *modelJob) bool { return j.root().name() == n })
	isUnseen := func(t *task) bool { return t.modelJob != all[len(all)-1] || t.isIDOffloaded }
	return m.reuses && slices.ContainsFunc(m.unfinished(n), isUnseen)
}

// followOffloadedIDs notes the retained messages whose ids have left the disk, which only finished ones may (OS21).
func (r *jobRun) followOffloadedIDs() {
	for _, j := range those(r.jobs, func(j *modelJob) bool { return !j.removed && !j.isIDOffloaded }) {
		e := r.h.b.Engine
		e.Locked(func() {
			p := e.State.Partition(e.State.Queue(state.DefaultTenant, jobQueue), j.partition)
			j.isIDOffloaded = j.offset < p.LocalIDs()
		})
		owed := r.tasks(func(t *task) bool { return t.modelJob == j && r.owed(t) })
		r.require(!j.isIDOffloaded || len(owed) == 0, "OS21: the id of %v has left the disk", owed)
	}
}

// isDuplicate reports whether a push must be one, and whether it may.
func (m *jobModel) isDuplicate(n jobName) (must, may bool) {
	var last int64
	for _, j := range withName(m.jobs, n) {
		must, last = must || j.pushed+m.window*second >= m.now, max(last, j.tookAt())
	}
	must = must || len(m.unfinished(n)) > 0 || len(withName(m.scheduled, n)) > 0
	for _, j := range withName(m.unfired, n) { // the cancel of a delayed push holds its id until another job takes it
		if at := j.cancelled.end.at; at >= last {
			last, may = at, j.isPushed && at+m.window*second >= m.now
		}
	}
	isHeld := may && last > m.archive.horizon
	return must || isHeld, must || may
}

// reuse gives a job the id of an earlier one, and perhaps a delay or replace.
func (r *jobRun) reuse(j *modelJob, sameRequest []*modelJob) {
	earlier := those(slices.Concat(r.jobs, r.scheduled, r.unfired), func(j *modelJob) bool { return j.first == nil })
	if len(sameRequest) > 0 && r.oneIn(3) {
		earlier = sameRequest
	}
	if len(earlier) > 0 && !r.oneIn(3) {
		other := pick(r.Rand, earlier...)
		if n := (jobName{pick(r.Rand, other.pool, other.pool, other.pool, j.pool), other.id}); !r.isContested(n) {
			j.pool, j.id = n.part, n.id
		}
	}
	j.replaces = r.oneIn(3)
	if r.oneIn(4) {
		j.due = r.now + r.number(1, 3, 20, 80*86400)*second
	}
}

// accept applies a pushed item, and returns the status that it must get. One that is scheduled has its id as its key.
func (r *jobRun) accept(j *modelJob, isDuplicate bool, id queend.ID, partition string) produce.PushStatus {
	must, may := r.isDuplicate(j.name())
	if must == may {
		isDuplicate = must
	}
	if isDuplicate && !j.replaces {
		return produce.PushDuplicate
	}
	isTied := func(other *modelJob) bool { return other.pushed == r.now && other.partition != j.home() }
	waits := j.replaces && r.replace(j)
	waits = waits || slices.ContainsFunc(withName(r.jobs, j.name()), isTied)
	if j.due == 0 && !waits {
		r.store(j, partition)
		return produce.PushQueued
	}
	j.timerKey, j.due, j.isPushed = id.String(), max(j.due, r.now), true
	r.scheduled = append(r.scheduled, j)
	return produce.PushScheduled
}

// replace ends the earlier versions of a job, and reports whether one is running.
func (r *jobRun) replace(by *modelJob) (isRunning bool) {
	n := by.name()
	r.scheduled = slices.DeleteFunc(r.scheduled, func(j *modelJob) bool { return j.name() == n })
	r.letters = slices.DeleteFunc(r.letters, func(l *jobLetter) bool { return r.isReplacedBy(l, n) })
	earlier := r.unfinished(n)
	for _, t := range slices.Concat(earlier, by.follows) {
		if t.cancels[""] == 0 && !t.removed {
			t.cancels[""], t.isReplaced = r.now, true
		}
	}
	for _, t := range r.tasks(func(t *task) bool { return t.root().name() == n && t.pending() && !t.passed }) {
		if t.expires <= r.now && t.cancelledAt() == 0 {
			t.getsNoLetter = true
		}
	}
	return len(by.follows) > 0 || slices.ContainsFunc(earlier, r.running)
}

// isReplacedBy reports whether a new version deletes a dead letter. That of a replay may stay once the replay is no
// longer the job of its group, because nothing keeps its link then (J7).
func (r *jobRun) isReplacedBy(l *jobLetter, n jobName) (is bool) {
	if l.root().name() != n {
		return false
	}
	isLinked := l.life.first != nil && l.life.first.replay == l.life && !l.life.isOrphan
	if l.first == nil || isLinked {
		return true
	}
	e := r.h.b.Engine
	e.Locked(func() { is = e.State.DeadLetters[l.letterID] == nil })
	return is
}

// cancelTimer ends a job that has never been a message.
func (m *jobModel) cancelTimer(j *modelJob) {
	m.dropTimer(j)
	j.cancelled = cancelledTimer(m.now, m.archive)
	m.unfired = append(those(m.unfired, func(other *modelJob) bool { return other.name() != j.name() }), j)
}

func (m *jobModel) dropTimer(j *modelJob) {
	m.scheduled = slices.DeleteFunc(m.scheduled, func(other *modelJob) bool { return other == j })
}

func (m *jobModel) timerWithKey(key string) *modelJob {
	if i := slices.IndexFunc(m.scheduled, func(j *modelJob) bool { return j.timerKey == key }); i >= 0 {
		return m.scheduled[i]
	}
	return nil
}

// setTimer schedules or reschedules a timer that follows other jobs, or cancels any timer by its key.
func (r *jobRun) setTimer() {
	if len(r.scheduled) > 0 && r.oneIn(3) {
		old := pick(r.Rand, r.scheduled...)
		r.log("cancel the timer %s of %s", old.timerKey, old.id)
		r.applyTimer(timer.Op{Cancel: true, Queue: jobQueue, Key: old.timerKey})
		r.cancelTimer(old)
		return
	}
	j := r.newJob()
	r.reuse(j, r.scheduled)
	j.replaces = false
	j.modelTimer = modelTimer{timerKey: pick(r.Rand, "k1", "k2", "k3"), due: r.now + r.number(1, 3, 20)*second}
	r.log("timer %s", j.timerKey)
	item := r.itemOf(j)
	r.applyTimer(timer.Op{
		Queue: jobQueue, Key: j.timerKey, TxnID: item.TxnID, Delay: j.due - r.now, Partition: j.pool,
		Payload: item.Payload, Options: item.Options, Follow: true,
	})
	if old := r.timerWithKey(j.timerKey); old != nil && old.name() == j.name() {
		r.dropTimer(old)
	} else if old != nil {
		r.cancelTimer(old)
	}
	r.scheduled = append(r.scheduled, j)
}

func (r *jobRun) applyTimer(op timer.Op) {
	_, err := r.h.b.Timers.Apply(r.h.ctx, state.DefaultTenant, nil, []timer.Op{op})
	r.must(err)
}

// fire checks that every due timer becomes a message, unless an unfinished job has its id.
func (r *jobRun) fire() {
	r.log("fire")
	r.must(r.h.b.Timers.Fire())
	for _, serial := range r.newSerials(those(r.scheduled, func(j *modelJob) bool { return j.due <= r.now })) {
		i := slices.IndexFunc(r.scheduled, func(j *modelJob) bool { return j.serial == serial && j.due <= r.now })
		r.require(i >= 0, "J11: job %d is stored, but was not due", serial)
		r.noteFired(r.scheduled[i], r.scheduled[i].home())
	}
	for _, j := range those(r.scheduled, func(j *modelJob) bool { return j.due <= r.now }) {
		left, err := r.h.b.Timers.Peek(r.h.ctx, state.DefaultTenant, jobQueue, j.timerKey)
		r.require(left != nil, "J11: the scheduled job %d with the id %s is lost (error: %v)", j.serial, j.id, err)
		r.require(r.now <= j.waitsBy || len(r.unfinished(j.name())) > 0, "J11: the timer of %s does not fire", j.id)
		j.waitsBy = r.now + maxFollowDelay + millisecond
	}
}

func (r *jobRun) noteFired(j *modelJob, partition string) {
	earlier := r.unfinished(j.name())
	r.require(len(earlier) == 0 || r.isContested(j.name()), "J11: job %d is stored beside %v", j.serial, earlier)
	r.dropTimer(j)
	r.store(j, partition)
}

// newSerials returns the jobs that the model has yet to store in the partitions of some timers, the oldest first.
func (r *jobRun) newSerials(due []*modelJob) (serials []int) {
	var stored []segment.Message
	read := map[string]bool{}
	for _, j := range due {
		if read[j.home()] {
			continue
		}
		read[j.home()] = true
		entry := inspect.FetchEntry{Queue: jobQueue, Partition: j.home(), Offset: r.endOf(j.home()), MaxBytes: 1 << 20}
		req := inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{entry}}
		got, err := r.h.b.Query.Fetch(r.h.ctx, req)
		r.must(err)
		stored = append(stored, got[0].Records...)
	}
	slices.SortStableFunc(stored, func(a, b segment.Message) int { return cmp.Compare(a.Time, b.Time) })
	for i := range stored {
		var payload struct{ Serial int }
		r.must(json.Unmarshal(stored[i].Payload, &payload))
		serials = append(serials, payload.Serial)
	}
	return serials
}

// answers returns what a look-up may give.
func (m *jobModel) answers(g *jobGroup, n jobName) []answer {
	var holders []holder
	for _, j := range withName(m.jobs, n) {
		holders = append(holders, holder{m.lifeOf(g, j), j.tookAt()})
	}
	for _, j := range withName(m.unfired, n) {
		holders = append(holders, holder{j.cancelled, j.cancelled.end.at})
	}
	var next []answer
	timers := withName(m.scheduled, n)
	if open := those(timers, func(j *modelJob) bool { return j.cancels[g.name] == 0 }); len(open) > 0 {
		timers = open
	}
	for _, j := range timers {
		switch isEarlier := func(other *modelJob) bool { return max(other.due, other.waitsBy) < j.due }; {
		case slices.ContainsFunc(timers, isEarlier):
		case j.cancels[g.name] != 0:
			next = append(next, answer{state: cancelled})
		default:
			next = append(next, answer{state: scheduled})
		}
	}
	all := named(holders, next, true)
	// The replay for another group is not this group's job (J7), so it holds the id only during its retention (J5).
	for i, j := range withName(m.jobs, n) {
		if j.replayedAt <= m.archive.horizon {
			holders[i].tookAt = max(j.pushed, holders[i].replayedAt)
		}
	}
	return append(all, those(named(holders, next, true), func(a answer) bool { return !slices.Contains(all, a) })...)
}

// verifySearch checks that an id is enough to find its jobs, given those of each group in each pool (J1).
func (r *jobRun) verifySearch(id string, known []job.Job) {
	known = those(known, func(j job.Job) bool { return j.State != unknown })
	if r.h.Offloads && slices.ContainsFunc(known, func(j job.Job) bool { return j.State.Final() }) {
		return // a search does not read the ids of finished jobs from the bucket
	}
	found, partial, err := r.h.b.Jobs.Search(r.h.ctx, state.DefaultTenant, []byte(id))
	r.must(err)
	var got, want []string
	for i := range found {
		got = append(got, describe(&found[i].Job))
	}
	for i := range known {
		want = append(want, describe(&known[i]))
	}
	slices.Sort(got)
	slices.Sort(want)
	r.require(!partial && slices.Equal(got, want), "J1: the search for %s finds %q, want %q", id, got, want)
	for _, g := range r.groups {
		own := those(known, func(j job.Job) bool { return j.Group == g.name })
		inDefault := those(own, func(j job.Job) bool { return j.Partition == state.DefaultPartition })
		one, err := r.h.lookUp(scopeOf(jobQueue, g.name), job.Ref{ID: []byte(id)})
		if len(inDefault) == 0 && len(own) > 1 {
			r.must(wantRefusal("an ambiguous look-up", err, engine.CodeConflict))
			continue
		}
		r.must(err)
		want := slices.Concat(inDefault, own, []job.Job{{Ref: one[0].Ref, Group: g.name, Offset: queend.NoOffset}})[0]
		r.require(describe(&one[0]) == describe(&want), "J1: %s alone gives %+v, want %+v", id, one[0], want)
	}
}

func describe(j *job.Job) string {
	return fmt.Sprint(j.Group, " ", j.Partition, " ", j.State, " ", j.Offset, " ", j.Timer)
}
