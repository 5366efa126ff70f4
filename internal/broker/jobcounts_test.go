package broker

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// rigInBackOff returns a parallel queue in which job a waits an hour for its retry, b and d are done, c is running
// under the returned lease, and e is new.
func rigInBackOff(t *testing.T, options ...string) (*rig, *popped) {
	t.Parallel()
	r := newRig(t, func(c *engine.Config) { c.EncryptionKey = make([]byte, 32) })
	r.settings("q", append(options, "leaseTime=600")...)
	r.options(func(o *state.Options) { o.Parallel = true })
	r.pushTo("q", "", "a", "b", "c", "d", "e")
	held := r.popBy("w", 4).want("a b c d")
	held.ack("a=failed~3600000:boom b=completed d=completed")
	return r, held
}

func (r *rig) wantJobDepth(group string, ready, running, delayed int64) {
	r.Helper()
	want := inspect.DepthRow{Pending: ready + running + delayed, Ready: ready, Processing: running, Delayed: delayed}
	assert.Equal(r.T, r.depth(group).DepthRow, want)
}

// wantRoomForJobs fills the queue with jobs of one size.
func (r *rig) wantRoomForJobs(want, bytes int) {
	r.Helper()
	for n := 0; ; n++ {
		items := []produce.PushItem{{Queue: "q", Payload: fmt.Appendf(nil, `"%*d"`, bytes, n)}}
		if _, err := r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, nil, items); err != nil {
			r.wantCode(err, engine.CodeQueueFull)
			assert.Equal(r.T, n, want)
			return
		}
	}
}

func TestP7_DepthAndStatusTellJobsApart(t *testing.T) {
	r, _ := rigInBackOff(t)
	r.wantJobDepth(state.QueueMode, 1, 1, 1)
	r.wantJobDepth("", 1, 1, 1)
	for status, want := range map[inspect.MessageStatus]string{
		"pending": "e a", "processing": "c", "completed": "d b",
	} {
		r.browses(want, func(q *inspect.MessagesQuery) { q.Status = status })
	}
	r.popAs("other", 5).ack("a=completed c=completed d=completed e=completed")
	r.wantJobDepth("", 1, 2, 1)
	r.options(func(o *state.Options) { o.DelayedProcessing = 10 })
	r.wantJobDepth(state.QueueMode, 0, 1, 2)
	r.pass(11 * state.Second)
	r.pushTo("q", "", "f", "g")
	r.flushed()
	r.wantJobDepth(state.QueueMode, 1, 1, 3)
}

func TestP7_AJobThatSeveralGroupsNeedCountsOnce(t *testing.T) {
	r, _ := rigInBackOff(t, "maxMessages=60", "overflow=dropOldest")
	random, groups := rand.New(rand.NewPCG(3, 4)), []string{state.QueueMode, "g", "h"}
	for step := range 1500 {
		switch group := groups[random.IntN(3)]; random.IntN(60) {
		case 0:
			r.seek(group, admin.SeekTarget{ToBeginning: true})
		case 1:
			r.deleteGroup("h", nil, true)
		default:
			r.pushTo("q", "", fmt.Sprint(step))
			got := r.popAs(group, 1+random.IntN(12))
			for _, m := range got.Messages[min(random.IntN(2), len(got.Messages)):] {
				got.ack(string(m.TxnID) + []string{"=completed", "=completed", "=retry~90000"}[random.IntN(3)])
			}
			r.pass(10 * state.Second)
		}
		if step%500 == 499 {
			r.reopen()
		}
		p, needed := r.part("Default"), map[queend.Offset]bool{}
		for g := range p.Queue.ActiveGroups {
			for off := p.Start; off < p.End; off++ {
				if !p.Cursors.Find(g.ID).Job(off).Done {
					needed[off] = true
				}
			}
		}
		r.wantBacklog(int64(len(needed)))
	}
}

func TestP7_ManyOpenJobsAreCountedRepeatedAndPurgedInSteps(t *testing.T) {
	r, _ := rigInBackOff(t)
	const open = state.SpanStep + 4
	ids := series("j", 2*open)
	r.pushTo("q", "", ids...)
	for _, group := range []string{state.QueueMode, "g"} {
		var call strings.Builder
		for i := range open {
			call.WriteString(ids[2*i] + "=completed ")
		}
		r.popAs(group, 10_000).ack(call.String())
	}
	r.wantBacklog(open + 5)
	back := admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: new("Default"), OnlyBack: true}
	back.To.Offset = new(queend.Offset(5))
	_, err := r.b.Admin.Seek(r.Context(), back)
	r.must(err)
	r.wantJobDepth(state.QueueMode, 2*open, 2, 1)
	purged, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})
	r.must(err)
	assert.Equal(t, purged, admin.PurgeResult{Messages: 2*open + 5, Partitions: 1})
	r.wantBacklog(0)
}

func TestP9_SkipTakesAnyOneJob(t *testing.T) {
	r, _ := rigInBackOff(t)
	skip := func(off *queend.Offset) error {
		req := admin.SkipRequest{
			Tenant: state.DefaultTenant, Queue: "q", Partition: "Default", Offset: off, DeadLetter: off == nil,
		}
		_, err := r.b.Admin.Skip(r.Context(), req)
		return err
	}
	r.pushTo("q", "", "f")
	r.must(skip(new(queend.Offset(5))))
	for _, off := range []queend.Offset{-1, 1, 5, 6} {
		r.wantCode(skip(&off), engine.CodeConflict)
	}
	r.must(skip(nil))
	r.wantLastErrors("a:skipped by an operator:boom")
	r.wantJobDepth("", 1, 1, 0)
	r.pop(9).want("e")
}

func TestP9_ASeekOnlyBackKeepsEarlierJobs(t *testing.T) {
	r, _ := rigInBackOff(t)
	req := admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: new("Default"), DryRun: true}
	req.To.Offset = new(queend.Offset(3))
	got, err := r.b.Admin.Seek(r.Context(), req)
	r.must(err)
	assert.Equal(t, got, admin.SeekResult{Partitions: 1, Repeated: 1, Skipped: 2})
	req.DryRun, req.OnlyBack = false, true
	got, err = r.b.Admin.Seek(r.Context(), req)
	r.must(err)
	assert.Equal(t, got, admin.SeekResult{Partitions: 1, Repeated: 1})
	r.reopen()
	r.wantJobDepth("", 2, 1, 1)
	r.pop(9).want("d e").attempt(1)
}

func TestP9_TheNameOfAPoolCoversAllItsPartitions(t *testing.T) {
	r, _ := rigInBackOff(t)
	r.pushTo("q", "acme/~p5", "urgent")
	r.pushTo("q", "acme/~17", "spread")
	r.pushTo("q", "acme/1", "ordered")
	r.browses("spread urgent", func(q *inspect.MessagesQuery) { q.Partition = "acme/~" })
	seek := admin.SeekRequest{
		Tenant: state.DefaultTenant, Queue: "q", Partition: new("acme/~"), To: admin.SeekTarget{ToEnd: true},
	}
	moved, err := r.b.Admin.Seek(r.Context(), seek)
	r.must(err)
	assert.Equal(t, moved, admin.SeekResult{Partitions: 2, Skipped: 2})
	_, err = r.b.Admin.Purge(r.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: new("acme/~")})
	r.must(err)
	r.browses("ordered e d c b a")
	_, err = r.b.Admin.Purge(r.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: new("acne/~")})
	r.wantCode(err, engine.CodeNotFound)
}

func TestP7_FinishedJobsTakeNoRoom(t *testing.T) {
	for limit, room := range map[string]int{"maxMessages=10": 7, "maxBytes=11000": 10} {
		t.Run(limit, func(t *testing.T) {
			r, _ := rigInBackOff(t, limit)
			r.pop(1)
			for range 3 {
				r.wantRoomForJobs(room, 1000)
				r.popReq(func(q *consume.PopRequest) { q.AutoAck = true })
			}
		})
	}
}

func TestP7_ExpiredJobsFreeTheirRoom(t *testing.T) {
	for files, letters := range map[bool]string{false: "", true: "retried:expired"} {
		t.Run(fmt.Sprint(files), func(t *testing.T) {
			r, _ := rigInBackOff(t, "maxMessages=6")
			r.options(func(o *state.Options) { o.FileExpired = files })
			r.pushWith(produce.MessageOptions{TTLSeconds: 60}, "", "retried", "running", "new")
			r.pop(3).ack("retried=failed~3600000")
			for _, room := range []int{0, 2} {
				r.pass(40 * state.Second)
				r.must(r.b.capacity.Expire())
				r.wantRoomForJobs(room, 1)
			}
			r.wantDeadLetters(letters)
		})
	}
}

func TestP9_ADroppedJobIsLostUnlessItsWorkerCompletesIt(t *testing.T) {
	for ack, lost := range map[string]int{"c=completed": 1, "c=failed": 2, "b=completed": 2} {
		t.Run(ack, func(t *testing.T) {
			r, held := rigInBackOff(t, "maxMessages=5", "overflow=dropOldest")
			r.pushTo("q", "", "f", "g")
			r.wantLosses("")
			r.pushTo("q", "", "h", "i")
			r.wantLosses("default/dropOldest=1")
			held.ack(ack)
			r.pass(state.Hour)
			r.wantLosses(fmt.Sprint("default/dropOldest=", lost))
			r.pop(9).want("e f g h i")
		})
	}
}
