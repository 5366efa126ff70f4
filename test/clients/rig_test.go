package clients

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/test/harness"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == goDriverFlag {
		driveGo(os.Args[2])
	}
	os.Exit(harness.Run(12, m.Run))
}

// The name of the queue needs escaping in a path.
const queue, group = "q/é", "g"

const patience = time.Minute

// rig is a broker or a cluster, and the drivers of one client.
type rig struct {
	*testing.T
	driverLine func(test string) []string
	direct     *client.Client
	proxies    []string
	questions  chan job

	proxy
}

func inEveryClient(t *testing.T, test func(*rig)) {
	t.Parallel()
	python := func(mode string) func(*testing.T) func(string) []string {
		return func(t *testing.T) func(string) []string {
			program, script := harness.Python(t), "../../clients/python/tests/scenario_driver.py"
			return func(test string) []string { return []string{program, script, test, mode} }
		}
	}
	for name, driver := range map[string]func(*testing.T) func(string) []string{
		"go": func(*testing.T) func(string) []string {
			return func(test string) []string { return []string{os.Args[0], goDriverFlag, test} }
		},
		"typescript": func(t *testing.T) func(string) []string {
			program, script := harness.Node(t), "../../clients/typescript/test/scenario_driver.mjs"
			return func(test string) []string { return []string{program, script, test} }
		},
		"python-threads": python("threads"),
		"python-asyncio": python("asyncio"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(&rig{T: t, driverLine: driver(t), questions: make(chan job, 1000)})
		})
	}
}

func (r *rig) startBroker() *harness.Broker {
	b := harness.ForTest(r.T)
	b.KeepPort = true
	assert.NilError(r, b.Start())
	r.connect(b)
	return b
}

// driver is a process with a client.
type driver struct {
	*rig
	group    string
	commands chan command
	answers  chan answer
	kill     func()
}

// job is a running handler that waits for its next action.
type job struct {
	question
	action chan action
}

func (r *rig) startDriver() *driver {
	d := &driver{rig: r, group: group, commands: make(chan command), answers: make(chan answer, 1)}
	routes := http.NewServeMux()
	routes.HandleFunc("/next", relay(func(last answer) <-chan command {
		d.answers <- last
		return d.commands
	}))
	routes.HandleFunc("/job", relay(func(q question) <-chan action {
		j := job{q, make(chan action, 1)}
		r.questions <- j
		return j.action
	}))
	test := httptest.NewServer(routes)
	r.Cleanup(test.Close)
	ctx, cancel := context.WithCancel(r.Context())
	line := r.driverLine(test.URL)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = append(os.Environ(), "QUEEND_URL="+strings.Join(r.proxies, ","), "QUEEND_TOKEN=",
		"PYTHONPATH=../../clients/python", "PYTHONDONTWRITEBYTECODE=1")
	cmd.Stderr = r.Output()
	assert.NilError(r, cmd.Start())
	d.kill = sync.OnceFunc(func() {
		cancel()
		assert.Check(r, cmd.Wait() != nil, "the driver has ended by itself")
	})
	r.Cleanup(d.kill)
	receive(r, d.answers)
	return d
}

// relay passes the body of a request on, and responds with what comes back.
func relay[In, Out any](pass func(In) <-chan Out) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		var in In
		body, err := io.ReadAll(req.Body)
		if err = errors.Join(err, json.Unmarshal(body, &in)); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		select {
		case out := <-pass(in):
			_ = json.NewEncoder(w).Encode(out) //nolint:errcheck // the driver may have been killed
		case <-req.Context().Done():
		}
	}
}

func receive[T any](r *rig, from <-chan T) (value T) {
	r.Helper()
	select {
	case value = <-from:
	case <-time.After(patience):
		r.Fatalf("the driver has sent no %T", value)
	}
	return value
}

// begin sends a command, and end waits for its answer.
func (d *driver) begin(c command) {
	c.Queue, c.Group = queue, d.group
	d.commands <- c
}

func (d *driver) end() answer {
	d.Helper()
	a := receive(d.rig, d.answers)
	assert.Equal(d, a.Error, "")
	return a
}

func (d *driver) do(c command) answer {
	d.Helper()
	d.begin(c)
	return d.end()
}

// declareJobs makes the queue a parallel one without retry delays.
func (d *driver) declareJobs(retryLimit, maxRunSeconds int) {
	d.Helper()
	d.do(command{Do: "declare", Jobs: true, Options: map[string]any{
		"redeliveryDelayMs": 0, "redeliveryDelayMaxMs": 0, "redeliveryJitterPercent": 0,
		"retryLimit": retryLimit, "maxRunSeconds": maxRunSeconds,
	}})
}

func (d *driver) push(partition string, payloads ...int) []string {
	d.Helper()
	return d.do(command{Do: "push", Partition: partition, Payloads: payloads}).IDs
}

func (d *driver) work(concurrency, leaseSeconds int) {
	d.Helper()
	d.do(command{Do: "work", Concurrency: concurrency, LeaseSeconds: leaseSeconds})
}

// ends checks the end of a job, as the client reports it.
func (d *driver) ends(id, state string, result any) {
	d.Helper()
	assert.DeepEqual(d, d.do(command{Do: "result", ID: id}), answer{State: state, Result: result})
}

// running waits for the handlers of some payloads, and returns them in that order.
func (r *rig) running(payloads ...int) []job {
	r.Helper()
	byData := map[int]job{}
	for range payloads {
		j := receive(r, r.questions)
		byData[int(j.Data)] = j
	}
	var jobs []job
	for _, data := range payloads {
		assert.Assert(r, byData[data].action != nil, "running: %v, want the payloads %v", byData, payloads)
		jobs = append(jobs, byData[data])
	}
	return jobs
}

func (r *rig) next(data int) job {
	r.Helper()
	return r.running(data)[0]
}

// then gives a handler an action that does not end it, and waits for its next question.
func (r *rig) then(j job, a action) job {
	r.Helper()
	j.action <- a
	return r.next(int(j.Data))
}

func (j job) finish(result any) { j.action <- action{Do: "return", Value: result} }

// status asks the broker itself about a job.
func (r *rig) status(id, partition string) client.Job {
	r.Helper()
	job, err := r.direct.Job(r.Context(), client.JobRef{Queue: queue, Group: group, ID: id, Partition: partition})
	assert.NilError(r, err)
	return job
}

// await waits for a condition.
func (r *rig) await(what string, condition func() bool) {
	r.Helper()
	harness.Await(r.T, patience, 10*time.Millisecond, what, condition)
}

// reported waits until the client has reported an error or a warning that contains text.
func (d *driver) reported(text string) {
	d.Helper()
	d.await("a report with "+text, func() bool {
		return strings.Contains(strings.Join(d.do(command{Do: "reports"}).Texts, "\n"), text)
	})
}

// steal pops as another worker, and returns the payloads.
func (r *rig) steal(from, as string, wait time.Duration) (payloads []string) {
	r.Helper()
	messages, err := r.direct.Pop(r.Context(), client.Pop{Queue: from, Group: as, Mode: "all", Batch: 999, Wait: wait})
	assert.NilError(r, err)
	for _, m := range messages {
		payloads = append(payloads, string(m.Data))
	}
	return payloads
}
