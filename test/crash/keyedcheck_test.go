//go:build linux

package crash

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"time"

	"queend/internal/inspect"
	"queend/internal/kv"
	"queend/internal/state"
	"queend/internal/stream"
	"queend/internal/timer"
	"queend/test/shortcut"
)

// keyedState is what an image holds of the calls of keyedCalls, by their names.
type keyedState struct {
	rows      map[string]state.Row // with permits
	pending   map[string]timer.Info
	fired     map[string][]string // transaction ids; a recurring timer has one for each slot
	output    map[string]int64    // messages in sinkQueue
	positions map[string]bool     // of "g", past the first message of a partition
	state     map[string]bool     // of the stream
}

func (c *checker) must(what string, err error) (ok bool) {
	if err != nil {
		c.fail("%s: %v", what, err)
	}
	return err == nil
}

// checkKeyed checks rows, permits, timers, riders and cycles.
func (c *checker) checkKeyed() {
	if !slices.ContainsFunc(c.certain.events, func(e *event) bool { return e.Name != "" }) {
		return
	}
	ctx := context.Background()
	s := &keyedState{rows: c.readRows(ctx), output: c.readAll(sinkQueue).byID}
	c.readTimers(ctx, s)
	c.readPartitions(ctx, s)
	cancels := map[string]bool{}
	for _, e := range c.certain.events {
		cancels[e.Name] = cancels[e.Name] || e.Op == "cancel"
	}
	for _, e := range c.certain.events {
		parts := s.parts(e)
		some, all := slices.Contains(parts, true), !slices.Contains(parts, false)
		switch acknowledged := e.done != never && e.Refused == ""; {
		case some && !all:
			c.fail("%s %s is there in part: %v", e.Op, e.Name, parts)
		case acknowledged && !all && !(e.Op == "timer" && cancels[e.Name]):
			c.fail("%s %s was acknowledged and is lost", e.Op, e.Name)
		}
	}
	c.checkVersions(ctx, s)
	c.checkFiring(ctx, s)
	c.checkSteps(ctx)
}

// parts reports for each effect of a call whether the image has it.
func (s *keyedState) parts(e *event) []bool {
	_, row := s.rows[e.Name]
	_, pending := s.pending[e.Name]
	_, output := s.output[e.Name]
	timer := pending || len(s.fired[e.Name]) > 0
	switch e.Op {
	case "put", "acquire":
		return []bool{row}
	case "put-and-delete":
		return []bool{!row}
	case "timer", "delayed":
		return []bool{timer}
	case "recurring":
		return []bool{pending}
	case "cancel":
		return []bool{!timer}
	case "riders":
		return []bool{output, row, timer, s.positions[e.Name]}
	case "cycle":
		return []bool{output, s.state[e.Name], s.positions[e.Name]}
	}
	return nil
}

// checkVersions checks that rows keep their versions, and that none is given out twice (K3).
func (c *checker) checkVersions(ctx context.Context, s *keyedState) {
	var next reply
	c.must("put", c.r.keyed(ctx, &call{Op: "put", Name: "after-the-cut"}, &next))
	owners := map[int64]string{}
	note := func(name string, version int64) {
		if other := owners[version]; other != "" && other != name || version >= next.N {
			c.fail("%s has version %d, as has %q, and the next version is %d", name, version, other, next.N)
		}
		owners[version] = name
	}
	for name, row := range s.rows {
		note(name, row.Version)
	}
	for _, e := range c.certain.events {
		if e.Name == "" || e.reply.N == 0 {
			continue
		}
		note(e.Name, e.reply.N)
		if row, found := s.rows[e.Name]; found && row.Version != e.reply.N {
			c.fail("%s had version %d and has %d", e.Name, e.reply.N, row.Version)
		}
	}
}

// checkFiring checks that a timer has either fired or is pending, and that the pending ones then fire
// (T6). read reports a message that is stored twice.
func (c *checker) checkFiring(ctx context.Context, before *keyedState) {
	c.must("firing", c.r.b.Timers.Fire())
	after := &keyedState{}
	c.readTimers(ctx, after)
	for name, t := range before.pending {
		due := t.DeliverAt-t.CreatedAt < distant*state.Second/2
		if t.Cron != "" {
			slot := name + "@" + time.UnixMicro(t.DeliverAt).UTC().Format(time.RFC3339)
			if slices.ContainsFunc(before.fired[name], func(txn string) bool { return txn >= slot }) {
				c.fail("the next slot is %s, but these have fired: %v", slot, before.fired[name])
			}
			continue
		}
		if _, pending := after.pending[name]; len(before.fired[name]) > 0 || pending == due || (len(after.fired[name]) == 1) != due {
			c.fail("timer %s was pending with the messages %v. Due: %v, still pending: %v, messages: %v", name, before.fired[name], due, pending, after.fired[name])
		}
	}
}

// readAll reads the only partition of a queue that has messages, and checks their payloads.
func (c *checker) readAll(queue string) *stored {
	p := partitionKey{queue, "p"}
	c.read(p)
	for _, m := range c.stored[p].at {
		if name, _, _ := strings.Cut(string(m.TxnID), "@"); string(m.Payload) != payload(name) {
			c.fail("%v: %s has payload %.60s", p, m.TxnID, m.Payload)
		}
	}
	return c.stored[p]
}

func (c *checker) readRows(ctx context.Context) map[string]state.Row {
	rows := map[string]state.Row{}
	for _, space := range []string{keySpace, kv.LockNamespace} {
		for q, more := (kv.Listing{Namespace: space, Limit: 1000}), true; more; {
			page, _, err := c.r.b.KV.List(ctx, state.DefaultTenant, q)
			more = c.must("listing rows", err) && page.Truncated
			for _, row := range page.Rows {
				if space == keySpace && row.Value != payload(row.Name) {
					c.fail("row %s has the value %.60s", row.Name, row.Value)
				}
				rows[strings.TrimSuffix(row.Name, "#0")], q.After = row, row.Name
			}
		}
	}
	return rows
}

func (c *checker) readTimers(ctx context.Context, s *keyedState) {
	s.pending, s.fired = map[string]timer.Info{}, map[string][]string{}
	for after, more := "", true; more; {
		page, err := c.r.b.Timers.Search(ctx,
			timer.Query{Tenant: state.DefaultTenant, Queue: timedQueue, After: after, Limit: timer.MaxPageTimers})
		more = c.must("listing timers", err) && page.Truncated
		for _, t := range page.Timers {
			// A firing that has met an injected fault keeps its error (T15). Nothing is injected here.
			if injected := t.Attempts > 0 && strings.HasSuffix(t.LastError, syscall.EIO.Error()); t.LastError != "" && !injected {
				c.fail("timer %s: %s", t.Key, t.LastError)
			}
			s.pending[string(t.TxnID)], after = t, t.Key
		}
	}
	for txn := range c.readAll(timedQueue).byID {
		name, _, _ := strings.Cut(txn, "@")
		s.fired[name] = append(s.fired[name], txn)
	}
}

// readPartitions reads the positions, and the stream's state on each partition of its source.
func (c *checker) readPartitions(ctx context.Context, s *keyedState) {
	s.positions, s.state = map[string]bool{}, map[string]bool{}
	hasSource := false
	c.must("reading positions", c.r.b.Query.EachPosition(ctx, state.DefaultTenant, "g", func(some []inspect.StoredPosition) error {
		for _, p := range some {
			s.positions[p.Partition] = p.Offset == 1 && (p.Queue == sourceQueue || p.Metadata == p.Partition)
			hasSource = hasSource || p.Queue == sourceQueue
		}
		return nil
	}))
	if !hasSource {
		return
	}
	query, err := c.r.streamQuery(ctx)
	c.must("registering the query", err)
	source, err := shortcut.QueueDetail(ctx, c.r.b.Query, state.DefaultTenant, sourceQueue)
	if !c.must("listing partitions", err) {
		return
	}
	for i := range source.Partitions {
		at := stream.Address{Query: query, Partition: source.Partitions[i].ID.String()}
		if rows, err := c.r.b.Streams.Read(ctx, state.DefaultTenant, stream.Read{Address: at}); c.must("reading state", err) {
			c.must("reading state", rows.Each(ctx, func(row stream.Row) error {
				s.state[row.Key] = row.Value == payload(row.Key)
				return nil
			}))
		}
	}
}
