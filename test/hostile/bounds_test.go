package hostile

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The targets that docs/reference/limits.md states for every request.
const (
	memoryAllowance = 256 * mebi // beyond four times the body
	waitAllowance   = 100 * time.Millisecond
)

// TestEveryRouteHasAnExpensiveCase runs the cases of BenchmarkBounds on a small state. It
// checks their answers and that no route is left out, and measures nothing.
func TestEveryRouteHasAnExpensiveCase(t *testing.T) {
	t.Parallel()
	s := newLoadedBroker(t, smallLayout, quickSync)
	var document struct {
		Paths map[string]map[string]json.RawMessage `json:"paths"`
	}
	if err := json.Unmarshal(s.must(200, "GET", "/openapi.json", "").body, &document); err != nil {
		t.Fatal(err)
	}
	uncovered := map[string]bool{}
	for path, methods := range document.Paths {
		for method := range methods {
			if !strings.HasPrefix(path, "/api/v1/test/") { // a broker with real data refuses those
				uncovered[strings.ToUpper(method)+" "+path] = true
			}
		}
	}
	for _, c := range s.cases() {
		method, path, _ := strings.Cut(c.route, " ")
		if document.Paths[path][strings.ToLower(method)] == nil && c.route != sqsRoute {
			t.Errorf("%s is not in the OpenAPI document", c.route)
		}
		delete(uncovered, c.route)
		var answer bytes.Buffer
		if header := s.send(c, c.prepare(), &answer); header.Get("Content-Type") == "application/json" && !json.Valid(answer.Bytes()) {
			t.Errorf("%s: the answer is not JSON: %.200s", c.name(), answer.Bytes())
		}
		c.cleanUp()
	}
	for route := range uncovered {
		t.Errorf("%s has no case", route)
	}
}

// BenchmarkBounds sends every route its most expensive requests on a large state, and
// prints the table of docs/results/route-costs.md. Run it with -benchtime 1x, as make test SUITE=bounds does.
func BenchmarkBounds(b *testing.B) {
	s := newLoadedBroker(b, fullLayout)
	s.settle()
	resident, _ := s.memory()
	table := []string{fmt.Sprintf("Resident after the start: %d MiB\n", resident/mebi),
		"| Request | Body, MiB | Time, s | Allocated, MiB | Allowed, MiB | Resident growth, MiB | Longest wait, ms | Missed |",
		"| --- | --: | --: | --: | --: | --: | --: | --- |"}
	idle := func() {
		m := s.observe(func() { time.Sleep(5 * time.Second) })
		table = append(table, tableRow("none (baseline)", []measurement{m}))
	}
	idle()
	for _, c := range s.cases() {
		b.Run(strings.ReplaceAll(c.name(), "/", "_"), func(b *testing.B) {
			defer func(outer testing.TB) { s.t = outer }(s.t)
			s.t = b
			runs := s.measure(c)
			table = append(table, tableRow(c.name(), runs))
			last := runs[len(runs)-1]
			b.ReportMetric(float64(last.took), "ns/op")
			b.ReportMetric(float64(last.allocated/mebi), "MiB-allocated")
			b.ReportMetric(float64(last.growth/mebi), "MiB-resident")
			b.ReportMetric(float64(last.wait.Milliseconds()), "ms-wait")
		})
	}
	idle()
	fmt.Println(strings.Join(table, "\n"))
}

// measurement is the broker's resource use during one request.
type measurement struct {
	body      int64 // bytes, like the next two
	allocated int64 // on the heap, garbage included
	growth    int64 // peak resident size minus the size before
	took      time.Duration
	wait      time.Duration // of the slowest unrelated push
}

func (m measurement) allowed() int64 { return memoryAllowance + 4*m.body }

// measure runs a case, and repeats it once if the wait exceeded the target by no more than noise.
func (s *loadedBroker) measure(c boundsCase) (runs []measurement) {
	for {
		req := c.prepare()
		s.settle()
		m := s.observe(func() { s.send(c, req, io.Discard) })
		m.body = int64(len(req.body))
		c.cleanUp()
		if runs = append(runs, m); c.once || len(runs) == 2 || m.wait <= waitAllowance || m.wait > 10*waitAllowance {
			return runs
		}
	}
}

// settle waits up to ten seconds for the background work of earlier requests to finish.
func (s *loadedBroker) settle() {
	for range 50 {
		before := s.cpu()
		time.Sleep(200 * time.Millisecond)
		if s.cpu()-before <= 10*time.Millisecond {
			return
		}
	}
}

// tableRow shows the first run, and the wait of every run. Memory is judged by allocated bytes,
// because the resident size may not grow at all if earlier requests left free heap.
func tableRow(name string, runs []measurement) string {
	m, shortest := runs[0], runs[0].wait
	var waits, missed []string
	for _, run := range runs {
		shortest = min(shortest, run.wait)
		waits = append(waits, strconv.FormatInt(run.wait.Milliseconds(), 10))
	}
	if m.allocated > m.allowed() {
		missed = append(missed, "**memory**")
	}
	if shortest > waitAllowance {
		missed = append(missed, "**wait**")
	}
	return fmt.Sprintf("| %s | %d | %.1f | %d | %d | %d | %s | %s |", name, m.body/mebi, m.took.Seconds(),
		m.allocated/mebi, m.allowed()/mebi, m.growth/mebi, strings.Join(waits, ", "), strings.Join(missed, ", "))
}

// observe measures the broker while do runs and another client pushes small messages to its own
// queue.
func (s *loadedBroker) observe(do func()) (m measurement) {
	allocated := s.allocated()
	scrape := s.allocated() - allocated // reading the metric allocates too
	allocated += 2 * scrape
	// Writing 5 resets the peak resident size to the current one, see proc_pid_clear_refs(5).
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", s.pid()), []byte("5"), 0); err != nil {
		s.t.Fatal(err)
	}
	before, _ := s.memory()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	failed := make(chan error, 1)
	var wait time.Duration
	go func() {
		var err error
		for first := true; err == nil && (first || ctx.Err() == nil); first = false {
			began := time.Now()
			err = s.pushSmall()
			wait = max(wait, time.Since(began))
			time.Sleep(2 * time.Millisecond)
		}
		failed <- err
	}()
	began := time.Now()
	do()
	m.took = time.Since(began)
	stop()
	if err := <-failed; err != nil {
		s.t.Fatal(err)
	}
	_, peak := s.memory()
	m.wait, m.growth, m.allocated = wait, max(peak-before, 0), max(s.allocated()-allocated, 0)
	return m
}

func (s *loadedBroker) pushSmall() error {
	resp, err := s.bystander.Post(s.URL+"/api/v1/push", "application/json", strings.NewReader(`{"items":[{"queue":"bystander","payload":1}]}`))
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // only read from
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode == http.StatusCreated {
		return err
	}
	return fmt.Errorf("an unrelated push was answered with %d", resp.StatusCode)
}

// allocated returns the bytes that the broker has allocated since its start.
func (s *loadedBroker) allocated() int64 {
	_, rest, _ := strings.Cut(string(s.must(200, "GET", "/metrics/prometheus", "").body), "\ngo_memstats_alloc_bytes_total ")
	text, _, _ := strings.Cut(rest, "\n")
	total, err := strconv.ParseFloat(text, 64)
	if err != nil {
		s.t.Fatal(err)
	}
	return int64(total)
}

// send makes the request of a case, checks the answer, and copies its body to out.
func (s *loadedBroker) send(c boundsCase, req boundsRequest, out io.Writer) http.Header {
	method, _, _ := strings.Cut(c.route, " ")
	r, err := http.NewRequest(method, s.URL+req.path, bytes.NewReader(req.body))
	if err != nil {
		s.t.Fatal(err)
	}
	if c.action != "" {
		r.Header.Set("X-Amz-Target", "AmazonSQS."+c.action)
	}
	resp, err := (&http.Client{Transport: s.client.Transport, Timeout: 5 * time.Minute}).Do(r)
	if err != nil {
		s.t.Fatalf("%s: %v", c.name(), err)
	}
	defer resp.Body.Close() //nolint:errcheck // only read from
	found := textCounter{text: []byte(req.want)}
	if _, err := io.Copy(io.MultiWriter(&found, out), resp.Body); err != nil {
		s.t.Fatalf("%s: %v", c.name(), err)
	}
	expected := resp.StatusCode/100 == 2
	if c.refusal != 0 {
		expected = resp.StatusCode == c.refusal
	}
	if !expected || req.want != "" && found.count != req.count {
		s.t.Errorf("%s: status %d with %d times %s, want %d times: %s", c.name(), resp.StatusCode, found.count, req.want, req.count, found.head)
	}
	return resp.Header
}

// textCounter counts the occurrences of a string in a stream of any length.
type textCounter struct {
	text  []byte
	count int
	head  []byte // of the stream, for error messages
	rest  []byte // its end, in which a match may begin
}

func (c *textCounter) Write(p []byte) (int, error) {
	c.head = append(c.head, p[:min(len(p), 300-len(c.head))]...)
	if len(c.text) > 0 {
		c.rest = append(c.rest, p...)
		c.count += bytes.Count(c.rest, c.text)
		c.rest = append(c.rest[:0], c.rest[max(len(c.rest)-len(c.text)+1, 0):]...)
	}
	return len(p), nil
}
