package fuzz

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/outcome"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// The commands and checks of the sequences that follow single jobs (J1 to J10).

func (j *modelJob) ref() job.Ref {
	return job.Ref{Partition: j.pool, ID: []byte(j.id)}
}

// cancelledAt returns the time of the first cancel that holds for a job, or 0. A later one does not change it (J6).
func (t *task) cancelledAt() int64 {
	all, own := t.cancels[""], t.cancels[t.group.name]
	return min(cmp.Or(all, own), cmp.Or(own, all))
}

// mustStop reports whether the worker of a job is asked to stop, which a replacement alone does not do (J11).
func (t *task) mustStop() bool {
	isAskedForAll := t.cancels[""] != 0 && !t.isReplaced
	return isAskedForAll || t.cancels[t.group.name] != 0
}

// noteCancel applies a request to cancel a message, which takes the place of the cancel by a replacement.
func (j *modelJob) noteCancel(group string, now int64) {
	if group == "" && j.isReplaced {
		j.cancels[""], j.isReplaced = now, false
	}
	j.cancels[group] = cmp.Or(j.cancels[group], now)
}

func (m *jobModel) factsOf(t *task) facts {
	f := facts{
		archive: *m.archive, partition: t.partition, offset: t.offset, pushed: t.pushed, registered: t.group.registered,
		cancelledAt: t.cancelledAt(), removed: t.removed, hasExpired: t.expires <= m.now,
		oldUntil: m.now - retentionOf(m.keepResults), mayGoOn: !t.mustStop(), isReplaced: t.isReplaced,
	}
	for _, l := range m.letters {
		if l.life == t.life {
			f.filedAs = l.state
		}
	}
	switch {
	case m.running(t):
		f.lease, f.stages = t.lease, []job.State{running}
	case !t.pending() || t.passed:
	case t.deliveries > 0:
		f.stages = []job.State{retrying}
	default:
		f.stages = []job.State{waiting}
	}
	return f
}

// followDoomed ends the doomed jobs that the cursors have passed, because the rules do not say which pop does that.
func (r *jobRun) followDoomed() {
	for _, t := range r.tasks(func(t *task) bool { return r.doomed(t) && !t.removed && !t.passed }) {
		switch t.passed = r.h.hasPassed(jobQueue, t.group.name, place{t.partition, t.offset}); {
		case !t.passed:
		case t.cancelledAt() != 0 || t.unmatched():
			t.life.pass(r.now, skipped, "")
		default:
			t.life.finish(r.now, expired)
		}
	}
}

// passOver ends a job for which the group has not asked, by a seek or a removal.
func (m *jobModel) passOver(t *task, cause outcome.Cause) {
	if t.pending() && !t.passed {
		t.life.pass(m.now, skipped, string(cause))
	}
}

// verifyStates looks every job up for every group.
func (r *jobRun) verifyStates() {
	r.followDoomed()
	names := r.names()
	var refs []job.Ref
	for _, n := range names {
		refs = append(refs, n.ref())
	}
	byID := map[string][]job.Job{}
	for _, g := range r.groups {
		got, err := r.h.lookUp(scopeOf(jobQueue, g.name), refs...)
		r.must(err)
		for i, n := range names {
			r.verifyJob(g, n, &got[i])
			byID[n.id] = append(byID[n.id], got[i])
		}
		if r.oneIn(10) {
			r.must(r.h.verifyListings(scopeOf(jobQueue, g.name), got, r.lives(g)))
		}
	}
	pushed := those(names, func(n jobName) bool { return !strings.HasPrefix(n.id, "dlq:") })
	if r.reuses && len(pushed) > 0 {
		id := pick(r.Rand, pushed...).id
		r.verifySearch(id, byID[id])
	}
}

// verifyJob compares a look-up with the model, and returns the task that it is about, if any.
func (r *jobRun) verifyJob(g *jobGroup, n jobName, got *job.Job) *task {
	all := r.answers(g, n)
	a, err := choose(all, got)
	r.require(err == nil, "%v for %s: %v", n, g.name, err)
	if got.Offset == queend.NoOffset && got.State != unknown { // only their histories tell removed messages apart
		fits := func(a answer) bool {
			return a.of != nil && verifyHistory(got.History, g.attemptsAt(a.of), a.of) == nil
		}
		if other, err := choose(those(all, fits), got); err == nil {
			a = other
		}
	}
	i := slices.IndexFunc(g.tasks, func(t *task) bool { return t.life == a.of })
	if i < 0 || a.state == unknown {
		return nil
	}
	if !r.switches { // an ordered queue records no attempts
		err = verifyHistory(got.History, g.attemptsAt(a.of), a.of)
		r.require(err == nil, "%v for %s: %v", n, g.name, err)
	}
	return g.tasks[i]
}

// attemptsAt returns the attempts at all messages of a job, the oldest first.
func (g *jobGroup) attemptsAt(l *life) (all []*attempt) {
	for _, t := range g.tasks {
		if cmp.Or(t.life.first, t.life) == cmp.Or(l.first, l) {
			all = append(all, t.life.attempts...)
		}
	}
	slices.SortStableFunc(all, func(a, b *attempt) int { return cmp.Compare(a.startedAt, b.startedAt) })
	return all
}

func (g *jobGroup) taskOf(j *modelJob) *task {
	if i := slices.IndexFunc(g.tasks, func(t *task) bool { return t.modelJob == j }); i >= 0 {
		return g.tasks[i]
	}
	return nil
}

// lifeOf also has a life for a job that was replayed to another group.
func (m *jobModel) lifeOf(g *jobGroup, j *modelJob) *life {
	if t := g.taskOf(j); t != nil {
		return t.life
	}
	passed := &task{modelJob: j, group: g, taskState: taskState{done: true}}
	return &life{facts: func() facts { return m.factsOf(passed) }}
}

// lives returns those of all jobs of a group that are not scheduled.
func (m *jobModel) lives(g *jobGroup) (all []*life) {
	for _, j := range m.jobs {
		all = append(all, m.lifeOf(g, j))
	}
	for _, j := range m.unfired {
		all = append(all, j.cancelled)
	}
	return all
}

// follow returns the job with an id as the broker has it, and the task that this is about, if any.
func (r *jobRun) follow(g *jobGroup, j *modelJob) (job.Job, *task) {
	got, err := r.h.lookUp(scopeOf(jobQueue, g.name), j.ref())
	r.must(err)
	return got[0], r.verifyJob(g, j.name(), &got[0])
}

// someJob prefers the jobs that are under way.
func (r *jobRun) someJob() *modelJob {
	all := slices.Concat(r.jobs, r.scheduled)
	switch open := r.tasks((*task).open); {
	case len(open) > 0 && r.oneIn(2):
		return pick(r.Rand, open...).modelJob
	case len(r.scheduled) > 0 && r.oneIn(4):
		return pick(r.Rand, r.scheduled...)
	case len(r.letters) > 0 && r.oneIn(4):
		return pick(r.Rand, r.letters...).modelJob
	case len(all) == 0:
		return nil
	}
	return pick(r.Rand, all...)
}

// schedule pushes a job that only a retry fires within the sequence.
func (r *jobRun) schedule() {
	j := r.newJob()
	j.ttl, j.priority, j.due = 0, 0, r.now+80*state.Day
	got, err := r.h.b.Producer.Push(r.h.ctx, nil, state.DefaultTenant, nil, []produce.PushItem{r.itemOf(j)})
	r.require(err == nil && got[0].Status == r.accept(j, false, got[0].ID, ""), "it gets %+v (error: %v)", got, err)
}

func (r *jobRun) cancel() {
	j, groups, name := r.someJob(), r.groups, ""
	if j == nil {
		return
	}
	if r.oneIn(2) {
		groups = []*jobGroup{pick(r.Rand, r.groups...)}
		name = groups[0].name
	}
	r.log("cancel %v for %q", j, name)
	want := map[string]job.State{}
	var open []*task
	next := "" // the timer that a group sees
	for _, g := range groups {
		before, t := r.follow(g, j)
		if before.State == unknown {
			continue
		}
		want[g.name], next = before.State, cmp.Or(before.Timer, next)
		if t != nil && !before.State.Final() {
			open = append(open, t)
		}
	}
	got, err := r.h.b.Jobs.Cancel(r.h.ctx, scopeOf(jobQueue, name), j.ref())
	if len(want) == 0 {
		r.must(wantRefusal("cancel", err, engine.CodeNotFound))
		return
	}
	for _, t := range open {
		r.cancelMessage(t, name)
	}
	r.cancelTimers(j.name(), name, next)
	r.must(err)
	r.followDoomed()
	for i := range got {
		g := r.groups[slices.IndexFunc(r.groups, func(g *jobGroup) bool { return g.name == got[i].Group })]
		_, err := choose(r.answers(g, j.name()), &got[i])
		r.require(err == nil, "J6: the cancel for %s: %v", g.name, err)
		isScheduled := want[g.name] == scheduled
		r.require(!isScheduled || got[i].State == cancelled, "J6: the cancel gets %+v, want it cancelled", got[i])
	}
}

// cancelMessage cancels an unfinished job for a group, or for all, with the messages that it had before a replay.
func (r *jobRun) cancelMessage(t *task, group string) {
	for _, j := range those(r.jobs, func(j *modelJob) bool { return r.isEarlier(t, j) }) {
		j.noteCancel(group, r.now)
	}
	if t.expires <= r.now && !t.removed { // other groups find it expired
		group = t.group.name
	}
	if t.removed && t.life.end.state != cancelled { // but running, so that it has an end already
		t.life.finish(r.now, cancelled)
	}
	t.noteCancel(group, r.now)
}

// isEarlier reports whether a message is another one of the job of a task, and retained.
func (r *jobRun) isEarlier(t *task, j *modelJob) bool {
	other := t.group.taskOf(j)
	return other != nil && !j.removed && t.life.sharesCancel(other.life)
}

// cancelTimers cancels those with an id. The one that a look-up has shown ends as cancelled.
func (r *jobRun) cancelTimers(n jobName, group, next string) {
	for _, j := range withName(r.scheduled, n) {
		switch {
		case group != "":
			j.cancels[group] = r.now
		case j.timerKey == next:
			r.cancelTimer(j)
		default:
			r.dropTimer(j)
		}
	}
}

// followSweep checks that a cancel holds for as long as J6 says, and that no annotation stays longer than it must.
func (r *jobRun) followSweep() {
	annotations := r.h.annotations()
	for _, j := range r.jobs {
		at := place{j.partition, j.offset}
		for group, since := range j.cancels {
			tasks := r.tasks(func(t *task) bool {
				return t.modelJob == j && cmp.Or(group, t.group.name) == t.group.name
			})
			isYoung := !j.removed && r.now < since+retentionOf(r.keepResults)
			mustStay := isYoung || slices.ContainsFunc(tasks, r.running)
			mayStay := mustStay || slices.ContainsFunc(tasks, (*task).pending)
			stays := annotations[noteAt{state.Cancellation, jobQueue, group, at}]
			r.require(stays == mustStay || stays == mayStay, "J6: the cancel of %v for %q stays: %t", j, group, stays)
			if !stays {
				for _, t := range those(tasks, r.doomed) {
					r.passOver(t, "")
					t.done = true
				}
				delete(j.cancels, group)
			}
		}
	}
	for _, t := range r.tasks(func(t *task) bool { return !t.pending() && !r.running(t) }) {
		stays := annotations[noteAt{state.Progress, jobQueue, t.group.name, place{t.partition, t.offset}}]
		r.require(!stays, "the progress of %v stays in memory", t)
	}
}

// followReplacements checks that the note of a replaced job stays until every group has passed that, or it is removed.
func (r *jobRun) followReplacements() {
	annotations := r.h.annotations()
	for _, j := range r.jobs {
		if !j.getsNoLetter || annotations[noteAt{state.Replacement, jobQueue, "", place{j.partition, j.offset}}] {
			continue
		}
		r.followDoomed()
		for _, t := range r.tasks(func(t *task) bool { return t.modelJob == j && t.pending() }) {
			r.require(t.passed, "J11: nothing keeps %v from becoming a dead letter", t)
			t.done = true
		}
		j.getsNoLetter = false
	}
}

func (r *jobRun) retry() {
	j, g := r.someJob(), pick(r.Rand, r.groups...)
	if j == nil || r.isContested(j.root().name()) {
		return
	}
	before, t := r.follow(g, j)
	r.log("retry %v for %s, which is %s", j, g.name, before.State)
	got, err := r.h.b.Jobs.Retry(r.h.ctx, scopeOf(jobQueue, g.name), j.ref(), nil)
	switch {
	case before.State == unknown:
		r.must(wantRefusal("retry", err, engine.CodeNotFound))
	case before.State == scheduled && len(r.unfinished(j.name())) > 0:
		r.must(wantRefusal("retry", err, engine.CodeConflict))
		r.timerWithKey(before.Timer).waitsBy = r.now + maxFollowDelay
	case before.State == scheduled:
		r.must(err)
		j = r.timerWithKey(before.Timer)
		r.noteFired(j, j.home())
	case before.State == retrying:
		r.must(err)
		t.until = min(t.until, r.now)
		r.advance(millisecond) // as in release
	case !before.DeadLetter.IsZero():
		i := slices.IndexFunc(r.letters, func(l *jobLetter) bool { return l.letterID == before.DeadLetter })
		r.require(i >= 0 && r.letters[i].life == t.life, "%v has the dead letter %v", t, before.DeadLetter)
		if r.isTaken(r.letters[i]) {
			r.must(wantRefusal("retry", err, engine.CodeConflict))
			return
		}
		r.must(err)
		r.noteReplay(i, true, string(got.Current.ID), got.Current.Partition)
	default:
		r.must(wantRefusal("retry", err, engine.CodeConflict))
	}
}

func (r *jobRun) report() {
	for _, d := range r.someDeliveries(pick(r.Rand, r.groups...)) {
		if r.hasTwin(d) {
			continue
		}
		text := fmt.Sprint(len(r.trace))
		r.log("progress %s of %v under %v", text, d.modelJob, d.under)
		report := job.Report{Scope: scopeOf(jobQueue, ""), Ref: d.ref(), Lease: d.under.String()}
		report.Progress = []byte(text)
		isCancelled, err := r.h.b.Jobs.SetProgress(r.h.ctx, report)
		isNameless := d.removed && d.pushed <= r.archive.idHorizon && err != nil
		if !r.live(d) || isNameless {
			r.must(wantRefusal("progress", err, engine.CodeConflict))
			continue
		}
		r.must(err)
		r.require(isCancelled == d.mustStop(), "J6: the progress of %v is told %t", d.task, isCancelled)
		d.life.progress, d.life.reporter, d.life.reportedAt = text, d.under, r.now
		if r.reuses {
			r.writeLog(d, report)
		}
	}
}

// hasTwin reports whether a lease holds another job that the id of a delivery may mean.
func (r *jobRun) hasTwin(d jobDelivery) bool {
	return slices.ContainsFunc(d.group.tasks, func(t *task) bool {
		hasItsID := t.name() == d.name() || t.root().name() == d.root().name()
		return t != d.task && hasItsID && r.holds(t, d.under)
	})
}

// writeLog adds lines to the log of a running job, now and then more than it has room for (J10).
func (r *jobRun) writeLog(d jobDelivery, held job.Report) {
	lines := []string{fmt.Sprint(len(r.trace)), strings.Repeat("x", pick(r.Rand, 0, 10, 10, 40<<10)), "end"}
	stored, _, err := r.h.b.Jobs.Log(r.h.ctx, held, lines)
	want := d.life.lastAttempt().addLog(lines, r.now)
	r.require(err == nil && stored == want, "J10: %d lines are stored, want %d (error: %v)", stored, want, err)
}

func (m *jobModel) runLimit(t *task) int64 {
	if t.received {
		return state.Never
	}
	return runLimit(t.claimed, m.maxRun)
}

// timeOut fails the jobs whose leases have reached their limit (A21).
func (r *jobRun) timeOut() {
	for _, t := range r.tasks(func(t *task) bool { return r.running(t) && r.runLimit(t) <= r.now }) {
		r.log("  timed out %v", t)
		a := &jobAck{jobDelivery{task: t}, consume.AckItem{Signal: consume.Failed, Error: "timed out", DelayMS: -1}}
		if files := r.givesUp(t, consume.Failed); !files || !t.removed { // R31
			r.applyAck(a, files)
		}
	}
}

func txnIDsOf(tasks []*task) (ids []string) {
	for _, t := range tasks {
		ids = append(ids, t.id)
	}
	return slices.Sorted(slices.Values(ids))
}

// verifyRenewal checks that the worker learns which jobs of its lease are cancelled (J6).
func (r *jobRun) verifyRenewal(got *consume.Renewal, lease queend.ID) {
	var told []string
	for _, job := range got.Cancelled {
		told = append(told, job.TxnID)
	}
	slices.Sort(told)
	want := txnIDsOf(r.tasks(func(t *task) bool { return r.holds(t, lease) && t.mustStop() }))
	r.require(slices.Equal(told, want), "J6: the renewal names %q, want %q", told, want)
}
