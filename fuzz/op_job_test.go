package fuzz

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// followJobs makes a command about a single job, or adds results to the acks of an ordinary one.
func (g *gen) followJobs() op {
	at := jobAt{Queue: pick(g.Rand, g.queues...), Group: g.group(), N: g.IntN(1000)}
	if l, found := g.groupPartition(); found && !g.oneIn(3) {
		at = jobAt{Queue: l.p.q.name, Group: l.g.name, Part: l.p.name, N: max(l.next(l.g.cursor(l.p))+g.IntN(4)-1, 0)}
	}
	switch n := g.IntN(40); {
	case n < 5:
		return cancelOp{at, g.oneIn(2)}
	case n < 7:
		return retryOp{at}
	case n < 10:
		return progressOp{at}
	case n < 12:
		return configureOp{Queue: at.Queue, Merge: true, Set: []state.Setting{pick(g.Rand,
			number("maxRunSeconds", pick(g.Rand, int64(0), 2, 10, 60)),
			number("resultRetentionSeconds", pick(g.Rand, int64(0), 3, 20, 300)))}}
	case n < 13:
		return maintainOp{}
	}
	o := g.anyCommand()
	switch o := o.(type) {
	case ackOp:
		for i := range o.Items {
			g.addResult(&o.Items[i], false)
		}
	case txnOp:
		for _, part := range o.Parts {
			if part.Ack != nil {
				g.addResult(part.Ack, len(o.Required) > 0)
			}
		}
	}
	return o
}

func (g *gen) addResult(it *ackItem, fenced bool) {
	hasLease := fenced || it.Lease.Kind != ""
	isValid := hasLease && it.Signal == consume.Completed
	it.Result = g.oneIn(200)
	if isValid {
		it.Result = g.oneIn(2)
	}
}

// refusesResult reports whether an item makes its request get 400 (J4).
func refusesResult(it *consume.AckItem, fenced bool) bool {
	isUnfenced := it.Lease == "" && !fenced
	takesNone := it.Signal != consume.Completed || isUnfenced
	return takesNone && len(it.Result) > 0
}

// jobAt names a job: the message at offset N of a partition, or without one the N-th id of the queue.
type jobAt struct {
	Queue, Group, Part string
	N                  int
}

func (h *harness) resolveJob(at jobAt) (q *mQueue, name jobName, ok bool) {
	q = h.m.queues[at.Queue]
	if q == nil || q.backlogIsEstimated() {
		return nil, name, false
	}
	names := h.m.jobNames(q)
	if p := q.parts[at.Part]; p != nil && at.N < p.end() {
		name = jobName{p.name, p.msgs[at.N].txn}
	} else if len(names) > 0 {
		name = names[at.N%len(names)]
	}
	return q, name, slices.Contains(names, name)
}

// followed is a job as one group has it, with its message if that is known.
type followed struct {
	job.Job
	groupPartition
	msg *mMsg
}

func (h *harness) follow(g *mGroup, name jobName) (f followed, err error) {
	got, err := h.lookUp(scopeOf(g.q.name, g.name), name.ref())
	if err != nil {
		return f, err
	}
	a, err := choose(h.m.answers(g, name), &got[0])
	f.Job, f.g = got[0], g
	if a.of != nil && a.state != unknown {
		facts := a.of.facts()
		if p := g.q.parts[facts.partition]; p != nil && int(facts.offset) < p.end() {
			f.p, f.msg = p, p.msgs[facts.offset]
		}
	}
	return f, err
}

// cancelOp cancels a job for its group, or for all (J6).
type cancelOp struct {
	At     jobAt
	ForAll bool
}

func (o cancelOp) run(h *harness) error {
	q, name, ok := h.resolveJob(o.At)
	if !ok || q.groups[o.At.Group] == nil || h.m.isUnsure(o.At.Group) {
		return nil
	}
	group, groups := o.At.Group, []*mGroup{q.groups[o.At.Group]}
	if o.ForAll {
		group, groups = "", h.m.poppedGroups(q)
	}
	if len(groups) == 0 {
		groups = slices.Collect(maps.Values(q.groups))
	}
	var before []followed
	for _, g := range groups {
		f, err := h.follow(g, name)
		if err != nil {
			return err
		}
		if f.State != unknown {
			before = append(before, f)
		}
	}
	got, err := h.b.Jobs.Cancel(h.ctx, scopeOf(q.name, group), name.ref())
	conflates := slices.ContainsFunc(before, func(f followed) bool {
		endsWithTimer := f.Timer != "" && o.ForAll
		return f.g.conflation && !f.State.Final() && !endsWithTimer
	})
	switch {
	case len(before) == 0:
		return wantRefusal("cancel", err, engine.CodeNotFound)
	case conflates:
		return wantRefusal("cancel", err, engine.CodeConflict)
	case err != nil:
		return fmt.Errorf("cancel: %w", err)
	}
	h.m.cancel(q, name, group, before)
	for i := range got {
		if !got[i].State.Final() && !got[i].CancelRequested {
			return fmt.Errorf("J6: the cancel gets %+v", got[i])
		}
	}
	return nil
}

func (m *model) cancel(q *mQueue, name jobName, group string, before []followed) {
	now := m.timestamp()
	for i := range before {
		f := &before[i]
		if f.msg == nil || f.State.Final() {
			continue
		}
		noted := group
		if f.msg.expiry() <= now && f.msg.off >= f.p.start { // later groups find it expired
			noted = f.g.name
		}
		if f.msg.off < f.p.start && !f.CancelRequested { // but running, so that it has an end already
			f.life(f.msg.off).finish(now, cancelled)
		}
		f.msg.cancels[noted] = cmp.Or(f.msg.cancels[noted], now)
		if f.State == waiting || f.State == retrying {
			m.takeOut(f.groupPartition, f.msg.off)
		}
		f.cancelEarlier(group, now)
	}
	for _, k := range m.timersOfJob(q, name) {
		switch t := m.timers[k]; {
		case group == "":
			delete(m.timers, k)
		case t.cancels == nil:
			t.cancels = map[timerCancel]int64{{q, group}: now}
		default:
			t.cancels[timerCancel{q, group}] = now
		}
	}
	if group == "" && !slices.ContainsFunc(before, func(f followed) bool { return f.Timer == "" }) {
		q.cancelledTimers[name] = cancelledTimer(now, q.archive)
	}
}

// cancelEarlier cancels the messages that a job has had before its last replay.
func (f *followed) cancelEarlier(group string, now int64) {
	for _, p := range f.g.q.order {
		for _, msg := range p.msgs[p.start:] {
			if l := msg.lives[f.g.name]; l != nil && f.life(f.msg.off).sharesCancel(l) {
				msg.cancels[group] = cmp.Or(msg.cancels[group], now)
			}
		}
	}
}

// retryOp fires, releases or replays a job (J7).
type retryOp struct{ At jobAt }

func (o retryOp) run(h *harness) error {
	q, name, ok := h.resolveJob(o.At)
	if !ok || q.groups[o.At.Group] == nil || h.limitsAreUnsure(pushOp{}) {
		return nil
	}
	f, err := h.follow(q.groups[o.At.Group], name)
	if err != nil {
		return err
	}
	_, err = h.b.Jobs.Retry(h.ctx, scopeOf(q.name, f.Group), name.ref(), nil)
	var want engine.ErrorCode
	switch {
	case f.State == unknown:
		want = engine.CodeNotFound
	case f.State == scheduled:
		_, want = h.m.fireNow(mKey{q.name, f.Timer})
	case f.State == retrying:
		if r := f.g.cursor(f.p).clone(); r.notBefore != 0 {
			r.notBefore = 0
			f.g.set(f.p, r, h.m.timestamp())
		}
	case f.DeadLetter.IsZero():
		want = engine.CodeConflict
	default:
		return h.replayFailed(&f, err)
	}
	if codeOfRefusal(err) != want {
		return fmt.Errorf("retry of a job that is %s: %v, want %q", f.State, err, want)
	}
	return nil
}

func (h *harness) replayFailed(f *followed, err error) error {
	i := slices.IndexFunc(h.m.deadLetters, func(l *mDeadLetter) bool { return l.id == f.DeadLetter })
	if i < 0 || h.m.deadLetters[i].group != f.Group {
		return fmt.Errorf("J7: %+v has a wrong dead letter", f.Job)
	}
	l := h.m.deadLetters[i]
	it := pushItem{Queue: l.q.name, Part: l.part.name, Txn: "dlq:" + l.id.String()}
	if h.m.rejects([]pushItem{it}, false) {
		return wantRefusal("retry", err, engine.CodeQueueFull)
	}
	msg := h.m.replay(l, it.Queue, it.Part, it.Txn, nil)
	if err != nil || msg == nil {
		return err
	}
	msg.only = l.group
	return h.learnID(l.part, msg)
}

// progressOp reports progress under the lease in the cursor, which may have expired (J4).
type progressOp struct{ At jobAt }

func (o progressOp) run(h *harness) error {
	q, name, ok := h.resolveJob(o.At)
	if !ok || q.groups[o.At.Group] == nil || q.parts[name.part] == nil {
		return nil
	}
	l, text := groupPartition{q.groups[o.At.Group], q.parts[name.part]}, itoa(h.m.command)
	report := job.Report{Scope: scopeOf(q.name, ""), Ref: name.ref(), Progress: []byte(text)}
	report.Lease = h.lease(leaseRef{"row", q.name, name.part, l.g.name})
	held := func(id string) int {
		return slices.IndexFunc(l.p.msgs, func(m *mMsg) bool { return m.txn == id && l.holds(m.off, h.m.clock()) })
	}
	off := held(name.id)
	if off < 0 { // the lease may hold its replay
		f, err := h.follow(l.g, name)
		if err != nil {
			return err
		}
		off = held(string(f.Current.ID))
	}
	if off >= 0 && off < l.p.start { // its id may be gone too
		return nil
	}
	isCancelled, err := h.b.Jobs.SetProgress(h.ctx, report)
	if off < 0 {
		return wantRefusal("progress", err, engine.CodeConflict)
	}
	if err != nil || isCancelled != (l.cancelledAt(off) != 0) {
		return fmt.Errorf("progress: cancelled is %t (error: %w)", isCancelled, err)
	}
	life := l.life(off)
	life.progress, life.reporter, life.reportedAt = text, l.g.cursor(l.p).lease, h.m.timestamp()
	return nil
}
