package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func scopeOfQ(group string) job.Scope {
	return job.Scope{Tenant: state.DefaultTenant, Queue: "q", Group: group}
}

// refOf parses "id" or "partition/id".
func refOf(name string) job.Ref {
	if partition, id, found := strings.Cut(name, "/"); found {
		return job.Ref{Partition: partition, ID: []byte(id)}
	}
	return job.Ref{ID: []byte(name)}
}

func (r *rig) jobFor(group, name string) job.Job {
	r.Helper()
	jobs, err := r.b.Jobs.Get(r.Context(),
		job.Query{Scope: scopeOfQ(group), Jobs: []job.Ref{refOf(name)}, Payloads: true})
	r.must(err)
	return jobs[0]
}

func (r *rig) job(name string) job.Job {
	r.Helper()
	return r.jobFor("", name)
}

// statesFor checks states such as "a=running b=" for a group.
func (r *rig) statesFor(group, want string) {
	r.Helper()
	var got []string
	for one := range strings.FieldsSeq(want) {
		name, _, _ := strings.Cut(one, "=")
		got = append(got, fmt.Sprintf("%s=%s", name, r.jobFor(group, name).State))
	}
	assert.Equal(r, strings.Join(got, " "), want)
}

func (r *rig) states(want string) {
	r.Helper()
	r.statesFor("", want)
}

// lastingStates is states, also from the disk and after a restart.
func (r *rig) lastingStates(want string) {
	r.Helper()
	r.states(want)
	r.flushed()
	r.states(want)
	r.reopen()
	r.states(want)
}

func (p *popped) completeWith(id, result string) []consume.AckResult {
	p.r.Helper()
	items := ackCallOf(p.r.T, p.Messages[0].PartitionUUID, p.LeaseID.String(), id+"=completed")
	items[0].Result = []byte(result)
	return p.r.ackItems(p.Group, items)
}

func (r *rig) pushJob(id string, change func(*produce.PushItem)) {
	r.Helper()
	item := produce.PushItem{Queue: "q", TxnID: []byte(id), Payload: []byte(`"` + id + `"`)}
	change(&item)
	_, err := r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{item})
	r.must(err)
}

func inAnHour(it *produce.PushItem) { it.Delay = &produce.Delay{Micros: 3600 * state.Second} }

func (r *rig) retryJob(name string) job.Job {
	r.Helper()
	job, err := r.b.Jobs.Retry(r.Context(), scopeOfQ(""), refOf(name), nil)
	r.must(err)
	return job
}

func (r *rig) seekJobs(to admin.SeekTarget) {
	r.Helper()
	_, err := r.b.Admin.Seek(r.Context(), admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", To: to})
	r.must(err)
}

func TestAJobGoesThroughItsStatesJ1(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.lastingStates("a=waiting b=waiting c=")
		held := r.pop(1).want("a")
		r.states("a=running b=waiting")
		held.ack("a=failed~5000:no_space")
		r.lastingStates("a=retrying b=waiting")
		job := r.job("a")
		assert.Equal(r, fmt.Sprint(job.Attempts, job.Failures, job.Error), "1 1no_space")
		assert.Equal(r, (job.NextAttemptAt-r.now)/state.Second, int64(5))
		r.retryJob("a")
		r.pop(1).want("a").attempt(2).ack("a=completed")
		r.pop(1).want("b").ack("b=dlq:broken")
		r.lastingStates("a=completed b=failed")
		assert.Equal(r, r.job("b").Error, "broken")
		assert.Equal(r, string(r.job("b").Payload), `"b"`)
	})
}

func TestAJobThatIsDroppedOrExpiresIsNotCompletedJ1(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(1).want("a").ack("a=failed:broken")
		r.pop(1).want("b")
		r.runFor(31 * state.Second)
		r.pushJob("brief", func(it *produce.PushItem) { it.Options.TTLSeconds = 5 })
		r.pass(6 * state.Second)
		r.states("brief=expired")
		r.pop(1).want("")
		r.lastingStates("a=failed b=failed brief=expired")
		assert.Equal(r, r.job("a").Error+", "+r.job("b").Error, "broken, timed out")
	}, "retryLimit=0", "deadLetterQueue=false", "dlqAfterMaxRetries=false", "maxRunSeconds=30")
}

func TestASeekSkipsOnlyWhatWasPendingAndVoidsWhatItRepeatsJ1(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pushTo("q", "", series("m", 300)...)
		r.pop(1).want("a").ack("a=dlq")
		r.pop(1).want("b").ack("b=completed")
		r.seekJobs(admin.SeekTarget{ToEnd: true})
		r.lastingStates("a=failed b=completed m0=skipped m150=skipped m299=skipped")
		r.seekJobs(admin.SeekTarget{ToBeginning: true})
		r.states("a=waiting m0=waiting")
		r.pop(3).ack("a=completed b=completed m0=completed")
		r.lastingStates("a=completed b=completed m0=completed m1=waiting")
	})
}

func TestAReplayedJobIsFollowedUnderEveryIDJ2(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(2).ack("a=completed b=dlq:first")
		ids := []string{"b"}
		for round := range 3 {
			retried := r.retryJob("b")
			assert.Equal(r, retried.State, job.State("waiting"))
			id := string(retried.Current.ID)
			ids = append(ids, id)
			r.pop(1).want(id).ack(fmt.Sprint(id, "=dlq:again", round))
			r.runFor(3600 * state.Second)
			r.runFor(3600 * state.Second)
			r.flushed()
			assert.Equal(r, r.job("b").Error, fmt.Sprint("again", round))
		}
		last := r.retryJob("b").Current.ID
		r.pop(1).completeWith(string(last), "7")
		for _, id := range ids {
			job := r.job(id)
			assert.Equal(r, fmt.Sprintf("%s %s %s", job.ID, job.State, job.Result), "b completed 7")
		}
		r.runFor(3600 * state.Second)
		r.runFor(3600 * state.Second)
		r.states("b=")
	}, "resultRetentionSeconds=600")
}

func TestAJobIsUnknownOnceItsOutcomeIsRemovedJ5(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(1).ack("a=failed")
		r.pop(1).completeWith("b", `{"rows":3}`)
		r.runFor(50 * state.Second)
		r.pushTo("q", "", "c")
		r.pop(1).ack("c=completed")
		r.states("a=failed b=completed c=completed")
		r.runFor(20 * state.Second)
		r.lastingStates("a= b= c=completed")
		r.settings("q", "resultRetentionSeconds=100000")
		r.lastingStates("a= c=completed")
	}, "resultRetentionSeconds=60", "retryLimit=0", "deadLetterQueue=false", "dlqAfterMaxRetries=false")
}

func TestAResultIsFencedAndOutlivesItsMessageJ4(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		stale := r.pop(1).want("a")
		r.pass(61 * state.Second)
		held := r.pop(1).want("a")
		r.said(stale.completeWith("a", "1"), "invalid or expired lease")
		tooLarge := ackCallOf(r.T, held.Messages[0].PartitionUUID, held.LeaseID.String(), "a=completed")
		tooLarge[0].Result = make([]byte, 256<<10+1)
		_, err := r.b.Consumer.Ack(r.Context(), state.DefaultTenant, "", tooLarge)
		r.wantCode(err, engine.CodeBadRequest)
		r.states("a=running")
		held.completeWith("a", "2")
		held.completeWith("a", "3")
		r.flushed()
		for range 3 {
			r.runFor(3 * 3600 * state.Second)
		}
		r.lastingStates("a=completed b=")
		assert.Equal(r, string(r.job("a").Result), "2")
		r.runFor(86400 * state.Second)
		r.states("a=")
	}, "maxWaitTimeSeconds=600")
}

func (p *popped) report(id, progress string) (cancelled bool, err error) {
	report := job.Report{Scope: scopeOfQ(""), Ref: refOf(id), Lease: p.LeaseID.String(), Progress: []byte(progress)}
	return p.r.b.Jobs.SetProgress(p.r.Context(), report)
}

func TestProgressNeedsTheLeaseAndLeavesTheMemoryWithItsJobJ4(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		first := r.pop(1).want("a")
		_, err := first.report("b", "1")
		r.wantCode(err, engine.CodeConflict)
		_, err = first.report("a", "40")
		r.must(err)
		r.reopen()
		assert.Equal(r, string(r.job("a").Progress), "40")
		r.pass(61 * state.Second)
		_, err = first.report("a", "50")
		r.wantCode(err, engine.CodeConflict)
		second := r.pop(1).want("a")
		assert.Equal(r, string(r.job("a").Progress), "")
		_, err = second.report("a", "100")
		r.must(err)
		second.ack("a=completed")
		r.runFor(state.Second)
		assert.Equal(r, r.b.Engine.State.JobAnnotations.Len(), 0)
		assert.Equal(r, string(r.job("a").Progress), "100")
	})
}

func TestADelayedJobIsFoundAndFiredJ7(t *testing.T) {
	r := newRig(t)
	r.pushJob("early", inAnHour)
	r.reopen()
	r.states("early=scheduled late=")
	r.pushJob("late", inAnHour)
	r.lastingStates("early=scheduled late=scheduled other/late=")
	assert.Equal(t, r.retryJob("late").State, job.State("waiting"))
	r.pop(5).want("late")
	_, err := r.b.Jobs.Retry(r.Context(), scopeOfQ(""), refOf("late"), nil)
	r.wantCode(err, engine.CodeConflict)
}

// listed returns the ids of all jobs in a state, from pages of two.
func (r *rig) listed(state job.State) string {
	r.Helper()
	var ids []string
	for query := (job.ListQuery{Scope: scopeOfQ(""), State: state, Limit: 2}); ; {
		page, err := r.b.Jobs.List(r.Context(), query)
		r.must(err)
		for _, job := range page.Jobs {
			ids = append(ids, string(job.ID))
		}
		if page.Next == "" {
			return strings.Join(ids, " ")
		}
		query.After = page.Next
	}
}

func TestEachJobIsListedAndCountedInItsStateJ9(t *testing.T) {
	r := newParallelRig(t, strings.Fields("s1 s2"))
	r.seekJobs(admin.SeekTarget{ToEnd: true})
	r.pushTo("q", "", strings.Fields("c1 c2 c3 f1 f2 t1 r1 r2 r3 w1 x1 w2")...)
	r.pushTo("q", "p", "w3")
	r.pushJob("later", inAnHour)
	held := &popped{r, r.popReq(func(q *consume.PopRequest) { q.Batch, q.Pinned, q.Partition = 9, true, "Default" })}
	held.completeWith("c1", "1")
	held.ack("c2=completed c3=completed f1=dlq f2=dlq t1=failed~9000")
	r.cancel("", "x1")
	want := map[job.State]string{
		"scheduled": "later", "waiting": "w1 w2 w3", "running": "r1 r2 r3", "retrying": "t1", "completed": "c1 c3 c2",
		"failed": "f2 f1", "expired": "", "cancelled": "x1", "skipped": "s2 s1", "done": "",
	}
	for range 2 {
		counts, err := r.b.Jobs.Count(r.Context(), scopeOfQ(""))
		r.must(err)
		for state, ids := range want {
			assert.Equal(t, r.listed(state), ids, state)
			assert.Equal(t, counts.Jobs[state], int64(len(strings.Fields(ids))), state)
		}
		r.flushed()
		r.reopen()
	}
}

func TestAReplayedJobTakesProgressUnderItsFirstIDJ4(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(2).ack("a=completed b=dlq")
		r.retryJob("b")
		_, err := r.pop(1).report("b", "50")
		r.must(err)
		assert.Equal(r, string(r.job("b").Progress), "50")
	})
}
