package timer

import (
	"cmp"

	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer/crontab"
)

// schedule is what an operation that schedules has prepared without the lock.
type schedule struct {
	body     state.TimerBody // without its id, and not encrypted
	envelope []byte          // the encrypted payload, if its queue required that

	recurrence *recurrence // nil: it fires once
	firstSlot  int64       // in wall time
	slotsAfter int64       // the wall time from which firstSlot was searched
}

// estimate bounds the bytes that the operations add to a record. It is 0 if all are cancels.
func (c *Call) estimate() (size int64) {
	for i := range c.ops {
		switch op := &c.ops[i]; {
		case op.Cancel:
		case op.Zstd:
			size += int64(c.svc.engine.Config.TimersMaxPayloadBytes + len(op.TxnID) + len(op.Headers) + opOverhead)
		default:
			size += int64(len(op.Payload) + len(op.TxnID) + len(op.Headers) + opOverhead)
		}
	}
	return min(size, c.svc.engine.Config.EntryMaxBytes)
}

const opOverhead = produce.MessageOverhead + engine.TimerOverhead

// prepare decompresses, checks and encrypts payloads, and parses cron expressions.
func (c *Call) prepare() (err error) {
	var scratch []byte
	c.schedules = make([]schedule, len(c.ops))
	encrypts := map[string]bool{}
	for i := range c.ops {
		op, s := &c.ops[i], &c.schedules[i]
		if op.Cancel {
			continue
		}
		s.body = c.bodyOf(op)
		if op.Zstd {
			if scratch == nil {
				scratch = make([]byte, c.svc.engine.Config.TimersMaxPayloadBytes)
			}
			if s.body.Payload, err = c.svc.inflate(i, op.Payload, scratch); err != nil {
				return err
			}
		}
		if TooDeep(s.body.Payload) {
			return badOp(i, "payload is nested too deeply: it may have %d levels of objects and arrays", MaxDepth)
		}
		c.size += s.body.Size() + len(op.Queue) + len(op.Key) + engine.TimerOverhead
		if int64(c.size) > c.svc.engine.Config.EntryMaxBytes {
			return engine.Reject(engine.CodePayloadTooLarge, ReasonCallTooLarge, "too large: the timers of one call exceed QUEEN_ENTRY_MAX_BYTES")
		}
		if err := c.prepareRecurrence(i); err != nil {
			return err
		}
		c.encryptAhead(s, op.Queue, encrypts)
	}
	return c.ensureJobQueues()
}

func (c *Call) bodyOf(op *Op) (b state.TimerBody) {
	b.TxnID, b.Headers, b.Payload, b.ClientEncrypted = op.TxnID, op.Headers, op.Payload, op.Encrypted
	b.Partition, b.Cron, b.Zone = cmp.Or(op.Partition, state.DefaultPartition), op.Cron, op.TimeZone
	b.Follows = op.Follow
	if c.producer != nil {
		b.Producer, b.HasProducer = []byte(*c.producer), true
	}
	return b
}

func (c *Call) prepareRecurrence(i int) (err error) {
	op, s := &c.ops[i], &c.schedules[i]
	if op.Cron == "" {
		return nil
	}
	if s.recurrence, err = parseRecurrence(op.Cron, op.TimeZone); err != nil {
		return badOp(i, "%v", err)
	}
	if err := c.refuseAmbiguity(i); err != nil {
		return err
	}
	var now int64
	c.svc.engine.Locked(func() { now = c.svc.engine.WallNow() })
	return s.findFirstSlot(i, slots{recurrence: s.recurrence}, op.start(now))
}

// refuseAmbiguity refuses an expression that can be read in two ways, unless its timer already runs by
// that schedule. Applications register their timers again at every start, and must still start (T24).
func (c *Call) refuseAmbiguity(i int) error {
	op := &c.ops[i]
	ambiguity := crontab.Ambiguity(op.Cron)
	if ambiguity == nil {
		return nil
	}
	old, err := c.svc.read(c.tenant, op.Queue, op.Key)
	if err != nil || old != nil && crontab.Plain(old.body.Cron) == crontab.Plain(op.Cron) {
		return err
	}
	return badOp(i, "%v", ambiguity)
}

// findFirstSlot sets the first slot of operation i after a wall time. The plan seldom needs to search
// again under the lock.
func (s *schedule) findFirstSlot(i int, all slots, after int64) error {
	if s.slotsAfter <= after && after < s.firstSlot && all.passedIn(s.firstSlot) < 0 {
		return nil
	}
	var ok bool
	if s.firstSlot, ok = all.after(after); !ok {
		return badOp(i, "cron matches no date")
	}
	s.slotsAfter = after
	return nil
}

// keepsDueSlot reports whether the timer that is replaced is due for a slot that the new schedule has
// too, and whose start is not postponed beyond the next one (T26). The payload plays no part, since an
// application may put its version or a random id there whenever it registers its timers.
func (s *schedule) keepsDueSlot(old *state.Timer, all slots, wallNow int64) bool {
	if !old.Named || old.Due > wallNow || !all.has(old.Due) {
		return false
	}
	next, _ := all.after(wallNow)
	return next == s.firstSlot
}

// encryptAhead saves the plan from encrypting under the lock. encrypts caches the option of each
// queue.
func (c *Call) encryptAhead(s *schedule, queue string, encrypts map[string]bool) {
	if !c.svc.engine.Keys.HasKey {
		return
	}
	if _, known := encrypts[queue]; !known {
		encrypts[queue] = c.svc.producer.Encrypts(c.tenant, queue)
	}
	if encrypts[queue] {
		s.envelope, _, _ = c.svc.producer.Protect(true, asJSON(s.body.Payload), nil) // after a failure the plan retries and reports it
	}
}
