package conformance

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"queend/test/harness"
)

// webhook is a request that an endpoint has received. It stays open until the test answers it.
type webhook struct {
	*http.Request
	body   string
	status chan int
	header http.Header // of the response
}

// answer responds with a status, and with headers given as names and values.
func (w webhook) answer(status int, headers ...string) {
	for i := 0; i < len(headers); i += 2 {
		w.header.Set(headers[i], headers[i+1])
	}
	w.status <- status
}

// isGood reports whether it is the message of overtake. The endpoint answers that by itself, because on a busy machine
// a request may time out and come again.
func (w webhook) isGood() bool { return w.Header.Get("X-Queen-Transaction-Id") == "good" }

// forwarding is a process of queend forward for the group g, and an endpoint.
type forwarding struct {
	*env
	endpoint string
	requests chan webhook
	process  *exec.Cmd
	output   bytes.Buffer
}

func (e *env) newForwarding() *forwarding {
	f := &forwarding{env: e, requests: make(chan webhook, 100)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		hook := webhook{r, string(body), make(chan int, 1), w.Header()}
		if hook.isGood() {
			hook.answer(200)
		}
		f.requests <- hook
		select {
		case status := <-hook.status:
			w.WriteHeader(status)
		case <-r.Context().Done():
		}
	}))
	e.Cleanup(server.Close)
	f.endpoint = server.URL
	return f
}

// run starts the command. flags may name another endpoint.
func (f *forwarding) run(q string, flags ...string) *forwarding {
	f.Helper()
	program, err := harness.Binary()
	if err != nil {
		f.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(f.Context(), 2*time.Minute)
	args := append([]string{"forward", q, "-url", f.base, "-group", "g", "-mode", "all", "-to", f.endpoint}, flags...)
	f.process = exec.CommandContext(ctx, program, args...)
	f.process.Env, f.process.Stdout, f.process.Stderr = []string{}, &f.output, &f.output
	if err := f.process.Start(); err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() {
		cancel()
		if err := f.process.Wait(); f.Failed() {
			f.Logf("forward: %v\n%s", err, &f.output)
		}
	})
	return f
}

// next waits for the next request, and checks its transaction id unless id is empty.
func (f *forwarding) next(id string) webhook {
	f.Helper()
	select {
	case hook := <-f.requests:
		if got := hook.Header.Get("X-Queen-Transaction-Id"); id != "" && got != id {
			f.Fatalf("%s was posted, want %s", got, id)
		}
		return hook
	case <-time.After(time.Minute):
		f.Fatalf("%s was not posted", id)
		panic("unreachable")
	}
}

// overtake lets a message of another partition through, which shows that the endpoint works.
func (f *forwarding) overtake(q string) {
	f.Helper()
	f.push(q, "other", "good")
	hook := f.next("")
	for !hook.isGood() {
		hook = f.next("")
	}
}

func (f *forwarding) terminate() {
	f.Helper()
	if err := f.process.Process.Signal(syscall.SIGTERM); err != nil {
		f.Fatal(err)
	}
}

// exits waits for a successful exit, and returns the output.
func (f *forwarding) exits() string {
	f.Helper()
	if err := f.process.Wait(); err != nil {
		f.Fatal(err)
	}
	return f.output.String()
}

func (f *forwarding) deadLetterSays(q, text string) {
	f.Helper()
	f.eventually("a dead letter", func() bool { return len(f.dlq(q)) > 0 })
	f.dlq(q)[0].is("errorMessage", text)
}

func TestFL48_EachMessageIsOnePost(t *testing.T) {
	e := shared(t)
	q, payload := e.queue(), `{"n": 12345678901234567890, "s": "<é>"}`
	const trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	e.pushItems(`{"queue":` + quote(q) + `,"partition":"a b/é+","transactionId":"x%y","payload":` + payload +
		`,"headers":{"traceparent":"` + trace + `","tracestate":"a=1\r\nX-Own: 1","X-Own":"1","Authorization":"x"}}`)
	f := e.newForwarding()
	hook := f.run(q, "-to", strings.Replace(f.endpoint, "//", "//ada:secret@", 1)+"/hooks?k=v",
		"-header", "X-Key: a, b=c", "-header", "user-agent=shop:1").next("x%25y")
	if got := hook.Method + " " + hook.RequestURI + " " + hook.body; got != "POST /hooks?k=v "+payload {
		t.Errorf("got %s", got)
	}
	for name, want := range map[string]string{
		"Content-Type": "application/json", "X-Queen-Queue": q, "X-Queen-Partition": "a%20b%2F%C3%A9%2B", "X-Queen-Attempt": "1",
		"Authorization": "Basic YWRhOnNlY3JldA==", "traceparent": trace, "tracestate": "", "X-Own": "", "webhook-id": "",
		"X-Key": "a, b=c", "User-Agent": "shop:1",
	} {
		if got := hook.Header.Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	hook.answer(204)
	e.eventually("the ack", func() bool { return e.pending(q, "g") == 0 })
}

// secretFile returns the path of a file with these keys.
func (e *env) secretFile(keys ...string) string {
	var text []byte
	for _, key := range keys {
		text = append(text, "whsec_"+base64.StdEncoding.EncodeToString([]byte(key))+"\r\n"...)
	}
	path := filepath.Join(e.TempDir(), "secret")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		e.Fatal(err)
	}
	return path
}

const webhookKey = "twenty-four bytes of key"

// The tests of examples check signatures with the specification's JavaScript library too.
func TestFL49_RequestsAreSignedWithEachSecret(t *testing.T) {
	e := shared(t)
	q, keys := e.queue(), []string{webhookKey, webhookKey + "2", webhookKey + "3"}
	e.push(q, "p", "m")
	id := e.pop(q).msgs[0].str("id")
	f := e.newForwarding().run(q, "-secret-file", e.secretFile(keys[:2]...), "-secret-file", e.secretFile(keys[2]))
	hook := f.next("m")
	var want []string
	for _, key := range keys {
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(id + "." + hook.Header.Get("webhook-timestamp") + "." + hook.body))
		want = append(want, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	if hook.Header.Get("webhook-id") != id || hook.Header.Get("webhook-signature") != strings.Join(want, " ") {
		t.Errorf("got %v, want the id %s and the signatures %s", hook.Header, id, want)
	}
}

func TestFL49_AnEventKeepsItsIDThroughEveryReplay(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"retryLimit":0}`)
	e.push(q, "p", "m")
	f := e.newForwarding().run(q, "-secret-file", e.secretFile(webhookKey))
	hook := f.next("m")
	id := hook.Header.Get("webhook-id")
	for _, replay := range [][2]string{
		{"/dlq/ID/replay", `{}`},
		{"/messages/ADDRESS/retry", `{"onlyGroup":true}`},
		{"/dlq/replay", `{"queue":` + quote(q) + `}`},
		{"/dlq/ID/replay", `{"partition":"other","payload":2}`},
	} {
		hook.answer(400)
		f.deadLetterSays(q, "the endpoint responded with status 400")
		letter := e.dlq(q)[0]
		address := letter.str("partitionId") + "/" + seg(letter.str("transactionId"))
		path := strings.NewReplacer("ID", letter.str("id"), "ADDRESS", address).Replace(replay[0])
		e.post("/api/v1"+path, replay[1]).obj(http.StatusOK)
		hook = f.next("")
		if got := hook.Header.Get("webhook-id"); got != id {
			t.Fatalf("after %s the id is %s, want %s", replay, got, id)
		}
	}
}

func TestFL50_GoneEndsTheCommandAndKeepsTheMessages(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"retryLimit":0,"maxDeliveries":1}`)
	e.push(q, "p", "a", "b")
	f := e.newForwarding().run(q, "-concurrency", "1")
	f.next("a").answer(410)
	err := f.process.Wait()
	saysWhy := strings.Contains(f.output.String(), "410 Gone")
	if f.process.ProcessState.ExitCode() != 1 || len(f.requests) > 0 || !saysWhy {
		t.Errorf("%v after %d more requests", err, len(f.requests))
	}
	e.pop(q, group("g"), patiently(30_000)).want("a")
}

func TestFL53_MessagesWaitForTheEndpointWithoutACharge(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"retryLimit":0,"maxDeliveries":1}`)
	e.push(q, "a", "a1")
	f := e.newForwarding().run(q, "-concurrency", "2")
	shows := func(state string) {
		e.eventually(state, func() bool {
			return strings.Contains(e.get(groupPath("g", q)+"/partitions").json().text(), `"state":"`+state+`"`)
		})
	}
	f.next("a1").answer(429)
	f.next("a1").answer(503, "Retry-After", "3600")
	shows("retry_delay")
	e.push(q, "b", "b1")
	shows("leased")
	e.eventually("the next long poll", func() bool { return e.longPolls(q) == 1 })
	f.terminate()
	if output := f.exits(); !strings.HasSuffix(output, "0 of 2 attempts succeeded\n") {
		t.Errorf("printed %s", output)
	}
	e.pop(q, group("g"), patiently(30_000)).want("b1")
}

func TestFL50_APartitionHasOneRequestAtATime(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "a", "a1", "a2")
	f := e.newForwarding().run(q, "-concurrency", "2")
	first := f.next("a1")
	e.push(q, "b", "b1")
	f.next("b1")
	e.push(q, "c", "c1")
	e.pop(q, all("g"), "leaseSeconds=600").want("c1") // no place was free for it
	first.answer(200)
	f.next("a2")
}

func TestFL50_RetryAfterChargesNothing(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"retryLimit":0}`)
	e.push(q, "p", "m")
	f := e.newForwarding().run(q)
	hook := f.next("m")
	for _, status := range []int{429, 503} {
		asked := time.Now()
		hook.answer(status, "Retry-After", "1")
		hook = f.next("m")
		e.atLeast(asked, time.Second, "the delay")
	}
	hook.answer(422)
	f.deadLetterSays(q, "the endpoint responded with status 422")
}

func TestFL50_ATimeoutFails(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"retryLimit":0}`)
	e.push(q, "p", "m")
	f := e.newForwarding().run(q, "-request-timeout", "500ms")
	f.next("m")
	f.next("m")
	f.overtake(q)
	f.deadLetterSays(q, "no response within 500ms")
}

func TestFL51_ARedirectFailsWithADelayThatDoubles(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"retryLimit":2}`)
	e.push(q, "p", "m")
	f := e.newForwarding().run(q)
	f.next("m").answer(307, "Location", "/moved") // a first failure is not charged
	hook := f.next("m")
	f.overtake(q)
	e.eventually("the ack of the other message", func() bool { return e.pending(q, "g") == 1 })
	for _, delay := range []time.Duration{time.Second, 2 * time.Second} {
		failed := time.Now()
		hook.answer(307, "Location", "/moved")
		hook = f.next("m")
		e.atLeast(failed, delay, "the delay")
	}
	if hook.RequestURI != "/" || hook.Header.Get("X-Queen-Attempt") != "4" {
		t.Errorf("got %s with %v", hook.RequestURI, hook.Header)
	}
	hook.answer(500, "Retry-After", "1")
	f.deadLetterSays(q, "the endpoint responded with status 500")
}

func TestFL51_TheQueuesOwnDelayApplies(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"redeliveryDelayMs":2500}`)
	e.push(q, "p", "m")
	f := e.newForwarding().run(q)
	hook := f.next("m")
	for _, status := range []int{500, 400} { // only the second is charged
		failed := time.Now()
		hook.answer(status)
		hook = f.next("m")
		e.atLeast(failed, 2500*time.Millisecond, "the delay")
	}
}

func TestFL51_AnEndpointThatIsDownCreatesNoDeadLetters(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"retryLimit":0}`)
	e.push(q, "p", "m")
	f := e.newForwarding().run(q, "-to", "http://hidden:hidden@127.0.0.1:"+harness.Port(t)+"/hidden?hidden")
	e.eventually("a retry delay", func() bool {
		listing := e.get("/api/v1/consumer-groups/g/queues/" + seg(q) + "/partitions")
		return listing.status == 200 && strings.Contains(listing.json().text(), `"state":"retry_delay"`)
	})
	f.terminate()
	if output := f.exits(); !strings.Contains(output, "retry after 1s: no connection") || strings.Contains(output, "hidden") {
		t.Errorf("printed %s", output)
	}
	e.pop(q, group("g"), patiently(30_000)).want("m")
}

func TestFL52_AShutdownFinishesTheOpenRequests(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "a", "a1", "a2")
	f := e.newForwarding().run(q, "-concurrency", "2")
	hook := f.next("a1")
	e.eventually("a long poll", func() bool { return e.longPolls(q) == 1 })
	f.terminate()
	e.awaitNoLongPolls(q)
	f.terminate() // as timeout(1) does, which signals the process and its group
	hook.answer(200)
	if output := f.exits(); !strings.HasSuffix(output, "1 of 1 attempts succeeded\n") {
		t.Errorf("printed %s", output)
	}
	e.pop(q, group("g")).want("a2").attempt(1)
}

func TestFL50_ALostLeaseEndsARequestAlsoDuringAShutdown(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "m")
	f := e.newForwarding().run(q, "-request-timeout", "1h")
	f.next("m")
	e.eventually("a long poll", func() bool { return e.longPolls(q) == 1 })
	f.terminate()
	e.awaitNoLongPolls(q)
	e.post("/api/v1/consumer-groups/g/queues/"+seg(q)+"/seek", `{"toEnd":true}`).obj(http.StatusOK)
	if output := f.exits(); !strings.HasSuffix(output, "0 of 1 attempts succeeded\n") {
		t.Errorf("printed %s", output)
	}
}

func TestFL50_ForwardSaysWhyItMayHaveNothingToPost(t *testing.T) {
	e := shared(t)
	q := e.queue()
	// says runs the command until its group exists, and returns its output.
	says := func(group, mode string) string {
		f := e.newForwarding().run(q, "-group", group, "-mode", mode, "-request-timeout", "100ms")
		e.eventually("the group", func() bool { return e.get(groupPath(group, q)+"/diagnosis").status == http.StatusOK })
		f.terminate()
		return f.exits()
	}
	if output := says("first", "new"); !strings.Contains(output, "does not exist") {
		t.Errorf("an unknown queue is not mentioned: %s", output)
	}
	e.push(q, "p", "a")
	for group, mode := range map[string]string{"late": "new", "whole": "all"} {
		if output := says(group, mode); strings.Contains(output, "skips 1 stored message") != (mode == "new") {
			t.Errorf("-mode %s: %s", mode, output)
		}
	}
}
