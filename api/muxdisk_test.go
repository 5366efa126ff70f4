//go:build linux

package api

import (
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"

	"queend/internal/engine"
	"queend/log"
	"queend/test/syncdisk"
)

// servedFrom starts a server whose broker syncs every write to a directory.
func servedFrom(t *testing.T, dir string, change ...func(*Config)) *testServer {
	t.Helper()
	return serveWithout(t, change...).withEngine(engine.Config{
		Dir: dir, Now: func() int64 { return time.Now().UnixMicro() },
		Sync: log.SyncAlways, LogWriter: log.WriterTidwall,
	})
}

func TestAPowerCutLosesNoCallThatWasAnswered(t *testing.T) {
	syncdisk.Run(t, func() {
		disk := syncdisk.New(t, func(string) error {
			time.Sleep(10 * time.Millisecond) // lets a response that does not wait overtake the sync
			return nil
		})
		c := servedFrom(t, disk.Dir).mux("X-Queen-Audit: false")
		// f makes a change, cuts the power, and looks for a text in a listing.
		f := func(method, target, body, listing, text string) response {
			t.Helper()
			got := c.do(method, "/api/v1"+target, body)
			image := disk.Cut()[0]
			assert.Assert(t, got.status < 300, "%s: %d %s", target, got.status, got.body)
			servedFrom(t, image.Restore(t)).mux().ask(200, "GET", "/api/v1"+listing, "", text)
			return got
		}
		const job = "/jobs/q/j"
		f("POST", "/push", `{"items":[{"queue":"q","transactionId":"j","payload":1,"preset":"jobs"}]}`,
			job, `"waiting"`)
		popped := f("GET", "/pop/queue/q", "", job, `"running"`)
		var lease struct{ LeaseID, PartitionID string }
		assert.NilError(t, json.Unmarshal([]byte(popped.body), &lease))
		held := `"leaseId":"` + lease.LeaseID + `"`
		f("POST", job+"/progress", `{`+held+`,"progress":"half"}`, job, "half")
		f("POST", job+"/log", `{`+held+`,"lines":["noted"]}`, job+"?history=true", "noted")
		f("POST", job+"/steps", `{`+held+`,"sequence":1,"kind":"step","name":"paid"}`, job+"/journal", "paid")
		f("POST", job+"/events", `{"name":"approved"}`, job+"/journal", "approved")
		f("POST", "/ack", `{`+held+`,"transactionId":"j","partitionId":"`+lease.PartitionID+`"}`, job, `"completed"`)
		f("POST", "/transaction",
			`{"operations":[{"type":"push","items":[{"queue":"q","transactionId":"next","payload":1}]}]}`,
			"/jobs/q/next", `"waiting"`)
		f("POST", "/jobs/q/next/cancel", "", "/jobs/q/next", `"cancelled"`)
		f("PUT", "/kv/n/k", `{"value":"stored","forever":true}`, "/kv/n/k", "stored")
		f("POST", "/locks", `[{"op":"acquire","name":"l","owner":"ann","ttlSeconds":600}]`,
			"/kv/queen-locks/l%230", "ann")
		f("POST", "/timers", `[{"op":"schedule","queue":"q","timerKey":"later","txn":"t","delayMs":1e6,"payload":""}]`,
			"/timers/q", "later")
		f("POST", "/jobs/q/t/retry", "", "/audit", "job.retry")
		f("POST", "/configure", `{"queue":"declared"}`, "/resources/queues", "declared")
	})
}

// withHangingSyncs runs a test on a server that has one message in the queue q, and whose further syncs hang until
// resume is called. awaitSync returns when one does.
func withHangingSyncs(t *testing.T, change func(*Config), test func(h *testServer, awaitSync, resume func())) {
	syncdisk.Run(t, func() {
		var hangs, hanging atomic.Bool
		resumed := make(chan struct{})
		disk := syncdisk.New(t, func(string) error {
			if hangs.Load() {
				hanging.Store(true)
				<-resumed
			}
			return nil
		})
		h := servedFrom(t, disk.Dir, change)
		h.push("q", "stored")
		hangs.Store(true)
		resume := sync.OnceFunc(func() { close(resumed) })
		defer resume()
		test(h, func() { h.until("a sync hangs", hanging.Load) }, resume)
	})
}

func TestACallThatTimesOutWhileASyncHangsEndsItsConnectionAndKeepsNoLease(t *testing.T) {
	withHangingSyncs(t, impatient, func(h *testServer, _, resume func()) {
		c := h.mux()
		c.send(getCall(1, "/api/v1/pop/queue/q"))
		c.expect(1, 503, `"timeout"`, `"messages":[]`)
		c.expectEnd()
		resume()
		h.until("the message is released", func() bool {
			return strings.Contains(h.get("/api/v1/pop/queue/q").body, "stored")
		})
	})
}

func TestALongPollWhoseConnectionEndsWhileASyncHangsKeepsNoLease(t *testing.T) {
	withHangingSyncs(t, asItIs, func(h *testServer, awaitSync, resume func()) {
		c := h.mux()
		c.send(getCall(1, longPoll))
		awaitSync()
		c.hangUp()
		time.Sleep(100 * time.Millisecond) // nothing shows when the broker has read the hang-up
		resume()
		h.mux().ask(200, "GET", "/api/v1/pop/queue/q?wait=true&timeout=5000", "", "stored")
	})
}

// popAutoAcked is a long poll whose message cannot be released again.
const popAutoAcked = longPoll + "&autoAck=true"

func (h *testServer) expectStoredAfterAllConnections() {
	h.t.Helper()
	h.until("the connections have ended", func() bool { return muxGoroutines() == 0 })
	h.mux().ask(200, "GET", "/api/v1/pop/queue/q?wait=true&timeout=2000", "", "stored")
}

func TestALongPollWhoseClientHasLeftBeforeItIsReadTakesNoMessage(t *testing.T) {
	withHangingSyncs(t, asItIs, func(h *testServer, awaitSync, resume func()) {
		c := h.mux()
		c.send(pushCall(1, "a"))
		awaitSync()
		c.send(getCall(2, popAutoAcked))
		c.hangUp()
		time.Sleep(100 * time.Millisecond) // nothing shows when the hang-up has arrived
		resume()
		h.expectStoredAfterAllConnections()
	})
}

func TestAWaitingPollWhoseClientLeavesDuringACommitTakesNoMessage(t *testing.T) {
	withHangingSyncs(t, asItIs, func(h *testServer, awaitSync, resume func()) {
		c, producer := h.mux(), h.mux()
		c.send(getCall(1, strings.Replace(popAutoAcked, "/q?", "/later?", 1)))
		h.awaitParkedPops(1)
		c.send(pushCall(2, "a"))
		awaitSync()
		c.hangUp()
		time.Sleep(100 * time.Millisecond) // nothing shows when the hang-up has arrived
		producer.send(harness.CallFrame(1, "POST", "/api/v1/push", `{"items":[{"queue":"later","payload":"kept"}]}`))
		time.Sleep(100 * time.Millisecond) // or when the poll has been woken
		resume()
		producer.expect(1, 201)
		producer.ask(200, "GET", "/api/v1/pop/queue/later?wait=true&timeout=2000", "", "kept")
	})
}

func TestNoCallIsBegunOnAConnectionThatTheBrokerHasEnded(t *testing.T) {
	withHangingSyncs(t, impatient, func(h *testServer, awaitSync, resume func()) {
		c := h.mux()
		c.send(pushCall(1, "a"))
		awaitSync()
		c.send(getCall(2, popAutoAcked))
		c.expect(1, 503, `"timeout"`)
		c.expectEnd()
		resume()
		h.expectStoredAfterAllConnections()
	})
}
