package broker

import (
	"fmt"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/job"
	"queend/internal/queue/erase"
	"queend/internal/state"
)

// journalBytes returns how much the partitions of journals hold.
func (r *rig) journalBytes() (n int64) {
	for p := range r.b.Engine.State.Partitions.AllViews() {
		if p.HoldsJournals() {
			n += p.BytesFrom(p.Start)
		}
	}
	return n
}

func TestWF8_AJournalStaysForTheRetentionAfterItsJob(t *testing.T) {
	r := newStepRig(t, "resultRetentionSeconds=3600")
	r.take("q").step("one", "1").sleep("nap", 10*state.Day)
	r.runFor(10 * state.Day)
	r.take("q").end("completed", "1")
	r.runsInMemory(0)
	r.runFor(59 * state.Minute)
	r.lastingJournal("a", "step:one=1 sleep:nap")
	r.runFor(3 * state.Minute)
	assert.Equal(t, r.journalBytes(), int64(0))
}

func TestWF8_AJournalStaysWhenAPopRecordsTheEndOfItsJob(t *testing.T) {
	r := newStepRig(t)
	r.take("q").step("one", "1")
	r.cancel("", "a")
	r.pass(61 * state.Second) // the end of the lease ends the job, without a record
	r.runsInMemory(0)
	r.idle("q")
	r.lastingJournal("a", "step:one=1")
}

func TestWF8_ALongSleepDoesNotKeepTheJournalsOfOtherJobs(t *testing.T) {
	r := newStepRig(t, "resultRetentionSeconds=3600")
	r.take("q").step("one", "1").sleep("nap", 10*state.Day)
	for i := range 10 {
		r.pushTo("q", "", fmt.Sprint(i))
		var noise []byte
		for len(noise) < 50<<10 {
			noise = fmt.Appendf(noise, "%x", r.cfg.Rand.Uint64())
		}
		r.take("q").step("large", `"`+string(noise)+`"`).end("completed", "")
	}
	r.flushed()
	r.runsInMemory(1)
	assert.Assert(t, r.journalBytes() > 200<<10)
	r.runFor(3 * state.Hour)
	r.runFor(2 * state.Minute)
	assert.Assert(t, r.journalBytes() < 1<<10, "%d bytes are left", r.journalBytes())
	r.lastingJournal("a", "step:one=1 sleep:nap")

	r.runFor(state.Minute)
	moved := r.b.Engine.State.Runs.Frozen()
	r.runFor(5 * state.Day)
	for run := range moved.From(state.Key{}) {
		now, _ := r.b.Engine.State.Run(run.RunKey)
		assert.Equal(t, now.Journal, run.Journal)
	}
}

func TestWF9_AJournalIsEncryptedLikeWhatItHolds(t *testing.T) {
	r := encryptedRig(t)
	r.settings("q", "delivery=parallel", "encryptionEnabled=true")
	r.settings("open", "delivery=parallel")
	r.pushTo("open", "", "parent")
	r.take("open").awaitChildren(kid("q"))
	child := r.take("q").step("one", `"secret step"`)
	_, err := r.b.Jobs.Send(r.Context(), child.held.Scope, child.held.Ref,
		job.Event{Name: "e", Value: []byte(`"secret event"`)})
	r.must(err)
	_, err = r.b.Jobs.Restart(r.Context(), child.held, []byte(`"secret payload"`))
	r.must(err)
	child = r.take("q")
	assert.Equal(t, string(child.Messages[0].Payload), `"secret payload"`)
	assert.Equal(t, r.entries(child.held)[0].Value, `"secret event"`)
	child.end("completed", `"secret result"`)
	assert.Equal(t, r.entries(r.take("open").held)[1].Value, `"secret result"`)
	r.wantNoFileWith("secret")
	r.flushed()
	r.wantNoFileWith("secret")
}

func TestWF9_AnErasureTakesTheJournalsOfItsJobs(t *testing.T) {
	r := newPoolRig(t)
	for _, customer := range []string{"ann", "bob"} {
		value := string(secretJSON(customer, "step"))
		r.pushTo("q", customer+"/~", "done")
		r.take("q").step("one", value).end("completed", "")
		r.pushTo("q", customer+"/~", "dead")
		r.take("q").step("one", value).end("dlq", "")
		r.pushTo("q", customer+"/~", "asleep")
		r.take("q").step("one", value).sleep("nap", state.Day)
	}
	assert.Assert(t, len(r.filesWith(secretOf("ann", "step"))) > 0)
	r.finishErasure(r.beginErasure(erase.Request{Prefix: "ann/"}).ID)
	r.wantNoFileWith(secretOf("ann", "step"))
	r.runsInMemory(2)
	for _, id := range []string{"done", "dead", "asleep"} {
		of := job.Report{Scope: scopeOfQ(""), Ref: job.Ref{Partition: "bob/~", ID: []byte(id)}}
		assert.Equal(t, r.entries(of)[0].Value, string(secretJSON("bob", "step")))
	}
	of := job.Report{Scope: scopeOfQ(""), Ref: job.Ref{Partition: "ann/~", ID: []byte("dead")}}
	assert.Equal(t, len(r.entries(of)), 0)
}
