package broker

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/backup/fsck"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// steadyInventory is the part of an inventory that format 5 adds. It is empty for earlier formats.
func steadyInventory(s *state.State) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if len(s.Clock.Steps()) == 0 {
		return nil
	}
	for _, step := range s.Clock.Steps() {
		add("step of the clock %+v", step)
	}
	for p := range s.Partitions.All() {
		if created := s.Clock.CreatedAt(p.UUID, p.LastPush); created != s.Clock.Wall(p.LastPush) {
			add("floor of %q/%q %d", p.Queue.Name, p.Name, created)
		}
		if p.PriorityFrom(p.Start) > 0 || p.ExpiresFrom(p.Start) {
			add("pending terms of %q/%q priority %d expiring %v", p.Queue.Name, p.Name, p.PriorityFrom(p.Start), p.ExpiresFrom(p.Start))
		}
		for cur := range p.Cursors.All() {
			if cur.Inflight != nil && cur.Inflight.Errors != nil {
				add("errors of %q/%q %+v", p.Queue.Name, p.Name, *cur.Inflight.Errors)
			}
			if marks := cur.Marks(); marks != nil {
				add("marks of %q/%q %+v", p.Queue.Name, p.Name, *marks)
			}
		}
	}
	for _, q := range s.Queues {
		if q.Annotations != nil {
			add("annotations of %q %q", q.Name, q.Annotations)
		}
		for _, g := range q.Groups {
			if g.Filter != nil {
				add("filter of %q on %q %s", g.Name, q.Name, g.Filter.Canonical())
			}
		}
		for _, f := range q.Flows {
			add("flow of %q on %q %+v", f.Group, q.Name, *f.Policy)
			for _, key := range f.KeysFrom("", f.KeyCount()) {
				add("key %q of %q on %q %+v", key, f.Group, q.Name, f.Key(key))
			}
		}
	}
	for t := range s.Timers.From(state.Key{}) {
		add("timer %q %q named %v", t.Space, t.Name, t.Named)
	}
	return lines
}

// populateFormat5 stores what format 5 adds, under names that end with a stage.
func (r *rig) populateFormat5(stage string) {
	r.switchTo(state.Switches{})
	r.populateMovedTimer("moved-" + stage)
	r.populateEncryptedName("deleted-" + stage)
	r.populateWorkerErrors("errors-" + stage)
	r.populateJobs("jobs-" + stage)
	r.populateReceipts("receipts-" + stage)
	r.populateFilter("filter-" + stage)
	r.populateClock("clock-" + stage)
}

// populateFilter makes a filtered group that has leased the first and the third of three messages.
func (r *rig) populateFilter(queue string) {
	r.pushTo(queue, "p", "a", "x", "b")
	r.popReq(func(q *consume.PopRequest) {
		q.Queue, q.Group, q.Where = queue, "g", `data in ('a', 'b', 1.5, null) and transactionId !prefix 'é''s'`
	})
}

func TestTheFiltersInTheSampleOfFormat5StillWork(t *testing.T) {
	t.Parallel()
	r := formatRig(t, unpack(t, filepath.Join(formats, "5", "killed.tar.gz")))
	r.maintenance(false)
	r.pass(state.Hour)
	for _, queue := range []string{"filter-base", "filter-delta", "filter-log"} {
		r.pushTo(queue, "p", "y")
		(&popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group = queue, "g" })}).want("a b")
	}
}

// populateJobs makes a parallel queue with a flow policy, and messages, a timer and a dead letter with options.
func (r *rig) populateJobs(queue string) {
	r.settings(queue, "delivery=parallel", "priorities=true", "onExpiry=deadLetter")
	job := func(pool, id string, priority int32) produce.PushItem {
		return produce.PushItem{Queue: queue, Partition: pool, TxnID: []byte(id), Payload: []byte("1"), Options: produce.MessageOptions{Priority: priority, TTLSeconds: 3600}}
	}
	r.pushItems([]produce.PushItem{job("a/~", "dead", 3)})
	r.popJob(queue).ack("dead=dlq:bad")
	r.pushItems([]produce.PushItem{job("a/~", "low", 1), job("b/~", "high", 7), job("paused/~", "held", 9)})
	_, err := r.b.Timers.Apply(r.Context(), state.DefaultTenant, nil, []timer.Op{
		{Queue: queue, Key: "k", TxnID: []byte("timed"), Payload: []byte("1"), Delay: state.Day, Options: produce.MessageOptions{Priority: 5, TTLSeconds: 60}},
	})
	r.must(err)
	at := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: queue, Group: "g"}
	rate := state.FlowRate{Messages: 600, PerSeconds: 60, Burst: 20}
	_, err = r.b.Admin.SetFlow(r.Context(), at, state.FlowPolicy{KeySeparator: "/", Concurrency: 8, Rate: rate, PerKey: state.KeyLimits{Concurrency: 2, Rate: rate, Weight: 2}})
	r.must(err)
	_, err = r.b.Admin.OverrideKey(r.Context(), at, "a", state.KeyLimits{Concurrency: state.Lifted, Rate: state.FlowRate{Messages: 50}, Weight: 3})
	r.must(err)
	_, err = r.b.Admin.PauseKey(r.Context(), at, "paused", 0)
	r.must(err)
}

func (r *rig) popJob(queue string) *popped {
	r.Helper()
	return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group, q.Batch = queue, "g", 1 })}
}

// wantJobsWork checks that what populateJobs has stored means what it did then.
func (r *rig) wantJobsWork(queue string) {
	r.pass(2 * state.Minute) // the buckets fill
	r.popJob(queue).want("high").ack("high=completed")
	r.pass(2 * state.Hour)
	r.popJob(queue).want("")
	var letters []string
	for _, l := range r.page(func(q *deadletter.DeadLetterQuery) { q.Queue = &queue }).Letters {
		letters = append(letters, fmt.Sprintf("%s:%s:%d", l.TxnID, l.Error, l.Priority))
	}
	assert.DeepEqual(r, letters, []string{"low:expired:1", "dead:bad:3"})
	timer, err := r.b.Timers.Peek(r.Context(), state.DefaultTenant, queue, "k")
	r.must(err)
	assert.Equal(r, timer.Options, produce.MessageOptions{Priority: 5, TTLSeconds: 60})
}

// The stages base and delta are in segment files, and the last is only in the log.
func TestTheJobsInTheSampleOfFormat5StillWork(t *testing.T) {
	t.Parallel()
	for _, stage := range []string{"base", "delta", "log"} {
		formatRig(t, unpack(t, filepath.Join(formats, "5", "killed.tar.gz"))).wantJobsWork("jobs-" + stage)
	}
}

func TestABackupKeepsFlowPoliciesPrioritiesAndLifetimes(t *testing.T) {
	t.Parallel()
	r := formatRig(t, t.TempDir())
	r.populateClock("clock")
	r.populateJobs("flushed")
	r.flushed()
	r.populateJobs("logged")
	want, live, stopped := r.inventory(), &folder{dir: t.TempDir()}, &folder{dir: t.TempDir()}
	assert.NilError(t, fsck.BackupDir(context.Background(), copyDir(t, r.cfg.Dir), fsck.Offloaded{}, stopped,
		func(d fsck.Damage) {
			t.Errorf("%+v", d)
		}))
	r.must(r.b.Backup(t.Context(), live))
	for _, dir := range []string{live.dir, stopped.dir} {
		for _, queue := range []string{"flushed", "logged"} {
			restored := formatRig(t, copyDir(t, dir))
			restored.wantInventory("restored", want)
			restored.wantJobsWork(queue)
		}
	}
}

// populateReceipts makes a queue with annotations, individual acks and send keys. Of its three messages the second
// is completed, and the others have different timeouts.
func (r *rig) populateReceipts(queue string) {
	r.must(r.b.Admin.EditQueue(r.Context(), state.DefaultTenant, queue,
		func(*admin.QueueSetup) (admin.QueueEdit, error) {
			return admin.QueueEdit{Settings: []state.Setting{{Name: "ackMode", Text: "individual"}}, Annotations: map[string]string{"team": "billing"}}, nil
		}))
	r.sendWithKeys(queue, "a", "b", "c")
	res := r.receiveAll(queue)
	receipt := func(i int) consume.Receipt {
		return consume.Receipt{
			Partition: res.Messages[i].PartitionUUID, Offset: res.Messages[i].Offset, Lease: res.LeaseID,
		}
	}
	_, err := r.b.Consumer.Settle(r.Context(), &consume.SettleRequest{Tenant: state.DefaultTenant, Queue: queue, MaxSeconds: 3600, Changes: []consume.ReceiptChange{
		{Receipt: receipt(1), Complete: true}, {Receipt: receipt(2), Seconds: 600},
	}})
	r.must(err)
}

func (r *rig) sendWithKeys(queue string, keys ...string) {
	req := &produce.SendRequest{Tenant: state.DefaultTenant, Queue: queue, Keys: keys, KeySeconds: 86400}
	for _, key := range keys {
		req.Items = append(req.Items, produce.PushItem{Partition: "p", TxnID: []byte(key), Payload: []byte("1")})
	}
	_, err := r.b.Producer.Send(r.Context(), req)
	r.must(err)
}

func (r *rig) receiveAll(queue string) *consume.PopResult {
	return r.popReq(func(q *consume.PopRequest) {
		q.Queue, q.Group, q.Batch, q.LeaseSeconds, q.Receive = queue, "", 10, 300, &consume.Receive{}
	})
}

func TestTheReceiptsInTheSampleOfFormat5StillWork(t *testing.T) {
	t.Parallel()
	r := formatRig(t, unpack(t, filepath.Join(formats, "5", "killed.tar.gz")))
	r.maintenance(false)
	r.pass(state.Hour)
	for _, queue := range []string{"receipts-base", "receipts-delta", "receipts-log"} {
		r.sendWithKeys(queue, "b", "d")
		var got []string
		for _, m := range r.receiveAll(queue).Messages {
			count, _ := m.Receives()
			got = append(got, fmt.Sprintf("%s:%d", m.TxnID, count))
		}
		assert.DeepEqual(t, got, []string{"a:2", "c:2", "d:1"})
	}
}

// populateClock makes two steps of the clock, a floor, and a timer that format 4 cannot hold.
func (r *rig) populateClock(queue string) {
	e := r.b.Engine
	for i, wrongBy := range []int64{state.Hour, 0} {
		e.Config.Wall = func() int64 { return e.Config.Now() + e.Clock.Lead() + wrongBy }
		r.must(e.Clock.Follow())
		r.pushTo(queue, "p", fmt.Sprint(i))
	}
	e.Config.Wall = nil
	r.switchTo(state.Switches{})
	r.pushItems([]produce.PushItem{{Queue: queue, Payload: []byte("1"), Delay: &produce.Delay{Micros: r.clock() + 30*state.Day + 7, Absolute: true}}})
}

// populateWorkerErrors makes a queue with jitter, a cursor with errors and a dead letter with one.
func (r *rig) populateWorkerErrors(queue string) {
	_, err := r.b.Admin.Configure(r.Context(), admin.Configure{
		Tenant: state.DefaultTenant, Queue: queue, Settings: []state.Setting{{
			Name: "redeliveryJitterPercent", Int: 20,
		}},
	})
	r.must(err)
	r.pushTo(queue, "p", "a", "b")
	failing := &popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue = queue })}
	failing.ack("a=failed:declined b=retry:busy")
	_, err = r.b.Admin.Skip(r.Context(),
		admin.SkipRequest{Tenant: state.DefaultTenant, Queue: queue, Partition: "p", DeadLetter: true})
	r.must(err)
}
