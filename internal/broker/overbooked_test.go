package broker

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// A pop reserves for a partition before it has read it. What it then does not use must go to the urgent work of the
// same key, and not let the less urgent work of another key pass.
func TestP4_WhatAPopReservesInVainLetsNoLowerPriorityPass(t *testing.T) {
	type push struct {
		priority  int32
		part, ids string // an id that begins with x is not delivered
	}
	places := func(n int64) state.KeyLimits { return state.KeyLimits{Concurrency: n} }
	tokens := state.KeyLimits{Rate: state.FlowRate{Messages: 3, Burst: 3, PerSeconds: 3600}}
	low := push{0, "b/~", "low"}
	for name, c := range map[string]struct {
		limits state.KeyLimits
		pushes []push
		want   string // the sorted ids of each pop, until one is empty
	}{
		"all places":  {places(2), []push{{9, "a/~", "x1 x2"}, {3, "a/~", "m1 m2"}, low}, "low m1 m2"},
		"some places": {places(2), []push{{9, "a/~", "top x"}, {3, "a/~", "m1 m2"}, low}, "top, low m1"},
		"tokens":      {tokens, []push{{9, "a/~", "top x1 x2"}, {3, "a/~", "m1 m2 m3"}, low}, "top, low m1 m2"},
		"a cut share": {places(3), []push{{9, "a/~", "top x"}, {3, "a/~", "m1 m2 m3"}, low}, "m1 top, low m2"},
		"another key in between": {
			places(3), []push{{9, "a/~", "top x"}, {3, "b/~", "m"}, {0, "a/~", "l1 l2"}}, "top, l1 l2 m",
		},
		"below the limit": {places(9), []push{{9, "a/~", "top x"}, {3, "a/~", "m"}, low}, "low m top"},
		"ordered":         {places(1), []push{{9, "a/1", "x"}, {3, "a/2", "m"}, {0, "b/1", "low"}}, "low m"},
	} {
		for _, why := range []string{"unmatched", "expired"} {
			t.Run(name+", "+why, func(t *testing.T) {
				r := newParallelRig(t, nil, "priorities=true")
				target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "g"}
				_, err := r.b.Admin.SetFlow(r.Context(), target, state.FlowPolicy{KeySeparator: "/", PerKey: c.limits})
				r.must(err)
				for _, p := range c.pushes {
					for id := range strings.FieldsSeq(p.ids) {
						options := produce.MessageOptions{Priority: p.priority}
						if id[0] == 'x' && why == "expired" {
							options.TTLSeconds = 1
						}
						r.pushWith(options, p.part, id)
					}
				}
				r.flushed()
				r.reopen()
				r.pass(state.Day) // which also fills the buckets
				var pops []string
				for {
					res := r.popReq(func(q *consume.PopRequest) {
						q.Group, q.Batch = "g", 10
						if why == "unmatched" {
							q.Where = "transactionId !prefix 'x'"
						}
					})
					if len(res.Messages) == 0 {
						break
					}
					pops = append(pops, sortedIDs(res.Messages))
				}
				assert.Equal(t, strings.Join(pops, ", "), c.want)
			})
		}
	}
}

// Two pools have a suspect in memory, of which only one may run. The other pool then needs a retry from the disk, but
// a pop that has claimed a job reads no more.
func TestP4_NothingTakesThePlaceOfARetryThatWasNotRead(t *testing.T) {
	for name, c := range map[string]struct {
		priority int32
		perPool  int
	}{
		"new jobs":         {9, 2},
		"a lower priority": {0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := newParallelRig(t, nil, "priorities=true")
			urgent := produce.MessageOptions{Priority: 9}
			r.pushWith(urgent, "b/~", "r")
			running := &popped{r, r.popReq(func(q *consume.PopRequest) { q.LeaseSeconds = 3600 })}
			r.flushed()
			r.pushWith(urgent, "a/~", "s1")
			r.pushWith(urgent, "b/~", "s2")
			for range 2 {
				assert.Equal(t, sortedIDs(r.pop(2).Messages), "s1 s2")
				r.pass(61 * state.Second)
			}
			running.settleJobs("retry")
			r.pushWith(produce.MessageOptions{Priority: c.priority}, "b/~", "n1", "n2")
			pop := func() string {
				res := r.popReq(func(q *consume.PopRequest) {
					q.Batch, q.PerPartition, q.Partitions = 10, c.perPool, 0
				})
				return sortedIDs(res.Messages)
			}
			assert.Equal(t, pop(), "s1")
			assert.Equal(t, pop(), "n1 r")
		})
	}
}
