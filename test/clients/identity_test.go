package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/client"
)

const hour = 3_600_000

// enqueue pushes jobs with one id, and returns which of them the client takes for duplicates.
func (d *driver) enqueue(c command, payloads ...int) []bool {
	d.Helper()
	c.Do, c.Jobs, c.Payloads = "enqueue", true, payloads
	return d.do(c).Duplicates
}

func (d *driver) history(id string) []string {
	d.Helper()
	return d.do(command{Do: "history", ID: id}).Texts
}

// workOn pushes one job to a new queue, and returns its running handler.
func (r *rig) workOn(id string, retryLimit int) (*driver, job) {
	r.Helper()
	r.startBroker()
	d := r.startDriver()
	d.declareJobs(retryLimit, 0)
	d.enqueue(command{JobID: id}, 1)
	d.work(4, 30)
	return d, r.next(1)
}

func TestAHandleSaysThatItsPushIsADuplicate(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		assert.DeepEqual(r, d.enqueue(command{JobID: "now"}, 1, 2), []bool{false, true})
		assert.DeepEqual(r, d.enqueue(command{JobID: "later", MS: hour}, 3, 4), []bool{false, true})

		// The broker takes the repetition for a duplicate, but only this call can have used its random id.
		r.drop("/push")
		assert.DeepEqual(r, d.enqueue(command{}, 5), []bool{false})
		payloads := r.steal(queue, group, 0)
		slices.Sort(payloads)
		assert.DeepEqual(r, payloads, []string{"1", "5"})
	})
}

func TestOnlyTheLastVersionOfAReplacedJobRuns(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d, waiter := r.startDriver(), r.startDriver()
		first := command{JobID: "j", Replace: true, MS: hour} // it also creates the queue
		assert.DeepEqual(r, d.enqueue(first, 0), []bool{false})
		waiter.begin(command{Do: "result", ID: "j"})
		r.await("the wait", func() bool { return r.isOpen("/jobs/") })

		var versions []int
		for i := range 50 {
			versions = append(versions, i+1)
		}
		assert.DeepEqual(r, d.enqueue(command{JobID: "j", Replace: true}, versions...), make([]bool, 50))
		d.work(4, 30)
		r.next(50).finish("newest")
		assert.DeepEqual(r, waiter.end(), answer{State: "completed", Result: "newest"})

		d.begin(command{Do: "enqueue", Jobs: true, Replace: true, Payloads: []int{1}})
		assert.Check(r, cmp.Contains(strings.ToLower(receive(r, d.answers).Error), "replace needs"))
	})
}

func TestANamedJobAndAFollowUpReplaceTheirNamesakes(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.enqueue(command{JobID: "next", MS: hour}, 7)
		d.enqueue(command{JobID: "j", Name: "n", MS: hour}, 1)
		d.enqueue(command{JobID: "j", Name: "n", Replace: true}, 2)
		d.do(command{Do: "work", Jobs: true, Concurrency: 2, LeaseSeconds: 30, Names: []named{{Name: "n"}}})
		j := r.then(r.next(2), action{Do: "follow", To: queue, ID: "next", Replace: true})
		assert.Equal(r, j.Note, "ok")
		j.finish(nil)
		next, err := r.direct.Job(r.Context(), client.JobRef{Queue: queue, ID: "next", WithPayload: true})
		assert.NilError(r, err)
		assert.Equal(r, string(next.Payload), "2")
	})
}

func TestEachFiringOfATimerWithAnIDRuns(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		d.work(2, 30)
		for round := 1; round <= 2; round++ {
			d.do(command{Do: "timer", ID: "key", JobID: "j", MS: 1, Payloads: []int{round}})
			r.next(round).finish(round)
			d.ends("j", "completed", float64(round))
		}
	})
}

func TestTheQueueAndTheIDAreEnoughToFollowAJob(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		d.enqueue(command{JobID: "cancelled", Partition: "a", MS: hour}, 0)
		d.enqueue(command{JobID: "j", Partition: "b", MS: hour}, 1)
		d.work(2, 30)
		d.group = ""
		d.do(command{Do: "retry", ID: "j"})
		r.next(1).finish("r")
		d.ends("j", "completed", "r")
		d.do(command{Do: "cancel", ID: "cancelled"})
		d.ends("cancelled", "cancelled", nil)
		assert.DeepEqual(r, d.do(command{Do: "find", ID: "j"}).Texts, []string{queue + " b completed"})
		assert.Check(r, cmp.Len(d.do(command{Do: "find", ID: "ghost"}).Texts, 0))

		d.begin(command{Do: "result", ID: "ghost"})
		unknown := receive(r, d.answers).Error
		assert.Check(r, cmp.Contains(unknown, "ghost"))
		assert.Check(r, !strings.Contains(unknown, "Default"), unknown)
	})
}

func TestTheResultOfAPurgedJobSaysThatItWasSkipped(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.enqueue(command{JobID: "j", Partition: "p"}, 1)
		d.begin(command{Do: "result", ID: "j"})
		r.await("the wait", func() bool { return r.isOpen("/jobs/") })
		path := "/api/v1/resources/queues" + client.Path(queue) + "/purge"
		assert.NilError(r, r.direct.Post(r.Context(), path, struct{}{}, new(any)))
		assert.DeepEqual(r, d.end(), answer{State: "skipped"})
	})
}

func TestTheLinesOfALogAreStoredInOrderBeforeTheJobEnds(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		d, j := r.workOn("j", 1)
		var requests atomic.Int32
		for range 20 {
			r.inject("/log", func(w http.ResponseWriter, req *http.Request, broker http.Handler) bool {
				requests.Add(1)
				time.Sleep(300 * time.Millisecond) // an ack that did not wait would overtake it
				broker.ServeHTTP(w, req)
				return true
			})
		}
		lines := []string{"100% \x1b[2J é\nsecond line", ""}
		for i := range 300 {
			lines = append(lines, fmt.Sprint("line ", i))
		}
		j.action <- action{Do: "fail", Lines: lines}
		r.then(r.next(1), action{Do: "follow", To: "other", Lines: []string{"before the step"}}).
			action <- action{Do: "return", Lines: []string{"too late"}}
		d.ends("j", "completed", nil)
		want := slices.Concat([]string{"1 failed true"}, lines, []string{"2 completed false", "before the step"})
		assert.DeepEqual(r, d.history("j"), want)
		assert.Check(r, requests.Load() <= 6, "%d requests", requests.Load())
	})
}

func TestALogThatIsFullOrLostDoesNotFailItsJob(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		d, j := r.workOn("j", 0)
		r.drop("/log")
		j = r.then(j, action{Do: "log", Lines: []string{"once"}})
		r.await("the first line", func() bool { return slices.Contains(d.history("j"), "once") })

		long := strings.Repeat("x", 10<<10)
		j.action <- action{Do: "return", Value: "r", Lines: slices.Repeat([]string{long}, 20)}
		d.ends("j", "completed", "r")
		d.reported("no room")
		want := append([]string{"1 completed false", "once"}, slices.Repeat([]string{long[:8<<10]}, 7)...)
		assert.Check(r, slices.Equal(d.history("j"), want))
	})
}

func TestADeclaredQueueSendsANoticeOfAFailure(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		d, j := r.workOn("j", 0)
		d.do(command{Do: "declare", Options: map[string]any{"onFailure": "failures"}})
		j.action <- action{Do: "dead"}
		payloads := r.steal("failures", "g", patience/2)
		assert.Assert(r, cmp.Len(payloads, 1))
		var notice client.FailureNotice
		decoder := json.NewDecoder(bytes.NewBufferString(payloads[0]))
		decoder.DisallowUnknownFields() // as a task does
		assert.NilError(r, decoder.Decode(&notice))
		assert.Check(r, cmp.Contains(notice.Error, "hopeless"))
		assert.Equal(r, notice, client.FailureNotice{
			Queue: queue, ID: "j", Partition: "Default", Group: group, State: client.JobFailed, Attempts: 1,
			Error: notice.Error,
		})
	})
}
