package timer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Call is a list of checked operations that take effect in one record (T4). It is an engine.Rider.
type Call struct {
	// Bytes is what the call needs of the write budget. It is 0 if the call only cancels.
	Bytes int64

	svc           *Service
	tenant        queend.ID
	producer      *string
	inTransaction bool
	ops           []Op
	results       []Result
	rollback      error // a transaction reports a name that is too long as a rollback (X9)

	schedules []schedule // one for each operation; nil until prepare has run
	size      int        // an upper bound of the bytes that the schedules add to the record

	loaded  map[state.Address]*stored // the timers that it ends, without their payloads
	missing []state.Timer             // those whose bodies are not loaded yet
}

// NewCall checks operations. producer is the subject of the caller's token, or nil.
func (svc *Service) NewCall(tenant queend.ID, producer *string, ops []Op, inTransaction bool) (*Call, error) {
	var refusal *engine.Refusal
	if err := svc.checkOps(ops); inTransaction && errors.As(err, &refusal) {
		return &Call{rollback: &engine.Rollback{Reason: string(refusal.Code), Text: refusal.Text}}, nil
	} else if err != nil {
		return nil, err
	}
	c := &Call{svc: svc, tenant: tenant, producer: producer, inTransaction: inTransaction, ops: ops, results: make([]Result, len(ops))}
	c.Bytes = c.estimate()
	switch isCompressed := slices.ContainsFunc(ops, func(op Op) bool { return op.Zstd }); {
	case !isCompressed:
		return c, c.prepare()
	case inTransaction: // its pushes are planned before Load, and may need the queues
		return c, c.ensureJobQueues()
	}
	return c, nil // Load decompresses, once the write budget covers that memory
}

// ensureJobQueues creates the job queues that schedules ask for, because a timer that fires would make an ordinary one.
// It creates none if an operation has invalid options (P10).
func (c *Call) ensureJobQueues() (err error) {
	if !slices.ContainsFunc(c.ops, func(op Op) bool { return op.Jobs }) {
		return nil
	}
	c.svc.engine.Locked(func() {
		for i := 0; i < len(c.ops) && err == nil; i++ {
			if !c.ops[i].Cancel {
				_, err = c.acceptOptions(i)
			}
		}
		for i := 0; i < len(c.ops) && err == nil; i++ {
			if op := &c.ops[i]; op.Jobs && !op.Cancel {
				err = c.svc.engine.EnsureJobQueue(c.tenant, op.Queue)
			}
		}
	})
	return err
}

// Apply carries out operations atomically, and returns their results once they are durable.
//
// An error is a failure of the log, a *Rejection, or a *Refusal, which changed nothing unless it is a
// timeout.
func (svc *Service) Apply(ctx context.Context, tenant queend.ID, producer *string, ops []Op) ([]Result, error) {
	c, err := svc.NewCall(tenant, producer, ops, false)
	if err != nil {
		return nil, err
	}
	if c.Bytes > 0 {
		if err := svc.engine.Rates.Allow(tenant, engine.RateWrite); err != nil {
			return nil, err
		}
		release, err := svc.engine.Admission.Admit(ctx, c.Bytes)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	return c.run(ctx)
}

// Cancel is Apply for one cancel, which no limit refuses (T13). txn is echoed if the timer is absent.
func (svc *Service) Cancel(ctx context.Context, tenant queend.ID, queue, key string, txn []byte) (Result, error) {
	c := &Call{svc: svc, tenant: tenant, ops: []Op{{Cancel: true, Queue: queue, Key: key, TxnID: txn}}, results: make([]Result, 1)}
	results, err := c.run(ctx)
	if results == nil {
		return Result{}, err
	}
	return results[0], err
}

// run returns results together with an error if the change was made, but is not known to be durable.
func (c *Call) run(ctx context.Context) ([]Result, error) {
	var lsn queend.LSN
	var refused error
	err := c.svc.engine.Plan(func() (ready bool) {
		rec := c.svc.engine.Begin()
		if ready, refused = c.Plan(rec); ready && refused == nil {
			lsn = c.svc.engine.Commit(rec)
			c.count()
		}
		return ready || refused != nil
	}, engine.UnlessInBatch(ctx, c.Load))
	if err = cmp.Or(err, refused); err != nil {
		return nil, err
	}
	return c.results, c.svc.engine.Await(ctx, lsn)
}

// Finish returns the results of a rider whose transaction has committed. They do not alias the
// operations. The caller must not hold the lock.
func (c *Call) Finish() []Result {
	c.svc.engine.Locked(c.count)
	for i := range c.results {
		c.results[i].TxnID = bytes.Clone(c.results[i].TxnID)
	}
	return c.results
}

func (c *Call) count() {
	for i := range c.results {
		switch c.results[i].Status {
		case Scheduled, Rescheduled:
			c.svc.counters.Scheduled++
		case Cancelled:
			c.svc.counters.Cancelled++
		case Absent:
		}
	}
}

// Plan implements engine.Rider.
func (c *Call) Plan(rec *state.Record) (ready bool, err error) {
	if c.rollback != nil {
		return true, c.rollback
	}
	if c.Bytes > 0 {
		if c.schedules == nil {
			return false, nil
		}
		if err := c.svc.producer.CheckScheduling(); err != nil {
			return true, err
		}
	}
	rec.Encoder.Grow(c.size)
	c.missing = c.missing[:0]
	var id queend.ID
	for i := range c.ops {
		op := &c.ops[i]
		c.results[i] = Result{Queue: op.Queue, Key: op.Key, TxnID: op.TxnID}
		if op.Cancel {
			c.planCancel(rec, i)
			continue
		}
		id = c.svc.engine.NextMessageID(id, rec.Timestamp)
		if err := c.planSchedule(rec, i, id); err != nil {
			return true, err
		}
	}
	return len(c.missing) == 0, nil
}

func (c *Call) planSchedule(rec *state.Record, i int, id queend.ID) error {
	op, s, res := &c.ops[i], &c.schedules[i], &c.results[i]
	t := c.svc.producer.TimerFor(op.delay(), rec.Timestamp)
	t.Key, res.Status = state.Key{Tenant: c.tenant, Space: op.Queue, Name: op.Key}, Scheduled
	old, found := c.svc.state.Timers.Get(t.Key)
	if found && old.Wakes {
		return badOp(i, "the key belongs to a suspended job, which only a retry, an event or a cancel can change")
	}
	if found {
		res.Status, t.Created = Rescheduled, old.Created
	} else if c.svc.engine.Memory.AllowanceFor(rec) == 0 {
		return c.svc.engine.Memory.Refusal(op.Queue)
	}
	if s.recurrence != nil {
		now, all := rec.Timestamp+c.svc.state.Clock.Offset(), c.svc.slotsOf(s.recurrence, t.Created)
		if err := s.findFirstSlot(i, all, op.start(now)); err != nil {
			return err
		}
		t.Due, t.Named = s.firstSlot, true
		if found && s.keepsDueSlot(&old, all, now) {
			t.Due = old.Due
		}
	}
	options, err := c.acceptOptions(i)
	if err != nil {
		return err
	}
	body := s.body
	body.ID = id
	options.SetOn(&body.Message)
	if err := c.protect(i, &body); err != nil {
		return err
	}
	if found && c.svc.recordsEnds(t.Queue()) && old.JobHash != 0 &&
		old.JobHash != state.JobHash(t.Queue(), body.TxnID, state.JobHome(body.Partition)) {
		c.svc.cancel(rec, c.withBody(old)) // its key passes to another job
	}
	res.MessageID, res.DeliverAt = id, c.svc.state.Clock.DeliverAt(&t)
	engine.AddTimer(c.svc.engine, rec, t, &body)
	return nil
}

// acceptOptions returns the options of the message of operation i.
func (c *Call) acceptOptions(i int) (produce.MessageOptions, error) {
	options, err := c.svc.producer.AcceptOptions(c.tenant, c.ops[i].Queue, c.ops[i].Options)
	if refusal, ok := errors.AsType[*engine.Refusal](err); ok && refusal.Code == engine.CodeBadRequest {
		err = badOp(i, "%s", refusal.Text)
	}
	return options, err
}

// protect encrypts the body of operation i if its queue requires that (T18).
func (c *Call) protect(i int, body *state.TimerBody) error {
	queue := c.ops[i].Queue
	encrypts, reason := c.svc.state.Encrypts(c.tenant, queue), ""
	switch envelope := c.schedules[i].envelope; {
	case body.ClientEncrypted && c.inTransaction:
		reason = "encrypted is not allowed in a transaction"
	case body.ClientEncrypted && encrypts:
		return engine.Reject(engine.CodeTimersBadRequest, ReasonEncryptedConflict, "timer %d: encrypted is set, but the broker encrypts the payloads of queue %q", i, queue)
	case !encrypts || c.svc.engine.Keys.AllowsPlaintext():
	case envelope != nil:
		body.Payload, body.Encrypted = envelope, true
	default:
		body.Payload, body.Encrypted, reason = c.svc.producer.Protect(true, asJSON(body.Payload), nil)
	}
	switch {
	case reason == "":
		return nil
	case c.inTransaction:
		return &engine.Rollback{Reason: "bad_request", Text: badOp(i, "%s", reason).Error()}
	}
	return badOp(i, "%s", reason)
}

func (c *Call) planCancel(rec *state.Record, i int) {
	res := &c.results[i]
	t, found := c.svc.find(c.tenant, res.Queue, res.Key)
	if !found {
		res.Status = Absent
		return
	}
	was := c.withBody(t)
	res.Status, res.TxnID, res.Cron = Cancelled, was.body.TxnID, was.body.Cron
	c.svc.cancel(rec, was)
}

// withBody returns a timer that the call ends. The result counts only if the plan is ready.
func (c *Call) withBody(t state.Timer) *stored {
	was := &stored{Timer: t, err: errBodyGone}
	if p := c.svc.state.Partitions.Get(t.Body.Partition); p != nil && p.InTail(t.Body.Offset) && t.Body.Offset < p.End {
		was.body, was.err = state.DecodeTimerBody(new(p.Tail.Message(t.Body.Offset)))
	} else if loaded := c.loaded[t.Body]; loaded != nil {
		was.body, was.err = loaded.body, loaded.err
	} else {
		c.missing = append(c.missing, t)
	}
	return was
}

// Load implements engine.Rider. A damaged body is no error, because its timer must still be
// cancellable.
func (c *Call) Load() error {
	if c.Bytes > 0 && c.schedules == nil {
		return c.prepare()
	}
	if len(c.missing) == 0 {
		return nil
	}
	if c.loaded == nil {
		c.loaded = map[state.Address]*stored{}
	}
	for t := range c.svc.withBodies(engine.Request, c.missing) {
		if t.err != nil {
			c.svc.engine.Tasks.LogFailure(slog.LevelWarn, "a timer is cancelled without its transaction id", t.err, "queue", t.Space, "timerKey", t.Name)
		}
		c.loaded[t.Body] = &stored{body: withoutPayload(&t.body), err: t.err}
	}
	c.missing = nil
	return nil
}
