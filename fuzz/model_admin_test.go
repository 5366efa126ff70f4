package fuzz

import (
	"cmp"
	"maps"
	"slices"

	"queend/internal/job/outcome"
	"queend/internal/state"
)

// subscription is the starting position that a pop requests for its group.
type subscription struct {
	Mode string // subscriptionMode as sent
	From string // subscriptionFrom as sent
	At   int64  // From as a timestamp, if it is one
}

// seed returns the time from which a new group receives messages.
func (s subscription) seed(group string, now int64) int64 {
	switch {
	case group == state.QueueMode:
		return always
	case s.From == "now":
		return now + 1
	case s.From != "" && s.At != 0:
		return s.At
	case s.Mode == "" || s.Mode == "new" || s.Mode == " NEW-only ":
		return now + 1
	}
	return always
}

// register creates the queue and the group of a pop (R40, R43).
func (m *model) register(queue, group string, s subscription, conflation bool) *mGroup {
	q := m.queue(queue)
	g := q.groups[group]
	switch {
	case g == nil:
		seed := s.seed(group, m.timestamp())
		g = &mGroup{name: group, q: q, conflation: conflation, seed: seed, start: seed, seedMax: m.parts, popped: true}
		q.groups[group], g.registered = g, m.clock()
	case !g.popped:
		g.popped = true
	}
	return g
}

// registerLabel registers a group on every queue of a discovery pop (R46).
func (m *model) registerLabel(k mLabelKey, s subscription, conflation bool) *mLabel {
	l := m.labels[k]
	if l == nil {
		l = &mLabel{mLabelKey: k, conflation: conflation, seed: s.seed(k.group, m.timestamp()), stale: true}
		m.labels[k] = l
	}
	unused := slices.ContainsFunc(m.covered(k), func(g *mGroup) bool { return !g.popped })
	if l.stale || unused {
		l.stale = false
		for _, name := range m.names() {
			if q := m.queues[name]; k.covers(q) {
				m.labelGroup(l, q)
			}
		}
	}
	return l
}

func (k mLabelKey) covers(q *mQueue) bool {
	return (k.ns == "" || k.ns == q.ns) && (k.task == "" || k.task == q.task)
}

func (m *model) labelGroup(l *mLabel, q *mQueue) {
	if g := q.groups[l.group]; g != nil {
		g.popped = true
		return
	}
	q.groups[l.group] = &mGroup{
		name: l.group, q: q, conflation: l.conflation, seed: l.seed, start: l.seed, seedMax: m.parts, popped: true,
		registered: m.clock(),
	}
}

// labelGroups registers the groups of labels on a queue that is new or got
// another label.
func (m *model) labelGroups(q *mQueue) {
	for _, l := range slices.SortedFunc(maps.Values(m.labels), func(a, b *mLabel) int { return cmp.Compare(a.seed, b.seed) }) {
		if l.covers(q) && q.groups[l.group] == nil {
			m.labelGroup(l, q)
		}
	}
}

// covered lists the groups that a label covers.
func (m *model) covered(k mLabelKey) (all []*mGroup) {
	for _, name := range m.names() {
		q := m.queues[name]
		if g := q.groups[k.group]; g != nil && k.covers(q) {
			all = append(all, g)
		}
	}
	return all
}

// configure sets options that are already validated.
func (m *model) configure(queue string, merge bool, set []state.Setting) *mQueue {
	m.timestamp()
	q := m.queues[queue]
	isNew := q == nil
	if isNew {
		q = m.newQueue(queue)
		q.opts.EncryptionEnabled = m.encrypts(queue)
		m.queues[queue] = q
	}
	ns, task := q.ns, q.task
	spaced := q.opts.RedeliveryDelayMS > 0
	if !merge || isNew {
		staysEncrypted := merge && q.opts.EncryptionEnabled // T27
		q.opts, q.ns, q.task = state.DefaultOptions(), "", ""
		q.opts.EncryptionEnabled = staysEncrypted
	}
	for _, s := range set {
		switch s.Name {
		case "namespace":
			q.ns = s.Text
		case "task":
			q.task = s.Text
		default:
			setOption(&q.opts, s)
		}
	}
	if spaced && q.opts.RedeliveryDelayMS == 0 {
		m.endDelays(q)
	}
	if isNew || q.ns != ns || q.task != task {
		m.labelGroups(q)
	}
	return q
}

// endDelays offers every group-partition of a queue again (A2).
func (m *model) endDelays(q *mQueue) {
	for _, p := range q.order {
		for g, r := range p.cursors {
			if r.notBefore != 0 {
				r = r.clone()
				r.notBefore = 0
				g.set(p, r, m.clock())
			}
		}
	}
}

// deleteQueue removes a queue and its contents.
func (m *model) deleteQueue(name string) bool {
	q := m.queues[name]
	if q == nil {
		return false
	}
	for _, l := range m.labels {
		if q.groups[l.group] != nil && l.covers(q) {
			l.stale = true
		}
	}
	m.noteDeletion(q)
	delete(m.queues, name)
	m.deadLetters = slices.DeleteFunc(m.deadLetters, func(l *mDeadLetter) bool { return l.q == q })
	return true
}

// deleteGroup drops cursors, and registrations with metadata (R45); queue ""
// means everywhere. It returns the number of cursors.
func (m *model) deleteGroup(group string, queue *string, metadata bool) int {
	n := 0
	m.timestamp()
	for _, name := range m.names() {
		q := m.queues[name]
		if queue != nil && *queue != name {
			continue
		}
		m.deleteFlows(q, group, metadata)
		g := q.groups[group]
		if g == nil {
			continue
		}
		for _, l := range m.labels {
			if l.group == group && l.covers(q) {
				l.stale = true
			}
		}
		g.forgetJobs()
		delete(q.groups, group)
		delete(q.lost, group)
		kept := *g
		kept.popped, kept.expired, kept.registered = false, 0, m.clock()
		for _, p := range q.order {
			if g.hasCursor(p) {
				n++
			}
			delete(p.cursors, g)
		}
		if !metadata {
			q.groups[group] = &kept
		}
	}
	for k := range m.labels {
		if k.group == group && metadata && queue == nil {
			delete(m.labels, k)
		}
	}
	return n
}

// setSubscription changes where a group starts on partitions on which it has no cursor yet.
func (m *model) setSubscription(group string, at int64) int {
	n := 0
	m.timestamp()
	for _, q := range m.queues {
		if g := q.groups[group]; g != nil {
			n++
			g.start = at
			if !g.popped {
				g.seed = at
			}
		}
	}
	for _, l := range m.labels {
		if l.group == group {
			n++
			l.seed = at
		}
	}
	return n
}

// seek moves a group (R44); part nil means every partition.
func (m *model) seek(queue, group string, part *string, toEnd bool, at int64) int {
	q := m.queues[queue]
	if q == nil {
		return 0
	}
	now := m.timestamp()
	var parts []*mPart
	for _, p := range q.order {
		if part == nil || p.name == *part {
			parts = append(parts, p)
		}
	}
	if len(parts) == 0 {
		return 0
	}
	g := q.groups[group]
	if g == nil {
		seed := at
		if toEnd {
			seed = now + 1
		}
		if group == state.QueueMode {
			seed = always
		}
		g = &mGroup{name: group, q: q, seed: seed, start: seed, seedMax: m.parts, registered: now}
		q.groups[group] = g
	}
	g.popped = true
	for _, p := range parts {
		r := &mCursor{committed: p.end() - 1}
		if !toEnd {
			r.committed = p.firstAt(at) - 1
		}
		if old := p.cursors[g]; old != nil {
			r.lastDelivery = old.lastDelivery
		}
		if old := p.cursors[g]; old == nil || *old != *r { // else nothing happened (R94)
			groupPartition{g, p}.move(r.committed + 1)
			g.set(p, r, now)
		}
		delete(g.unsure, p)
	}
	return len(parts)
}

// retain removes expired messages (R90-R92) and dead letters (A16).
func (m *model) retain() {
	for _, q := range m.queues {
		q.archive.trim(m.clock(), q.opts.ResultRetentionSeconds, m.ackWindow(q))
		for _, p := range q.order {
			if start := m.newStart(q, p); start > p.start {
				m.remove(p, start, outcome.ByRetention)
				m.discard(p, start, false)
			}
		}
	}
	m.deadLetters = slices.DeleteFunc(m.deadLetters, func(l *mDeadLetter) bool {
		limit := l.q.opts.DeadLetterRetentionSeconds * second
		expired := limit > 0 && l.failedAt < m.clock()-limit
		if expired {
			l.countAsLost()
		}
		return expired
	})
}

func (m *model) newStart(q *mQueue, p *mPart) int {
	o := &q.opts
	older := func(off int, seconds int64) bool {
		if i, _ := slices.BinarySearch(p.coldLasts, off); i < len(p.coldLasts) {
			off = p.coldLasts[i] // a cold run expires as a whole (OS27)
		}
		return seconds > 0 && p.msgs[off].time < m.clock()-seconds*second
	}
	start, slowest := p.start, m.backlogStart(p)
	for start < p.end() {
		gone := older(start, o.MaxWaitTimeSeconds)
		if o.RetentionEnabled {
			gone = gone || older(start, o.RetentionSeconds) || older(start, o.CompletedRetentionSeconds) && start < slowest
		}
		if !gone {
			break
		}
		start++
	}
	return start
}

func (m *model) poppedGroups(q *mQueue) (all []*mGroup) {
	for _, g := range q.groups {
		if g.popped {
			all = append(all, g)
		}
	}
	return all
}

// mayGo reports whether cleanup may remove the partition (R94).
func (m *model) mayGo(p *mPart) bool {
	if m.rules.CleanupDays == 0 || p.start < p.end() || m.hasDeadLetters(p) {
		return false
	}
	if m.stream != nil && len(m.stream.state[p.uuid]) > 0 {
		return false
	}
	for _, g := range p.q.groups {
		r := p.cursors[g]
		if r == nil {
			continue
		}
		if r.live(m.clock()) || r.committed >= p.end() || p.metadata[g] != "" {
			return false
		}
	}
	idleUntil := max(p.created, p.lastTime(), p.lastUse) + m.idleTime(p.q)
	return max(idleUntil, p.lastTime()+m.ackWindow(p.q)) < m.clock()+second
}

func (m *model) idleTime(q *mQueue) int64 {
	if q.opts.PartitionIdleSeconds > 0 {
		return q.opts.PartitionIdleSeconds * second
	}
	return m.rules.CleanupDays * state.Day
}

func (m *model) hasDeadLetters(p *mPart) bool {
	return slices.ContainsFunc(m.deadLetters, func(l *mDeadLetter) bool { return l.part == p })
}

// dropPart removes a partition.
func (m *model) dropPart(p *mPart) {
	delete(p.q.parts, p.name)
	p.q.dropped = append(p.q.dropped, p)
	p.q.order = slices.DeleteFunc(p.q.order, func(x *mPart) bool { return x == p })
}
