package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/api/internal/httpx"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/membudget"
	"queend/internal/state"
	"queend/log"
	"queend/test/harness"
)

// fail pushes a job to the queue q and makes a dead letter of it, whose id it returns.
func (c muxConn) fail(id string) (letter string) {
	c.t.Helper()
	c.send(pushCall(1, id))
	c.expect(1, 201)
	var got struct{ LeaseID, PartitionID, DeadLetterID string }
	assert.NilError(c.t, json.Unmarshal([]byte(c.ask(200, "GET", "/api/v1/pop/queue/q", "", id).body), &got))
	c.ask(200, "POST", "/api/v1/ack", fmt.Sprintf(`{"transactionId":%q,"partitionId":%q,"leaseId":%q,"status":"dlq"}`,
		id, got.PartitionID, got.LeaseID))
	assert.NilError(c.t, json.Unmarshal([]byte(c.ask(200, "GET", "/api/v1/jobs/q/"+id, "").body), &got))
	return got.DeadLetterID
}

const delayedJob = `[{"op":"schedule","queue":"q","timerKey":"k","txn":"later","delayMs":1e6,"payload":""}]`

// audited returns how many entries of the trail have an action.
func (h *testServer) audited(action string) int {
	h.t.Helper()
	return strings.Count(h.get("/api/v1/audit?action="+action).body, `"requestId"`)
}

func TestRetriesAndDeletionsOfCallsAreMadeAndAuditedOnce(t *testing.T) {
	t.Parallel()
	for _, onDisk := range []bool{false, true} {
		h := served(t)
		c := h.mux("X-Queen-Audit: false")
		c.fail("retried")
		c.fail("deleted")
		replayed, dropped := c.fail("replayed"), c.fail("dropped")
		c.ask(200, "POST", "/api/v1/timers", delayedJob)
		f := func(method, target, want string, repeated int) {
			t.Helper()
			if onDisk {
				assert.Equal(t, h.do("POST", "/internal/backup", "").status, 200)
			}
			c.ask(200, method, "/api/v1"+target, "", want)
			c.ask(repeated, method, "/api/v1"+target, "")
		}
		f("POST", "/jobs/q/retried/retry", `"waiting"`, 409)
		f("POST", "/jobs/q/later/retry", `"waiting"`, 409)
		f("DELETE", "/jobs/q/deleted", `"dlqId"`, 409)
		f("POST", "/dlq/"+replayed+"/replay", `"moved"`, 404)
		f("DELETE", "/dlq/"+dropped, dropped, 404)
		c.ask(200, "GET", "/api/v1/jobs/q?counts=true", "", `"waiting":3`)
		for action, want := range map[string]int{"job.retry": 2, "dlq.delete": 2, "dlq.replay": 1} {
			assert.Equal(t, h.audited(action), want, "%s, on disk: %v", action, onDisk)
		}
	}
}

// Only the response of a retry is charged to the memory for reads.
func TestARetryWhoseResponseMustWaitSaysThatItHasBeenMade(t *testing.T) {
	t.Parallel()
	h := served(t)
	h.mux().fail("j")
	budget := membudget.New(1, time.Second, errors.New("no memory"), nil)
	other, own := budget.NewShare(), budget.NewShare()
	assert.NilError(t, other.Take(1<<30))
	own.Add(1 << 30)
	scope, ref := job.Scope{Tenant: state.DefaultTenant, Queue: "q"}, job.Ref{ID: []byte("j")}
	_, err := h.server.core.Serving().Jobs.Retry(engine.InBatch(membudget.With(t.Context(), own)), scope, ref, nil)
	unread, is := errors.AsType[*job.Unread](err)
	assert.Assert(t, is, err)
	found, err := unread.Read(t.Context())
	assert.NilError(t, err)
	assert.Equal(t, found.State, job.Waiting)
}

func TestAHandlerThatAnswersLaterRunsOnceAndIsAudited(t *testing.T) {
	t.Parallel()
	var changes atomic.Int64
	change := func(_ context.Context, r *httpx.Request) (*string, error) {
		changes.Add(1)
		fails := r.Query.Has("fail")
		return nil, httpx.AnswerLater(r, "change", func(ctx context.Context) (*string, error) {
			if fails {
				return nil, errors.New("a read has failed")
			}
			return new("later"), engine.MayWait(ctx)
		})
	}
	table := routes()
	table.Add("POST /api/v1/change", httpx.ReadWrite, httpx.NoQueues, httpx.Answer("change", change), httpx.Batches,
		httpx.Audit{Action: "job.retry"}, httpx.Params("fail"))
	for i := range table {
		table[i].Serve = httpx.WithBroker(table[i].Serve)
	}
	h := openTable(t, Config{}, table).withBroker(func() int64 { return time.Now().UnixMicro() })
	c := h.mux("X-Queen-Audit: false")
	c.ask(200, "POST", "/api/v1/change", "", "later")
	failed := c.ask(500, "POST", "/api/v1/change?fail=1", "", "a read has failed")
	assert.Equal(t, failed.header.Get("X-Queen-Code"), "internal")
	assert.Equal(t, changes.Load(), int64(2))
	assert.Equal(t, h.audited("job.retry"), 2)
}

// stalledLog is a process's log that takes no audit entry until resumed is closed.
type stalledLog struct {
	lines   chan string
	resumed chan struct{}
}

func (l stalledLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "msg=audit") {
		l.lines <- string(line)
		<-l.resumed
	}
	return len(line), nil
}

func TestTheLogLineOfAnAuditedCallHoldsUpNoCommit(t *testing.T) {
	t.Parallel()
	out := stalledLog{make(chan string, 1), make(chan struct{})}
	h := serveWithout(t).withEngine(engine.Config{
		Dir: t.TempDir(), Now: func() int64 { return time.Now().UnixMicro() }, Sync: log.SyncNever,
		Log: slog.New(slog.NewTextHandler(out, nil)),
	})
	resume := sync.OnceFunc(func() { close(out.resumed) })
	defer resume()
	c := h.mux("X-Queen-Audit: false")
	c.fail("j")
	c.send(harness.CallFrame(2, "POST", "/api/v1/jobs/q/j/retry", ""))
	assert.Assert(t, strings.Contains(<-out.lines, "action=job.retry"))
	h.push("other", "stored")
	resume()
	c.expect(2, 200, `"waiting"`)
}
