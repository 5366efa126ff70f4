package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// leftovers are the kinds of state that the message "old" can have when it is removed. Each gets a pop of it that has
// failed once before. Those that return a function keep their lease, and call it after the removal.
var leftovers = map[string]func(p *popped) (afterwards func()){
	"failures":       func(p *popped) func() { p.ack("old=failed:of-old"); return nil },
	"a delay":        func(p *popped) func() { p.ack("old=retry~86400000:of-old"); return nil },
	"a lost lease":   func(p *popped) func() { p.release(); return nil },
	"a late delay":   func(p *popped) func() { return func() { p.ack("old=failed~86400000:of-old") } },
	"a late release": func(p *popped) func() { return p.release },
	"a late expiry":  func(p *popped) func() { return func() { p.r.pass(state.Hour) } },
}

// removals are the ways in which a group loses the message "old", which is older than a minute, and keeps "new".
var removals = map[string]func(r *rig){
	"retentionSeconds": func(r *rig) {
		r.options(func(o *state.Options) { o.RetentionEnabled, o.RetentionSeconds = true, 60 })
		r.b.retention.Run()
	},
	"maxWaitTimeSeconds": func(r *rig) {
		r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 60 })
		r.b.retention.Run()
	},
	"dropOldest": func(r *rig) {
		r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 2, true })
		r.push("newest")
	},
	"purge": func(r *rig) {
		_, err := r.b.Admin.Purge(r.Context(),
			admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: new(r.now - state.Minute)})
		r.must(err)
	},
	"skip": func(r *rig) {
		_, err := r.b.Admin.Skip(r.Context(),
			admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: "p"})
		r.must(err)
	},
	"expiry": func(r *rig) { r.pass(10 * state.Minute) },
	"repair, or an earlier version": func(r *rig) {
		r.b.Engine.Locked(func() {
			rec := r.b.Engine.Begin()
			rec.Add(&state.LogStart{Partition: r.part("p").ID, Start: 1})
			r.b.Engine.Commit(rec)
		})
		r.reopen()
	},
}

func (p *popped) release() {
	p.r.Helper()
	_, err := p.r.b.Consumer.Release(p.r.Context(), state.DefaultTenant, p.LeaseID.String())
	p.r.must(err)
}

func TestR9_ARemovedMessageLeavesNothingToTheNext(t *testing.T) {
	t.Parallel()
	for way, remove := range removals {
		for kind, leave := range leftovers {
			for batch, size := range map[string]int{"alone": 1, "with the next": 2} {
				t.Run(way+"/"+kind+"/"+batch, func(t *testing.T) {
					r := failedOnce(t)
					afterwards := leave(r.pop(size))
					remove(r)
					if afterwards != nil {
						afterwards()
					}
					r.wantUnburdened(size == 1)
				})
			}
		}
	}
}

// failedOnce has the messages "old", which has failed once and lives for ten minutes, and "new".
func failedOnce(t *testing.T) *rig {
	r := newRig(t)
	r.options(func(o *state.Options) { o.RetryLimit, o.LeaseTime = 2, 1800 })
	_, err := r.storeEitherWay([]produce.PushItem{{
		Queue: "q", Partition: "p", TxnID: []byte("old"), Payload: []byte("1"),
		Options: produce.MessageOptions{TTLSeconds: 600},
	}})
	r.must(err)
	r.pop(1).want("old").ack("old=failed:of-old")
	r.pass(2 * state.Minute)
	r.push("new")
	return r
}

// wantUnburdened checks that "new" is delivered at once, with all its retries and without the error of another.
func (r *rig) wantUnburdened(neverDelivered bool) {
	r.Helper()
	r.b.Consumer.GiveBack(r.Context(), r.pop(1).want("new").PopResult) // which must not bring the old state back
	first := r.pop(1).want("new")
	if neverDelivered {
		first.attempt(1)
	}
	r.said(first.ack("new=failed"), "ok")
	r.said(r.pop(1).want("new").ack("new=failed"), "ok")
	r.said(r.pop(1).want("new").ack("new=failed"), "dlq")
	assert.Equal(r, r.page().Letters[0].LastError, "")
}

func TestR7_AutoAckLeavesNoFailuresToTheNextMessage(t *testing.T) {
	r := failedOnce(t)
	r.popReq(func(q *consume.PopRequest) { q.Batch, q.AutoAck = 1, true })
	r.wantUnburdened(true)
}

func TestR9_AVisibilityTimeoutEndsWithItsMessage(t *testing.T) {
	r := failedOnce(t)
	r.popReq(func(q *consume.PopRequest) { q.Batch, q.LeaseSeconds, q.Receive = 1, 43200, &consume.Receive{} })
	removals["retentionSeconds"](r)
	r.wantUnburdened(true)
	assert.Equal(t, r.b.Losses.All()[0].Messages, int64(1))
}

func TestA14_AMessageKeepsItsOwnDelayWhenAnEarlierOneIsRemoved(t *testing.T) {
	r := failedOnce(t)
	r.options(func(o *state.Options) { o.RetryPerMessage, o.RetryLimit = true, 1 })
	r.pop(2).want("old new").ack("new=failed~5000")
	removals["purge"](r)
	r.pop(1).want("")
	r.pass(6 * state.Second)
	r.said(r.pop(1).want("new").ack("new=failed"), "dlq")
}

// A partition whose messages were removed is picked beside the others, only to move its cursor.
func TestS4_AnEmptiedPartitionThatFillsDuringAReadCountsTowardsTheLimit(t *testing.T) {
	r := newRig(t)
	r.push("consumed", "removed")
	r.pop(1).ack("consumed=completed")
	r.pushTo("q", "other", "stored")
	r.flushed()
	r.b.Engine.Locked(func() {
		rec := r.b.Engine.Begin()
		rec.Add(&state.LogStart{Partition: r.part("p").ID, Start: 2})
		r.b.Engine.Commit(rec)
	})
	poll := r.newPoll(consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 10, Partitions: 1})
	_, done, err := poll.next()
	r.must(err)
	assert.Assert(t, !done, "the pop must read from disk")
	r.push("new")
	<-poll.looks
	result, err := poll.wait()
	r.must(err)
	(&popped{r, result}).want("new")
	r.pop(10).want("stored")
}
