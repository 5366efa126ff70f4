package produce

import (
	"cmp"
	"context"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/header"
	"queend/internal/state"
)

// A pushed item with a Delay becomes a timer whose key is its message id. Those ids rise in the order
// of the items, so items that are due together keep their order (T9).

// Delay says when an item is to be stored.
type Delay struct {
	Micros   int64 // after the push
	Absolute bool  // Micros is a wall time instead
}

// TimerFor returns a timer that is due when a delay ends, for a record with a timestamp. The caller
// holds the lock.
//
// An export has only the due time, from which an import tells an instant from a delay (state.LooksNamed).
// A delay that would look like an instant therefore ends a microsecond later.
func (svc *Service) TimerFor(d Delay, timestamp int64) state.Timer {
	t := state.Timer{Due: d.Micros, Named: d.Absolute, Created: timestamp}
	if !d.Absolute {
		t.Due = timestamp + min(max(d.Micros, -timestamp), state.Never)
	}
	switch {
	case t.Named == state.LooksNamed(t.Due):
	case !svc.engine.Clock.KeepsTwoTimes():
		t.Named = !t.Named // it makes no difference, since the clock cannot step
	case !t.Named:
		t.Due++
	}
	return t
}

// Remaining returns the length of a delay at a steady time. The caller holds the lock.
func (svc *Service) Remaining(d Delay, now int64) int64 {
	if d.Absolute {
		return d.Micros - now - svc.state.Clock.Offset()
	}
	return d.Micros
}

// The reasons of the rejections that all ways to schedule a timer share.
const (
	ReasonHorizon         = "timers_horizon"
	ReasonPayloadTooLarge = "timers_payload_too_large"
)

// CheckHorizon refuses a delay, in microseconds, that is too long for a timer.
func (svc *Service) CheckHorizon(delay int64) error {
	if limit := svc.engine.Config.TimersHorizonSeconds; delay > limit*state.Second {
		return engine.Reject(engine.CodeHorizonExceeded, ReasonHorizon, "a delay may be at most %d seconds (QUEEN_TIMERS_MAX_HORIZON_S)", limit)
	}
	return nil
}

// CheckTimerPayload refuses a size that is too large for the payload of a timer with these headers.
func (svc *Service) CheckTimerPayload(size int, headers []byte) error {
	return svc.CheckPayloadOf("a timer", size, headers)
}

// escapedGrowth bounds by what factor the quotes and escapes of JSON enlarge an SQS message. Its sender knows nothing
// of them, so they must not keep it from being delayed (SQ19).
const escapedGrowth = 3

// CheckPayloadOf is CheckTimerPayload with the caller's name for what has the payload.
func (svc *Service) CheckPayloadOf(subject string, size int, headers []byte) error {
	limit := svc.engine.Config.TimersMaxPayloadBytes
	if size > limit && header.IsEscaped(headers) {
		limit *= escapedGrowth
	}
	if size > limit {
		return engine.Reject(engine.CodePayloadTooLarge, ReasonPayloadTooLarge,
			"the payload of %s may have at most %d bytes (QUEEN_TIMERS_MAX_PAYLOAD_BYTES)", subject, limit)
	}
	return nil
}

// CheckScheduling refuses new timers while they are switched off or cannot be logged. The caller
// holds the lock.
func (svc *Service) CheckScheduling() error {
	if svc.state.Switches.NoScheduling {
		return engine.Reject(engine.CodeTimersDisabled, string(engine.CodeTimersDisabled), "an operator has switched the scheduling of timers off")
	}
	return nil
}

// checkDelayed refuses an item that cannot become a timer. The caller holds the lock.
func (svc *Service) checkDelayed(q *state.Queue, it *PushItem, now int64) error {
	if it.Queue == "" || strings.Contains(it.Queue, "\x00") {
		return engine.Refuse(engine.CodeBadRequest, "a delayed item needs the name of a queue, without NUL")
	}
	if err := svc.CheckHorizon(svc.Remaining(it.delay(), now)); err != nil {
		return err
	}
	subject := "a message with a delay"
	if it.Delay == nil {
		subject = "a message with replace"
	}
	if err := svc.CheckPayloadOf(subject, len(it.Payload), it.Headers); err != nil {
		return err
	}
	return cmp.Or(svc.checkReplace(q, it), svc.CheckScheduling())
}

// addDelayed plans an item that becomes a timer.
func (p *PushPlan) addDelayed(tg *target, item *plannedItem, size int, out *pushOutcome) {
	if p.refused == nil {
		p.refused = p.svc.checkDelayed(tg.queue.live, item.PushItem, p.rec.Timestamp)
	}
	timer := p.svc.TimerFor(item.delay(), p.rec.Timestamp)
	out.Status, out.ID, out.DeliverAt = PushScheduled, item.id, p.svc.state.Clock.DeliverAt(&timer)
	out.Partition = "" // it is chosen when the timer fires (P1)
	tg.delayed = append(tg.delayed, *item)
	tg.bytes += size + timerBytes(tg)
	p.noteJob(tg, plannedJob{tg, len(tg.delayed) - 1, true})
}

// timerBytes bounds what a timer of a target adds to a record, besides its message.
func timerBytes(tg *target) int {
	const keyBytes = 36
	return engine.TimerOverhead + len(tg.queue.name) + keyBytes + max(len(tg.name), len(state.DefaultPartition))
}

// emitDelayed adds the events for the timers of a target.
func (p *PushPlan) emitDelayed(tg *target) {
	for i := range tg.delayed {
		it := &tg.delayed[i]
		if it.replaced {
			continue
		}
		timer := p.svc.TimerFor(it.delay(), p.rec.Timestamp)
		timer.Key = state.Key{Tenant: p.tenant, Space: tg.queue.name, Name: it.id.String()}
		// The partition is not that of tg, which may be a choice.
		body := state.TimerBody{Partition: cmp.Or(it.Partition, state.DefaultPartition), Follows: it.Replace}
		p.describe(it, &body.Message)
		engine.AddTimer(p.svc.engine, p.rec, timer, &body)
	}
}

// CountDelayed adds the timers of a plan to Service.DelayedItems, when it commits.
func (p *PushPlan) CountDelayed() {
	for _, tg := range p.targets.all {
		p.svc.DelayedItems += uint64(len(tg.delayed))
	}
}

// spoolUndelayed is spoolPush for items of which some are delayed. Those become timers even during
// push maintenance, which only keeps them from firing (T19).
func (svc *Service) spoolUndelayed(ctx context.Context, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	var delayed, others []PushItem
	for _, it := range items {
		if it.delayed() {
			delayed = append(delayed, it)
		} else {
			others = append(others, it)
		}
	}
	scheduled := make([]PushResult, len(delayed))
	if _, _, err := svc.planPush(tenant, producer, delayed, scheduled, pushSource{onlyTimers: true, counted: true}); err != nil {
		return nil, err
	}
	spooled, err := svc.spoolPush(ctx, tenant, producer, others) // it waits for the timers too
	if err != nil {
		return nil, err
	}
	results := make([]PushResult, len(items))
	for i := range items {
		if items[i].delayed() {
			results[i], scheduled = scheduled[0], scheduled[1:]
		} else {
			results[i], spooled = spooled[0], spooled[1:]
		}
	}
	return results, nil
}
