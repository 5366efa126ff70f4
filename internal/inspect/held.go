package inspect

import (
	"cmp"
	"fmt"
	"math"

	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// This file has what a flow policy adds to the standing of a partition, to a survey and to the findings (FL33, FL34).

// applyLimits turns a ready partition into a held one if a limit applies to it. The caller holds the lock.
func (s *standing) applyLimits(g *state.Group, now int64) {
	limits := delivery.LimitsOf(g)
	if limits == nil || s.state != Ready && s.state != Leased {
		return
	}
	switch s.limits = limits.Outlook(s.partition, now); {
	case s.limits.HeldBy == "":
	case s.state == Leased:
		s.limits.Freed = s.inflight().Claimed // at the limit, its messages will have waited until then
	default:
		s.state, s.until = PartitionState(s.limits.HeldBy), s.limits.Until
	}
}

// unheldSince returns since when the head has been waiting for a worker, and not for a limit.
func (s *standing) unheldSince() int64 { return max(s.waitingSince(), s.limits.Freed) }

// justFreed reports whether a ready partition was held a moment ago. Under a limit that is in full use, tokens
// and places come and go all the time, and the diagnosis must not depend on the instant at which it looks.
func (s *standing) justFreed(now int64) bool {
	return s.limits.Freed > s.waitingSince() && now-s.limits.Freed < silence
}

// addJustFreed goes on counting a partition under the rate or the concurrency that has just held it.
func (v *survey) addJustFreed(s *standing) {
	v.changes = min(v.changes, s.limits.Freed+silence)
	if s.limits.FreedFrom == delivery.ByRate {
		v.rateLimited.add(s)
	}
	if s.limits.FreedFrom == delivery.ByConcurrency {
		v.concurrencyLimited.add(s)
	}
}

// heldTally counts the partitions that one kind of limit holds. Its example is the one with the oldest head.
type heldTally struct {
	tally
	manyKeys bool
}

func (t *heldTally) add(s *standing) {
	t.manyKeys = t.manyKeys || t.partitions > 0 && t.example.limits.Key != s.limits.Key
	t.tally.add(s, s.lag, -s.waitingSince())
}

// workable returns how many workers a group can use: one for each job or ordered partition that is leased or could be
// claimed now. limited reports that tokens may raise that number without any event. The caller holds the lock.
func (v *survey) workable(g *state.Group, now int64) (partitions int, limited bool) {
	ordered := v.ready.partitions - v.jobs.readyPartitions
	claimable := ordered + int(v.jobs.claimable)
	if limits := delivery.LimitsOf(g); limits != nil {
		claimable = min(int(math.Round(v.readyShares))+int(v.jobs.claimable), limits.GroupRoom(now))
		limited = claimable < ordered+int(v.jobs.Ready)
	}
	return v.leased.partitions + int(v.jobs.Running) + claimable, limited
}

// heldLimits are the limits that the findings name.
type heldLimits struct {
	rate        state.FlowRate
	concurrency int64
	separator   bool // without one, the keys are the partitions
}

// limitsOf returns the limits that hold the examples of a survey. The caller holds the lock.
func (v *survey) limitsOf(g *state.Group) (l heldLimits) {
	f := g.Queue.Flows[g.Name]
	if f == nil {
		return l
	}
	l = heldLimits{f.Policy.Rate, f.Policy.Concurrency, f.Policy.KeySeparator != ""}
	if o := &v.rateLimited.example.limits; !o.ByGroup {
		l.rate = *cmp.Or(f.RulesOf(o.Key).Rate, &state.FlowRate{})
	}
	if o := &v.concurrencyLimited.example.limits; !o.ByGroup {
		l.concurrency = f.RulesOf(o.Key).Concurrency
	}
	return l
}

// held returns the finding about a tally. hold continues the sentence that begins with what is held.
func (e *evidence) held(t *heldTally, cause Cause, hold, remedy string) *Finding {
	if t.partitions == 0 {
		return nil
	}
	f, o := e.about(&t.tally, cause, problemIf(cause == CauseKeyPaused && e.heldByKeys())), &t.example.limits
	f.Key, f.Remedy = new(o.Key), remedy
	if f.Until != 0 {
		hold += " for another " + span(max(f.Until-e.now, state.Second))
	}
	subject, whose := fmt.Sprintf("Key %q", o.Key), ""
	switch limited := cause != CauseKeyPaused; {
	case limited && o.ByGroup:
		subject, f.Key = "Delivery", nil
	case limited && !e.limits.separator:
		subject = fmt.Sprintf("Partition %q", o.Key)
	case t.manyKeys:
		whose = " of this and other keys"
	}
	f.Summary = fmt.Sprintf("%s %s. %s%s %s waiting for that reason.",
		subject, hold, t.amount(), whose, agree(t.messages, "is", "are"))
	if o.Unused {
		f.Summary += " The rate began without tokens, as it does after a restart or a change of leader."
	}
	return f
}

// heldBy returns the predicate for a limit that holds a partition until some end, or has just held it.
func heldBy(s *standing, limit, end string) string {
	owner := "its"
	if s.limits.ByGroup {
		owner = "the group's"
	}
	if s.state == Ready {
		return fmt.Sprintf("was held by %s %s a moment ago, and is free now", owner, limit)
	}
	return fmt.Sprintf("is held by %s %s%s", owner, limit, end)
}

const limitAdvice = "Wait. More workers will not help. If the limit is too low, raise it in the group's flow policy."

func (e *evidence) keyPaused([]Finding) *Finding {
	if e.pausedKeys.example.until == 0 {
		return e.held(&e.pausedKeys, CauseKeyPaused, "is paused until somebody resumes it", "Resume the key.")
	}
	return e.held(&e.pausedKeys, CauseKeyPaused, "is paused", "Resume the key, or wait for the pause to end.")
}

func (e *evidence) atRate([]Finding) *Finding {
	t, rate := &e.rateLimited, e.limits.rate
	period := "a second"
	if rate.PerSeconds > 1 {
		period = "in " + count(rate.PerSeconds, "second")
	}
	limit := fmt.Sprintf("rate of %s %s", count(rate.Messages, "message"), period)
	return e.held(t, CauseRateLimited, heldBy(&t.example, limit, ""), limitAdvice)
}

func (e *evidence) atConcurrency([]Finding) *Finding {
	t := &e.concurrencyLimited
	hold := heldBy(&t.example, "concurrency of "+number(e.limits.concurrency), " until a lease ends")
	return e.held(t, CauseConcurrencyLimited, hold, limitAdvice)
}
