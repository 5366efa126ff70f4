package fuzz

import (
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// configureOp sets options.
type configureOp struct {
	Queue string
	Merge bool
	Set   []state.Setting
}

func (o configureOp) run(h *harness) error {
	if h.bringsBack(o) {
		return nil
	}
	got, err := h.b.Admin.Configure(h.ctx, admin.Configure{
		Tenant: state.DefaultTenant, Queue: o.Queue, Merge: o.Merge, Settings: o.Set,
	})
	if err != nil {
		return fmt.Errorf("configure: %w", err)
	}
	q := h.m.configure(o.Queue, o.Merge, o.Set)
	if got.Namespace != q.ns || got.Task != q.task {
		return fmt.Errorf("configure answers %q %q, want %q %q", got.Namespace, got.Task, q.ns, q.task)
	}
	for _, p := range h.parked {
		if p.call.Queue == o.Queue && !p.slept {
			p.unsure = true
		}
	}
	return nil
}

// bringsBack reports whether the new options would make IDs count again that the broker may
// have forgotten. The rules leave that case open.
func (h *harness) bringsBack(o configureOp) bool {
	q := h.m.queues[o.Queue]
	if q == nil {
		return false
	}
	trial := *q
	if !o.Merge {
		trial.opts = state.DefaultOptions()
	}
	for _, s := range o.Set {
		setOption(&trial.opts, s)
	}
	was, will := h.m.ackWindow(q), h.m.ackWindow(&trial)
	for _, p := range q.order {
		for _, msg := range p.msgs[p.first:] {
			if will > was && msg.time < h.m.clock()-was+second {
				return true
			}
		}
	}
	return false
}

// deleteQueueOp removes a queue.
type deleteQueueOp struct{ Queue string }

func (o deleteQueueOp) run(h *harness) error {
	existed, err := h.b.Admin.DeleteQueue(h.ctx, state.DefaultTenant, o.Queue)
	if err != nil {
		return fmt.Errorf("delete queue: %w", err)
	}
	if want := h.m.deleteQueue(o.Queue); existed != want {
		return fmt.Errorf("delete queue: existed %v, want %v", existed, want)
	}
	return nil
}

// deleteGroupOp drops the cursors of a group on a queue, or on all.
type deleteGroupOp struct {
	Group    string
	Queue    *string
	Metadata bool
}

func (o deleteGroupOp) run(h *harness) error {
	if !o.Metadata {
		for _, p := range h.parked {
			if p.call.Group == o.Group {
				return nil // the time of its new registration is not observable
			}
		}
	}
	byLabel, byQueue := false, false
	for _, p := range h.parked {
		byLabel = byLabel || p.call.Group == o.Group && p.call.Discovery
		byQueue = byQueue || p.call.Group == o.Group && !p.call.Discovery
	}
	if byLabel && byQueue {
		return nil // the group's start depends on which pop registers first
	}
	if h.m.isUnsure(o.Group) {
		return nil // the number of cursors is unknown
	}
	n, err := shortcut.DeleteGroup(h.ctx, h.b.Admin, state.DefaultTenant, o.Group, o.Queue, o.Metadata)
	if err != nil {
		return fmt.Errorf("delete group: %w", err)
	}
	if want := h.m.deleteGroup(o.Group, o.Queue, o.Metadata); n != want {
		return fmt.Errorf("delete group: %d cursors, want %d", n, want)
	}
	return nil
}

// subscribeOp moves the stored start of a group.
type subscribeOp struct {
	Group string
	At    int64
}

func (o subscribeOp) run(h *harness) error {
	if h.m.isUnsure(o.Group) {
		return nil // unknown which partitions have a cursor
	}
	n, err := h.b.Admin.SetSubscription(h.ctx, state.DefaultTenant, o.Group, o.At)
	if err != nil {
		return fmt.Errorf("subscription: %w", err)
	}
	if want := h.m.setSubscription(o.Group, o.At); n != want {
		return fmt.Errorf("subscription: %d rows, want %d", n, want)
	}
	return nil
}

// seekOp moves a group on a partition, or on all with Part nil.
type seekOp struct {
	Queue, Group string
	Part         *string
	ToEnd        bool
	At           int64
}

func (o seekOp) run(h *harness) error {
	ctx, to := h.ctx, admin.SeekTarget{ToEnd: o.ToEnd, At: o.At}
	var n int
	var err error
	if o.Part == nil {
		n, err = shortcut.SeekQueue(ctx, h.b.Admin, state.DefaultTenant, o.Group, o.Queue, to)
	} else {
		var found bool
		if found, err = shortcut.SeekPartition(ctx, h.b.Admin, state.DefaultTenant, o.Group, o.Queue, *o.Part,
			to); found {
			n = 1
		}
	}
	if err != nil {
		return fmt.Errorf("seek: %w", err)
	}
	if want := h.m.seek(o.Queue, orText(o.Group, state.QueueMode), o.Part, o.ToEnd, o.At); n != want {
		return fmt.Errorf("seek: %d partitions, want %d", n, want)
	}
	return nil
}

// replayOp replays the N-th dead letter, by address or by id. Queue and Part, if set, are the
// destination.
type replayOp struct {
	N           int
	Address     bool
	Queue, Part *string
	Producer    *string
	OnlyGroup   bool
	Payload     string
}

func (o replayOp) run(h *harness) error {
	if len(h.m.deadLetters) == 0 {
		_, err := h.b.DeadLetters.ReplayByID(h.ctx, state.DefaultTenant, queend.ID{1}, deadletter.ReplayTarget{}, nil)
		if refusal(err) != engine.CodeNotFound {
			return fmt.Errorf("replay of nothing: %v", err)
		}
		return nil
	}
	l := h.m.deadLetters[o.N%len(h.m.deadLetters)]
	var got deadletter.Replayed
	var err error
	queue, part, txn := l.q.name, l.part.name, "dlq:"+l.id.String()
	to := deadletter.ReplayTarget{OnlyGroup: o.OnlyGroup, Payload: o.Payload}
	if o.Address {
		for _, other := range h.m.deadLetters { // an address selects its newest dead letter
			if other.part == l.part && other.msg.txn == l.msg.txn {
				l = other
			}
		}
		txn = ""
		got, err = h.b.DeadLetters.ReplayByAddress(h.ctx, state.DefaultTenant, l.part.uuid, []byte(l.msg.txn), to,
			o.Producer)
	} else {
		if o.Queue != nil {
			queue = *o.Queue
		}
		if o.Part != nil {
			part = *o.Part
		}
		to.Queue, to.Partition = o.Queue, o.Part
		got, err = h.b.DeadLetters.ReplayByID(h.ctx, state.DefaultTenant, l.id, to, o.Producer)
	}
	switch {
	case o.OnlyGroup && l.q.groups[l.group] == nil, !o.OnlyGroup && l.passedOver(queue, txn, o.Payload):
		return wantRefusal("replay", err, engine.CodeBadRequest)
	case h.m.rejects([]pushItem{{Queue: queue, Part: part, Txn: txn}}, false):
		return wantRefusal("replay", err, engine.CodeQueueFull)
	case err != nil:
		return fmt.Errorf("replay: %w", err)
	}
	return o.replayed(h, l, &got, queue, part, txn)
}

func (o replayOp) replayed(h *harness, l *mDeadLetter, got *deadletter.Replayed, queue, part, txn string) error {
	if got.LetterID != l.id || got.Group != l.group || string(got.OriginalTxn) != l.msg.txn {
		return fmt.Errorf("replay answers letter %s of %q, %q, want %s of %q, %q", got.LetterID, got.Group, got.OriginalTxn, l.id, l.group, l.msg.txn)
	}
	msg := h.m.replay(l, queue, part, txn, o.Producer)
	if msg == nil {
		if !got.Duplicate || !got.Push.ID.IsZero() {
			return fmt.Errorf("replay: %+v, want a duplicate", got.Push)
		}
		return nil
	}
	if msg.payload = orText(o.Payload, msg.payload); o.OnlyGroup {
		msg.only = l.group
	}
	want := mPushed{status: produce.PushQueued, msg: msg}
	if got.Duplicate {
		return fmt.Errorf("replay: duplicate %+v, want it queued", got.Push)
	}
	return want.matches(h.m, &got.Push, queue)
}

// deadLettersOp replays or deletes the dead letters of a query.
type deadLettersOp struct {
	Queue       *string
	Group, Part string
	Text        string
	Limit       int
	Replay      bool
}

func (o deadLettersOp) run(h *harness) error {
	ctx := h.ctx
	query := deadletter.DeadLetterQuery{
		Tenant: state.DefaultTenant, Queue: o.Queue, Group: o.Group, Partition: o.Part, ErrorContains: o.Text, Limit: o.Limit,
	}
	chosen := h.m.chosen(o.Queue, o.Group, o.Part, o.Text)
	if !o.Replay {
		n, err := h.b.DeadLetters.DeleteDeadLetters(ctx, query)
		if err != nil || n != len(chosen) {
			return fmt.Errorf("delete dead letters: %d, %v, want %d", n, err, len(chosen))
		}
		h.m.dropDeadLetters(chosen)
		return nil
	}
	got, err := h.b.DeadLetters.ReplayMatches(ctx, deadletter.BulkReplay{Query: query, DryRun: false, Producer: nil})
	if err != nil && refusal(err) != engine.CodeQueueFull {
		return fmt.Errorf("replay dead letters: %w", err)
	}
	want := deadletter.ReplaySummary{Matched: len(chosen), Remaining: len(chosen)}
	limit := o.Limit
	if limit <= 0 {
		limit = 1000
	}
	for _, l := range chosen {
		if want.Replayed+want.Duplicates == limit {
			break
		}
		if l.passedOver(l.q.name, "dlq:"+l.id.String(), "") {
			want.Failed++
			continue
		}
		if h.m.rejects([]pushItem{{Queue: l.q.name, Part: l.part.name, Txn: "dlq:" + l.id.String()}}, false) {
			break
		}
		msg := h.m.replay(l, l.q.name, l.part.name, "dlq:"+l.id.String(), nil)
		if msg == nil {
			want.Duplicates++
			continue
		}
		want.Replayed++
		want.Remaining--
		if err := h.learnID(l.part, msg); err != nil {
			return err
		}
	}
	if got != want {
		return fmt.Errorf("replay dead letters: %+v, want %+v", got, want)
	}
	return nil
}

// learnID reads the id that the broker gave a message.
func (h *harness) learnID(p *mPart, msg *mMsg) error {
	out, err := h.b.Query.Fetch(h.ctx, inspect.FetchRequest{
		Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: p.q.name, Partition: p.name, Offset: offset(msg.off), MaxBytes: 1}},
	})
	if err != nil || len(out[0].Records) == 0 {
		return fmt.Errorf("fetch offset %d: %v", msg.off, err)
	}
	msg.settleID(out[0].Records[0].ID)
	return nil
}

// deleteDeadLetterOp removes one dead letter, or all with its address.
type deleteDeadLetterOp struct {
	N       int
	Address bool
}

func (o deleteDeadLetterOp) run(h *harness) error {
	if len(h.m.deadLetters) == 0 {
		return nil
	}
	l := h.m.deadLetters[o.N%len(h.m.deadLetters)]
	gone := []*mDeadLetter{l}
	if !o.Address {
		found, err := h.b.DeadLetters.DeleteDeadLetter(h.ctx, state.DefaultTenant, l.id)
		if err != nil || !found {
			return fmt.Errorf("delete dead letter: %v, %v", found, err)
		}
		h.m.dropDeadLetters(gone)
		return nil
	}
	gone = gone[:0]
	for _, other := range h.m.deadLetters {
		if other.part == l.part && other.msg.txn == l.msg.txn {
			gone = append(gone, other)
		}
	}
	n, err := h.b.DeadLetters.DeleteAddress(h.ctx, state.DefaultTenant, l.part.uuid, []byte(l.msg.txn))
	if err != nil || n != len(gone) {
		return fmt.Errorf("delete address: %d, %v, want %d", n, err, len(gone))
	}
	h.m.dropDeadLetters(gone)
	return nil
}

// logOp reads everything by offset.
type logOp struct{}

func (o logOp) run(h *harness) error { return h.verifyLog() }
