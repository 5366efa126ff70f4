package fuzz

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// op is one command. It refers to leases, messages and dead letters by position, so it stays
// meaningful when shrinking removes earlier commands. run returns an error if the broker and
// the model disagree.
type op interface{ run(h *harness) error }

// literal prints a value as Go source, omitting zero fields.
func literal(v reflect.Value) string {
	switch v.Kind() {
	case reflect.Interface, reflect.Pointer:
		if v.IsNil() {
			return "nil"
		}
		if v.Kind() == reflect.Pointer {
			return "ptr(" + literal(v.Elem()) + ")"
		}
		return literal(v.Elem())
	case reflect.Struct:
		var fields []string
		for i := range v.NumField() {
			if f := v.Field(i); !f.IsZero() {
				fields = append(fields, v.Type().Field(i).Name+": "+literal(f))
			}
		}
		return typeName(v.Type()) + "{" + strings.Join(fields, ", ") + "}"
	case reflect.Slice:
		var items []string
		for i := range v.Len() {
			items = append(items, literal(v.Index(i)))
		}
		return "[]" + typeName(v.Type().Elem()) + "{" + strings.Join(items, ", ") + "}"
	case reflect.String:
		return fmt.Sprintf("%q", v.String())
	}
	return fmt.Sprint(v.Interface())
}

func typeName(t reflect.Type) string {
	return strings.Replace(strings.TrimPrefix(t.String(), "fuzz."), "state.", "broker.", 1)
}

func ptr[T any](v T) *T { return &v }

func offset(off int) queend.Offset { return queend.Offset(off) }

// leaseRef names a lease by its Kind: "" for none, "row" for the one in the cursor (live or
// expired), "settled" for the last one that was acked completely, "bogus" for an unknown ID,
// and "text" for a malformed one.
type leaseRef struct{ Kind, Queue, Part, Group string }

const bogusID = "0199aa00-0000-7000-8000-000000000001"

func (h *harness) lease(ref leaseRef) string {
	switch ref.Kind {
	case "":
		return ""
	case "bogus":
		return bogusID
	case "text":
		return "no lease"
	}
	p := h.m.find(ref.Queue, ref.Part)
	if p == nil || p.q.groups[ref.Group] == nil {
		return bogusID
	}
	r := p.q.groups[ref.Group].cursor(p)
	id := r.lease
	if ref.Kind == "settled" {
		id = r.settled
	}
	if id.IsZero() {
		return bogusID
	}
	return id.String()
}

func (h *harness) leaseID(ref leaseRef) queend.ID {
	id, _ := queend.ParseID(h.lease(ref))
	return id
}

// pushOp stores messages.
type pushOp struct {
	Items    []pushItem
	Producer *string
}

func (o pushOp) requests() (items []produce.PushItem) {
	for _, it := range o.Items {
		items = append(items, it.request())
	}
	return items
}

func (o pushOp) run(h *harness) error {
	got, err := h.b.Producer.Push(h.ctx, nil, state.DefaultTenant, o.Producer, o.requests())
	if h.m.refusesOptions(o.Items, nil) {
		return wantRefusal("push", err, engine.CodeBadRequest)
	}
	if h.m.rejects(o.Items, true) {
		return wantRefusal("push", err, engine.CodeQueueFull)
	}
	if err != nil {
		return fmt.Errorf("push: %w", err)
	}
	want := h.m.push(o.Items, o.Producer)
	for i := range want {
		if err := want[i].matches(h.m, &got[i], o.Items[i].Queue); err != nil {
			return fmt.Errorf("push item %d: %w", i, err)
		}
		if got[i].Partition != "" {
			return fmt.Errorf("push item %d: an ordered queue has chosen the partition %q", i, got[i].Partition)
		}
	}
	return nil
}

func (it pushItem) request() produce.PushItem {
	r := produce.PushItem{Queue: it.Queue, Partition: it.Part, Payload: []byte(it.payload()), Options: it.options()}
	if it.Txn != "" {
		r.TxnID = []byte(it.Txn)
	}
	if it.Headers {
		r.Headers = []byte(it.headers())
	}
	if it.Delay > 0 {
		r.Delay = &produce.Delay{Micros: it.Delay * second}
	}
	return r
}

// matches compares the result of an item with the model's.
func (w *mPushed) matches(m *model, got *produce.PushResult, queue string) error {
	if w.timer != nil {
		if m.settleDelayed(w.timer, got.ID); got.Status != w.status {
			return fmt.Errorf("answer %+v, want a timer", *got)
		}
		return nil
	}
	if got.Status != w.status || int(got.Offset) != w.msg.off || got.Queue != queue {
		return fmt.Errorf("answer %+v, want status %d offset %d", *got, w.status, w.msg.off)
	}
	switch {
	case w.status == produce.PushQueued:
		w.msg.settleID(got.ID)
	case w.gone && !got.ID.IsZero():
		return fmt.Errorf("duplicate of a removed message has id %s", got.ID)
	case !w.gone && got.ID != w.msg.id:
		return fmt.Errorf("duplicate has id %s, want %s", got.ID, w.msg.id)
	}
	if string(got.TxnID) != w.msg.txn {
		return fmt.Errorf("transaction id %q, want %q", got.TxnID, w.msg.txn)
	}
	return nil
}

// popOp claims messages, at once or later with Wait.
type popOp struct{ popCall }

func (o popOp) run(h *harness) error {
	c := o.popCall
	if c.Pinned {
		c.Part = orText(c.Part, state.DefaultPartition)
	}
	c.Group = orText(c.Group, state.QueueMode)
	if q := h.m.queues[c.Queue]; c.Wait && q != nil && q.opts.MinPopWaitTime > 0 && !c.Pinned {
		c.Wait = false
	}
	if c.Wait {
		return h.park(c)
	}
	res, err := h.b.Consumer.Pop(h.ctx, c.request())
	if code := h.m.filterRefusal(&c); code != "" {
		return wantRefusal("pop", err, code)
	}
	if q := h.m.queues[c.Queue]; c.Sub.From == unreadableTime && c.Group != state.QueueMode && (q == nil || q.groups[c.Group] == nil) {
		if refusal, ok := errors.AsType[*engine.Refusal](err); !ok || refusal.Code != engine.CodeBadRequest {
			return fmt.Errorf("a group was registered with a time that is none (error: %v)", err)
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("pop: %w", err)
	}
	if err := h.compare(&c, res); err != nil || len(res.Messages) > 0 {
		return err
	}
	if err := h.followVisited(); err != nil {
		return err
	}
	for _, o := range h.m.offers(h.m.unheld(&c, h.m.prepare(&c))) {
		if len(o.heads) > 0 {
			return fmt.Errorf("an empty pop has not passed %+v of %s/%s", o.heads, o.p.q.name, o.p.name)
		}
	}
	return nil
}

// unreadableTime is an invalid subscriptionFrom, which is rejected if it would register a group.
const unreadableTime = "no time"

// legal checks that the state of the model allows a response, given the offers of the
// group-partitions and the messages that were taken.
func (h *harness) legal(c *popCall, res *consume.PopResult) (offers []offer, claims []claim, err error) {
	gps := h.m.prepare(c)
	offers = h.m.offers(gps)
	for i, o := range offers {
		offers[i].offs = o.offs[:c.mostOf(len(o.offs))]
	}
	if claims, err = split(offers, res.Messages); err != nil {
		return nil, nil, err
	}
	wide := len(gps) > 0 && !c.Discovery && gps[0].g.conflation
	batch, partitions := c.limits(wide)
	if res.Autopilot != nil {
		batch, partitions = res.Autopilot.Batch, res.Autopilot.Partitions
	}
	h.m.setDue(c, gps, offers, claims, batch)
	h.allowEndAtStep(c, claims)
	err = cmp.Or(h.m.checkLimits(c, claims), h.m.checkAnswer(gps, offers, claims, batch, partitions),
		h.m.checkPriorities(c, gps, offers, claims, partitions), h.m.checkEmptyReason(c, gps, offers, res))
	if err != nil {
		return nil, nil, err
	}
	if len(claims) != res.Claimed || (len(claims) > 0 && !c.AutoAck) == res.LeaseID.IsZero() {
		return nil, nil, fmt.Errorf("answer says %d partitions, lease %s; %d gave messages", res.Claimed, res.LeaseID, len(claims))
	}
	return offers, claims, nil
}

// compare checks a response and applies the broker's choices to the model.
func (h *harness) compare(c *popCall, res *consume.PopResult) error {
	offers, claims, err := h.legal(c, res)
	if err != nil {
		return err
	}
	gps := h.m.prepare(c)
	now := h.m.timestamp()
	rec := &popped{res: res}
	left := offers[:0:0]
	for _, cl := range claims {
		if h.m.movesTimes(c, cl.g) {
			if cl.msgs, err = cl.withStoredTimes(h.b.Clock()); err != nil {
				return err
			}
		}
		undo, err := h.m.take(c, cl, res.LeaseID, now)
		if err != nil {
			return err
		}
		rec.claims = append(rec.claims, undo)
		gps = dropGroupPartition(gps, cl.groupPartition)
	}
	for _, o := range offers {
		switch {
		case !containsGroupPartition(gps, o.groupPartition):
		case o.least < len(o.offs): // what another pop has got depends on whether it has passed them itself
			h.visited = append(h.visited, o.groupPartition)
		default:
			left = append(left, o)
		}
	}
	if len(claims) > 0 && !c.AutoAck {
		h.last = rec
	}
	if len(claims) == 0 {
		h.m.visit(c, gps)
	} else {
		h.m.skipTrimmed(gps, false)
	}
	return h.followHeads(left)
}

func dropGroupPartition(all []groupPartition, gone groupPartition) (kept []groupPartition) {
	for _, l := range all {
		if l != gone {
			kept = append(kept, l)
		}
	}
	return kept
}

func containsGroupPartition(all []groupPartition, l groupPartition) bool {
	return len(dropGroupPartition(all, l)) < len(all)
}

// followHeads updates the model with the heads that the broker has passed. The rules leave open
// which partitions a pop visits.
func (h *harness) followHeads(offers []offer) error {
	for _, o := range offers {
		if len(o.heads) == 0 {
			continue
		}
		rows, _, err := h.depth(o.g)
		if err != nil {
			return err
		}
		for _, head := range o.heads {
			if rows[o.p.name].Pending > o.count(head.off+1, o.p.end()) {
				break
			}
			h.m.fileHead(o.groupPartition, head)
			if o.g.passedBy == nil {
				o.g.passedBy = map[*mPart]int{}
			}
			o.g.passedBy[o.p] = h.m.command
		}
	}
	return nil
}

// followVisited is followHeads for the group-partitions that compare has left for later.
func (h *harness) followVisited() (err error) {
	for ; len(h.visited) > 0 && err == nil; h.visited = h.visited[1:] {
		err = h.followHeads(h.m.offers(h.visited[:1]))
	}
	return err
}

// giveBackOp undoes the last pop as if its response could not be written.
type giveBackOp struct{}

func (o giveBackOp) run(h *harness) error {
	if h.last == nil {
		return nil
	}
	h.b.Consumer.GiveBack(h.ctx, h.last.res)
	h.m.giveBack(h.last.claims, h.last.res.LeaseID)
	h.last = nil
	return nil
}

// extendOp renews a lease.
type extendOp struct {
	Lease   leaseRef
	Seconds int64
}

func (o extendOp) run(h *harness) error {
	lease := h.lease(o.Lease)
	n, until, err := shortcut.Extend(h.ctx, h.b.Consumer, state.DefaultTenant, lease, o.Seconds)
	if err != nil {
		return fmt.Errorf("extend: %w", err)
	}
	want, wantUntil := h.m.extend(h.leaseID(o.Lease), o.Seconds)
	if n != want || until < wantUntil-millisecond || until > wantUntil+millisecond {
		return fmt.Errorf("extend renewed %d until %d, want %d until %d", n, until, want, wantUntil)
	}
	return nil
}

// releaseOp releases a lease.
type releaseOp struct{ Lease leaseRef }

func (o releaseOp) run(h *harness) error {
	n, err := h.b.Consumer.Release(h.ctx, state.DefaultTenant, h.lease(o.Lease))
	if err != nil {
		return fmt.Errorf("release: %w", err)
	}
	if want := h.m.release(h.leaseID(o.Lease)); n != want {
		return fmt.Errorf("released %d, want %d", n, want)
	}
	return nil
}
