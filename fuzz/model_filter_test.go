package fuzz

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

// filters are those that groups may have (G1 to G11), each with its meaning. The first is none.
var filters = []struct {
	text    string
	matches func(*mMsg) bool
}{
	{"", func(*mMsg) bool { return true }},
	{`data.pad prefix ''  and data.pad < 'n'`, func(m *mMsg) bool { pad := m.pad(); return pad != nil && *pad < "n" }},
	{`[["transactionId","in",["a","b","c"]]]`, func(m *mMsg) bool { return slices.Contains([]string{"a", "b", "c"}, m.txn) }},
	{`data.pad != ''`, func(m *mMsg) bool { pad := m.pad(); return pad != nil && *pad != "" }},
	{`transactionId !prefix 'd' and data exists`, func(m *mMsg) bool { return !strings.HasPrefix(m.txn, "d") }},
	{`data.pad !exists`, func(m *mMsg) bool { return m.pad() == nil }},
}

// pad returns a member of the payload, or nil if it has none.
func (msg *mMsg) pad() *string {
	var payload map[string]any
	if json.Unmarshal([]byte(msg.payload), &payload) == nil {
		if pad, ok := payload["pad"].(string); ok {
			return &pad
		}
	}
	return nil
}

// unmatched reports whether the filter of the group leaves a retained message out.
func (l groupPartition) unmatched(off int) bool {
	return l.p.start <= off && off < l.p.end() && l.p.msgs[off].only != l.g.name && !filters[l.g.filter].matches(l.p.msgs[off])
}

// markUnmatched marks what a claim has examined without delivering it: all up to the next match after its batch (G6).
func (l groupPartition) markUnmatched(r *mCursor, from, last int) {
	for off := from; l.g.filter != 0 && off < l.p.end() && !l.excludes(off); off++ {
		switch {
		case r.isDone(off):
		case l.unmatched(off):
			r.mark(off)
		case off > last:
			return
		}
	}
}

// passedOver reports whether the group of a dead letter would not receive its replay (G5).
func (l *mDeadLetter) passedOver(queue, txn, payload string) bool {
	g := l.q.groups[l.group]
	if g == nil || queue != l.q.name {
		return false
	}
	f := filters[g.filter]
	return txn == "" && strings.Contains(f.text, "transactionId") || !f.matches(&mMsg{txn: txn, payload: orText(payload, l.msg.payload)})
}

// filterRefusal returns the code with which a pop is refused because of a filter, or "" (G2, G3, G11).
func (m *model) filterRefusal(c *popCall) engine.ErrorCode {
	g := m.group(c.Queue, c.Group)
	if g == nil {
		g = &mGroup{}
	}
	switch {
	case c.Where == 0 && g.filter == 0:
		return ""
	case m.queues[c.Queue] == nil:
		return engine.CodeNoQueueToFilter
	case c.Conflation || g.conflation && !g.popped:
		return engine.CodeBadRequest
	case c.Where != 0 && c.Where != g.filter && (g.popped || g.filter != 0):
		return engine.CodeWhereMismatch
	}
	return ""
}

// addFilter lets a pop send a filter, which is usually that of its group. A waiting pop sends none, because it would
// register the group again with a filter that may have been replaced.
func (g *gen) addFilter(c *popCall) {
	known := g.h.m.group(c.Queue, c.Group)
	switch _, conflates := usual(c.Group); {
	case c.Discovery || conflates || c.Group == state.QueueMode:
	case known == nil || g.oneIn(10):
		c.Where, c.Wait = g.between(1, len(filters)-1), false
	case !c.Wait && g.oneIn(2):
		c.Where = known.filter
	}
}

// setFilterOp replaces the filter of a group (G4).
type setFilterOp struct {
	Queue, Group string
	Where        int
}

func (o setFilterOp) run(h *harness) error {
	target := admin.FilterTarget{Tenant: state.DefaultTenant, Queue: o.Queue, Group: o.Group}
	err := h.b.Admin.SetFilter(h.ctx, target, filters[o.Where].text)
	g := h.m.group(o.Queue, o.Group)
	if g == nil || g.filter == 0 {
		return wantRefusal("set filter", err, engine.CodeNotFound)
	}
	if err != nil {
		return fmt.Errorf("set filter: %w", err)
	}
	g.filter = o.Where
	return nil
}
