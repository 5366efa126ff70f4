package api

import (
	"context"
	"io"
	"net"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"
	"gotest.tools/v3/poll"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/test/harness"
)

func (h *testServer) debugFiles(query string) map[string]string {
	got := h.do("GET", "/internal/debug"+query, "")
	assert.Equal(h.t, got.status, 200)
	return harness.DebugFiles(h.t, string(got.body))
}

// awaitStack waits until some goroutine is in a function, or none is.
func awaitStack(t *testing.T, function string, present bool) {
	poll.WaitOn(t, func(poll.LogT) poll.Result {
		var stacks strings.Builder
		if err := pprof.Lookup("goroutine").WriteTo(&stacks, 1); err != nil {
			return poll.Error(err)
		}
		return poll.Compare(cmp.Equal(strings.Contains(stacks.String(), function), present))
	})
}

func TestDebugWorksDuringTheStartAndWithAFullDiskAndAStuckLock(t *testing.T) {
	h := serveWithout(t)
	assert.Assert(t, cmp.Contains(h.debugFiles("")["metrics.txt"], "\ngo_goroutines "))

	var stick atomic.Bool
	stuck := make(chan struct{})
	b, err := broker.Open(engine.Config{
		Dir: t.TempDir(), Manual: true,
		StatDisk: func(string) (used, total uint64, err error) { return 1 << 30, 1 << 30, nil },
		Now: func() int64 {
			if stick.Swap(false) {
				stuck <- struct{}{}
				<-stuck
			}
			return time.Now().UnixMicro()
		},
	})
	assert.NilError(t, err)
	defer func() { assert.NilError(t, b.Close(context.Background())) }()
	h.server.Attach(b)
	assert.Assert(t, cmp.Contains(h.debugFiles("")["info.json"], `"notes": []`))

	stick.Store(true)
	go b.NewID() // reads the clock under the lock
	<-stuck
	defer close(stuck)
	files := h.debugFiles("")
	assert.Assert(t, cmp.Contains(files["info.json"], "metrics.txt lacks"))
	assert.Assert(t, cmp.Contains(files["goroutines.txt"], "NewID"))
	assert.Assert(t, cmp.Contains(files["metrics.txt"], `queend_job_locked_seconds_total{operation="merge"}`))
}

func TestAProfileEndsWithItsClientOrTheServer(t *testing.T) {
	h := served(t)
	conn, err := net.Dial("tcp", h.addr)
	assert.NilError(t, err)
	_, err = io.WriteString(conn, request11("GET", "/internal/debug?seconds=60", ""))
	assert.NilError(t, err)
	awaitStack(t, "addCPU", true)
	h.push("q", "a")
	expectError(t, h.do("GET", "/internal/debug", ""), 409, "conflict")
	assert.NilError(t, conn.Close())
	awaitStack(t, "sendDebugArchive", false)

	answer := make(chan response)
	go func() { answer <- h.do("GET", "/internal/debug?seconds=60", "") }()
	awaitStack(t, "addCPU", true)
	h.server.core.BeginShutdown()
	files := harness.DebugFiles(t, string((<-answer).body))
	assert.Assert(t, cmp.Contains(files["info.json"], "cpu.pprof has ended early"))
	assert.Assert(t, !strings.Contains(files["info.json"], "state lock"), files["info.json"])
	assert.Assert(t, cmp.Contains(files["cpu.pprof"], "nanoseconds"))
}
