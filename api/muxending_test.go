package api

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

const (
	jobWait       = "/api/v1/jobs/jobs/j?wait=true&timeout=60000"
	ephemeralPoll = "/api/v1/ephemeral/pop?queue=e&wait=true&timeout=300000"
)

func (h *testServer) pushJob() {
	h.t.Helper()
	h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"jobs","transactionId":"j","payload":1}]}`)
}

func (h *testServer) pushEphemeral() {
	h.t.Helper()
	h.ask(201, "POST", "/api/v1/ephemeral/push", `{"queue":"e","messages":[{"payload":"kept"}]}`)
}

func TestACancelEndsOnlyItsPopAndLosesNoMessage(t *testing.T) {
	onEveryWay(t, func(_ *testing.T, front, back *testServer) {
		c := front.mux()
		c.send(getCall(1, longPoll+"&autoAck=true"), getCall(2, longPoll), getCall(3, ephemeralPoll+"&autoAck=true"))
		back.awaitParkedPops(2)
		c.send(cancelCall(1), cancelCall(3), cancelCall(99))
		c.expect(1, 204)
		c.expect(3, 200, `"messages":[]`)
		back.push("q", "a")
		c.expect(2, 200, `"transactionId":"a"`, `"deliveryAttempt":1`)
		back.pushEphemeral()
		c.ask(200, "GET", ephemeralPoll, "", "kept")

		// A cancel that comes too late does not reach the next call with its id.
		c.send(cancelCall(1), getCall(1, strings.Replace(longPoll, "/q?", "/other?", 1)))
		back.awaitParkedPops(1)
		back.push("other", "b")
		c.expect(1, 200, `"transactionId":"b"`)
	})
}

func TestAMessageThatMeetsACancelIsDeliveredOnce(t *testing.T) {
	onEveryWay(t, func(t *testing.T, front, _ *testServer) {
		c := front.mux()
		for i := range 40 {
			pop := fmt.Sprintf("/api/v1/pop/queue/q%d?autoAck=%t", i, i%2 == 0)
			push := fmt.Sprintf(`{"items":[{"queue":"q%d","payload":1}]}`, i)
			c.send(getCall(1, pop+"&wait=true"), harness.CallFrame(2, "POST", "/api/v1/push", push))
			time.Sleep(time.Duration(i) * 20 * time.Microsecond) // moves the cancel across the delivery
			c.send(cancelCall(1))
			c.expect(2, 201)
			first, second := c.await(1).status, c.do("GET", pop, "").status
			assert.Equal(t, min(first, second), 200, "the message of round %d is lost or leased", i)
			assert.Equal(t, max(first, second), 204, "round %d", i)
		}
	})
}

func TestACancelEndsTheWaitForAJob(t *testing.T) {
	onEveryWay(t, func(_ *testing.T, front, back *testServer) {
		back.pushJob()
		c := front.mux()
		c.send(getCall(1, jobWait), getCall(2, longPoll))
		back.awaitParkedPops(1)
		c.send(cancelCall(1))
		c.expect(1, 200, `"state":"waiting"`)
	})
}

func TestAHangUpCancelsAllCalls(t *testing.T) {
	onEveryWay(t, func(t *testing.T, front, back *testServer) {
		c := front.mux()
		c.send(getCall(1, longPoll+"&autoAck=true"), getCall(2, longPoll), getCall(3, ephemeralPoll+"&autoAck=true"))
		back.awaitParkedPops(2)
		assert.NilError(t, halfClose(c.Conn)) // the broker sees a hang-up, and the test still sees the responses
		c.expect(1, 204)
		c.expect(2, 204)
		c.expect(3, 200, `"messages":[]`)
		c.expectEnd()
		back.push("q", "a")
		back.pushEphemeral()
		c = front.mux()
		c.ask(200, "GET", longPoll, "", `"deliveryAttempt":1`)
		c.ask(200, "GET", ephemeralPoll, "", "kept")
	})
}

func TestTheMessagesOfAResponseThatCannotBeWrittenAreReleased(t *testing.T) {
	t.Parallel()
	h := served(t)
	h.begin(pushOf("large", 8<<20)).expect(201) // more than the sockets hold
	c := h.mux()
	c.send(getCall(1, "/api/v1/pop/queue/q?leaseSeconds=600"))
	_, err := c.Conn.Read(make([]byte, 1))
	assert.NilError(t, err)
	c.hangUp()
	h.mux().ask(200, "GET", longPoll, "", `"transactionId":"large"`)
}

func TestAMistakeInAFrameEndsTheConnection(t *testing.T) {
	t.Parallel()
	h := served(t)
	f := func(frame, named string) {
		t.Helper()
		c := h.mux()
		c.send(getCall(1, longPoll), frame, pushCall(3, "unread"))
		c.expect(1, 204)
		c.expect(0, 400, `"bad_request"`, named)
		c.expectEnd()
		c.hangUp()
	}
	f("\n", "the id")
	f("0\n", "the id")
	f("-2 0 GET /\n", "the id")
	f("99999999999999999999 0 GET /\n", "the id")
	f("GET /api/v1/whoami HTTP/1.1\r\n", "the id")
	f(pushCall(1, "a"), "call 1 is still open")
	f("2 0\n", "ID LENGTH METHOD TARGET")
	f("2 0 GET\n", "ID LENGTH METHOD TARGET")
	f("2 -1 GET /\n", "the length")
	f(harness.CallFrame(2, "POST", "/api/v1/push", strings.Repeat(" ", 64<<10+1)), "plain request")
	f("2 0 HEAD /api/v1/pop/queue/q\n", "the method")
	f("2 0 GET api/v1/whoami\n", "the target")
	f("2 0 GET /api/v1/whoami\r\n", "the target")
	f("2 0 GET /api/v1/dlq HTTP/1.1\n", "the target")
	f("2 0 GET /api/v1/pop/queue/é\n", "the target")
	f(lineOf(16<<10+1), "16384 bytes")
	h.mux().ask(204, "GET", "/api/v1/pop/queue/q", "")
}

// lineOf returns the frame of a call with the id 2 whose line has a length, including its line feed.
func lineOf(length int) string {
	const target = "/api/v1/pop/queue/q?batch=1"
	return getCall(2, target+strings.Repeat("&", length-len(getCall(2, target))))
}

func TestTheLargestBodyAndLineAreServed(t *testing.T) {
	t.Parallel()
	c := served(t).mux()
	c.ask(201, "POST", "/api/v1/push", fmt.Sprintf("%*s", 64<<10, `{"items":[{"queue":"q","payload":1}]}`))
	c.send(lineOf(16 << 10))
	c.expect(2, 200)
}

func TestACallThatIsCutOffIsNotCarriedOut(t *testing.T) {
	t.Parallel()
	h := served(t)
	const push = `{"items":[{"queue":"q","payload":1}]}`
	for _, cut := range []string{harness.CallFrame(1, "POST", "/api/v1/push", push+" "), getCall(1, "/api/v1/whoami")} {
		c := h.mux()
		c.send(cut[:len(cut)-1])
		assert.NilError(t, halfClose(c.Conn))
		c.expectEnd()
	}
	h.mux().ask(204, "GET", "/api/v1/pop/queue/q", "")
}

// openPolls sends long polls with the ids from 1 to n.
func (c muxConn) openPolls(n int) {
	c.t.Helper()
	frames := make([]string, n)
	for i := range frames {
		frames[i] = getCall(i+1, longPoll)
	}
	c.send(frames...)
}

func TestAConnectionHasAtMost1024OpenCalls(t *testing.T) {
	t.Parallel()
	h := served(t)
	c := h.mux()
	c.openPolls(1024)
	c.send(harness.CallFrame(1025, "GET", longPoll, "a body that must be skipped"))
	got := c.expect(1025, 403, `"not_multiplexed"`)
	assert.Assert(t, got.header.Get("X-Request-Id") != "")
	h.mux().ask(204, "GET", "/api/v1/pop/queue/q", "")

	// A pop that has taken its message is not refused afterwards.
	large := strings.Repeat("x", 1<<20)
	h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"large","payload":"`+large+`"}]}`)
	c.ask(200, "GET", "/api/v1/pop/queue/large?autoAck=true", "", large)

	c.send(cancelCall(1))
	c.expect(1, 204)
	for range 2000 { // each takes the place of a call whose response has only just arrived
		c.ask(200, "GET", "/api/v1/whoami", "")
	}
}

func TestTheMemoryLimitBoundsTheCallsOfAllConnections(t *testing.T) {
	t.Parallel()
	const limit = 64 << 20 / (256 << 10)
	h := served(t, func(c *Config) { c.MemoryBytes, c.MaxBodyBytes = 64<<20, 1<<20 })
	for range 2 { // the second round shows that the first has returned all its places
		full, other := h.mux(), h.mux()
		full.openPolls(limit)
		h.awaitParkedPops(limit)
		other.ask(403, "GET", "/api/v1/whoami", "", `"not_multiplexed"`)
		h.ask(200, "GET", "/api/v1/whoami", "")
		assert.NilError(t, halfClose(full.Conn))
		for id := range limit {
			full.expect(id+1, 204)
		}
		full.expectEnd()
	}
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // the first only ages the pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// It is not parallel, because it measures the heap of the process.
func TestAClientThatDoesNotReadHasBoundedMemoryAndStopsNoOther(t *testing.T) {
	const calls, valueBytes = 20_000, 16 << 10 // the responses have 312 MiB
	h := served(t)
	value := strings.Repeat("x", valueBytes)
	h.ask(200, "PUT", "/api/v1/kv/n/k", `{"forever":true,"value":"`+value+`"}`)
	before, slow, other := liveHeap(), h.mux(), h.mux()

	// It sends until the broker has stopped reading.
	var err error
	for id := 1; err == nil; id++ {
		assert.Assert(t, id < calls, "the broker keeps reading")
		assert.NilError(t, slow.Conn.SetWriteDeadline(time.Now().Add(300*time.Millisecond)))
		_, err = io.WriteString(slow.Conn, harness.CallFrame(id, "GET", "/api/v1/kv/n/k", value[:4096]))
	}
	assert.ErrorIs(t, err, os.ErrDeadlineExceeded)
	grown := liveHeap() - before
	assert.Assert(t, grown < 64<<20, "the heap has grown by %d MiB", grown>>20)

	other.send(pushCall(1, "a"))
	other.expect(1, 201)
	other.ask(200, "GET", "/api/v1/pop/queue/q", "")
	slow.expect(1, 200, value)
	slow.hangUp()
	h.awaitNoReads()
}

// muxGoroutines counts the goroutines that serve multiplexed connections in this process.
func muxGoroutines() (n int) {
	stacks := make([]byte, 8<<20)
	for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		if strings.Contains(stack, "api/internal/mux.") {
			n++
		}
	}
	return n
}

// It is not parallel, because it counts the goroutines of the process.
func TestAConnectionLeavesNoGoroutineOrMemoryBehind(t *testing.T) {
	h := served(t)
	h.pushJob()
	c := h.mux()
	c.openPolls(100)
	h.awaitParkedPops(100)
	assert.Assert(t, muxGoroutines() > 100)
	for id := range 100 {
		c.send(cancelCall(id + 1))
	}
	h.until("the idle connection has few goroutines", func() bool { return muxGoroutines() < 5 })

	c.send(getCall(101, jobWait), getCall(102, ephemeralPoll), getCall(103, longPoll), "104 9 POST /api/v1/push\n{")
	h.awaitParkedPops(1)
	c.hangUp()
	h.until("its goroutines have ended", func() bool { return muxGoroutines() == 0 })
	h.awaitNoReads()
}

func TestAShutdownEndsThePollsAndServesTheCallsOnTheirWay(t *testing.T) {
	onEveryWay(t, func(t *testing.T, front, back *testServer) {
		back.pushJob()
		c := front.mux()
		c.send(getCall(1, strings.Replace(longPoll, "/q?", "/other?", 1)), getCall(2, jobWait))
		back.awaitParkedPops(1)
		stopped := make(chan error, 1)
		go func() { stopped <- front.shutdown() }()
		c.expect(0, 503, `"retry"`)
		c.send(pushCall(3, "late"), getCall(4, ephemeralPoll))
		c.expect(1, 204)
		c.expect(2, 200, `"state":"waiting"`)
		c.expect(3, 201, "queued")
		c.expect(4, 200, `"messages":[]`)
		c.expectEnd()
		c.hangUp()
		assert.NilError(t, <-stopped)
	})
}

// Input that reaches a closed socket resets it, which discards the output that has not left yet.
func TestACallThatMissesAShutdownDoesNotDestroyTheResponseOfAnother(t *testing.T) {
	t.Parallel()
	h := served(t)
	h.begin(pushOf("large", 1<<20)).expect(201) // more than the client's socket holds
	c := h.mux()
	c.send(getCall(1, "/api/v1/pop/queue/q?autoAck=true"))
	h.until("the message is popped", func() bool {
		return h.server.core.Serving().Telemetry.Stats().Totals.PopMessages == 1
	})
	stopped := make(chan error, 1)
	go func() { stopped <- h.shutdown() }()
	time.Sleep(800 * time.Millisecond) // the half second of grace ends without any sign
	c.send(getCall(2, "/api/v1/whoami"))
	c.expect(1, 200, `"transactionId":"large"`)
	c.hangUp()
	assert.NilError(t, <-stopped)
}

func TestAnIdleConnectionIsClosedUnlessACallIsOpen(t *testing.T) {
	t.Parallel()
	h := served(t, func(c *Config) { c.readTimeout = 200 * time.Millisecond }) // a sixth of the idle time
	idle, polling, busy := h.mux(), h.mux(), h.mux()
	polling.send(getCall(1, ephemeralPoll))
	for range 30 {
		busy.ask(200, "GET", "/api/v1/whoami", "")
		time.Sleep(50 * time.Millisecond)
	}
	idle.expectEnd()
	polling.ask(200, "GET", "/api/v1/whoami", "")
	polling.send(cancelCall(1))
	polling.expect(1, 200, `"messages":[]`)
	polling.expectEnd()
}

func TestAnOldConnectionTakesNoCallButAnswersThoseThatAreOpen(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	h := served(t, func(c *Config) { c.Now = func() int64 { return time.Now().UnixMicro() + ahead.Load() } })
	c := h.mux()
	c.send(getCall(1, longPoll))
	h.awaitParkedPops(1)
	ahead.Store((5 * time.Minute).Microseconds())
	c.send(pushCall(2, "refused"), pushCall(3, "refused"))
	c.expect(0, 503, `"retry"`)
	c.expect(2, 403, `"not_multiplexed"`)
	c.expect(3, 403, `"not_multiplexed"`)
	h.push("q", "plain")
	assert.Assert(t, !strings.Contains(c.expect(1, 200, "plain").body, "refused"))
	h.mux().ask(200, "GET", "/api/v1/whoami", "")
}

func TestAConnectionAndItsLongPollOutliveAChangeOfLeader(t *testing.T) {
	t.Parallel()
	old, follower := leaderAndFollower(t)
	onOld, onFollower := old.mux(), follower.mux()
	popOne := getCall(1, longPoll+"&autoAck=true&batch=1")
	onOld.send(popOne)
	onFollower.send(popOne)
	old.awaitParked(2)
	old.depose()
	eventually(t, "the follower has the refusal", func() bool {
		return !slices.Contains(follower.scraped(), "queend_raft_forwarded_requests_total 0")
	})
	follower.lead()
	old.follow(follower)
	follower.awaitParked(2)
	for txn, c := range map[string]muxConn{"a": onOld, "b": onFollower} {
		c.send(pushCall(2, txn))
		c.expect(2, 201)
	}
	onOld.expect(1, 200, `"transactionId"`)
	onFollower.expect(1, 200, `"transactionId"`)
	assert.Equal(t, follower.stored(), uint64(2))
}

func TestACallThatALostLeaderHasNotCommittedHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for i := range 2 {
		old, follower := leaderAndFollower(t)
		c := []*fakeMember{old, follower}[i].mux()
		old.log.cut.Store(true)
		c.send(pushCall(1, "a"))
		old.awaitBlocked()
		old.depose()
		c.expect(1, 503, "outcome_unknown")
	}
}
