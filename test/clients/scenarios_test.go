package clients

import (
	"slices"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/client"
	"queend/test/harness"
)

func TestAJobThatWasPushedBeforeItsGroupGivesProgressAndAResult(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(3, 0)
		id := d.push("", 1)[0]
		d.work(2, 30)
		j := r.then(r.next(1), action{Do: "progress", Value: 50})
		assert.Equal(r, j.Note, "ok")
		assert.Equal(r, string(r.status(id, "").Progress), "50")
		j.finish("fine")
		d.ends(id, "completed", "fine")
	})
}

func TestLostResponsesDoubleNoPushAndRepeatNoJob(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		for _, path := range []string{"/configure", "/push", "/ack", "/progress", "/jobs/"} {
			r.drop(path)
		}
		d.declareJobs(3, 0)
		ids := d.push("", 1, 2, 3)
		d.work(3, 30)
		jobs := r.running(1, 2, 3)
		jobs[0] = r.then(jobs[0], action{Do: "progress", Value: 1})
		assert.Equal(r, jobs[0].Note, "ok")
		for i, j := range jobs {
			j.finish("fine")
			d.ends(ids[i], "completed", "fine")
			assert.Equal(r, r.status(ids[i], "").Attempts, int64(1))
		}
		assert.Equal(r, len(r.steal(queue, "other", 0)), 3)
	})
}

func TestTheJobsOfALostPopReturn(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		id := d.push("", 1)[0]
		r.drop("/pop/")
		d.work(1, 2)
		r.next(1).finish("fine")
		d.ends(id, "completed", "fine")
	})
}

// The other job of the pop keeps the lease alive while a step is repeated.
func TestAStepTakesEffectOnceAlthoughItsResponseIsLost(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(3, 0)
		d.push("", 1, 2)
		d.push("ordered", 3)
		d.work(3, 30)
		jobs := r.running(1, 2, 3)
		for _, j := range []job{jobs[0], jobs[2]} {
			r.drop("/transaction")
			r.then(j, action{Do: "step", To: "out"}).action <- action{Do: "fail"}
		}
		last := r.then(jobs[1], action{Do: "step", To: "out"})
		assert.Equal(r, last.Note, "ok")
		last.finish(nil)
		d.do(command{Do: "stop"})
		assert.DeepEqual(r, r.steal("out", "", 0), []string{"1", "3", "2"})
		assert.Equal(r, len(r.steal(queue, group, 0)), 0)
		count, err := r.direct.KV(r.Context(), client.KVOp{Op: client.KVGet, Namespace: "steps", Key: "count"})
		assert.NilError(r, err)
		assert.Equal(r, string(count[0].Value), "3")
		assert.Equal(r, r.status(jobs[2].ID, "ordered").State, client.JobCompleted)
	})
}

func TestAPartitionKeepsItsOrderThroughRetriesAndDeadLetters(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(1, 0)
		ids := d.push("customer", 1, 2, 3)
		d.work(4, 30)
		j := r.next(1)
		for range 3 { // more often than the retry budget allows
			asked := time.Now()
			j = r.then(j, action{Do: "later", MS: 200})
			assert.Assert(r, time.Since(asked) >= 200*time.Millisecond)
		}
		r.then(j, action{Do: "fail"}).action <- action{Do: "fail"}
		r.next(2).action <- action{Do: "dead"}
		r.next(3).finish(nil)
		d.do(command{Do: "stop"})
		assert.Assert(r, cmp.Contains(r.status(ids[0], "customer").Error, "declined"))
		assert.Equal(r, r.status(ids[1], "customer").State, client.JobFailed)
		assert.Equal(r, r.status(ids[2], "customer").State, client.JobCompleted)
	})
}

func TestASlowHandlerKeepsItsLeaseAndLearnsOfACancel(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(3, 0)
		ids := d.push("", 1, 2)
		r.drop("/extend")
		d.work(2, 4)
		jobs := r.running(1, 2)
		assert.Equal(r, len(r.steal(queue, group, 5*time.Second)), 0)
		d.do(command{Do: "cancel", ID: ids[0]})
		told := r.then(jobs[0], action{Do: "await"})
		assert.Equal(r, told.Note, "cancelled")
		told.action <- action{Do: "fail"}
		d.ends(ids[0], "cancelled", nil)
		jobs[1].finish("fine")
		d.ends(ids[1], "completed", "fine")
	})
}

func TestAHandlerLearnsOfATimeout(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 3)
		id := d.push("", 1)[0]
		d.work(1, 30)
		told := r.then(r.next(1), action{Do: "await"})
		assert.Equal(r, told.Note, "timeout")
		told.action <- action{Do: "fail"}
		d.ends(id, "failed", nil)
	})
}

func TestAHandlerLearnsOfALostLease(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.push("customer", 1)
		d.work(1, 4)
		j := r.next(1)
		_, err := r.direct.Seek(r.Context(), client.Seek{Queue: queue, Group: group, ToEnd: true})
		assert.NilError(r, err)
		told := r.then(j, action{Do: "await"})
		assert.Equal(r, told.Note, "lost")
		told.action <- action{Do: "fail"}
		d.push("customer", 2)
		r.next(2)
	})
}

func TestAShutdownFinishesTheRunningJobsAndStartsNoOther(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(3, 0)
		ids := slices.Concat(d.push("a", 1, 3), d.push("b", 2))
		d.work(4, 4)
		jobs := r.running(1, 2)
		d.begin(command{Do: "stop"})
		assert.Equal(r, len(r.steal(queue, group, 5*time.Second)), 0) // the lease is still renewed
		for _, j := range jobs {
			j.finish(nil)
		}
		d.end()
		assert.Equal(r, r.status(ids[2], "b").State, client.JobCompleted)
		assert.DeepEqual(r, r.steal(queue, group, 0), []string{"3"})
	})
}

func TestTheJobsOfAKilledWorkerGoToAnother(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		first := r.startDriver()
		first.declareJobs(0, 0)
		ids := first.push("", 1, 2)
		first.work(2, 2)
		jobs := r.running(1, 2)
		jobs[0].finish("early")
		first.ends(ids[0], "completed", "early")
		first.kill()
		second := r.startDriver()
		second.work(2, 30)
		r.next(2).finish("late")
		second.ends(ids[1], "completed", "late")
	})
}

func TestAPushAndAnAckOutlastARestartOfTheBroker(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		b := r.startBroker()
		d := r.startDriver()
		d.declareJobs(3, 0)
		id := d.push("", 1)[0]
		d.work(2, 60)
		j := r.next(1)
		b.Kill()
		j.finish("kept")
		d.begin(command{Do: "push", Payloads: []int{2}})
		time.Sleep(300 * time.Millisecond) // their first attempts find no broker
		assert.NilError(r, b.Start())
		d.end()
		r.next(2)
		d.ends(id, "completed", "kept")
	})
}

func TestAPushAndAnAckOutlastAKillOfTheLeader(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		cluster := harness.ClusterForTest(r.T)
		assert.NilError(r, cluster.Start())
		leader, err := cluster.Leader()
		assert.NilError(r, err)
		others := slices.DeleteFunc(slices.Clone(cluster.Members), func(b *harness.Broker) bool { return b == leader })
		r.connect(append([]*harness.Broker{leader}, others...)...)
		d := r.startDriver()
		d.declareJobs(3, 0)
		id := d.push("", 1)[0]
		d.work(2, 60)
		j := r.next(1)
		leader.Kill()
		j.finish("kept")
		d.push("", 2)
		r.next(2)
		d.ends(id, "completed", "kept")
		assert.Equal(r, len(r.steal(queue, "other", 0)), 2)
	})
}

func TestEncryptionIsRefusedWithoutAKey(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.begin(command{Do: "declare", Options: map[string]any{"encryptionEnabled": true}})
		assert.Assert(r, cmp.Contains(receive(r, d.answers).Error, "the broker has no key"))
	})
}
