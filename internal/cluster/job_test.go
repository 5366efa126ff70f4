package cluster

import (
	"errors"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

func refusalCode(err error) engine.ErrorCode {
	if refusal, is := errors.AsType[*engine.Refusal](err); is {
		return refusal.Code
	}
	return ""
}

var jobScope = job.Scope{Tenant: state.DefaultTenant, Queue: "q"}

// startJob pushes a job and pops it. It returns the item that completes it.
func startJob(t *testing.T, b *broker.Broker, id string) []consume.AckItem {
	t.Helper()
	item := produce.PushItem{Queue: "q", TxnID: []byte(id), Payload: []byte("1")}
	assert.NilError(t, errorOf(b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{item})))
	got, err := b.Consumer.Pop(t.Context(),
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", LeaseSeconds: 3600})
	assert.Assert(t, err == nil && len(got.Messages) == 1, err)
	return []consume.AckItem{{
		TxnID: item.TxnID, Partition: got.Messages[0].PartitionUUID.String(), Lease: got.LeaseID.String(),
		Signal: consume.Completed, DelayMS: -1,
	}}
}

func queryOf(id string, waitMS int64) job.Query {
	return job.Query{Scope: jobScope, Jobs: []job.Ref{{ID: []byte(id)}}, WaitMS: waitMS}
}

func TestResultsProgressAndCancelsOutliveTheirLeaderJ2(t *testing.T) {
	c := startCluster(t, nil)
	leader, b := c.leader()
	ctx, tenant := t.Context(), state.DefaultTenant
	wantState := func(id string, want job.State) {
		t.Helper()
		jobs, err := b.Jobs.Get(ctx, queryOf(id, 0))
		assert.NilError(t, err)
		assert.Equal(t, jobs[0].State, want, id)
	}
	use := func(id string, items []consume.AckItem) []error {
		ref := job.Ref{ID: []byte(id)}
		report := job.Report{Scope: jobScope, Ref: ref, Lease: items[0].Lease, Progress: []byte("1")}
		retention := []state.Setting{{Name: "resultRetentionSeconds", Int: 600}}
		return []error{
			errorOf(b.Admin.Configure(ctx,
				admin.Configure{Tenant: tenant, Queue: "q", Merge: true, Settings: retention})),
			errorOf(b.Jobs.SetProgress(ctx, report)),
			errorOf(b.Jobs.Cancel(ctx, jobScope, ref)),
		}
	}
	withResult := func(items []consume.AckItem) []consume.AckItem {
		items[0].Result = []byte("1")
		return items
	}
	step := func(items []consume.AckItem) {
		t.Helper()
		assert.NilError(t, errorOf(b.Consumer.Transaction(ctx, tenant, nil, []consume.TxnOp{{Ack: &items[0]}}, nil,
			consume.Riders{})))
	}
	assert.NilError(t, errorOf(b.Consumer.Ack(ctx, tenant, "", startJob(t, b, "plain"))))
	items := startJob(t, b, "late")
	assert.NilError(t, errors.Join(use("late", items)...))
	step(withResult(items))
	assert.NilError(t, errorOf(b.Consumer.Ack(ctx, tenant, "", items)))
	c.awaitEqualDigests()
	for range 2 {
		wantState("plain", "completed")
		wantState("late", "completed")
		leader.stop()
		leader.start()
		leader, b = c.leader()
	}
}

func TestAWaitForAJobEndsWithItsLeaderJ3(t *testing.T) {
	endings := map[string]func(testCluster, *testMember){
		"handover": func(_ testCluster, leader *testMember) { leader.HandOver(t.Context()) },
		"stop":     func(_ testCluster, leader *testMember) { leader.stop() },
		"no quorum": func(c testCluster, leader *testMember) {
			for _, m := range c {
				if m != leader {
					m.stop()
				}
			}
		},
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, nil)
			leader, b := c.leader()
			startJob(t, b, "a")
			answered := make(chan error, 1)
			go func() {
				jobs, err := b.Jobs.Get(t.Context(), queryOf("a", 60_000))
				assert.Check(t, err != nil || jobs[0].State == "running", "%+v", jobs)
				answered <- err
			}()
			eventually(t, "the request waits", func() bool { return watchesOf(b) == 1 })
			end(c, leader)
			select {
			case err := <-answered:
				assert.Assert(t, err == nil || refusalCode(err) == engine.CodeNoLeader, "%v", err)
			case <-time.After(30 * time.Second):
				t.Fatal("the request still waits")
			}
		})
	}
}

func watchesOf(b *broker.Broker) (n int) {
	b.Engine.Locked(func() { n = b.Jobs.Watches.Len() })
	return n
}

func TestJobsKeepTheirEndsThroughTheUpgradeOfAClusterJ2(t *testing.T) {
	c := startCluster(t, func(c testCluster) {
		_, _, err := initAt(c[0].config.Broker, c[0].address, 1)
		assert.NilError(t, err)
	})
	leader, b := c.leader()
	ctx, tenant := t.Context(), state.DefaultTenant
	// use leaves a job completed and one cancelled. It returns what the features of the latest version have done.
	use := func(prefix string) (logged int, replace, follow error) {
		items := startJob(t, b, prefix+"completed")
		held := job.Report{Scope: jobScope, Ref: job.Ref{ID: items[0].TxnID}, Lease: items[0].Lease}
		logged, _, err := b.Jobs.Log(ctx, held, []string{"a line"})
		assert.NilError(t, errors.Join(err, errorOf(b.Consumer.Ack(ctx, tenant, "", items))))
		item := produce.PushItem{Queue: "q", TxnID: []byte(prefix + "cancelled"), Payload: []byte("1")}
		assert.NilError(t, errorOf(b.Producer.Push(ctx, nil, tenant, nil, []produce.PushItem{item})))
		item.Replace = true
		replace = errorOf(b.Producer.Push(ctx, nil, tenant, nil, []produce.PushItem{item}))
		op := timer.Op{Queue: "q", Key: "k", TxnID: item.TxnID, Payload: item.Payload, Delay: state.Hour, Follow: true}
		follow = errorOf(b.Timers.Apply(ctx, tenant, nil, []timer.Op{op}))
		assert.NilError(t, errorOf(b.Jobs.Cancel(ctx, jobScope, job.Ref{ID: item.TxnID})))
		return logged, replace, follow
	}
	wantEnds := func(prefixes ...string) {
		t.Helper()
		for _, prefix := range prefixes {
			for _, want := range []job.State{job.Completed, job.Cancelled} {
				jobs, err := b.Jobs.Get(ctx, queryOf(prefix+string(want), 0))
				assert.NilError(t, err)
				assert.Equal(t, jobs[0].State, want, prefix)
			}
		}
	}
	parallel := admin.Configure{Tenant: tenant, Queue: "q", Settings: []state.Setting{state.ParallelDelivery}}
	assert.NilError(t, errorOf(b.Admin.Configure(ctx, parallel)))
	logged, replace, follow := use("old-")
	assert.Equal(t, logged, 0)
	assert.Equal(t, refusalCode(replace), engine.CodeConflict)
	assert.ErrorContains(t, follow, "queend cluster upgrade")
	wantEnds("old-")

	eventually(t, "the version is raised", func() bool { return leader.Upgrade(ctx) == nil })
	logged, replace, follow = use("new-")
	assert.Equal(t, logged, 1)
	assert.NilError(t, errors.Join(replace, follow))
	c.awaitEqualDigests()
	leader.stop()
	leader.start()
	_, b = c.leader()
	wantEnds("old-", "new-")
}
