package broker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/erase"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// history returns a line for each attempt of a job.
func (r *rig) history(name string) (all []string) {
	r.Helper()
	query := job.Query{Scope: scopeOfQ(""), Jobs: []job.Ref{refOf(name)}, History: true}
	jobs, err := r.b.Jobs.Get(r.Context(), query)
	r.must(err)
	for _, a := range jobs[0].History {
		assert.Assert(r, a.StartedAt > 0 && (a.EndedAt > a.StartedAt) == (a.Outcome != "running"), "%+v", a)
		words := []string{fmt.Sprint(a.Number), string(a.Outcome), a.Worker, a.Error}
		for _, line := range a.Log {
			words = append(words, line.Text)
		}
		all = append(all, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	return all
}

func (p *popped) log(id string, lines ...string) (stored int) {
	p.r.Helper()
	held := job.Report{Scope: scopeOfQ(""), Ref: refOf(id), Lease: p.LeaseID.String()}
	stored, _, err := p.r.b.Jobs.Log(p.r.Context(), held, lines)
	p.r.must(err)
	return stored
}

func TestJ10_AHistoryHasEveryAttemptWithItsLog(t *testing.T) {
	for _, partition := range []string{"", "ordered"} {
		r := newPoolRig(t, "leaseTime=60")
		r.pushTo("q", partition, "a")
		first := r.popBy("w1", 1)
		first.log("a", "one", "two")
		first.log("a", "three")
		first.ack("a=failed:KeyError")
		r.popBy("w2", 1).ack("a=retry")
		r.popBy("w3", 1).log("a", "hangs")
		r.pass(61 * state.Second)
		want := []string{"1 failed w1 KeyError one two three", "2 postponed w2", "3 lost w3 hangs"}
		assert.DeepEqual(t, r.history("a"), want)
		r.popBy("w4", 1).ack("a=dlq:fatal")
		replay := string(r.retryJob("a").Current.ID)
		last := r.popBy("w5", 1)
		last.log("a", "again")
		want = append(want, "4 failed w4 fatal")
		assert.DeepEqual(t, r.history("a"), slices.Concat(want, []string{"1 running w5 again"}))
		last.ack(replay + "=completed")
		r.flushed()
		r.reopen()
		assert.DeepEqual(t, r.history("a"), append(want, "1 completed w5 again"))

		r.pass(3601 * state.Second)
		r.pushTo("q", partition, "a")
		assert.Assert(t, r.history("a") == nil)
	}
}

func TestJ1_ADeadLetterShowsWhenItsLastAttemptStarted(t *testing.T) {
	for _, partition := range []string{"", "ordered"} {
		for _, end := range []string{"dlq", "lost", "expired", "skipped"} {
			t.Run(partition+","+end, func(t *testing.T) {
				r := newPoolRig(t, "leaseTime=60", "onExpiry=deadLetter", "maxDeliveries=1")
				r.pushJob("a", func(it *produce.PushItem) { it.Partition, it.Options.TTLSeconds = partition, 600 })
				running := r.pop(1)
				started := r.job("a").StartedAt
				r.pass(state.Second)
				switch end {
				case "dlq":
					running.ack("a=dlq")
				case "lost":
					r.pass(state.Minute)
				case "expired":
					r.pass(state.Hour)
				case "skipped":
					r.pass(state.Minute)
					req := admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Group: state.QueueMode}
					req.Partition, req.DeadLetter = cmp.Or(partition, state.DefaultPartition), true
					_, err := r.b.Admin.Skip(t.Context(), req)
					r.must(err)
				}
				r.pop(1).want("")
				r.reopen()
				assert.Assert(t, started != 0 && !r.job("a").DeadLetter.IsZero())
				assert.Equal(t, r.job("a").StartedAt, started)
			})
		}
	}
}

func TestJ10_AHistoryAndALogAreCutAtTheirLimits(t *testing.T) {
	r := newPoolRig(t, "retryLimit=100")
	r.pushTo("q", "", "a")
	for range 14 {
		r.pop(1).ack("a=failed:" + strings.Repeat("e", 10_000))
	}
	held, line := r.pop(1), strings.Repeat("x", 10_000)
	assert.Equal(t, held.log("a", slices.Repeat([]string{line}, 4)...), 4)
	assert.Equal(t, held.log("a", slices.Repeat([]string{line}, 4)...), 2)
	assert.Equal(t, held.log("a", line), 0)
	held.ack("a=failed")
	assert.Equal(t, r.pop(1).log("a", line), 1)
	all := r.history("a")
	assert.Equal(t, len(all), 10)
	assert.Assert(t, strings.HasPrefix(all[0], "7 failed eee") && len(all[0]) < 4200, len(all[0]))
	assert.Equal(t, strings.Count(all[8], line), 6)
}

// notices fires the notices that are due, completes them, and returns their payloads.
func (r *rig) notices() (all []string) {
	r.Helper()
	r.fireAfter(state.Second)
	res := r.popReq(func(q *consume.PopRequest) { q.Queue, q.Batch, q.AutoAck = "failures", 100, true })
	for _, m := range res.Messages {
		assert.Assert(r, json.Valid(m.Payload))
		all = append(all, string(m.Payload))
	}
	return all
}

func (r *rig) reportFailuresTo(queue, target string) error {
	_, err := r.b.Admin.Configure(r.Context(), admin.Configure{
		Tenant: state.DefaultTenant, Queue: queue, Merge: true,
		Settings: []state.Setting{{Name: "onFailure", Text: target}},
	})
	return err
}

func TestJ13_EachJobThatFailsOrExpiresSendsOneNotice(t *testing.T) {
	const start = `{"queue":"q","id":"%s","partition":"Default","group":"__QUEUE_MODE__","state":%s}`
	for _, files := range []string{"true", "false"} {
		inBothDeliveries(t, func(r *rig, _ bool) {
			r.must(r.reportFailuresTo("q", "failures"))
			r.pushJob("c", func(it *produce.PushItem) { it.Options.TTLSeconds = 1 })
			r.pop(1).ack("a=failed:<boom>")
			r.pop(1).want("b")
			r.pass(61 * state.Second)
			r.pop(1).want("")
			r.reopen()
			want := []string{
				fmt.Sprintf(start, "a", `"failed","attempts":1,"error":"<boom>"`),
				fmt.Sprintf(start, "b", `"failed","attempts":1,"error":"delivery limit reached"`),
				fmt.Sprintf(start, "c", `"expired","attempts":0`),
			}
			assert.DeepEqual(r, slices.Sorted(slices.Values(r.notices())), want)
			if files == "true" {
				replay := string(r.retryJob("a").Current.ID)
				r.pop(1).ack(replay + "=failed:<boom>")
				assert.DeepEqual(r, r.notices(), want[:1])
			}
			assert.Assert(r, r.notices() == nil)
		}, "retryLimit=0", "maxDeliveries=1", "leaseTime=60", "deadLetterQueue="+files, "dlqAfterMaxRetries="+files)
	}
}

func TestJ13_NoticesCannotGoInACircle(t *testing.T) {
	r := newRig(t)
	r.must(r.reportFailuresTo("a", "b"))
	r.must(r.reportFailuresTo("b", "c"))
	for _, target := range []string{"a", "c"} {
		assert.ErrorContains(t, r.reportFailuresTo("c", target), `leads back to queue "c"`)
	}
	assert.ErrorContains(t, r.reportFailuresTo("c", strings.Repeat("x", 400)), "at most 375 bytes")
}

func TestJ10_AnErasureRemovesTheHistory(t *testing.T) {
	r := newPoolRig(t)
	r.pushTo("q", "ann/~", "a")
	held := r.pop(1)
	held.log("a", secretOf("ann", "line"))
	held.ack("a=failed:" + secretOf("ann", "error"))
	r.pop(1).ack("a=completed")
	r.flushed()
	assert.Assert(t, len(r.filesWith(secretOf("ann", "line"))) > 0)
	r.finishErasure(r.beginErasure(erase.Request{Prefix: "ann/"}).ID)
	assert.Assert(t, r.filesWith("secret-of-ann") == nil)
	assert.DeepEqual(t, r.history("a"), []string{"1 failed", "2 completed"})
}

func TestJ10_TheHistoryAndTheNoticesOfAnEncryptedQueueAreEncrypted(t *testing.T) {
	r := newRig(t, withKey(1))
	r.settings("q", "delivery=parallel", "encryptionEnabled=true")
	r.must(r.reportFailuresTo("q", "failures"))
	r.pushTo("q", "", "a")
	held := r.pop(1)
	held.log("a", "secret-line")
	held.ack("a=dlq:secret-error")
	r.fireAfter(state.Second)
	r.flushed()
	assert.Assert(t, r.filesWith("secret-") == nil)
	assert.DeepEqual(t, r.history("a"), []string{"1 failed secret-error secret-line"})
	assert.Assert(t, strings.Contains(r.notices()[0], `"error":"secret-error"`))
}
