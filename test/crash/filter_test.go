//go:build linux

package crash

import (
	"context"
	"maps"
	"slices"
	"strings"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

const filteredQueue = "filtered"

// The steps of useFilter.
const (
	pushMixed = iota
	claimMatches
	widenFilter
	pushLast
)

// useFilter is the part of the script with a filtered group.
func (s *session) useFilter() {
	for step := range int64(pushLast + 1) {
		if s.do(call{Op: "filter", N: step}); step == claimMatches {
			s.checkpoint()
		}
	}
}

func (r *rig) filterStep(ctx context.Context, step int64) (err error) {
	push := func(ids ...string) {
		var items []item
		for _, id := range ids {
			items = append(items, item{filteredQueue, "p", id})
		}
		_, err = r.b.Producer.Push(ctx, nil, state.DefaultTenant, nil, pushItems(items))
	}
	pop := consume.PopRequest{Tenant: state.DefaultTenant, Queue: filteredQueue, Group: "g", Mode: "all", Batch: 2}
	switch step {
	case pushMixed:
		push("a0", "x1", "a2", "b3", "a4")
	case claimMatches:
		pop.Where = "transactionId prefix 'a' and headers.none !exists"
		_, err = r.b.Consumer.Pop(ctx, pop)
	case widenFilter:
		target := admin.FilterTarget{Tenant: state.DefaultTenant, Queue: filteredQueue, Group: "g"}
		err = r.b.Admin.SetFilter(ctx, target, "transactionId !prefix 'x'")
	case pushLast:
		push("x5", "b6")
	}
	return err
}

// filterState says which of those steps an image holds. The first pop writes two records.
type filterState struct{ pushed, registered, claimed, widened, pushedLast bool }

// after returns the states that a step can leave, the last if it has succeeded.
func (f filterState) after(step int64) (all []filterState) {
	switch step {
	case pushMixed:
		f.pushed = true
	case claimMatches:
		f.registered = f.pushed
		all = append(all, f)
		f.claimed = f.pushed
	case widenFilter:
		f.widened = f.registered
	case pushLast:
		f.pushedLast = true
	}
	return append(all, f)
}

// pending returns the ids that the group gets. What a claim has passed stays so under a wider filter (G10).
func (f filterState) pending() string {
	var ids []string
	if f.pushed {
		ids = append(ids, "a0", "x1", "a2", "b3", "a4")
	}
	if f.pushedLast {
		ids = append(ids, "x5", "b6")
	}
	return strings.Join(slices.DeleteFunc(ids, func(id string) bool {
		return f.registered && (id[0] == 'x' || id[0] == 'b' && !f.widened) || f.claimed && id == "b3"
	}), " ")
}

// checkFilter checks that the group has kept its filter, and lost no message that matches.
func (c *checker) checkFilter() {
	states, begun := map[filterState]bool{{}: true}, false
	for _, e := range c.certain.events {
		if e.Op != "filter" || e.Refused != "" {
			continue
		}
		before := slices.Collect(maps.Keys(states))
		if begun = true; e.done != never {
			clear(states)
		}
		for _, f := range before {
			next := f.after(e.call.N)
			if e.done != never {
				next = next[len(next)-1:]
			}
			for _, f := range next {
				states[f] = true
			}
		}
	}
	if !begun {
		return
	}
	res, err := c.r.b.Consumer.Pop(context.Background(), consume.PopRequest{Tenant: state.DefaultTenant, Queue: filteredQueue, Group: "g", Mode: "all"})
	if c.must("filtered pop", err); err != nil {
		return
	}
	var got, possible []string
	for _, m := range res.Messages {
		got = append(got, string(m.TxnID))
	}
	for f := range states {
		possible = append(possible, f.pending())
	}
	if !slices.Contains(possible, strings.Join(got, " ")) {
		c.fail("the filtered group gets %q, possible: %q", got, possible)
	}
}
