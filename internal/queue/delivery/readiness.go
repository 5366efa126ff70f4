package delivery

import "queend/internal/state"

// Readiness says whether a partition has messages for a group.
type Readiness uint8

const (
	_        Readiness = iota
	Idle               // no messages
	Waiting            // messages that become deliverable at a known time
	Ready              // deliverable messages, or only a disk read can tell
	Isolated           // a message that waits for others which may have crashed a worker too (A3)
	Crowded            // new jobs that wait because the group has too many open ones (P8)
)

// UpdateReadiness examines a partition for a group. If it is ready, it joins the ready queue and a
// waiting pop is woken. If it will be ready later, a timer is set.
func (d *Dispatcher) UpdateReadiness(p *state.Partition, g *state.Group) {
	d.updateReadinessAt(p, g, d.engine.Now())
}

func (d *Dispatcher) updateReadinessAt(p *state.Partition, g *state.Group, now int64) {
	if !p.Listed || !g.Popped { // the activation of a group examines all partitions
		return
	}
	status := d.Examine(p, g, now)
	s := Of(g).scheduled
	if s != nil {
		s.Update(p, standingOf(p, g, status, now), now)
		if status == Ready && retryGoesFirst(p, g) {
			s.putRetryForward(p)
		}
		WatchPinned(p, g)
		d.offer(s, now)
	}
	switch {
	case status == Ready && s == nil:
		Of(g).Ready.add(p.ID)
		d.wakeFor(anyPop, g, p)
	case status == Idle:
		Of(g).Alarms.mute(p.ID)
	}
	if status == Ready {
		d.noteReady(g)
	}
}

// examineView is UpdateReadiness for a view, which it unpacks only if something may keep a pointer to it.
func (d *Dispatcher) examineView(p *state.Partition, g *state.Group, now int64) {
	if Of(g).scheduled != nil || Of(g).isolation != nil {
		p = d.state.Partitions.Keep(p)
	}
	d.updateReadinessAt(p, g, now)
}

func standingOf(p *state.Partition, g *state.Group, status Readiness, now int64) KeyStanding {
	cur := p.Cursors.Find(g.ID)
	if cur.Parallel(p) {
		return jobStanding(p, g, status)
	}
	is := KeyStanding{Ready: status == Ready, Priority: PriorityOf(g, p)}
	if cur.Leased(now) {
		is.Leased = 1
	}
	return is
}

// Examine returns the readiness of a partition. If it has to wait, it will be examined again when that is over.
func (d *Dispatcher) Examine(p *state.Partition, g *state.Group, now int64) Readiness {
	cur := p.Cursors.Find(g.ID)
	if cur.Parallel(p) {
		return d.examineJobs(p, g, now)
	}
	own := Of(g)
	if own.isolation != nil {
		d.expireTrial(p, g, now)
	}
	status, due := d.orderedReadiness(p, g, cur, now)
	if own.isolation != nil {
		d.lineUp(p, g, status, now)
	}
	if due != 0 {
		d.Arm(p, g, due)
	}
	return status
}

// PriorityOf returns the priority of a partition for a group (FL36).
func PriorityOf(g *state.Group, p *state.Partition) uint8 {
	if !p.Queue.Options.Priorities {
		return 0
	}
	pos, _ := PositionOf(nil, g, p)
	if pos.Cursor.Parallel(p) {
		return pos.jobPriority(g, p)
	}
	if pos.yields(g) {
		return 0
	}
	return p.PriorityFrom(pos.Next)
}

// UpdateAllGroups is UpdateReadiness for every group of the partition's queue.
func (d *Dispatcher) UpdateAllGroups(p *state.Partition) {
	for g := range p.Queue.AllGroups {
		d.UpdateReadiness(p, g)
	}
}

// ReadinessOf returns the readiness of a partition, and when to examine it again if it waits for anything but its
// lease. It uses memory only. If it would need the disk it returns Ready, and the pop finds out.
func (d *Dispatcher) ReadinessOf(p *state.Partition, g *state.Group, now int64) (Readiness, int64) {
	cur := p.Cursors.Find(g.ID)
	if cur.Parallel(p) {
		return d.jobReadiness(p, g, now)
	}
	return d.orderedReadiness(p, g, cur, now)
}

func (d *Dispatcher) orderedReadiness(
	p *state.Partition, g *state.Group, cur *state.Cursor, now int64,
) (Readiness, int64) {
	switch {
	case cur.Unconverted(p): // a pop converts it
		return Ready, 0
	case cur.Leased(now):
		return Waiting, 0
	}
	pos, exact := PositionOf(nil, g, p)
	if !exact {
		return Ready, 0
	}
	if pos.Next >= p.End {
		if pos.Committed < p.End-1 {
			return Ready, 0 // a pop must move the cursor past expired or reserved messages (R9, A13)
		}
		return Idle, 0
	}
	if due := d.nextVisibleAt(p, g, pos); due > now {
		return Waiting, due
	}
	if until := pos.IsolatedUntil(g, p); until > now {
		return Isolated, until
	}
	return Ready, 0
}

// nextVisibleAt is VisibleAt with the timestamp that is in memory.
func (d *Dispatcher) nextVisibleAt(p *state.Partition, g *state.Group, pos Position) int64 {
	first, known := p.LastPush, true
	if o := &p.Queue.Options; o.DelayedProcessing > 0 || o.WindowBuffer > 0 { // only they are worth the cache misses
		first, known = KnownTimestamp(g, p, pos.Next)
	}
	return d.VisibleAt(p, pos, first, known)
}

// VisibleAt returns when the first pending message may be delivered, given its timestamp (R50,
// R51, A2). If the timestamp is not known, the result is never too late.
func (d *Dispatcher) VisibleAt(p *state.Partition, pos Position, first int64, known bool) int64 {
	o := &p.Queue.Options
	due := pos.Cursor.Within(p.Start).InflightOrZero().NotBefore
	if !known {
		// The message is no newer than the last push.
		if p.LastPush+max(o.DelayedProcessing, o.WindowBuffer)*state.Second > d.engine.Now() {
			first = 0
		} else {
			first = p.LastPush
		}
	}
	if o.DelayedProcessing > 0 {
		due = max(due, first+o.DelayedProcessing*state.Second)
	}
	if o.WindowBuffer > 0 && !pos.Redelivers() {
		due = max(due, d.windowEnd(p, pos, first))
	}
	return due
}

// windowEnd returns when windowBuffer releases a partition (R51): one window after its first
// pending message or the last delivery, or at once if a full batch is pending. With
// Config.QuietWindow it is one window after the newest message.
func (d *Dispatcher) windowEnd(p *state.Partition, pos Position, first int64) int64 {
	window := p.Queue.Options.WindowBuffer * state.Second
	if d.engine.Config.QuietWindow {
		return p.LastPush + window
	}
	if int64(p.End-pos.Next) >= d.engine.Config.WindowBatch {
		return 0
	}
	if pos.Cursor != nil {
		first = max(first, pos.Cursor.LastDelivery)
	}
	return first + window
}
