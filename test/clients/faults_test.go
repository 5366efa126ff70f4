package clients

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/client"
)

func TestNoHandlerStartsUnderALeaseThatMayHaveEnded(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(3, 0)
		id := d.push("", 1)[0]
		stolen := make(chan struct{})
		r.holdResponse("/pop/", func() {
			select {
			case <-stolen:
			case <-r.Context().Done():
			}
		})
		d.work(1, 2)
		r.await("the pop", func() bool { return r.status(id, "").State == client.JobRunning })
		assert.DeepEqual(r, r.steal(queue, group, patience), []string{"1"})
		close(stolen)
		d.push("", 2)
		r.next(2)
	})
}

func TestAJobThatArrivesLateInALongPollRunsAtOnce(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(3, 0)
		d.work(1, 2)
		r.await("the poll", func() bool { return r.isOpen("/pop/") })
		time.Sleep(2 * time.Second) // the length of the lease
		id := d.push("", 1)[0]
		r.next(1).finish("fine")
		d.ends(id, "completed", "fine")
		assert.Equal(r, r.status(id, "").Attempts, int64(1))
	})
}

func TestAHungHandlerGivesUpItsPlaceAndTooManyEndTheWorker(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		names := []named{{Name: "quick", TimeoutMS: 200}, {Name: "slow"}}
		d.do(command{Do: "work", Jobs: true, Concurrency: 2, LeaseSeconds: 3, Names: names})
		hung := d.pushNamed("quick", 1)
		r.next(1)
		d.ends(hung, "failed", nil)
		d.do(command{Do: "push", Jobs: true, Name: "slow", Payloads: []int{2, 3}})
		jobs := r.running(2, 3) // in both places
		jobs[0].finish(nil)
		d.ends(jobs[0].ID, "completed", nil)

		jobs[1].finish(nil)
		d.pushNamed("quick", 4)
		r.next(4)
		d.begin(command{Do: "ended"})
		assert.Assert(r, cmp.Contains(receive(r, d.answers).Error, "handler"))
	})
}

func TestAHandlerThatOutlastsItsLeaseKeepsItsPlaceAndItsWorker(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(3, 0)
		d.push("", 1)
		d.work(1, 2)
		j := r.next(1)
		r.intercept(func(*http.Request) bool { return true }, page(http.StatusBadGateway))
		j = r.then(j, action{Do: "await"})
		assert.Equal(r, j.Note, "lost")
		r.intercept(nil, nil)
		time.Sleep(3 * time.Second) // longer than the grace after a timeout
		assert.Equal(r, len(r.questions), 0)
		j.action <- action{Do: "fail"}
		r.next(1).finish(nil)
		d.do(command{Do: "stop"})
	})
}

func TestAFailureDuringAShutdownIsNotCharged(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		d.push("", 1)
		d.work(2, 30)
		j := r.next(1)
		r.await("the poll", func() bool { return r.isOpen("/pop/") })
		d.begin(command{Do: "stop"})
		r.await("the end of the poll", func() bool { return !r.isOpen("/pop/") })
		j.action <- action{Do: "fail"}
		d.end()
		assert.DeepEqual(r, r.steal(queue, group, 0), []string{"1"})
	})
}

// page responds as a proxy does by itself.
func page(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		w.Header().Set("Location", "/login")
		w.WriteHeader(status)
		fmt.Fprint(w, "<html>proxy</html>")
	}
}

// gateway responds with JSON that resembles the broker's.
func gateway(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("X-Request-Id", "7")
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func cutBody(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Length", "100")
	fmt.Fprint(w, `{"success":true`)
}

func TestAWorkerAndAWaitOutlastTheResponsesOfAProxy(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		r.intercept(func(req *http.Request) bool { return req.URL.Path == "/login" }, page(http.StatusOK))
		d.work(2, 30)
		for i, respond := range []http.HandlerFunc{
			http.NotFound, cutBody, page(200), page(302), page(401), page(403), page(405), page(408), page(413),
			gateway(404, `{"error":"Not Found","code":"route_not_found"}`), gateway(401, `{"error":"Unauthorized"}`),
		} {
			var faults []func() bool
			for _, part := range []string{"/pop/", "/ack", "/jobs/"} {
				faults = append(faults, r.inject(part, replaceWith(respond)))
			}
			id := d.push("", i)[0]
			r.next(i).finish(nil)
			d.ends(id, "completed", nil)
			for _, met := range faults {
				r.await("a request that meets the fault", met)
			}
		}
		d.do(command{Do: "stop"})
	})
}

func TestTheEmptySuccessOfAProxyCausesNoHotLoopAndCancelsNothing(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		for i, respond := range []http.HandlerFunc{gateway(204, ""), gateway(200, `{"status":"maintenance"}`)} {
			id := d.push("", i)[0]
			var requests atomic.Int64
			r.intercept(func(*http.Request) bool { return requests.Add(1) > 0 }, respond)
			d.work(1, 30)
			time.Sleep(time.Second)
			assert.Assert(r, requests.Load() < 30, "%d pops in a second", requests.Load())

			r.intercept(nil, nil)
			running := r.next(i)
			r.inject("/cancel", replaceWith(respond))
			d.begin(command{Do: "cancel", ID: id}) // which a client may repeat
			assert.Assert(r, receive(r, d.answers).Error != "" || r.status(id, "").CancelRequested)
			running.finish(nil)
			d.do(command{Do: "stop"})
		}
	})
}

func TestAResultThatCannotBeStoredIsLeftOut(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		r.intercept(func(req *http.Request) bool { return req.ContentLength > 10_000 }, page(413))
		d := r.startDriver()
		d.declareJobs(3, 0)
		d.work(1, 30)
		for i, end := range []action{
			{Do: "returnNaN"},
			{Do: "return", Value: strings.Repeat("x", 300_000)}, // for the broker
			{Do: "return", Value: strings.Repeat("x", 20_000)},  // for the proxy
		} {
			id := d.push("", i)[0]
			r.next(i).action <- end
			d.ends(id, "completed", nil)
		}
		d.reported("result")
	})
}

func TestAwaitedResultsShareConnections(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(3, 0)
		ids := r.pushMany(300)
		d.work(1, 30)
		first := r.next(0)
		d.begin(command{Do: "results", IDs: ids})
		r.await("a wait", func() bool { return r.isOpen("/jobs/") })
		time.Sleep(500 * time.Millisecond) // for the other waits to begin
		r.ackAll(client.AckCompleted)
		first.finish(nil)
		d.end()
		r.mu.Lock()
		defer r.mu.Unlock()
		assert.Assert(r, r.mostOpen <= 100, "%d requests were open at once", r.mostOpen)
	})
}
