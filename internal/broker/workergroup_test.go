package broker

import (
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/shortcut"
)

// newWorkerRig has a job queue with some jobs.
func newWorkerRig(t *testing.T, ids ...string) *rig {
	r := newRig(t)
	r.settings("q", "delivery=parallel", "leaseTime=600", "namespace=n")
	r.pushTo("q", "", ids...)
	return r
}

func asWorker(group string, n int) func(*consume.PopRequest) {
	return func(q *consume.PopRequest) { q.AsWorker, q.Group, q.Batch = true, group, n }
}

func (r *rig) workerPop(group string, n int) *popped {
	r.Helper()
	return &popped{r, r.popReq(asWorker(group, n))}
}

// refusesWorker checks that a pop is refused with a text, and changes no group.
func (r *rig) refusesWorker(group, text string, change ...func(*consume.PopRequest)) {
	r.Helper()
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Mode: "all", AsWorker: true, Group: group}
	for _, f := range change {
		f(&req)
	}
	before := r.groupNames()
	_, err := r.popEitherWay(req)
	r.wantCode(err, engine.CodeConflict)
	assert.ErrorContains(r, err, text)
	assert.Equal(r, r.groupNames(), before)
}

func (r *rig) groupNames() (names string) {
	r.b.Engine.Locked(func() {
		groups := r.b.Engine.State.Queue(state.DefaultTenant, "q").Groups
		names = strings.Join(slices.Sorted(maps.Keys(groups)), " ")
	})
	return names
}

func (r *rig) deleteGroupOfQ(group string, registration bool) {
	r.Helper()
	_, err := shortcut.DeleteGroup(r.Context(), r.b.Admin, state.DefaultTenant, group, new("q"), registration)
	r.must(err)
}

func (r *rig) declareGroup(name string) (tookOver bool, err error) {
	out, err := r.b.Admin.Import(r.Context(), admin.Import{
		Tenant: state.DefaultTenant, Queue: "q", ForWorkers: true, Groups: []admin.ImportGroup{{Name: name, Start: -1}},
	})
	return out.TookOver, err
}

// takeOverRestarts are the ways in which a start can learn of a takeover.
var takeOverRestarts = map[string]func(*rig){
	"none":    func(*rig) {},
	"restart": (*rig).reopen,
	"delta": func(r *rig) {
		r.pass(state.Minute) // so that the outcome partitions are packed
		r.checkpointed(false)
		r.reopen()
	},
	"base": func(r *rig) {
		r.checkpointed(true)
		r.reopen()
	},
}

func TestTheFirstNamedGroupGetsAllOfTheDefaultGroupJ12(t *testing.T) {
	t.Parallel()
	for name, restart := range takeOverRestarts {
		t.Run(name, func(t *testing.T) {
			r := newWorkerRig(t, "done", "dead", "retried", "running", "cancelled", "waiting")
			held := r.workerPop("", 4).want("done dead retried running")
			held.completeWith("done", "1")
			held.ack("dead=dlq:broken retried=dlq")
			r.retryJob("retried")
			_, err := held.report("running", "40")
			r.must(err)
			running := job.Report{Scope: scopeOfQ(""), Ref: refOf("running"), Lease: held.LeaseID.String()}
			_, _, err = r.b.Jobs.Log(r.Context(), running, []string{"begun"})
			r.must(err)
			r.cancel(state.QueueMode, "cancelled")
			r.pushJob("delayed", func(it *produce.PushItem) { it.Delay = &produce.Delay{Micros: state.Hour} })
			r.cancel(state.QueueMode, "delayed")
			r.setFlow(state.FlowPolicy{Concurrency: 2})
			r.overrideKey("key", state.KeyLimits{Weight: 3})
			_, err = r.b.Admin.Pause(r.Context(), admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q"}, 0)
			r.must(err)
			ofMailer := func(q *deadletter.DeadLetterQuery) { q.Group = "mailer" }
			assert.Equal(t, r.page(ofMailer).Total, 0)
			r.checkpointed(true)

			r.workerPop("mailer", 9).want("")
			restart(r)

			assert.Equal(t, r.groupNames(), "mailer")
			for _, group := range []string{"", "mailer", state.QueueMode} {
				r.statesFor(group, "done=completed dead=failed retried=waiting running=running cancelled=cancelled "+
					"delayed=cancelled waiting=waiting")
			}
			assert.Equal(t, string(r.job("done").Result), "1")
			assert.Equal(t, string(r.job("running").Progress), "40")
			query := job.Query{Scope: running.Scope, Jobs: []job.Ref{running.Ref}, History: true}
			jobs, err := r.b.Jobs.Get(r.Context(), query)
			r.must(err)
			assert.Equal(t, jobs[0].History[0].Log[0].Text, "begun")
			assert.Equal(t, r.page(ofMailer).Total, 1)
			var flows []string
			r.b.Engine.Locked(func() {
				for group, f := range r.b.Engine.State.Queue(state.DefaultTenant, "q").Flows {
					flows = append(append(flows, group), f.KeysFrom("", 9)...)
				}
			})
			assert.DeepEqual(t, flows, []string{"mailer", "key"})
			target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "mailer"}
			wasPaused, err := r.b.Admin.Resume(r.Context(), target)
			r.must(err)
			assert.Assert(t, wasPaused)

			next := r.workerPop("mailer", 9).want("waiting") // the running job has the other place
			r.said(held.ack("running=completed"), "ok")
			next.ack("waiting=completed")
			replayed := r.workerPop("", 9)
			assert.Equal(t, len(replayed.Messages), 1)
			assert.Equal(t, replayed.Group, "mailer")
			r.states("running=completed retried=running")
		})
	}
}

func TestAWorkerWithoutAGroupGoesOnDuringATakeOverJ12(t *testing.T) {
	t.Parallel()
	r := newWorkerRig(t, "a", "b", "c")
	old := r.workerPop("", 3).want("a b c")
	parked := r.parkPoll(asWorker("", 1))
	r.workerPop("mailer", 1).want("")
	renewal, err := r.b.Consumer.Extend(r.Context(), state.DefaultTenant, old.LeaseID.String(), 900, nil)
	r.must(err)
	assert.Equal(t, len(renewal.Renewed), 3)
	_, err = old.report("a", "1")
	r.must(err)
	assert.Equal(t, old.Group, state.QueueMode)
	assert.Assert(t, old.ack("a=completed")[0].Success)
	assert.Assert(t, old.ack("a=completed")[0].Success, "a repeated ack")
	step := ackCallOf(t, old.Messages[0].PartitionUUID, old.LeaseID.String(), "b=completed")
	_, err = r.b.Consumer.Transaction(r.Context(), state.DefaultTenant, nil,
		[]consume.TxnOp{{Ack: &step[0]}}, nil, consume.Riders{})
	r.must(err)
	r.pushTo("q", "", "d")
	assert.Equal(t, parked.gets("d").Group, "mailer")

	r.pop(9).want("a b c d") // a pop of Queen has a default group of its own, as on any queue without one
	assert.Assert(t, old.ack("c=completed")[0].Success)
	r.statesFor("mailer", "a=completed b=completed c=completed")
	r.statesFor(state.QueueMode, "a=running c=running")
	r.checkpointed(false)
	r.reopen()
	r.refusesWorker("", `the groups "__QUEUE_MODE__", "mailer"`)
}

func TestACancelForTheDefaultGroupReachesItsHeirJ12(t *testing.T) {
	t.Parallel()
	r := newWorkerRig(t, "a", "b", "c")
	r.workerPop("", 1).want("a")
	r.workerPop("mailer", 1).want("b")
	r.cancel(state.QueueMode, "b")
	assert.Assert(t, r.job("b").CancelRequested)
}

func TestATakeOverGivesNoSecondBurstJ12(t *testing.T) {
	t.Parallel()
	r := newWorkerRig(t, "a", "b", "c")
	r.setFlow(state.FlowPolicy{Rate: state.FlowRate{Messages: 2, PerSeconds: 60, Burst: 2}})
	r.workerPop("", 9).want("a b")
	r.workerPop("mailer", 9).limited()
	r.pass(state.Minute)
	r.workerPop("mailer", 9).want("c")
}

func TestAPolicyForTheNewNameReplacesThatOfTheDefaultGroupJ12(t *testing.T) {
	t.Parallel()
	r := newWorkerRig(t, "a", "b", "c")
	r.setFlow(state.FlowPolicy{Concurrency: 1})
	r.workerPop("", 9).want("a")
	at := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "mailer"}
	_, err := r.b.Admin.SetFlow(r.Context(), at, state.FlowPolicy{Concurrency: 2})
	r.must(err)
	r.workerPop("mailer", 9).want("b")
}

func TestAGroupThatWasDeletedCanTakeOverJ12(t *testing.T) {
	t.Parallel()
	for _, registration := range []bool{false, true} {
		r := newWorkerRig(t, "a", "b")
		r.workerPop("mailer", 1).want("a").completeWith("a", "1")
		r.deleteGroupOfQ("mailer", registration)
		r.workerPop("", 1).want("a").completeWith("a", "2")
		r.checkpointed(true)
		r.workerPop("mailer", 9).want("b")
		r.checkpointed(false)
		r.reopen()
		assert.Equal(t, r.groupNames(), "mailer")
		assert.Equal(t, string(r.job("a").Result), "2")
		assert.Equal(t, r.listed(job.Completed), "a")
	}
}

func TestAWorkerWithoutAGroupMeansTheOnlyOneJ12(t *testing.T) {
	t.Parallel()
	r := newWorkerRig(t, "a", "b", "c")
	r.workerPop("mailer", 1).want("a")
	r.workerPop("", 1).want("b")
	r.said(r.leaselessInPool("c=completed"), "consumer not found") // an ack of Queen reaches no other group
	r.settings("q", "delivery=ordered", "ackMode=individual")
	assert.Equal(t, r.workerPop("", 1).Group, "mailer")
	r.workerPop("audit", 1).want("a")
	r.refusesWorker("", `the groups "audit", "mailer"`)
	r.deleteGroupOfQ("audit", false)
	assert.Equal(t, r.workerPop("", 1).Group, "mailer")
}

func (r *rig) leaselessInPool(call string) []consume.AckResult {
	return r.ackItems("", ackCallOf(r.T, r.part(state.DefaultPartition).UUID, "", call))
}

func TestAWorkerWithoutAGroupJoinsNoGroupOfOthersJ12(t *testing.T) {
	t.Parallel()
	r := newWorkerRig(t, "a", "b")
	r.popAs("audit", 1).want("a")
	r.refusesWorker("", "other than the workers")
	r.deleteGroupOfQ("audit", true)
	r.popReq(asWorker("some", 1), func(q *consume.PopRequest) { q.Where = "data = 'b'" })
	r.refusesWorker("", "does not get every job")
}

func TestTheDefaultGroupStaysWhileOthersReadItJ12(t *testing.T) {
	t.Parallel()
	for name, read := range map[string]func(*consume.PopRequest){
		"pop":     func(*consume.PopRequest) {},
		"receive": func(q *consume.PopRequest) { q.Receive = &consume.Receive{} },
		"spelled": asWorker(state.QueueMode, 1),
	} {
		t.Run(name, func(t *testing.T) {
			r := newWorkerRig(t, "a")
			r.workerPop("", 1).want("a").ack("a=completed")
			for range 2 {
				r.popReq(func(q *consume.PopRequest) { q.Batch = 1 }, read)
				r.later(23 * state.Hour)
			}
			r.reopen()
			r.refusesWorker("mailer", "other than the workers")
			_, err := r.declareGroup("mailer")
			r.wantCode(err, engine.CodeConflict)
			r.later(3 * state.Hour)
			r.workerPop("mailer", 1).want("")
			assert.Equal(t, r.groupNames(), "mailer")
		})
	}
}

func TestAGroupThatCannotTakeOverIsRefusedJ12(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.pushTo("q", "", "a")
	r.workerPop("", 1).want("a").ack("a=completed")
	r.settings("q", "delivery=parallel", "namespace=n")
	r.refusesWorker("mailer", "its readers are unknown")
	r.workerPop("", 1).want("")
	r.refusesWorker("mailer", "filter", func(q *consume.PopRequest) { q.Where = "data exists" })
	r.popAs("audit", 1).want("a")
	r.refusesWorker("mailer", `the groups "__QUEUE_MODE__", "audit"`)
	assert.Equal(t, r.workerPop("", 1).Group, state.QueueMode) // groups that are both in use stay
	r.deleteGroupOfQ("audit", true)
	r.popReq(func(q *consume.PopRequest) { q.Discovery, q.Namespace = true, "n" })
	r.refusesWorker("mailer", "namespace or task")
}

func TestGroupsOfAnOrderedQueueAreIndependentJ12(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("a")
	for _, group := range []string{"one", "", "two"} {
		r.workerPop(group, 1).want("a")
	}
}

func TestADeclaredGroupIsThatOfTheWorkersJ12(t *testing.T) {
	t.Parallel()
	r := newWorkerRig(t, "a")
	tookOver, err := r.declareGroup("mailer")
	assert.Assert(t, !tookOver && err == nil, err)
	_, err = r.declareGroup("")
	r.wantCode(err, engine.CodeConflict)
	r.popAs("mailer", 1).want("a")
	assert.Equal(t, r.workerPop("", 1).want("").Group, "mailer")
}

func TestADefaultGroupOfFormat6IsTakenOverOnlyAfterAWorkerHasReadItJ12(t *testing.T) {
	t.Parallel()
	r := formatRig(t, unpack(t, filepath.Join(formats, "6", "killed.tar.gz")))
	const queue = "followed-base"
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: queue, Group: "mailer", Mode: "all", AsWorker: true}
	_, err := r.popEitherWay(req)
	assert.ErrorContains(t, err, "its readers are unknown")
	target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: queue}
	_, err = r.b.Admin.Pause(r.Context(), target, 0) // so that the pops move no job
	r.must(err)
	for _, req.Group = range []string{"", "mailer"} {
		_, err = r.popEitherWay(req)
		r.must(err)
	}
	r.checkpointed(false)
	r.reopen()
	r.wantOutcomes(queue)
}

func TestAClusterThatIsNotUpgradedRefusesATakeOverJ12(t *testing.T) {
	t.Parallel()
	r := newWorkerRig(t, "a")
	r.workerPop("", 1).want("a")
	e := r.b.Engine
	var err error
	e.Locked(func() {
		rec := e.Begin()
		older := &engine.Engine{State: e.State, Replica: new(engine.Replica)}
		_, err = older.TakeOver(rec, e.State.Queue(state.DefaultTenant, "q"), "mailer", false)
	})
	assert.ErrorContains(t, err, "queend cluster upgrade")
}

// The race detector finds a report that reads the name of a group or of its dead letter without the lock.
func TestReportsMayRunDuringATakeOverJ12(t *testing.T) {
	t.Parallel()
	tenant := state.DefaultTenant
	for name, report := range map[string]func(*rig) error{
		"groups": func(r *rig) error {
			_, err := shortcut.ConsumerGroups(r.Context(), r.b.Query, tenant)
			return err
		},
		"lag": func(r *rig) error {
			rows, _, err := r.b.Query.LaggingPage(r.Context(), tenant, 0, store.Page{})
			if err == nil {
				_ = slices.Collect(rows)
			}
			return err
		},
		"gauges": func(r *rig) error {
			change := []produce.PushItem{{Queue: "q", Payload: []byte("1")}} // or the last measurement would do
			_, err := r.b.Producer.Push(r.Context(), nil, tenant, nil, change)
			r.b.Inspect.Gauges()
			return err
		},
		"counts": func(r *rig) error {
			_, err := r.b.Jobs.Count(r.Context(), job.Scope{Tenant: tenant, Queue: "q"})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newWorkerRig(t, "a", "b")
			r.workerPop("", 1).settleJobs("dlq")
			var reports sync.WaitGroup
			for range 8 {
				reports.Go(func() {
					for r.groupNames() != "w" && t.Context().Err() == nil {
						assert.Check(t, report(r))
					}
				})
			}
			r.workerPop("w", 1)
			reports.Wait()
		})
	}
}

func TestARefusedRequestOfAWorkerCreatesNoQueueJ12(t *testing.T) {
	r := newRig(t)
	at := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "new", AsWorker: true, Jobs: true}
	longName, conditional := at, at
	longName.Group = strings.Repeat("g", state.MaxNameBytes)
	_, err := r.b.Admin.Pause(r.Context(), longName, 0)
	r.wantCode(err, engine.CodeNameTooLong)
	assert.Check(t, r.b.Engine.State.Queue(at.Tenant, at.Queue) == nil, "after a name that is too long")

	conditional.If = &admin.Condition{Holds: func(string) bool { return false }}
	_, err = r.b.Admin.SetFlow(r.Context(), conditional, state.FlowPolicy{})
	assert.Check(t, engine.IsNotFound(err), err)
	assert.Check(t, r.b.Engine.State.Queue(at.Tenant, at.Queue) == nil, "after a condition that fails")
}

func TestAnHeirWithItsOwnPolicyTakesOnlyTheKeysThatFitJ12(t *testing.T) {
	t.Parallel()
	r := newWorkerRig(t, "a")
	r.workerPop("", 1).want("a")
	r.setFlow(state.FlowPolicy{})
	r.pauseKey("x", 0)
	r.pauseKey("y", 0)
	heir := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "mailer"}
	_, err := r.b.Admin.SetFlow(r.Context(), heir, state.FlowPolicy{KeySeparator: "/"})
	r.must(err)
	e := r.b.Engine
	q := e.State.Queue(state.DefaultTenant, "q")
	e.Locked(func() {
		rec, paused := e.Begin(), state.FlowKey{PausedUntil: state.Never}
		for i := range state.MaxFlowKeys - 1 {
			rec.Add(&state.FlowKeySet{FlowRef: q.Flows["mailer"].Ref(), Key: strconv.Itoa(i), FlowKey: paused})
		}
		e.Commit(rec)
	})
	r.workerPop("mailer", 1)
	assert.Equal(t, q.Flows["mailer"].KeyCount(), state.MaxFlowKeys)
	assert.Equal(t, q.Flows["mailer"].Key("x").PausedUntil, state.Never)
}

func TestJ12_ARefusedRequestOfAWorkerCreatesNoQueue(t *testing.T) {
	r := newRig(t)
	for _, group := range []string{"one", "two"} {
		r.popReq(func(q *consume.PopRequest) { q.Discovery, q.Queue, q.Namespace, q.Group = true, "", "n", group })
	}
	isRefused := func(err error, code engine.ErrorCode) {
		t.Helper()
		r.wantCode(err, code)
		assert.Assert(t, r.b.Engine.State.Queue(state.DefaultTenant, "n.q") == nil, "the queue was created")
	}
	pause := func(at admin.FlowTarget) error {
		_, err := r.b.Admin.Pause(r.Context(), at, 0)
		return err
	}
	at := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "n.q", AsWorker: true, Jobs: true}
	_, err := r.b.Admin.SetFlow(r.Context(), at, state.FlowPolicy{})
	isRefused(err, engine.CodeConflict)
	isRefused(pause(at), engine.CodeConflict)
	at.Jobs = false
	isRefused(pause(at), engine.CodeNotFound)
	at.Group = "three"
	isRefused(pause(at), engine.CodeNotFound)
	at.Group = "two"
	r.must(pause(at))
}

func TestP10_AnInvalidPopWithThePresetCreatesNoQueue(t *testing.T) {
	for name, pop := range map[string]consume.PopRequest{
		"conflation of jobs":       {Conflation: true},
		"conflation with a filter": {Conflation: true, Partition: "p", Where: "data.n = 1"},
		"an unknown mode":          {Mode: "newest"},
		"no time":                  {From: "yesterday"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			pop.Tenant, pop.Queue, pop.Group, pop.Jobs, pop.Batch = state.DefaultTenant, "q", "g", true, 1
			_, err := r.b.Consumer.Pop(r.Context(), pop)
			r.wantCode(err, engine.CodeBadRequest)
			assert.Assert(t, r.b.Engine.State.Queue(state.DefaultTenant, "q") == nil, "the queue was created")
		})
	}
}
