package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/internal/cli/exit"
)

// client is a client of the broker.
func (s *testBroker) client() *client.Client {
	s.Helper()
	c, err := client.New(s.url, "")
	if err != nil {
		s.Fatal(err)
	}
	return c
}

// post makes a request that must succeed.
func (s *testBroker) post(path string, body map[string]any) {
	s.Helper()
	if _, err := s.client().Call(s.Context(), http.MethodPost, path, nil, body); err != nil {
		s.Fatal(err)
	}
}

// busy fills two queues with work in progress: groups of every kind at different
// offsets, dead letters with different histories, an id that was reused after its
// window, and a partition that has no messages left.
func (s *testBroker) busy() {
	s.Helper()
	s.post("/api/v1/configure", map[string]any{
		"queue": "work", "namespace": "n", "task": "t", "options": map[string]any{"leaseTime": 77, "retryLimit": 1, "maxDeliveries": 9, "dedupWindowSeconds": 0},
	})
	var in strings.Builder
	for i := range 1200 {
		fmt.Fprintf(&in, "{\"n\": %d}\n", i)
	}
	s.stdoutWithInput(exit.OK, in.String(), "push", "-partition", "p", "-id", "t", "-header", "a=b", "work")
	s.stdoutOf(exit.OK, "push", "-partition", "p", "-id", "t", "work", `"t-1 and t-2"`, `"again"`)
	s.stdoutOf(exit.OK, "push", "-partition", "other/ü", "work", `{"x":"<&>"}`, "null")
	s.post("/api/v1/configure", map[string]any{"queue": "work", "mode": "merge", "options": map[string]any{"dedupWindowSeconds": 3600}})
	s.stdoutOf(exit.OK, "push", "", `"in the queue without a name"`)

	s.stdoutOf(exit.OK, "pop", "-partition", "p", "-group", "audit", "-mode", "all", "-n", "700", "-ack", "work")
	s.stdoutOf(exit.Empty, "pop", "-group", "new one", "work")
	s.stdoutOf(exit.OK, "push", "-partition", "p", "work", `"for the new one"`)
	s.pops(url.Values{"consumerGroup": {"latest"}, "subscriptionMode": {"all"}, "conflation": {"true"}})
	s.pops(url.Values{"consumerGroup": {"since"}, "subscriptionFrom": {"2020-01-01T00:00:00Z"}})
	for range 2 {
		s.fails("audit", "boom")
	}
	s.fails("second", "odd")
	s.stdoutOf(exit.OK, "pop", "-partition", "p", "-n", "3", "work") // an export does not carry the lease
}

func (s *testBroker) pops(q url.Values) {
	s.Helper()
	if _, err := s.client().Call(s.Context(), http.MethodGet, "/api/v1/pop/queue/work", q, nil); err != nil {
		s.Fatal(err)
	}
}

// fails reports the group's next message from partition p as failed.
func (s *testBroker) fails(group, why string) {
	s.Helper()
	m := s.lines(s.stdoutOf(exit.OK, "pop", "-json", "-partition", "p", "-group", group, "-mode", "all", "work"))[0]
	status := "failed"
	if group == "second" {
		status = "dlq"
	}
	s.post("/api/v1/ack", map[string]any{
		"transactionId": m["transactionId"], "partitionId": m["partitionId"], "leaseId": m["leaseId"], "consumerGroup": group, "status": status, "error": why,
	})
}

func TestAnImportHasWhatWasExported(t *testing.T) {
	from, to := newTestBroker(t), newTestBroker(t)
	from.busy()
	text := from.stdoutOf(exit.OK, "export")
	from.contains(text, `"transactionId":"t-1","payload":"t-1 and t-2"`, `"error":"boom","retryCount":1`, `"error":"odd"`)
	to.contains(to.stdoutWithInput(exit.OK, text, "import"), "2 queues, 1206 messages queued, 0 known already, 0 failed\n6 groups, 12 cursors, 2 dead letters, 0 known already\n")
	want := stripTimes(from.stdoutOf(exit.OK, "export"))
	if got := stripTimes(to.stdoutOf(exit.OK, "export")); got != want {
		t.Errorf("%s", firstDifference(want, got))
	}
	to.contains(to.stdoutWithInput(exit.OK, text, "import"), "0 messages queued, 1206 known already, 0 failed\n0 groups, 0 cursors, 0 dead letters, 14 known already\n")
	if got := stripTimes(to.stdoutOf(exit.OK, "export")); got != want {
		t.Errorf("a second import: %s", firstDifference(want, got))
	}
	for _, group := range []string{"__QUEUE_MODE__", "audit", "second", "new one", "since"} {
		got, want := to.lines(to.stdoutOf(exit.OK, "groups", "-json", "-group", group)), from.lines(from.stdoutOf(exit.OK, "groups", "-json", "-group", group))
		if len(got) != 1 || got[0]["lag"] != want[0]["lag"] {
			t.Errorf("%s is at %v, not %v", group, got, want)
		}
	}
	to.contains(to.stdoutOf(exit.OK, "pop", "-group", "new one", "-ack", "work"), `"for the new one"`)
	to.contains(to.stdoutOf(exit.OK, "pop", "-partition", "p", "work"), "t-1 ")
}

// stripTimes removes the times of pushes and failures, which an import does not keep, and the marks of the last line.
// It moves the lines about jobs to the end and sorts them, because their order follows that of their first use.
func stripTimes(text string) string {
	text = regexp.MustCompile(`,"last":true,"lines":\d+`).ReplaceAllString(text, "")
	jobs := jobLines.FindAllString(text, -1)
	slices.Sort(jobs)
	text = jobLines.ReplaceAllString(text, "")
	text = regexp.MustCompile(`"(time|enqueuedAt)":"[^"]*"`).ReplaceAllString(text, `"$1":""`)
	return text + strings.Join(jobs, "")
}

var jobLines = regexp.MustCompile(`(?m)^\{"kind":"job",.*\n`)

func firstDifference(want, got string) string {
	a, b := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range a {
		if i >= len(b) || a[i] != b[i] {
			return fmt.Sprintf("line %d: want\n%.900s\ngot\n%.900s", i, a[i], strings.Join(b[min(i, len(b)):min(i+1, len(b))], ""))
		}
	}
	return fmt.Sprintf("%d lines more", len(b)-len(a))
}

// contract are the routes that every server of the API has.
var contract = regexp.MustCompile(`^(GET /health|GET /api/v1/(resources/queues(/[^/]*)?|dlq|system/maintenance|consumer-groups(/[^/]*)?)|POST /api/v1/fetch)$`)

// optional are the listings that an export tries, and can do without.
var optional = regexp.MustCompile(
	`^(GET /api/v1/(resources/(timers|kv/namespaces|streams|queues/[^/]*/flows)|timers/[^/]*)|` +
		`POST /api/v1/consumer-groups/positions|POST /internal/export/(done|jobs|runs))$`)

func TestAnExportNeedsOnlyWhatEveryServerHas(t *testing.T) {
	from, to := newTestBroker(t), newTestBroker(t)
	from.busy()
	want := stripTimes(from.stdoutOf(exit.OK, "export"))
	behind, err := url.Parse(from.url)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(behind)
	var mu sync.Mutex
	refused := []string{}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if route := r.Method + " " + r.URL.EscapedPath(); !contract.MatchString(route) {
			mu.Lock()
			if !optional.MatchString(route) {
				refused = append(refused, route)
			}
			mu.Unlock()
			w.WriteHeader(http.StatusNotFound)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	defer front.Close()
	text := to.stdoutOf(exit.OK, "export", "-url", front.URL)
	if len(refused) > 0 {
		t.Fatalf("asked for %v", refused)
	}
	to.stdoutWithInput(exit.OK, text, "import")
	ids := regexp.MustCompile(`,"originalId":"[^"]*"`)                   // such a server does not tell them
	want = jobLines.ReplaceAllString(ids.ReplaceAllString(want, ""), "") // nor how jobs have ended
	if got := ids.ReplaceAllString(stripTimes(to.stdoutOf(exit.OK, "export")), ""); got != want {
		t.Errorf("%s", firstDifference(want, got))
	}
}

func TestAnImportIntoAQueueInUseTranslatesCursors(t *testing.T) {
	from, to := newTestBroker(t), newTestBroker(t)
	from.stdoutOf(exit.OK, "push", "-partition", "p", "-id", "t", "q", "1", "2", "3")
	from.stdoutOf(exit.OK, "pop", "-partition", "p", "-group", "g", "-mode", "all", "-n", "2", "-ack", "q")
	to.stdoutOf(exit.OK, "push", "-partition", "p", "-id", "mine", "q", "0", "0")
	to.stdoutWithInput(exit.OK, from.stdoutOf(exit.OK, "export"), "import")
	assert.Equal(t, to.drain("g"), "0 0 3")
}

func TestAnImportStopsAtAnInvalidLine(t *testing.T) {
	s := newTestBroker(t)
	s.contains(s.stdoutWithInput(exit.Failure, `{"kind":"queue","queue":"q"}`+"\n"+`{"kind":"nonsense"}`, "import"), "1 queue,")
	s.contains(s.stdoutOf(exit.OK, "queues"), "q ")
}

func TestAnImportKeepsAnnotationsAndSkipsNothingBeforeAMark(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.do("queue configure q -create ackMode=individual")
	from.do("push q -id m 1 2 3")
	from.post("/internal/import", map[string]any{"queue": "q", "annotations": map[string]string{"tag": "<ü>"}})
	second := from.lines(from.do("pop q -n 3 -json"))[1]
	from.post("/api/v1/ack", second)
	from.contains(from.do("groups -json"), `"lag":2`)
	to.importLines(from.do("export"))
	to.contains(to.do("export"), `"annotations":{"tag":"<ü>"}`)
	if got := to.lines(to.do("pop q -n 3 -json")); len(got) != 2 || got[0]["data"] != 1.0 || got[1]["data"] != 3.0 {
		t.Errorf("%v", got)
	}
}

func TestARepeatedImportKeepsTheExactTextOfPayloadsOnce(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.do("queue configure q -create delivery=parallel dedupWindowSeconds=0")
	const spaced, lines = `{"payload":null, "n": 1}`, "[1,\r\n 2]"
	for path, body := range map[string]string{
		"/api/v1/push":     `{"items":[{"queue":"q","payload":` + spaced + `},{"queue":"q","payload":` + lines + `}]}`,
		"/internal/import": `{"queue":"q","deadLetters":[{"transactionId":"d","payload":` + lines + `}]}`,
	} {
		_, err := from.client().Call(t.Context(), "POST", path, nil, json.RawMessage(body))
		assert.NilError(t, err)
	}
	export := from.do("export")
	assert.Equal(t, strings.Count(export, "\n"), 4)
	to.importLines(export)
	to.importLines(export)
	for path, want := range map[string][]string{"/api/v1/pop/queue/q": {spaced, lines}, "/api/v1/dlq": {lines}} {
		var got struct {
			Messages []struct{ Data json.RawMessage }
		}
		assert.NilError(t, to.client().Get(t.Context(), path, url.Values{"perPartition": {"9"}}, &got))
		var texts []string
		for _, m := range got.Messages {
			texts = append(texts, string(m.Data))
		}
		assert.DeepEqual(t, texts, want)
	}
	to.contains(to.do("export"), `"dedupWindowSeconds":0`)
}

func TestAnImportMakesASpreadQueueParallelUnlessItNeedsAnOrder(t *testing.T) {
	t.Parallel()
	const conflating = `{"kind":"group","queue":"q","group":"latest","mode":"all","conflation":true}` + "\n"
	for _, c := range []struct{ queue, groups, want string }{
		{"q", "", `"delivery":"parallel"`},
		{"q", conflating, `"ackMode":"individual"`},
		{"q.fifo", "", `"ackMode":"individual"`},
	} {
		to := newTestBroker(t)
		to.importLines(fmt.Sprintf(`{"kind":"queue","queue":%[1]q,"options":{"spreadPartitions":10}}`+"\n"+
			`{"kind":"message","queue":%[1]q,"partition":"~3","payload":"stored"}`+"\n%s", c.queue, c.groups))
		export := to.do("export")
		to.contains(export, `"partition":"~3"`, c.want)
		assert.Equal(t, strings.Contains(export, "parallel"), strings.Contains(c.want, "parallel"), export)
	}
}
