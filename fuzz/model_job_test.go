package fuzz

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"queend/internal/job"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// The ordered model's part of the rules of single jobs (J1 to J9, A21). See life_test.go for the rest.

// life returns the history of a message for the group.
func (l groupPartition) life(off int) *life {
	msg, p, name := l.p.msgs[off], l.p, l.g.name
	if msg.lives[name] == nil {
		msg.lives[name] = &life{facts: func() facts { return groupPartition{p.q.groups[name], p}.facts(msg) }}
	}
	return msg.lives[name]
}

func (l groupPartition) facts(msg *mMsg) facts {
	q, off, r := l.p.q, msg.off, l.g.cursor(l.p)
	now := q.m.clock()
	f := facts{
		archive: q.archive, group: l.g.name, partition: l.p.name, offset: offset(off),
		pushed: msg.time, expires: msg.expiry(), oldUntil: now - retentionOf(q.opts.ResultRetentionSeconds),
		cancelledAt: l.cancelledAt(off), conflates: l.g.conflation, hasExpired: msg.expiry() <= now,
		removed: off < l.p.start || q.parts[l.p.name] != l.p, isEarly: msg.time < l.g.seedOn(l.p),
	}
	f.isFiled = slices.ContainsFunc(q.m.deadLetters, func(x *mDeadLetter) bool {
		return x.msg == msg && x.group == l.g.name
	})
	switch {
	case l.holds(off, now):
		f.lease, f.stages = r.lease, []job.State{running}
	case !l.isPending(off):
	case r.redelivers(off) && off >= r.spanStart && !l.g.conflation:
		f.stages = []job.State{retrying}
	case msg.lives[l.g.name].delivered, l.g.conflation && r.retry+r.notBefore > 0:
		// A cursor remembers only its last batch.
		f.stages = []job.State{waiting, retrying}
	default:
		f.stages = []job.State{waiting}
	}
	return f
}

func (l groupPartition) isPending(off int) bool {
	return off >= l.p.start && !l.g.cursor(l.p).isDone(off) && !l.excludes(off)
}

// holds reports whether a message is under a live lease.
func (l groupPartition) holds(off int, now int64) bool {
	r := l.g.cursor(l.p)
	return r.live(now) && r.spanStart <= off && off <= r.batchEnd && !r.isDone(off) && !l.excludes(off)
}

// cancelledAt returns the time of the cancel that holds for a message, or 0.
func (l groupPartition) cancelledAt(off int) int64 {
	if off >= l.p.end() {
		return 0
	}
	return cmp.Or(l.p.msgs[off].cancels[""], l.p.msgs[off].cancels[l.g.name])
}

// complete notes the ends of the messages that an ack has passed. It is called before the cursor is replaced.
func (l groupPartition) complete(s *settled, now int64) {
	for off := range l.p.end() {
		isCancelled := l.cancelledAt(off) != 0 && !l.g.cursor(l.p).isDone(off) && !l.excludes(off) // or removed
		wasOpen := l.isPending(off) || l.holds(off, now) || isCancelled
		if !wasOpen || !s.cursor.isDone(off) {
			continue
		}
		_, givenUp := s.terminal[off]
		switch life := l.life(off); {
		case givenUp:
			life.pass(now, byID, failed)
		case l.cancelledAt(off) != 0 && l.unmatched(off) && !l.holds(off, now): // J1 lets a filter overrule a cancel
			life.pass(now, byID, cancelled, skipped)
		case l.cancelledAt(off) != 0 && !l.holds(off, now):
			life.pass(now, byID, cancelled)
		case l.g.conflation && s.values[off] == "":
			life.pass(now, noRecord, done, skipped)
		case l.unmatched(off) && s.values[off] == "":
			life.pass(now, noRecord, skipped)
		default:
			life.complete(now, s.values[off])
		}
	}
}

// standIn returns the message among some, if any, that stands for all in a group that conflates (R71, J6).
func (l groupPartition) standIn(offs []int) []int {
	isCancelled := func(off int) bool { return l.cancelledAt(off) != 0 }
	if wanted := slices.DeleteFunc(slices.Clone(offs), isCancelled); len(wanted) > 0 {
		offs = wanted
	}
	return offs[max(len(offs)-1, 0):]
}

// conflateBefore notes the ends of the messages for which a later one has stood.
func (l groupPartition) conflateBefore(end int) {
	for off := range end {
		if l.g.conflation && l.isPending(off) {
			l.life(off).pass(0, noRecord, done)
		}
	}
}

// move notes what a seek does. It is called before the cursor is replaced.
func (l groupPartition) move(target int, now int64) {
	l.p.q.archive.add(l.g.name, now)
	for off := range l.p.end() {
		switch life := l.life(off); {
		case off >= target:
			life.reopen()
		case !l.isPending(off):
		case l.cancelledAt(off) != 0:
			life.pass(now, byID, cancelled)
		default:
			life.pass(now, byOffset, skipped)
		}
	}
}

// reposition is move for a position, which says nothing about the messages that it passes (J2).
func (l groupPartition) reposition(target int, now int64) {
	l.p.q.archive.add(l.g.name, now)
	l.p.q.archive.doubt(l.g.name, now+state.Hour+millisecond)
	if target > l.p.end() { // it passes messages that have yet to be pushed
		l.p.q.archive.doubt(l.g.name, state.Never)
	}
	for off := range l.p.end() {
		life, command := l.life(off), l.p.q.m.command
		reopens := off >= target && !l.isPending(off)
		if reopens || l.holds(off, now) {
			life.freedBy = command
		}
		switch {
		case off >= target:
			life.reopen()
		case !l.isPending(off):
		case l.cancelledAt(off) != 0 && life.freedBy != command && l.g.positionedBy != command:
			life.pass(now, byID, cancelled)
		default:
			life.pass(now, noRecord, done)
		}
	}
}

func (g *mGroup) forgetJobs() {
	for _, p := range slices.Concat(g.q.order, g.q.dropped) {
		for off := range p.end() {
			groupPartition{g, p}.life(off).reopen()
		}
	}
}

// jobName is what a look-up sends.
type jobName struct{ part, id string }

func (n jobName) ref() job.Ref { return job.Ref{Partition: n.part, ID: []byte(n.id)} }

func (t *mTimer) jobName() jobName {
	return jobName{orText(t.item.Part, state.DefaultPartition), t.item.Txn}
}

// jobNames lists the ids of a queue. It leaves out those that several partitions of a pool have.
func (m *model) jobNames(q *mQueue) []jobName {
	all, homes := map[jobName]bool{}, map[jobName]string{}
	for _, p := range slices.Concat(q.order, q.dropped) {
		for _, msg := range p.msgs[p.first:] {
			all[jobName{p.name, msg.txn}] = true
			inPool := jobName{state.JobHome(p.name), msg.txn}
			if other, seen := homes[inPool]; seen && other != p.name {
				homes[inPool] = "several"
			} else {
				homes[inPool] = p.name
			}
		}
	}
	maps.DeleteFunc(all, func(n jobName, _ bool) bool {
		return homes[jobName{state.JobHome(n.part), n.id}] != n.part
	})
	for k, t := range m.timers {
		if k.space == q.name && !t.recurs {
			all[t.jobName()] = true
		}
	}
	for n := range q.cancelledTimers {
		all[n] = true
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b jobName) int {
		return cmp.Or(cmp.Compare(a.part, b.part), cmp.Compare(a.id, b.id))
	})
}

func (m *model) timersOfJob(q *mQueue, n jobName) []mKey {
	return slices.DeleteFunc(sortedKeys(m.timers), func(k mKey) bool {
		return k.space != q.name || m.timers[k].recurs || m.timers[k].jobName() != n
	})
}

// answers returns what a look-up may give: the last message if that is unfinished, or else the next timer, or else
// the last message.
func (m *model) answers(g *mGroup, n jobName) []answer {
	all := m.messageAnswers(g, n)
	timers := m.timersOfJob(g.q, n)
	if len(timers) == 0 {
		return all
	}
	if !slices.ContainsFunc(all, answer.isOver) {
		return all
	}
	all = slices.DeleteFunc(all, answer.isOver)
	next := slices.MinFunc(timers, func(a, b mKey) int { return cmp.Compare(m.timers[a].due, m.timers[b].due) })
	for _, k := range timers {
		switch t := m.timers[k]; {
		case t.due > m.timers[next].due+millisecond:
		case t.cancels[timerCancel{g.q, g.name}] != 0:
			all = append(all, answer{state: cancelled})
		default:
			all = append(all, answer{state: scheduled})
		}
	}
	return all
}

func (m *model) messageAnswers(g *mGroup, n jobName) (all []answer) {
	var lives []*life
	for _, p := range slices.Concat(g.q.dropped, g.q.order) {
		for off, msg := range p.msgs {
			if p.name == n.part && msg.txn == n.id && off >= p.first {
				lives = append(lives, groupPartition{g, p}.life(off))
			}
		}
	}
	cancelledAt := g.q.cancelledTimers[n]
	if len(lives) == 0 && cancelledAt <= g.q.archive.horizon {
		all = append(all, answer{state: unknown})
	}
	var last facts
	for _, l := range slices.Backward(lives) { // once the last is gone, the record of an earlier one may be left
		all, last = append(all, l.answers()...), l.facts()
		if !last.removed {
			break
		}
	}
	isUnfinished := len(all) > 0 && !slices.ContainsFunc(all, answer.isOver)
	if cancelledAt <= last.pushed || isUnfinished {
		return all
	}
	if cancelledAt > g.q.archive.horizon && !last.removed {
		all = slices.DeleteFunc(all, answer.isOver)
	}
	return append(all, answer{state: cancelled})
}

// verifyJobs looks every job up for every group.
func (h *harness) verifyJobs(g *mGroup) error {
	if !h.Jobs {
		return nil
	}
	names := h.m.jobNames(g.q)
	var refs []job.Ref
	for _, n := range names {
		refs = append(refs, n.ref())
	}
	got, err := h.lookUp(scopeOf(g.q.name, g.name), refs...)
	if err != nil {
		return err
	}
	for i, n := range names {
		if _, err := choose(h.m.answers(g, n), &got[i]); err != nil {
			return fmt.Errorf("job %v: %w", n, err)
		}
	}
	if h.m.command%5 != 0 && !h.replays {
		return nil
	}
	return h.verifyListings(scopeOf(g.q.name, g.name), got)
}

// timerCancel names a group for which the job of a timer is cancelled. That ends with the queue.
type timerCancel struct {
	q     *mQueue
	group string
}

func (t *mTimer) carryCancels(q *mQueue, to *mMsg) {
	for c, at := range t.cancels {
		if c.q == q {
			to.cancels[c.group] = at
		}
	}
}

// takeOut passes a cancelled message that no lease holds, so that it holds none back.
func (m *model) takeOut(l groupPartition, off int) {
	if !l.g.popped {
		return
	}
	r := l.g.cursor(l.p).clone()
	if off == l.next(r) && !r.live(m.clock()) {
		r = r.retained(l.p).passed(off)
	} else {
		r.mark(off)
	}
	l.life(off).pass(m.clock(), byID, cancelled)
	l.g.set(l.p, r, m.timestamp())
}

// followSweep checks that a cancel holds for as long as J6 says, and that no annotation stays longer than it must.
func (h *harness) followSweep() error {
	if !h.Jobs {
		return nil
	}
	annotations, now := h.annotations(), h.m.clock()
	for _, q := range h.m.queues {
		for _, p := range q.order {
			if !h.hasPartition(p) { // the same round has removed it
				continue
			}
			for _, msg := range p.msgs[p.first:] {
				if err := p.followSweep(msg, annotations, now); err != nil {
					return fmt.Errorf("%s/%s:%d: %w", q.name, p.name, msg.off, err)
				}
			}
		}
	}
	return nil
}

func (h *harness) hasPartition(p *mPart) (has bool) {
	e := h.b.Engine
	e.Locked(func() {
		has = e.State.Partition(e.State.Queue(state.DefaultTenant, p.q.name), p.name) != nil
	})
	return has
}

func (p *mPart) followSweep(msg *mMsg, annotations map[noteAt]bool, now int64) error {
	q, at := p.q, place{p.name, offset(msg.off)}
	// The broker does not read where a group without a cursor starts.
	unfinished := func(name string) (surely, maybe bool) {
		l := groupPartition{q.groups[name], p}
		if l.g == nil {
			return false, false
		}
		surely = l.isPending(msg.off) || l.holds(msg.off, now)
		return surely, surely || p.cursors[l.g] == nil
	}
	for group, since := range msg.cancels {
		names := those(slices.Collect(maps.Keys(q.groups)), func(n string) bool { return cmp.Or(group, n) == n })
		isAwaited := len(names) == 0 || now < since+retentionOf(q.opts.ResultRetentionSeconds)
		mustStay := isAwaited && msg.off >= p.start
		mayStay := mustStay
		for _, name := range names {
			surely, maybe := unfinished(name)
			mustStay, mayStay = mustStay || surely, mayStay || maybe
		}
		stays := annotations[noteAt{state.Cancellation, q.name, group, at}]
		if stays != mustStay && stays != mayStay {
			return fmt.Errorf("J6: the cancel for %q stays: %t", group, stays)
		}
		if !stays {
			delete(msg.cancels, group)
		}
	}
	for name := range msg.lives {
		if _, maybe := unfinished(name); !maybe && annotations[noteAt{state.Progress, q.name, name, at}] {
			return fmt.Errorf("the progress for %q stays in memory", name)
		}
	}
	return nil
}

func (l groupPartition) runLimit() int64 {
	return runLimit(l.g.cursor(l.p).lastDelivery, l.p.q.opts.MaxRunSeconds)
}

// overdue returns the leases that have reached their limits (A21).
func (m *model) overdue() (all []groupPartition) {
	for _, q := range m.queues {
		for _, p := range q.order {
			for _, g := range q.groups {
				if l := (groupPartition{g, p}); p.cursors[g].live(m.clock()) && l.runLimit() <= m.clock() {
					all = append(all, l)
				}
			}
		}
	}
	return all
}

// timeOut fails the first pending message of each.
func (m *model) timeOut() {
	for _, l := range m.overdue() {
		r, now := l.g.cursor(l.p), m.timestamp()
		off := max(r.committed+1, r.spanStart)
		if r.conflated {
			off = r.batchEnd
		}
		c := &ackCall{groupPartition: l, own: []bool{true}, offsets: []int{r.doneThrough(off-1) + 1}}
		c.items = []consume.AckItem{{Signal: consume.Failed, Error: "timed out", DelayMS: -1}}
		m.apply(c, m.settle(c, now), now)
	}
}
