package fuzz

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// The commands and checks of the sequences that follow single jobs (J1 to J9).

func (j *modelJob) ref() job.Ref {
	return job.Ref{Partition: j.pool, ID: []byte(j.id)}
}

// cancelledAt returns the time of the first cancel that holds for a job, or 0. A later one does not change it (J6).
func (t *task) cancelledAt() int64 {
	all, own := t.cancels[""], t.cancels[t.group.name]
	return min(cmp.Or(all, own), cmp.Or(own, all))
}

func (m *jobModel) factsOf(t *task) facts {
	f := facts{
		archive: m.archive, group: t.group.name, partition: t.partition, offset: t.offset,
		pushed: t.pushed, expires: t.expires, oldUntil: m.now - retentionOf(m.keepResults),
		cancelledAt: t.cancelledAt(), mayBePassed: m.doomed(t), removed: t.removed, unmatched: t.unmatched(),
		hasExpired: t.expires <= m.now,
	}
	f.isFiled = slices.ContainsFunc(m.letters, func(l *jobLetter) bool { return l.life == t.life })
	switch {
	case m.running(t):
		f.lease, f.stages = t.lease, []job.State{running}
	case !t.pending():
	case t.deliveries > 0:
		f.stages = []job.State{retrying}
	default:
		f.stages = []job.State{waiting}
	}
	return f
}

// noteDoomed notes the outcomes that a pop may have written.
func (m *jobModel) noteDoomed() {
	for _, t := range m.tasks(m.doomed) {
		m.archive.add(t.group.name, min(t.expires, cmp.Or(t.cancelledAt(), state.Never)))
	}
	for _, t := range m.tasks(func(t *task) bool { return t.removed && t.cancelledAt() != 0 }) {
		if len(t.life.ends) == 0 { // a cursor may yet pass its offset
			t.life.pass(m.now, noRecord, cancelled)
		}
	}
}

// passOver ends a job for which the group has not asked, by a seek or a removal. A pop may have passed it before.
func (m *jobModel) passOver(t *task, ends ...job.State) {
	f := m.factsOf(t)
	switch {
	case t.done:
	case f.mayBePassed && !t.removed:
		if f.cancelledAt != 0 && !f.unmatched && len(ends) > 0 {
			t.life.pass(f.cancelledAt, byOffset, cancelled)
			return
		}
		t.life.pass(t.pushed, noRecord, append(t.life.pendingStates(&f), ends...)...)
	case f.cancelledAt != 0:
		t.life.pass(m.now, noRecord, append(ends, cancelled)...)
	case len(ends) > 0:
		t.life.pass(m.now, byOffset, ends...)
	}
}

// verifyStates looks every job up for every group.
func (r *jobRun) verifyStates() {
	r.noteDoomed()
	for _, g := range r.groups {
		var refs []job.Ref
		for _, j := range slices.Concat(r.jobs, r.scheduled) {
			refs = append(refs, j.ref())
		}
		var got []job.Job
		for some := range slices.Chunk(refs, 1000) {
			page, err := r.h.lookUp(scopeOf(jobQueue, g.name), some...)
			r.must(err)
			got = append(got, page...)
		}
		for i, j := range slices.Concat(r.jobs, r.scheduled) {
			_, err := choose(r.answers(g, j), &got[i])
			r.require(err == nil, "%v for %s: %v", j, g.name, err)
		}
		if r.oneIn(10) {
			r.must(r.h.verifyListings(scopeOf(jobQueue, g.name), got))
		}
	}
}

func (g *jobGroup) taskOf(j *modelJob) *task {
	if i := slices.IndexFunc(g.tasks, func(t *task) bool { return t.modelJob == j }); i >= 0 {
		return g.tasks[i]
	}
	return nil
}

func (r *jobRun) answers(g *jobGroup, j *modelJob) []answer {
	switch t := g.taskOf(j); {
	case t != nil:
		return t.life.answers()
	case j.partition != "" && j.removed: // it was replayed to another group
		return []answer{{state: done}, {state: unknown}}
	case j.partition != "":
		return []answer{{state: skipped}}
	case j.removed && j.cancels[""] <= r.archive.horizon:
		return []answer{{state: cancelled}, {state: unknown}}
	case j.removed || j.cancels[g.name] != 0:
		return []answer{{state: cancelled}}
	}
	return []answer{{state: scheduled}}
}

// follow returns a job as the broker has it, and the task that this is about, if any.
func (r *jobRun) follow(g *jobGroup, j *modelJob) (job.Job, *task) {
	got, err := r.h.lookUp(scopeOf(jobQueue, g.name), j.ref())
	r.must(err)
	a, err := choose(r.answers(g, j), &got[0])
	r.require(err == nil, "%v for %s: %v", j, g.name, err)
	if i := slices.IndexFunc(g.tasks, func(t *task) bool { return t.life == a.of }); i >= 0 {
		return got[0], g.tasks[i]
	}
	return got[0], nil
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
	j.expires, j.priority = math.MaxInt64, 0
	item := r.itemOf(j)
	item.Delay = &produce.Delay{Micros: 80 * state.Day}
	got, err := r.h.b.Producer.Push(r.h.ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
	r.require(err == nil && got[0].Status == produce.PushScheduled, "a delayed push gets %+v (error: %v)", got, err)
	r.scheduled = append(r.scheduled, j)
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
	var changes []func()
	for _, g := range groups {
		before, t := r.follow(g, j)
		if before.State == unknown {
			continue
		}
		want[g.name] = before.State
		if !before.State.Final() && before.State != running {
			want[g.name] = cancelled
		}
		changes = append(changes, func() { r.noteCancel(j, t, &before, name) })
	}
	got, err := r.h.b.Jobs.Cancel(r.h.ctx, scopeOf(jobQueue, name), j.ref())
	if len(want) == 0 {
		r.must(wantRefusal("cancel", err, engine.CodeNotFound))
		return
	}
	r.must(err)
	for i := range got {
		r.require(got[i].State == want[got[i].Group], "J6: the cancel gets %+v, want %v", got[i], want)
	}
	for _, change := range changes {
		change()
	}
}

// noteCancel applies a cancel to the job of one group. t is nil for a scheduled job, or one of another group.
func (r *jobRun) noteCancel(j *modelJob, t *task, before *job.Job, group string) {
	if t != nil {
		j = t.modelJob
	}
	switch {
	case before.Timer != "" && group == "":
		j.removed, j.cancels[""] = true, r.now
		r.archive.add("", r.now)
	case before.Timer != "":
		j.cancels[group] = r.now
	case before.State.Final():
	case j.expires <= r.now && !j.removed: // other groups find it expired
		j.cancels[before.Group] = cmp.Or(j.cancels[before.Group], r.now)
	default:
		j.cancels[group] = cmp.Or(j.cancels[group], r.now)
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
					r.passOver(t, skipped)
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

func (r *jobRun) retry() {
	j, g := r.someJob(), pick(r.Rand, r.groups...)
	if j == nil {
		return
	}
	before, t := r.follow(g, j)
	r.log("retry %v for %s, which is %s", j, g.name, before.State)
	got, err := r.h.b.Jobs.Retry(r.h.ctx, scopeOf(jobQueue, g.name), j.ref(), nil)
	switch {
	case before.State == unknown:
		r.must(wantRefusal("retry", err, engine.CodeNotFound))
	case before.State == scheduled:
		r.must(err)
		r.scheduled = slices.DeleteFunc(r.scheduled, func(other *modelJob) bool { return other == j })
		j.pushed = r.now
		r.store(j, got.Current.Partition)
	case before.State == retrying:
		r.must(err)
		t.until = min(t.until, r.now)
		r.advance(millisecond) // as in release
	case !before.DeadLetter.IsZero():
		r.must(err)
		i := slices.IndexFunc(r.letters, func(l *jobLetter) bool { return l.letterID == before.DeadLetter })
		r.require(i >= 0 && r.letters[i].life == t.life, "%v has the dead letter %v", t, before.DeadLetter)
		r.noteReplay(i, true, string(got.Current.ID), got.Current.Partition)
	default:
		r.must(wantRefusal("retry", err, engine.CodeConflict))
	}
}

func (r *jobRun) report() {
	for _, d := range r.someDeliveries(pick(r.Rand, r.groups...)) {
		text := fmt.Sprint(len(r.trace))
		r.log("progress %s of %v under %v", text, d.modelJob, d.under)
		report := job.Report{Scope: scopeOf(jobQueue, ""), Ref: d.ref(), Lease: d.under.String()}
		report.Progress = []byte(text)
		isCancelled, err := r.h.b.Jobs.SetProgress(r.h.ctx, report)
		if d.removed && refusal(err) == engine.CodeConflict { // its id may be gone too
			continue
		}
		if !r.live(d) {
			r.must(wantRefusal("progress", err, engine.CodeConflict))
			continue
		}
		r.must(err)
		r.require(isCancelled == (d.cancelledAt() != 0), "J6: the progress of %v is told %t", d.task, isCancelled)
		d.life.progress, d.life.reporter, d.life.reportedAt = text, d.under, r.now
	}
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
	want := txnIDsOf(r.tasks(func(t *task) bool { return r.holds(t, lease) && t.cancelledAt() != 0 }))
	r.require(slices.Equal(told, want), "J6: the renewal names %q, want %q", told, want)
}
