package fuzz

import (
	"cmp"
	"fmt"
	"slices"

	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
	"queend/test/shortcut"
)

// verify compares all state that can be read without side effects.
func (h *harness) verify() error {
	rows, err := shortcut.Queues(h.ctx, h.b.Query, state.DefaultTenant)
	if err != nil {
		return err
	}
	var names []string
	for i := range rows {
		names = append(names, rows[i].Name)
	}
	if !slices.Equal(names, h.m.names()) {
		return fmt.Errorf("queues %q, want %q", names, h.m.names())
	}
	if err := h.followReserved(); err != nil {
		return err
	}
	for _, name := range names {
		if err := h.verifyQueue(h.m.queues[name]); err != nil {
			return fmt.Errorf("queue %q: %w", name, err)
		}
	}
	if h.Keyed {
		err = h.verifyRows()
	}
	if h.Keyed && !h.Steps { // which has only timers of its own
		err = cmp.Or(err, h.verifyTimers())
	}
	if err != nil {
		return err
	}
	return h.verifyDeadLetters()
}

func (h *harness) verifyQueue(q *mQueue) error {
	d, err := shortcut.QueueDetail(h.ctx, h.b.Query, state.DefaultTenant, q.name)
	if err != nil {
		return err
	}
	if d.Values != q.opts || d.Namespace != q.ns || d.Task != q.task {
		return fmt.Errorf("options %+v %q %q, want %+v %q %q", d.Values, d.Namespace, d.Task, q.opts, q.ns, q.task)
	}
	if len(d.Partitions) != len(q.order) {
		return fmt.Errorf("%d partitions, want %d", len(d.Partitions), len(q.order))
	}
	estimated := q.backlogIsEstimated()
	for i, p := range q.order {
		row := &d.Partitions[i]
		if p.uuid.IsZero() {
			p.uuid = row.ID
		}
		if row.Name != p.name || row.ID != p.uuid {
			return fmt.Errorf("partition %d is %q %s, want %q %s", i, row.Name, row.ID, p.name, p.uuid)
		}
		if got, want := row.Counts, h.m.counts(p); got != want && !estimated {
			return fmt.Errorf("partition %q: counts %+v, want %+v", p.name, got, want)
		}
		if err := h.verifyStream(p); err != nil {
			return err
		}
	}
	if estimated {
		return nil
	}
	for _, g := range q.groups {
		if err := cmp.Or(h.verifyDepth(g), h.verifyPositions(g), h.verifyExpired(g), h.verifyJobs(g)); err != nil {
			return fmt.Errorf("group %q: %w", g.name, err)
		}
	}
	if h.Flow {
		err = h.verifyFlows(q)
	}
	return cmp.Or(err, h.verifyLosses(q))
}

// counts measures a partition for all of its groups together (docs/rules/rules.md, S5).
func (m *model) counts(p *mPart) (c inspect.MessageCounts) {
	groups := m.poppedGroups(p.q)
	pending, leased := map[int]bool{}, map[int]bool{}
	behind := 0
	for _, g := range groups {
		if l := (groupPartition{g, p}); l.next(g.cursor(p)) < p.end() {
			behind++
		}
	}
	for _, g := range groups {
		l, r := groupPartition{g, p}, g.cursor(p)
		for off := l.next(r); off < p.end(); off++ {
			if behind == 1 && r.isDone(off) { // the marks of several groups with a lag are not compared (A19)
				continue
			}
			if !l.excludes(off) {
				pending[off] = true
			}
			if r.live(m.clock()) && off <= r.batchEnd {
				leased[off] = true
			}
		}
	}
	c.Total, c.Pending = int64(p.end()-p.start), int64(len(pending))
	if len(groups) == 0 {
		c.Pending = c.Total
	}
	c.Completed = c.Total - c.Pending
	c.Processing = min(int64(len(leased)), c.Pending)
	for _, l := range m.deadLetters {
		if l.part == p {
			c.DeadLetter++
		}
	}
	return c
}

func (h *harness) depth(g *mGroup) (map[string]inspect.DepthRow, *inspect.Depth, error) {
	d, err := shortcut.Depth(h.ctx, h.b.Query, state.DefaultTenant, g.q.name, &g.name)
	if err != nil {
		return nil, nil, err
	}
	rows := map[string]inspect.DepthRow{}
	for _, r := range d.Partitions {
		rows[r.Partition] = r
	}
	return rows, d, nil
}

func (h *harness) verifyDepth(g *mGroup) error {
	rows, d, err := h.depth(g)
	if err != nil {
		return err
	}
	if d.Conflation != g.conflation && len(rows) > 0 {
		return fmt.Errorf("conflation %v, want %v", d.Conflation, g.conflation)
	}
	for _, p := range g.q.order {
		l, r := groupPartition{g, p}, g.cursor(p)
		next, live := l.next(r), r.live(h.m.clock())
		want := inspect.DepthRow{Partition: p.name, Pending: l.count(next, p.end())}
		if live {
			want.Processing = l.count(next, r.batchEnd+1)
		}
		if want.Pending > 0 && (live || h.m.ready(l, r, next)) {
			want.Ready = max(l.count(next, next+len(h.m.visible(p, next)))-want.Processing, 0)
		}
		if p.isCold(next) { // the ages of those messages are estimates (OS27)
			want.Ready = min(max(rows[p.name].Ready, 0), want.Pending-want.Processing)
		}
		want.Delayed = want.Pending - want.Processing - want.Ready
		if rows[p.name] != want {
			return fmt.Errorf("depth %+v, want %+v", rows[p.name], want)
		}
	}
	diagnosis, err := h.b.Inspect.Diagnose(h.ctx, state.DefaultTenant, g.q.name, g.name)
	if err == nil && diagnosis.Lag != d.Pending {
		err = fmt.Errorf("the diagnosis has a lag of %d, want %d", diagnosis.Lag, d.Pending)
	}
	return err
}

// verifyDeadLetters compares all dead letters, the newest first.
func (h *harness) verifyDeadLetters() error {
	var got []deadletter.DeadLetter
	for {
		page, err := h.b.DeadLetters.DeadLetters(h.ctx, deadletter.DeadLetterQuery{
			Tenant: state.DefaultTenant, Limit: 1000, Offset: len(got),
		})
		if err != nil {
			return err
		}
		got = append(got, page.Letters...)
		if len(got) >= page.Total || len(page.Letters) == 0 {
			break
		}
	}
	if len(got) != len(h.m.deadLetters) {
		return fmt.Errorf("%d dead letters, want %d", len(got), len(h.m.deadLetters))
	}
	h.m.reorder(got)
	for i, l := range h.m.deadLetters {
		if err := l.matches(&got[len(got)-1-i]); err != nil {
			return fmt.Errorf("dead letter %d: %w", i, err)
		}
	}
	return nil
}

// reorder sorts dead letters that one command created at the same time into the broker's order,
// which the rules leave open.
func (m *model) reorder(got []deadletter.DeadLetter) {
	for i := range m.deadLetters {
		for j := i; j < len(m.deadLetters) && m.deadLetters[j].command == m.deadLetters[i].command; j++ {
			l, d := m.deadLetters[j], &got[len(got)-1-i]
			if l.matches(d) != nil {
				continue
			}
			m.deadLetters[i], m.deadLetters[j] = m.deadLetters[j], m.deadLetters[i]
			break
		}
	}
}

// verifyLog reads every retained message by offset.
func (h *harness) verifyLog() error {
	for _, name := range h.m.names() {
		for _, p := range h.m.queues[name].order {
			for off := p.start; off < p.end(); {
				out, err := h.b.Query.Fetch(h.ctx, inspect.FetchRequest{
					Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: name, Partition: p.name, Offset: offset(off), MaxBytes: 1 << 20}},
				})
				if err != nil {
					return err
				}
				if out[0].Error != "" || len(out[0].Records) == 0 || int(out[0].HighWatermark) != p.end() || int(out[0].LogStart) != p.start {
					return fmt.Errorf("fetch %s/%s from %d: error %q, %d records, [%d, %d), want [%d, %d)", name, p.name, off,
						out[0].Error, len(out[0].Records), out[0].LogStart, out[0].HighWatermark, p.start, p.end())
				}
				for i := range out[0].Records {
					d := consume.Delivered{Message: &out[0].Records[i], DeliveredFrom: &consume.DeliveredFrom{}}
					d.Time += p.msgs[off].time - p.msgs[off].createdAt // a fetch has wall times
					if err := p.msgs[off].matches(&d, 0); err != nil || int(d.Offset) != off {
						return fmt.Errorf("fetch %s/%s offset %d (%d): %w", name, p.name, off, d.Offset, err)
					}
					off++
				}
			}
		}
	}
	return nil
}
