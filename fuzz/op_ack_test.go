package fuzz

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// ackItem names a message by its position. Off -1 stands for an unknown ID. Delay is delayMs; 0
// omits it.
type ackItem struct {
	Queue, Part string
	Off         int
	Lease       leaseRef
	Signal      consume.Signal
	Error       string
	Delay       int64
	Result      bool
}

// ackOp settles messages.
type ackOp struct {
	Group string
	Items []ackItem
}

// resolve builds the item to send to the broker. ok is false if the rules allow more than one
// response.
func (h *harness) resolve(it ackItem, group string) (item consume.AckItem, p *mPart, ok bool) {
	item = consume.AckItem{
		TxnID: []byte("ghost"), Partition: bogusID, Lease: h.lease(it.Lease), Signal: it.Signal, Error: it.Error, DelayMS: -1,
	}
	if it.Delay > 0 {
		item.DelayMS = it.Delay
	}
	if it.Result {
		item.Result = []byte(itoa(h.m.command))
	}
	p = h.m.find(it.Queue, it.Part)
	if p == nil || p.uuid.IsZero() {
		return item, nil, true
	}
	item.Partition = p.uuid.String()
	if it.Off < 0 || it.Off >= p.end() {
		return item, p, true
	}
	item.TxnID = []byte(p.msgs[it.Off].txn)
	g := p.q.groups[group]
	if g != nil && g.unsure[p] {
		return item, p, false // the cursor's position is unknown
	}
	for off := 0; off < p.start && g != nil; off++ {
		if p.msgs[off].txn == string(item.TxnID) && p.cursors[g] == nil {
			return item, p, false // unknown whether it was retained at registration
		}
	}
	return item, p, true
}

func (o ackOp) run(h *harness) error {
	group := orText(o.Group, state.QueueMode)
	type key struct {
		p     *mPart
		lease string
	}
	var order []key
	calls := map[key][]int{}
	items := make([]consume.AckItem, len(o.Items))
	fallback := ""
	for i := range o.Items {
		item, p, ok := h.resolve(o.Items[i], group)
		if !ok {
			return nil
		}
		items[i] = item
		fallback = orText(fallback, item.Error)
		k := key{p, item.Lease}
		if calls[k] == nil {
			order = append(order, k)
		}
		calls[k] = append(calls[k], i)
	}
	got, err := h.b.Consumer.Ack(h.ctx, state.DefaultTenant, group, items)
	if slices.ContainsFunc(items, func(it consume.AckItem) bool { return refusesResult(&it, false) }) {
		return wantRefusal("ack", err, engine.CodeBadRequest)
	}
	if err != nil {
		return fmt.Errorf("ack: %w", err)
	}
	want := make([]consume.AckResult, len(items))
	for _, k := range order {
		var some []consume.AckItem
		for _, i := range calls[k] {
			some = append(some, items[i])
		}
		results := refuseAll(some, "unknown partitionId")
		if k.p != nil {
			results = h.m.ackLease(k.p, group, k.lease, some, fallback)
		}
		for n, i := range calls[k] {
			want[i] = results[n]
		}
	}
	for i := range want {
		if got[i] != want[i] {
			return fmt.Errorf("ack item %d (%s): answer %+v, want %+v", i, items[i].TxnID, got[i], want[i])
		}
	}
	return nil
}

// txnPartOp is a push or an ack of a transaction.
type txnPartOp struct {
	Push  *pushItem
	Ack   *ackItem
	Group string
}

// txnOp is a transaction.
type txnOp struct {
	Parts    []txnPartOp
	Required []leaseRef
	Producer *string
	Riders   riders
}

func (o txnOp) run(h *harness) error {
	parts, ops := make([]txnPart, len(o.Parts)), make([]consume.TxnOp, len(o.Parts))
	var pushes []pushItem
	for i, part := range o.Parts {
		if part.Push != nil {
			parts[i].push, pushes = part.Push, append(pushes, *part.Push)
			ops[i].Push = ptr(part.Push.request())
			continue
		}
		group := orText(part.Group, state.QueueMode)
		item, p, ok := h.resolve(*part.Ack, group)
		if !ok {
			return nil
		}
		parts[i] = txnPart{ack: &item, part: p, group: group}
		ops[i] = consume.TxnOp{Ack: &item, Group: part.Group}
	}
	var required []string
	for _, ref := range o.Required {
		required = append(required, h.lease(ref))
	}
	riders := h.m.newRiders(o.Riders)
	got, ridden, err := h.b.TransactionWith(h.ctx, state.DefaultTenant, o.Producer, ops, required, riders.request)
	isBad := func(p txnPart) bool { return p.ack != nil && refusesResult(p.ack, len(required) > 0) }
	if slices.ContainsFunc(parts, isBad) || h.m.refusesOptions(pushes, o.Riders.Timers) {
		return wantNoCommit(got.Success, err)
	}
	if refusal(err) == engine.CodeQueueFull {
		got.Reason = string(engine.CodeQueueFull)
	} else if err != nil {
		return fmt.Errorf("transaction: %w", err)
	}
	want := h.m.transaction(parts, required, o.Producer, riders)
	if got.Success != (want.reason == "") || got.Reason != want.reason {
		return fmt.Errorf("transaction: success %v, reason %q (%s), want reason %q", got.Success, got.Reason, got.Error, want.reason)
	}
	if want.reason != "" {
		return want.checkError(&got)
	}
	return cmp.Or(want.checkResults(h.m, ops, got.Results), riders.commit(h, o.Producer, &ridden))
}

func (w *mOutcome) checkError(got *consume.TxnOutcome) error {
	unknown := "QTXN ack references unknown transactionId; transaction rolled back"
	bad := len(got.Results) > 0 || w.reason == "duplicate" && !strings.HasPrefix(got.Error, "QDUP") ||
		w.reason == "rejected_ack" && w.unresolved != (got.Error == unknown)
	if bad {
		return fmt.Errorf("transaction: rolled back for %q with error %q and %d results", got.Reason, got.Error, len(got.Results))
	}
	return nil
}

func (w *mOutcome) checkResults(m *model, ops []consume.TxnOp, got []consume.TxnResult) error {
	pushed := 0
	for i := range ops {
		r := &got[i]
		if ops[i].Push == nil {
			if !r.Success || r.DLQ != w.dlq[i] || r.Push {
				return fmt.Errorf("transaction: ack %d answered %+v, want dlq %v", i, *r, w.dlq[i])
			}
			continue
		}
		p := &w.pushed[pushed]
		pushed++
		if p.timer != nil {
			m.settleDelayed(p.timer, r.MessageID)
			continue
		}
		if !p.repeat {
			p.msg.settleID(r.MessageID)
		}
		if !r.Success || !r.Push || r.Duplicate != p.repeat || r.MessageID != p.msg.id || string(r.TxnID) != p.msg.txn || r.MessageID == (queend.ID{}) {
			return fmt.Errorf("transaction: push %d answered %+v, want id %s of %q, repeat %v", i, *r, p.msg.id, p.msg.txn, p.repeat)
		}
	}
	return nil
}
