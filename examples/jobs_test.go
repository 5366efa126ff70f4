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

func TestAWebRequestStartsWatchesAndCancelsAJob(t *testing.T) {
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

func TestABookIsBoundFromAllItsPagesDespiteCrashes(t *testing.T) {
	source, err := os.ReadFile("fanin/main.go")
	check(t, err)
	requireInManual(t, string(source[strings.Index(string(source), "func bindBook"):]))

	c, worker := prepare(t, build(t, "./fanin"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const pages = 50
	bind := client.Task[map[string]any]{Queue: "books", Name: "bind"}
	item := bind.Item(map[string]any{"Title": "novel", "Pages": pages})
	item.TransactionID = "novel"
	_, err = c.Enqueue(ctx, item)
	check(t, err)

	for lines := range 3 { // each of these is killed with its acks in flight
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
	ended, err := c.WaitForJobs(ctx, []client.JobRef{{Queue: "books", ID: "novel"}})
	check(t, err)
	want := "novel:"
	for number := range pages {
		want += fmt.Sprint(" page-", number+1)
	}
	assert.Equal(t, string(ended[0].Result), `"`+want+`"`)
	check(t, worker.Process.Signal(syscall.SIGTERM))
	check(t, worker.Wait())
}
