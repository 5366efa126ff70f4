package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/job"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func namedJob(name string) func(*produce.PushItem) {
	return func(it *produce.PushItem) { it.Headers = fmt.Appendf(nil, `{"queen:job":%q}`, name) }
}

func (r *rig) statistics(group string) *job.Statistics {
	r.Helper()
	s, err := r.b.Jobs.Statistics(r.Context(), scopeOfQ(group))
	r.must(err)
	return s
}

func inSeconds(micros int64) int64 { return (micros + state.Second/2) / state.Second }

// describeFigures has the counts that are not 0, and the median and p95 of the times in whole seconds.
func describeFigures(f job.Figures) string {
	var words []string
	for i, n := range []int64{f.Completed, f.Failed, f.Expired, f.Cancelled, f.FailedAttempts} {
		if n > 0 {
			words = append(words, fmt.Sprint(strings.Fields("completed failed expired cancelled attempts")[i], "=", n))
		}
	}
	for i, spread := range []*job.Spread{f.Wait, f.Run} {
		if spread != nil {
			label := []string{"wait", "run"}[i]
			words = append(words, fmt.Sprintf("%s=%d/%d", label, inSeconds(spread.Median), inSeconds(spread.P95)))
		}
	}
	return strings.Join(words, " ")
}

func (r *rig) wantStatistics(group string, want map[string]string) {
	r.Helper()
	s, got := r.statistics(group), map[string]string{}
	for _, series := range s.Names {
		got[series.Name] = describeFigures(series.Figures)
	}
	if len(s.Others.Points) > 0 {
		got["others"] = describeFigures(s.Others.Figures)
	}
	assert.DeepEqual(r, got, want)
	assert.Assert(r, !s.Partial)
}

// completeNamed pushes and completes jobs, whose names repeat after a number of them.
func (r *rig) completeNamed(n, names int, payload string) {
	r.Helper()
	items := make([]produce.PushItem, n)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Payload: []byte(payload)}
		namedJob(fmt.Sprint("name-", i%names))(&items[i])
	}
	r.pushItems(items)
	for n > 0 {
		popped := len(r.popReq(func(req *consume.PopRequest) { req.Batch, req.AutoAck = 1000, true }).Messages)
		assert.Assert(r, popped > 0)
		n -= popped
	}
}

func TestJ14_TheStatisticsHaveEachEndUnderItsName(t *testing.T) {
	r := newPoolRig(t, "leaseTime=60")
	for _, id := range []string{"a", "b", "c"} {
		r.pushJob(id, namedJob("mail"))
	}
	r.pass(10 * state.Second)
	held := r.pop(3)
	r.pass(2 * state.Second)
	held.ack("a=completed c=completed")
	r.pass(5 * state.Second)
	held.completeWith("b", "1")

	r.pushJob("d", namedJob("bill"))
	r.pass(state.Second)
	held = r.pop(1)
	r.pass(3 * state.Second)
	held.ack("d=failed:busy")
	r.pop(1).want("d")
	r.pass(61 * state.Second) // a lost attempt has no run time
	held = r.pop(1)
	r.pass(4 * state.Second)
	held.ack("d=dlq:broken")

	r.pushJob("brief", func(it *produce.PushItem) { it.Options.TTLSeconds = 5 })
	r.pushJob("unwanted", namedJob("mail"))
	r.pushJob("later", inAnHour)
	r.cancel("", "unwanted")
	r.cancel("", "later")
	r.pass(6 * state.Second)
	r.pop(1).want("")

	want := map[string]string{
		"mail":   "completed=3 cancelled=1 wait=10/10 run=2/7",
		"bill":   "failed=1 attempts=3 wait=1/1 run=3/4",
		"":       "expired=1",
		"others": "cancelled=1",
	}
	r.wantStatistics("", want)
	r.flushed()
	r.reopen()
	r.wantStatistics("", want)

	s := r.statistics("")
	assert.Equal(t, inSeconds(s.To-s.From), int64(80))
	assert.Equal(t, s.All.Points[0].Step, 0)
	assert.Equal(t, describeFigures(s.All.Points[0].Figures), "completed=2 wait=10/10 run=2/2")
	assert.Equal(t, s.All.Points[len(s.All.Points)-1].Step, s.Steps-1)
}

func TestJ14_TheStatisticsAreThoseOfOneGroupOfAJobQueue(t *testing.T) {
	r := newRig(t)
	r.push("a")
	assert.Assert(t, r.statistics("") == nil)

	r = newPoolRig(t)
	r.pushJob("a", namedJob("mail"))
	r.popAs("one", 1).ack("a=completed")
	r.popAs("two", 1).ack("a=dlq")
	r.wantStatistics("one", map[string]string{"mail": "completed=1 wait=0/0 run=0/0"})
	r.wantStatistics("two", map[string]string{"mail": "failed=1 attempts=1 wait=0/0 run=0/0"})
	r.deleteGroupOfQ("two", true)
	r.popAs("two", 1)
	r.wantStatistics("two", map[string]string{})
	r.purgeQ()
	r.wantStatistics("one", map[string]string{"others": "completed=1 run=0/0"})
}

func TestJ14_TheStatisticsAreBoundedAndSayWhatTheyCover(t *testing.T) {
	r := newPoolRig(t)
	r.completeNamed(3000, 60, "1")
	s := r.statistics("")
	assert.Equal(t, fmt.Sprint(s.Partial, s.All.Completed, len(s.Names), s.Others.Completed), "false 3000 50 500")

	r.pass(100 * state.Second)
	r.completeNamed(15_000, 1, "1")
	r.pass(10 * state.Second)
	r.completeNamed(6000, 1, "1")
	r.flushed()
	s = r.statistics("")
	assert.Equal(t, fmt.Sprint(s.Partial, s.All.Completed, len(s.Names), inSeconds(s.To-s.From)), "true 20000 1 10")

	r.pass(100 * state.Second)
	for range 10 {
		r.completeNamed(15, 1, `"`+strings.Repeat("x", 512<<10)+`"`)
		r.flushed()
	}
	s = r.statistics("")
	assert.Assert(t, s.Partial && s.All.Completed >= 60 && s.All.Completed <= 128, s.All.Completed)
	assert.Equal(t, s.Names[0].Completed, s.All.Completed)
}

func TestAJobHasItsNameWithItsPayload(t *testing.T) {
	r := newPoolRig(t)
	r.pushJob("a", namedJob("mail"))
	r.pushJob("b", namedJob(strings.Repeat("n", 300)))
	r.pushJob("later", func(it *produce.PushItem) {
		inAnHour(it)
		namedJob("remind")(it)
	})
	assert.Equal(t, r.job("b").Name, strings.Repeat("n", 200)+"…")
	r.pop(1).ack("a=dlq")
	assert.Equal(t, r.job("a").Name+" "+r.job("later").Name, "mail remind")
}
