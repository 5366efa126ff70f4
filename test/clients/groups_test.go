package clients

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/client"
)

// In a rolling deploy, the workers with the new group start while those without one are running jobs (J12).
func TestWorkersWithoutAGroupLoseAndDoubleNoJobWhenTheFirstGroupTakesOver(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		old, named := r.startDriver(), r.startDriver()
		old.group = ""
		old.declareJobs(3, 0)
		ids := old.push("", 1, 2, 3)
		old.work(3, 30)
		jobs := r.running(1, 2, 3)
		jobs[0].finish("before")
		old.ends(ids[0], "completed", "before")

		named.work(1, 30)
		r.await("the takeover", func() bool {
			groups, err := r.direct.Groups(r.Context())
			return err == nil && len(groups) == 1 && groups[0].Name == group
		})
		jobs[1] = r.then(jobs[1], action{Do: "progress", Value: 50})
		assert.Equal(r, jobs[1].Note, "ok")
		jobs[1].finish("after")
		r.drop("/transaction")
		jobs[2] = r.then(jobs[2], action{Do: "step", To: "out"})
		leavesItOpen := strings.Contains(jobs[2].Note, "may have carried out") // Go does not repeat a step
		assert.Assert(r, jobs[2].Note == "ok" || leavesItOpen, jobs[2].Note)
		jobs[2].finish(nil)
		named.ends(ids[0], "completed", "before")
		old.ends(ids[1], "completed", "after")

		ids = append(ids, old.push("", 4, 5, 6)...) // more than the named worker can hold
		for _, j := range r.running(4, 5, 6) {
			j.finish("later")
		}
		for _, id := range ids {
			r.await("the end of "+id, func() bool { return r.status(id, "").State == client.JobCompleted })
			assert.Assert(r, r.status(id, "").Attempts <= 1)
		}
		assert.Equal(r, len(r.questions), 0)
	})
}

func TestAWorkerWithoutAGroupStopsAmongSeveral(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.group = ""
		d.declareJobs(3, 0)
		r.steal(queue, "one", 0)
		r.steal(queue, "two", 0)
		d.push("", 1)
		d.work(1, 30)
		d.begin(command{Do: "ended"})
		assert.Assert(r, cmp.Contains(receive(r, d.answers).Error, "give the worker the group"))
		assert.Equal(r, len(r.questions), 0)
	})
}
