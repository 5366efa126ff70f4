package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// crashRun simulates workers that pop for their free places and renew their leases, in steps of a second. A job whose
// id begins with "bad" crashes its worker, which loses all that it holds.
type crashRun struct {
	limit                   int64
	good, bad               int // jobs at the start, each in a partition of its own unless partitions is set
	partitions              int
	workers, places, perPop int
	longest                 int  // seconds of a job
	downtime                int  // seconds from a crash to the next pop
	traffic                 bool // a new job comes every second
	urgentBad               bool
	brokerCrashesToo        bool
	mostCrashes             int // for each bad job

	*rig
	random          *rand.Rand
	open            map[string]bool // the good jobs of the start that are not completed
	second, crashes int
}

type crashWorker struct {
	jobs []runningJob
	upAt int
}

type runningJob struct {
	consume.Delivered
	lease string
	ends  int
}

const crashLease = 10 // seconds

func TestA3_OnlyTheJobsThatCrashWorkersAreGivenUp(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*crashRun){
		"in one pop":              func(*crashRun) {},
		"a pop for each job":      func(c *crashRun) { c.perPop = 1 },
		"a limit of 1":            func(c *crashRun) { c.limit, c.perPop = 1, 3 },
		"a limit of 2":            func(c *crashRun) { c.limit, c.traffic = 2, true },
		"a limit of 3":            func(c *crashRun) { c.limit, c.traffic = 3, true },
		"ordered partitions":      func(c *crashRun) { c.partitions = 8 },
		"several bad jobs":        func(c *crashRun) { c.bad, c.workers, c.places, c.traffic = 4, 3, 16, true },
		"only bad jobs":           func(c *crashRun) { c.bad, c.good = 8, 0 },
		"many jobs":               func(c *crashRun) { c.good, c.places, c.mostCrashes = 500, 1000, 7 },
		"long jobs":               func(c *crashRun) { c.good, c.longest, c.mostCrashes = 8, 400, 8 },
		"slow restarts":           func(c *crashRun) { c.downtime = 600 },
		"with the broker":         func(c *crashRun) { c.brokerCrashesToo, c.bad, c.mostCrashes = true, 2, 8 },
		"no limit":                func(c *crashRun) { c.limit, c.traffic, c.mostCrashes = 0, true, 8 },
		"no limit, long jobs":     func(c *crashRun) { c.limit, c.good, c.longest, c.mostCrashes = 0, 8, 100, 12 },
		"bad jobs in a backlog":   func(c *crashRun) { c.limit, c.good, c.bad, c.places = 3, 200, 10, 4 },
		"no limit, slow restarts": func(c *crashRun) { c.limit, c.downtime, c.mostCrashes = 0, 60, 8 },
		"no limit, urgent":        func(c *crashRun) { c.limit, c.downtime, c.urgentBad, c.mostCrashes = 0, 7, true, 8 },
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(3) {
				c := crashRun{limit: 5, good: 31, bad: 1, workers: 1, places: 64, perPop: 64, longest: 3, mostCrashes: 6}
				change(&c)
				c.rig, c.random = newRig(t), rand.New(rand.NewPCG(seed, 0))
				c.run()
			}
		})
	}
}

func (c *crashRun) run() {
	c.fill()
	workers := make([]crashWorker, c.workers)
	for ; len(c.open) > 0 || (c.limit > 0 && len(c.page().Letters) < c.bad); c.second++ {
		if c.second > 10_000 || c.crashes > c.bad*c.mostCrashes {
			c.Fatalf("after %d s and %d crashes, %d jobs are open; dead: %s", c.second, c.crashes, len(c.open), c.deadLetters())
		}
		if c.traffic {
			c.pushTo("q", fmt.Sprint("later", c.second), "later")
		}
		for i := range workers {
			c.step(&workers[i])
		}
		c.pass(state.Second)
	}
	for _, l := range c.page().Letters {
		assert.Assert(c, strings.HasPrefix(string(l.TxnID), "bad") && l.Attempts >= c.limit, "%s after %d", l.TxnID, l.Attempts)
	}
}

func (c *crashRun) fill() {
	c.options(func(o *state.Options) { o.MaxDeliveries, o.LeaseTime, o.Priorities = c.limit, crashLease, c.urgentBad })
	ids := append(series("good", c.good), series("bad", c.bad)...)
	c.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	c.open = map[string]bool{}
	for i, id := range ids {
		item := produce.PushItem{Queue: "q", Partition: id, TxnID: []byte(id), Payload: []byte("1")}
		if c.partitions > 0 {
			item.Partition = fmt.Sprint(i % c.partitions)
		}
		if strings.HasPrefix(id, "good") {
			c.open[id] = true
		} else {
			item.Options.Priority = 9
		}
		_, err := c.storeEitherWay([]produce.PushItem{item})
		c.must(err)
	}
}

func (c *crashRun) step(w *crashWorker) {
	if slices.ContainsFunc(w.jobs, func(j runningJob) bool { return strings.HasPrefix(string(j.TxnID), "bad") }) {
		*w = crashWorker{upAt: c.second + c.downtime}
		c.crashes++
		if c.brokerCrashesToo {
			c.reopen()
		}
	}
	w.jobs = slices.DeleteFunc(w.jobs, c.finishOrRenew)
	for c.second >= w.upAt && len(w.jobs) < c.places {
		res := c.popReq(func(q *consume.PopRequest) {
			q.Batch, q.PerPartition = min(c.perPop, c.places-len(w.jobs)), 1
		})
		if len(res.Messages) == 0 {
			return
		}
		for _, m := range res.Messages {
			w.jobs = append(w.jobs, runningJob{m, res.LeaseID.String(), c.second + 1 + c.random.IntN(c.longest)})
		}
	}
}

func (c *crashRun) finishOrRenew(j runningJob) (finished bool) {
	if j.ends <= c.second {
		c.said(c.ackItems("", ackCallOf(c.T, j.PartitionUUID, j.lease, string(j.TxnID)+"=completed")), "ok")
		delete(c.open, string(j.TxnID))
		return true
	}
	if c.second%(crashLease/3) == 0 {
		_, _, err := shortcut.Extend(c.Context(), c.b.Consumer, state.DefaultTenant, j.lease, crashLease)
		c.must(err)
	}
	return false
}

// killedRig has n jobs, each in a partition of its own, whose worker was killed some times while it held all of them.
func killedRig(t *testing.T, limit int64, n, kills int) *rig {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxDeliveries, o.LeaseTime = limit, 30 })
	for _, id := range series("j", n) {
		r.pushTo("q", id, id)
	}
	for range kills {
		assert.Equal(t, len(r.takeAll()), n)
		r.pass(31 * state.Second)
	}
	return r
}

// takeAll pops until a pop is empty, and returns the items that complete the messages.
func (r *rig) takeAll() (acks []consume.AckItem) {
	for res := r.popReq(); len(res.Messages) > 0; res = r.popReq() {
		for _, m := range res.Messages {
			acks = append(acks, ackCallOf(r.T, m.PartitionUUID, res.LeaseID.String(), string(m.TxnID)+"=completed")...)
		}
	}
	return acks
}

func TestA3_TheJobsOfAKilledWorkerRunTogetherAgain(t *testing.T) {
	for _, limit := range []int64{0, 1, 2, 5} {
		r := killedRig(t, limit, 1000, 1)
		assert.Equal(t, len(r.takeAll()), 1000)
		r.wantDeadLetters("")
	}
}

func TestA3_AfterASecondKillEachAckLetsMoreJobsRun(t *testing.T) {
	r := killedRig(t, 2, 511, 2)
	for want := 1; want <= 256; want *= 2 {
		acks := r.takeAll()
		assert.Equal(t, len(acks), want)
		r.ackItems("", acks)
	}
	r.wantDeadLetters("")
}

func TestA3_NewJobsNeverWaitForSuspects(t *testing.T) {
	r := killedRig(t, 5, 3, 2)
	assert.Equal(t, len(r.takeAll()), 1)
	r.push("new")
	r.pop(10).want("new")
}

func TestA3_ALongJobDoesNotHoldTheOtherSuspectsForEver(t *testing.T) {
	for _, limit := range []int64{0, 5} {
		r := killedRig(t, limit, 3, 2)
		_, _, err := shortcut.Extend(t.Context(), r.b.Consumer, state.DefaultTenant, r.takeAll()[0].Lease, 86400)
		r.must(err)
		r.pass(2*state.Minute - state.Second)
		r.pop(10).want("")
		r.pass(2 * state.Second)
		assert.Equal(t, len(r.takeAll()), 2)
	}
}

func TestA3_ABatchIsNotGivenUpForItsFirstMessage(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxDeliveries = 1 })
	r.push("good", "bad")
	r.pop(2).release()
	r.pop(2).want("good").ack("good=completed")
	r.pop(2).want("bad").release()
	r.pop(2).want("")
	r.wantDeadLetters("bad:delivery limit reached")
}

func TestA3_TheDiagnosisNamesTheIsolation(t *testing.T) {
	r := killedRig(t, 0, 3, 2)
	r.takeAll()
	r.wantFindings("", "leases_expiring:problem message_unacked:problem isolated:notice", "keep expiring")
}

func TestA3_WithoutALimitLeasesMayExpireOnPurpose(t *testing.T) {
	r := killedRig(t, 0, 3, 2)
	assert.Equal(t, len(r.takeAll()), 1)
	r.pass(16 * state.Second)
	assert.Equal(t, len(r.takeAll()), 2)

	for range 4 {
		for _, id := range series("j", 3) {
			pinned := r.popReq(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = "pinned", true, id })
			(&popped{r, pinned}).want(id)
		}
		r.pass(state.Minute)
	}
}

func TestA3_ASuspectIsNotGivenUpForTheCrashOfANewJob(t *testing.T) {
	r := killedRig(t, 3, 1, 2)
	r.push("bad")
	r.pop(10).want("j0 bad")
	r.pass(state.Minute)
	assert.Equal(t, len(r.takeAll()), 1)
	r.wantDeadLetters("")
}
