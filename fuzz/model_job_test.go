package fuzz

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"queend/internal/job"
	"queend/internal/job/outcome"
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
		archive: *q.archive, partition: l.p.name, offset: offset(off), pushed: msg.time, registered: l.g.registered,
		cancelledAt: l.cancelledAt(off), hasExpired: msg.expiry() <= now,
		oldUntil: now - retentionOf(q.opts.ResultRetentionSeconds) + millisecond,
		removed:  off < l.p.start || q.parts[l.p.name] != l.p, isCancelledForAll: msg.isCancelledForAll,
	}
	for _, x := range q.m.deadLetters {
		if x.msg == msg && x.group == l.g.name {
			f.filedAs = stateOfLetter(x.text)
		}
	}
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
		wasOpen := l.isPending(off) || l.holds(off, now)
		if !wasOpen || !s.cursor.isDone(off) {
			continue
		}
		_, givenUp := s.terminal[off]
		isFiltered := l.unmatched(off) && !l.holds(off, now)
		isConflated := l.g.conflation && off < l.lastPassed(s.cursor)
		isPassedOver := isFiltered || isConflated
		switch life := l.life(off); {
		case givenUp:
			life.finish(now, failed)
		case l.cancelledAt(off) != 0 && !l.holds(off, now), isPassedOver && s.values[off] == "":
			life.pass(now, skipped, "")
		default:
			life.complete(now, s.values[off])
		}
	}
}

// lastPassed returns the last message that a new cursor passes.
func (l groupPartition) lastPassed(r *mCursor) int {
	off := min(r.committed, l.p.end()-1)
	wasOpen := func(off int) bool { return !l.excludes(off) && !l.g.cursor(l.p).isDone(off) }
	for off > 0 && !wasOpen(off) {
		off--
	}
	return off
}

// standIn returns the message among some, if any, that stands for all in a group that conflates (R71, J6).
func (l groupPartition) standIn(offs []int) []int {
	isCancelled := func(off int) bool { return l.cancelledAt(off) != 0 }
	if wanted := slices.DeleteFunc(slices.Clone(offs), isCancelled); len(wanted) > 0 {
		offs = wanted
	}
	return offs[max(len(offs)-1, 0):]
}

// skipBefore notes the ends of the pending messages before an offset. It is called before the cursor is replaced.
func (l groupPartition) skipBefore(end int, cause string) {
	for off := range min(end, l.p.end()) {
		if l.isPending(off) {
			l.life(off).pass(l.p.q.m.clock(), skipped, cause)
		}
	}
}

// move is skipBefore for a seek or a position, which may also go back.
func (l groupPartition) move(target int) {
	l.skipBefore(target, "")
	for off := target; off < l.p.end(); off++ {
		l.life(off).reopen()
	}
}

// skipRemoved is skipBefore for all groups, before the messages are removed.
func (p *mPart) skipRemoved(start int, cause outcome.Cause) {
	for _, g := range p.q.m.poppedGroups(p.q) {
		groupPartition{g, p}.skipBefore(start, string(cause))
	}
	for _, msg := range p.msgs[p.start:start] {
		msg.isCancelledForAll = len(p.q.m.poppedGroups(p.q)) == 0 && msg.cancels[""] != 0
	}
}

func (g *mGroup) forgetJobs() {
	for _, p := range slices.Concat(g.q.order, g.q.dropped) {
		for off := range p.end() {
			groupPartition{g, p}.life(off).forget()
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

// answers returns what a look-up may give.
func (m *model) answers(g *mGroup, n jobName) []answer {
	var holders []holder
	for _, p := range slices.Concat(g.q.dropped, g.q.order) {
		for _, msg := range p.msgs[p.first:] {
			if p.name == n.part && msg.txn == n.id {
				holders = append(holders, holder{groupPartition{g, p}.life(msg.off), max(msg.time, msg.replayedAt)})
			}
		}
	}
	if l := g.q.cancelledTimers[n]; l != nil {
		holders = append(holders, holder{l, l.end.at})
	}
	return named(holders, m.timerAnswers(g, n), false)
}

// timerAnswers returns the states of the timers of a job that may be the next.
func (m *model) timerAnswers(g *mGroup, n jobName) (all []answer) {
	timers := m.timersOfJob(g.q, n)
	for _, k := range timers {
		t := m.timers[k]
		switch isEarlier := func(k mKey) bool { return m.timers[k].due+millisecond < t.due }; {
		case slices.ContainsFunc(timers, isEarlier):
		case t.cancels[timerCancel{g.q, g.name}] != 0:
			all = append(all, answer{state: cancelled})
		default:
			all = append(all, answer{state: scheduled})
		}
	}
	return all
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
	return h.verifyListings(scopeOf(g.q.name, g.name), got, g.lives())
}

// lives returns those of all jobs of a group that are not scheduled.
func (g *mGroup) lives() []*life {
	all := slices.Collect(maps.Values(g.q.cancelledTimers))
	for _, p := range slices.Concat(g.q.dropped, g.q.order) {
		for off := p.first; off < p.end(); off++ {
			all = append(all, groupPartition{g, p}.life(off))
		}
	}
	return all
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
	l.life(off).finish(m.clock(), cancelled)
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
