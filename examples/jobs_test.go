package examples

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/test/harness"
)

// requireInGuide checks that the guide to jobs shows a source file from a function to its end.
func requireInGuide(t *testing.T, path, from string) {
	t.Helper()
	source, err := os.ReadFile(path)
	check(t, err)
	page, err := os.ReadFile("../docs/guide/jobs.md")
	check(t, err)
	_, code, _ := strings.Cut(string(source), from)
	assert.Assert(t, strings.Contains(string(page), "```go\n"+from+code+"```\n"), "the guide differs from %s", path)
}

func TestAWebRequestStartsWatchesAndCancelsAJob(t *testing.T) {
	requireInGuide(t, "export/main.go", "func routes")
	address := "127.0.0.1:" + harness.Port(t)
	_, cmd := prepare(t, build(t, "./export"), address)
	check(t, cmd.Start())
	type export struct {
		ID, State string
		Progress  struct{ Percent int }
		Result    struct{ URL string }
	}
	call := func(method, path string) (shown export, status int) {
		request, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+"/exports"+path, nil)
		check(t, err)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return shown, 0
		}
		defer response.Body.Close() //nolint:errcheck // only read from
		if response.StatusCode == http.StatusOK {
			check(t, json.NewDecoder(response.Body).Decode(&shown))
		}
		return shown, response.StatusCode
	}
	await := func(e *export, state string) {
		harness.Await(t, time.Minute, 10*time.Millisecond, state, func() bool {
			*e, _ = call("GET", "/"+e.ID)
			return e.State == state && e.Progress.Percent > 0
		})
	}
	harness.Await(t, time.Minute, 10*time.Millisecond, "the server", func() bool {
		_, status := call("GET", "/ghost")
		return status == http.StatusNotFound
	})
	wanted, _ := call("POST", "")
	unwanted, _ := call("POST", "")
	await(&unwanted, "running")
	call("DELETE", "/"+unwanted.ID)
	await(&unwanted, "cancelled")
	await(&wanted, "completed")
	assert.Equal(t, wanted.Progress.Percent, 100)
	assert.Equal(t, wanted.Result.URL, "/files/"+wanted.ID+".csv")
	check(t, cmd.Process.Signal(syscall.SIGTERM))
	check(t, cmd.Wait())
}

func TestABookIsPushedOnceAfterItsLastPageDespiteCrashesAndCopies(t *testing.T) {
	requireInGuide(t, "fanin/main.go", "func finishPage")
	c, worker := prepare(t, build(t, "./fanin"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// Without deduplication, only the recipe keeps a book from being pushed twice.
	for queue, options := range map[string]map[string]any{
		"pages": {"delivery": "parallel"}, "books": {"dedupWindowSeconds": 0},
	} {
		_, err := c.Configure(ctx, client.QueueConfig{Queue: queue, Options: options})
		check(t, err)
	}
	var jobs []client.JobRef
	push := func(book string, from, to, of int) {
		var items []client.Item
		for number := from; number <= to; number++ {
			for range 2 {
				id := fmt.Sprint(len(jobs))
				jobs = append(jobs, client.JobRef{Queue: "pages", ID: id})
				payload := fmt.Appendf(nil, `{"book":%q,"number":%d,"of":%d}`, book, number, of)
				items = append(items, client.Item{Queue: "pages", TransactionID: id, Payload: payload})
			}
		}
		_, err := c.Push(ctx, items)
		check(t, err)
	}
	requireBooks := func(want string) {
		t.Helper()
		ended, err := c.WaitForJobs(ctx, jobs)
		check(t, err)
		for i := range ended {
			assert.Equal(t, ended[i].State, client.JobCompleted)
		}
		books, err := c.Pop(ctx, client.Pop{Queue: "books", Batch: 10, AutoAck: true})
		check(t, err)
		got := ""
		for i := range books {
			got += books[i].TransactionID
		}
		assert.Equal(t, got, want)
	}

	push("novel", 1, 50, 50)
	push("atlas", 1, 49, 50)
	for lines := range 6 { // each of these is killed with its transactions in flight
		crashing := exec.CommandContext(ctx, worker.Path, worker.Args[1:]...)
		out, err := crashing.StdoutPipe()
		check(t, err)
		check(t, crashing.Start())
		for scanner := bufio.NewScanner(out); lines >= 0 && scanner.Scan(); {
			lines--
		}
		check(t, crashing.Process.Kill())
		assert.ErrorContains(t, crashing.Wait(), "killed")
	}
	check(t, worker.Start())
	requireBooks("novel")
	push("atlas", 50, 50, 50)
	requireBooks("atlas")
	push("novel", 50, 50, 50)
	push("leaflet", 1, 1, 1)
	requireBooks("leaflet")
	check(t, worker.Process.Signal(syscall.SIGTERM))
	check(t, worker.Wait())
}
