package examples

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/test/harness"
)

// The queue and the group of the drivers. The name needs escaping in a path.
const queue, group = "q/é", "g"

// language has the files of one worker. The handler of its driver asks the test what to do.
type language struct{ program, worker, driver string }

// workerRig is a broker, and a worker in one language.
type workerRig struct {
	*testing.T
	language
	broker  *harness.Broker
	client  *client.Client
	url     string // that the worker calls, if not the broker's
	token   string
	process *exec.Cmd
	log     strings.Builder // of the worker; read it only after finish
	jobs    chan job
}

// job is a running handler. It ends as the driver does with the word that is sent to outcome.
type job struct {
	id      string
	outcome chan string
}

func inBothLanguages(t *testing.T, test func(*workerRig), settings ...string) {
	t.Parallel()
	for _, l := range []language{
		{"node", "node/worker.mjs", "node/worker_driver.mjs"},
		{"python3", "python/worker.py", "python/worker_driver.py"},
	} {
		t.Run(l.program, func(t *testing.T) {
			t.Parallel()
			test(newWorkerRig(t, l, settings...))
		})
	}
}

func newWorkerRig(t *testing.T, l language, settings ...string) *workerRig {
	if l.program == "node" {
		l.program = harness.Node(t)
	} else {
		l.program = harness.Python(t)
	}
	r := &workerRig{T: t, language: l, broker: harness.ForTest(t, settings...), jobs: make(chan job, 1000)}
	r.broker.KeepPort = true
	check(t, r.broker.Start())
	r.connect()
	return r
}

func (r *workerRig) connect() {
	var err error
	// Its connections are its own, because closing an httptest.Server closes the idle ones of the default transport.
	r.client, err = client.Open(client.Config{
		URLs: []string{r.broker.URL}, Token: r.token, HTTPClient: &http.Client{Transport: &http.Transport{}},
	})
	check(r.T, err)
}

func (r *workerRig) command(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Minute)
	r.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, r.program, args...)
	cmd.Env = append(os.Environ(), "QUEEND_URL="+cmp.Or(r.url, r.broker.URL), "QUEEND_TOKEN="+r.token, "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}

func (r *workerRig) start(concurrency, leaseSeconds int) {
	handlers := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		id, err := io.ReadAll(req.Body)
		if err != nil {
			return
		}
		j := job{string(id), make(chan string, 1)}
		r.jobs <- j
		select {
		case outcome := <-j.outcome:
			fmt.Fprint(w, outcome)
		case <-req.Context().Done():
		}
	}))
	r.Cleanup(handlers.Close)
	r.process = r.command(r.driver, handlers.URL, strconv.Itoa(concurrency), strconv.Itoa(leaseSeconds))
	r.process.Stderr = io.MultiWriter(r.Output(), &r.log)
	check(r.T, r.process.Start())
	r.Cleanup(func() { _ = r.process.Wait() }) //nolint:errcheck // the end of the test has killed it
}

// push stores messages whose partition is their id without its last character.
func (r *workerRig) push(ids ...string) {
	r.Helper()
	var items []client.Item
	for _, id := range ids {
		items = append(items, client.Item{Queue: queue, Partition: id[:len(id)-1], TransactionID: id, Payload: []byte("1")})
	}
	_, err := r.client.Push(r.Context(), items)
	check(r.T, err)
}

func (r *workerRig) retryLimit(n int) {
	r.Helper()
	_, err := r.client.Configure(r.Context(), client.QueueConfig{Queue: queue, Options: map[string]any{"retryLimit": n}})
	check(r.T, err)
}

// started waits for one handler for each of ids, in any order, and returns their outcomes in the order of ids.
func (r *workerRig) started(ids ...string) []chan string {
	r.Helper()
	outcomes := make([]chan string, len(ids))
	for range ids {
		select {
		case j := <-r.jobs:
			i := slices.Index(ids, j.id)
			assert.Assert(r.T, i >= 0 && outcomes[i] == nil, "%s has started, want %v", j.id, ids)
			outcomes[i] = j.outcome
		case <-time.After(time.Minute):
			r.Fatalf("not all of %v have started", ids)
		}
	}
	return outcomes
}

func (r *workerRig) next(id string) chan string {
	r.Helper()
	return r.started(id)[0]
}

// steal pops as another worker of the group, and returns the transaction ids.
func (r *workerRig) steal(wait time.Duration) (ids []string) {
	r.Helper()
	messages, err := r.client.Pop(r.Context(), client.Pop{Queue: queue, Group: group, Partitions: 64, Wait: wait})
	check(r.T, err)
	for _, m := range messages {
		ids = append(ids, m.TransactionID)
	}
	return ids
}

// finish waits until every message is acked, and stops the worker.
func (r *workerRig) finish() {
	r.Helper()
	awaitNoLag(r.T, r.client)
	check(r.T, r.process.Process.Signal(syscall.SIGTERM))
	check(r.T, r.process.Wait())
	assert.Equal(r.T, len(r.jobs), 0)
}

// observe puts a proxy before the broker. It serves a request by calling pass.
func (r *workerRig) observe(serve func(req *http.Request, pass func())) {
	target, err := url.Parse(r.broker.URL)
	check(r.T, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{}
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		serve(req, func() { proxy.ServeHTTP(w, req) })
	}))
	r.Cleanup(server.Close)
	r.url = server.URL
}

func TestAWorkerPopsForAllFreePlacesAndAcksTogether(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		var pops, acks atomic.Int64
		slowDisk := make(chan struct{})
		r.observe(func(req *http.Request, pass func()) {
			if strings.Contains(req.URL.Path, "/pop/") {
				pops.Add(1)
			} else if acks.Add(1) == 1 {
				select {
				case <-slowDisk:
				case <-r.Context().Done():
				}
			}
			pass()
		})
		var ids []string
		for i := range 70 { // more than one pop can claim
			ids = append(ids, fmt.Sprint(i, "a"))
		}
		r.push(ids...)
		r.start(len(ids), 600)
		running := r.started(ids...)
		assert.Equal(r.T, pops.Load(), int64(2))
		for _, outcome := range running {
			outcome <- "done"
		}
		time.Sleep(time.Second) // the other jobs finish while the first ack is open
		close(slowDisk)
		r.finish()
		assert.Assert(r.T, acks.Load() < int64(len(ids)/2), "%d requests", acks.Load())
	})
}

func TestAWorkerKeepsItsConcurrencyAndTheOrderOfAPartition(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		r.push("a1", "a2", "a3", "b1")
		r.start(2, 600)
		running := r.started("a1", "b1")
		r.push("c1")
		assert.DeepEqual(r.T, r.steal(0), []string{"c1"})
		running[0] <- "done" // and b1, of the same pop, stays slow
		r.next("a2") <- "done"
		r.next("a3")
	})
}

func TestAWorkerRenewsTheLeaseOfASlowJob(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		r.push("a1", "b1")
		r.start(2, 4)
		running := r.started("a1", "b1")
		running[1] <- "done"
		assert.Equal(r.T, len(r.steal(5*time.Second)), 0)
		running[0] <- "done"
		r.finish()
	})
}

func TestAWorkerTellsOnlyTheHandlerWhoseLeaseIsLost(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		r.push("a1", "b1")
		r.start(2, 4)
		for _, outcome := range r.started("a1", "b1") {
			outcome <- "await loss"
		}
		lose := func(partition string) chan string {
			_, err := r.client.Seek(r.Context(), client.Seek{Queue: queue, Group: group, Partition: partition, ToEnd: true})
			check(r.T, err)
			return r.next("lost " + partition)
		}
		first := lose("a")
		assert.Equal(r.T, len(r.steal(5*time.Second)), 0) // b is still renewed
		assert.Equal(r.T, len(r.jobs), 0)
		first <- "done"
		lose("b") <- "done"
		r.push("a2")
		r.next("a2") <- "done"
		r.finish()
	})
}

func TestAWorkerNoticesALostLeaseOnABrokerThatOnlyCounts(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		r.observe(func(req *http.Request, pass func()) {
			if strings.HasSuffix(req.URL.Path, "/extend") { // version 0.2.0 ignores partitionIds
				const body = `{"seconds":4}`
				req.Body, req.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
			}
			pass()
		})
		r.push("a1")
		r.start(1, 4)
		r.next("a1") <- "await loss"
		_, err := r.client.Seek(r.Context(), client.Seek{Queue: queue, Group: group, Partition: "a", ToEnd: true})
		check(r.T, err)
		r.next("lost a") <- "done"
		r.finish()
		assert.Assert(r.T, regexp.MustCompile(`a1.* is lost`).MatchString(r.log.String()), "the log does not name the job")
	})
}

func TestAWorkerRetriesLaterFailsAndGivesUp(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		r.retryLimit(1)
		r.push("a1", "a2", "a3")
		r.start(4, 600)
		outcome := r.next("a1")
		for range 3 { // more often than the retry budget allows
			asked := time.Now()
			outcome <- "later"
			outcome = r.next("a1")
			assert.Assert(r.T, time.Since(asked) >= 300*time.Millisecond)
		}
		outcome <- "fail"
		r.next("a1") <- "fail"
		r.next("a2") <- "dead"
		r.next("a3") <- "done"
		r.finish()
		dead, err := r.client.DeadLetters(r.Context(), client.Filter{Queue: queue}, 10, 0)
		check(r.T, err)
		assert.Equal(r.T, len(dead.Messages), 2)
		assert.Equal(r.T, dead.Messages[0].ErrorMessage, "hopeless")
		assert.Assert(r.T, strings.HasPrefix(dead.Messages[1].ErrorMessage, "declined"))
	})
}

func TestAWorkerFinishesItsJobsAfterSIGTERM(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		polls := make(chan context.Context, 100)
		r.observe(func(req *http.Request, pass func()) {
			if strings.Contains(req.URL.Path, "/pop/") {
				polls <- req.Context()
			}
			pass()
		})
		r.push("a1", "a2")
		r.start(2, 4)
		outcome := r.next("a1")
		<-polls
		open := <-polls // for its other place
		check(r.T, r.process.Process.Signal(syscall.SIGTERM))
		select {
		case <-open.Done():
		case <-time.After(15 * time.Second): // it would end by itself after 20
			r.Fatal("the long poll has not ended")
		}
		assert.Equal(r.T, len(r.steal(5*time.Second)), 0) // the lease is still renewed
		assert.Equal(r.T, len(polls), 0)
		outcome <- "done"
		check(r.T, r.process.Wait())
		assert.DeepEqual(r.T, r.steal(0), []string{"a2"})
	})
}

func TestAWorkerSurvivesARestartOfTheBroker(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		r.push("a1", "a2")
		r.start(2, 600)
		outcome := r.next("a1")
		r.broker.Kill()
		outcome <- "done"
		time.Sleep(300 * time.Millisecond) // the first ack finds no broker
		check(r.T, r.broker.Start())
		r.next("a2") <- "done"
		r.finish()
	})
}

func TestAWorkerRunsAsAProgramWithAToken(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		r.token = "hidden"
		refusal, err := r.command(r.worker, queue).CombinedOutput()
		assert.Assert(r.T, err != nil && strings.Contains(string(refusal), "401"), "%v: %s", err, refusal)
		assert.Assert(r.T, !strings.Contains(string(refusal), r.token), "%s", refusal)

		code, output, err := r.broker.Command("token", "create", "-role", "read-write")
		assert.Assert(r.T, err == nil && code == 0, "%v: %s", err, output)
		r.token = regexp.MustCompile(`eyJ\S+`).FindString(output)
		r.connect()
		r.push("a1")
		r.process = r.command(r.worker, queue)
		r.process.Stderr = r.Output()
		out, err := r.process.StdoutPipe()
		check(r.T, err)
		check(r.T, r.process.Start())
		line, err := bufio.NewReader(out).ReadString('\n')
		check(r.T, err)
		assert.Equal(r.T, line, "a: 1\n")
		r.finish()
	}, "JWT_ENABLED=true", "JWT_SECRET="+strings.Repeat("s", 32))
}
