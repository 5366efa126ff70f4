package api

import (
	"fmt"
	"strings"
	"testing"
)

const (
	groupG   = "/api/v1/consumer-groups/g/queues/q"
	purgeQ   = "/api/v1/resources/queues/q/purge"
	asGroupG = "consumerGroup=g&subscriptionMode=all"
)

// payloads consumes what a group can pop from q, and returns the payloads.
func (h *testServer) payloads(group string) string {
	h.t.Helper()
	var all []string
	for {
		got := h.do("GET", "/api/v1/pop/queue/q?autoAck=true&subscriptionMode=all&consumerGroup="+group, "")
		if got.status == 204 {
			return strings.Join(all, " ")
		}
		for _, rest := range strings.Split(got.body, `"data":{"v":"`)[1:] {
			all = append(all, rest[:strings.IndexByte(rest, '"')])
		}
		if got.status != 200 {
			h.t.Fatalf("%d %s", got.status, got.body)
		}
	}
}

func (h *testServer) wantPayloads(group, want string) {
	h.t.Helper()
	if got := h.payloads(group); got != want {
		h.t.Errorf("group %s gets %q, want %q", group, got, want)
	}
}

func TestPauseStopsOneGroupUntilItIsResumed(t *testing.T) {
	h := served(t)
	h.push("q", "a")
	h.wantPayloads("g", "a")
	h.push("q", "b")
	is(t, h.ask(200, "POST", groupG+"/pause", ""), "paused", true, "until", nil, "queue", "q", "consumerGroup", "g")
	h.wantPayloads("g", "")
	h.wantPayloads("other", "a b")
	if at(t, h.ask(200, "POST", groupG+"/pause", `{"seconds":60}`), "until") == nil {
		t.Error("a pause of 60 seconds has no end")
	}
	for range 2 {
		is(t, h.ask(200, "POST", groupG+"/resume", ""), "paused", false, "until", nil)
	}
	h.wantPayloads("g", "b")
}

func TestPurgeCountsFirstAndKeepsTheQueue(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b")
	h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"q","partition":"other","payload":{"v":"c"}}]}`)
	is(t, h.ask(200, "POST", purgeQ, `{"dryRun":true}`), "messages", 3, "partitions", 2, "dryRun", true)
	is(t, h.ask(200, "POST", purgeQ, `{"before":"2020-01-01"}`), "messages", 0, "partitions", 0)
	is(t, h.ask(200, "POST", purgeQ, `{"partition":"p"}`), "messages", 2, "partitions", 1, "dryRun", false)
	h.wantPayloads("g", "c")
	is(t, h.ask(200, "POST", purgeQ, ""), "messages", 1)
	h.push("q", "a", "d") // a is still a duplicate
	h.wantPayloads("g", "d")
}

func TestSkipPassesOneMessageAndCanKeepIt(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b", "c")
	h.pop("q", asGroupG)
	const skip = groupG + "/partitions/p/skip"
	is(t, h.ask(200, "POST", skip, `{"dryRun":true,"deadLetter":true}`), "offset", 0, "transactionId", "a", "deadLetterId", nil)
	is(t, h.ask(200, "POST", skip, `{"offset":0}`), "offset", 0, "deadLetterId", nil)
	is(t, h.ask(409, "POST", skip, `{"offset":0}`), "code", "conflict")
	id := at(t, h.ask(200, "POST", skip, `{"deadLetter":true}`), "deadLetterId")
	letters := h.ask(200, "GET", "/api/v1/dlq", "")
	is(t, letters, "totalCount", 1)
	is(t, at(t, letters, "messages", 0), "id", id, "transactionId", "b", "consumerGroup", "g", "errorMessage", "skipped by an operator")
	h.wantPayloads("g", "c")
	h.wantPayloads("other", "a b c")
	h.ask(409, "POST", skip, "")
}

func TestSeekSaysWhatItRepeatsAndPassesOver(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b", "c")
	h.wantPayloads("g", "a b c")
	h.push("q", "d")
	const one = groupG + "/partitions/p/seek"
	is(t, h.ask(200, "POST", groupG+"/seek", `{"toBeginning":true,"dryRun":true}`), "repeated", 3, "skipped", 0, "dryRun", true)
	is(t, h.ask(200, "POST", one, `{"dryRun":true}`), "repeated", 0, "skipped", 1, "updated", false)
	is(t, h.ask(200, "POST", one, `{"offset":1}`), "repeated", 2, "skipped", 0, "updated", true)
	h.wantPayloads("g", "b c d")
	is(t, h.ask(200, "POST", groupG+"/seek", `{"toBeginning":true}`), "repeated", 4)
	h.wantPayloads("g", "a b c d")
	for range 2 {
		is(t, h.ask(200, "POST", "/api/v1/consumer-groups/typo/queues/q/seek", `{"toEnd":true,"dryRun":true}`), "groupCreated", true)
	}
}

func TestConfigureWithDryRunChangesNothing(t *testing.T) {
	h := served(t)
	const options = `"options":{"overflow":"dropOldest","maxMessages":5,"retryScope":"message"}`
	is(t, h.ask(200, "POST", "/api/v1/configure", `{"queue":"q","dryRun":true,`+options+`}`), "configured", false, "queueId", nil)
	h.ask(404, "GET", "/api/v1/resources/queues/q", "")
	h.push("q", "a")
	for _, dryRun := range []bool{true, false} {
		got := h.ask(200, "POST", "/api/v1/configure", fmt.Sprintf(`{"queue":"q","mode":"merge","dryRun":%t,%s}`, dryRun, options))
		is(t, got, "configured", !dryRun, "changed", "[retryScope maxMessages overflow]")
		is(t, at(t, got, "options"), "overflow", "dropOldest", "retryScope", "message", "maxMessages", 5)
	}
	got := h.ask(200, "POST", "/api/v1/configure", `{"queue":"q","mode":"merge","overflow":null}`)
	is(t, at(t, got, "options"), "overflow", "reject")
}

func TestReplayCanCorrectThePayloadAndReachOnlyTheGroupThatFailed(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b", "c")
	h.wantPayloads("done", "a b c")
	var popped any
	for range 3 {
		popped = h.pop("q", asGroupG+"&batch=1")
		h.fail(popped, 0, "g", "no stock")
	}
	id := at(t, h.ask(200, "GET", "/api/v1/dlq", ""), "messages", 2, "id")
	h.ask(400, "POST", fmt.Sprint("/api/v1/dlq/", id, "/replay"), `{"onlyGroup":true,"queue":"elsewhere"}`)
	h.ask(200, "POST", fmt.Sprint("/api/v1/dlq/", id, "/replay"), `{"onlyGroup":true,"payload":{"v":"A"}}`)
	h.push("q", "d")
	h.ask(200, "POST", fmt.Sprint("/api/v1/messages/", at(t, popped, "partitionId"), "/c/retry"), `{"onlyGroup":true,"payload":{"v":"C"}}`)
	is(t, h.ask(200, "POST", "/api/v1/dlq/replay", `{"queue":"q","onlyGroup":true}`), "replayed", 1)
	h.wantPayloads("g", "A d C b")
	h.wantPayloads("done", "d")
	h.wantPayloads("late", "a b c d")
	is(t, h.ask(200, "GET", "/api/v1/resources/queues/q/depth?group=done", ""), "pending", 0)
}

func TestAFullQueueRefusesPushesTransactionsAndReplaysWith429(t *testing.T) {
	h := served(t)
	h.ask(200, "POST", "/api/v1/configure", `{"queue":"q","options":{"maxMessages":1}}`)
	h.push("q", "a")
	h.fail(h.pop("q", asGroupG), 0, "g", "no stock")
	h.push("q", "b")
	const items = `[{"queue":"free","payload":1},{"queue":"q","payload":1}]`
	for path, body := range map[string]string{
		"/api/v1/push":        `{"items":` + items + `}`,
		"/api/v1/transaction": `{"operations":[{"type":"push","items":` + items + `}]}`,
		"/api/v1/dlq/replay":  `{"queue":"q"}`,
	} {
		for range 20 { // enough for the connection to reach the event loop
			if got := h.do("POST", path, body); got.status != 429 || got.header.Get("Retry-After") == "" || !strings.Contains(got.body, `"queue_full"`) {
				t.Fatalf("%s: %d %v %s", path, got.status, got.header, got.body)
			}
		}
	}
	h.ask(404, "GET", "/api/v1/resources/queues/free", "")
	h.push("q", "b") // a duplicate needs no room
	h.wantPayloads("g", "b")
	is(t, h.ask(200, "POST", "/api/v1/dlq/replay", `{"queue":"q"}`), "replayed", 1)
}

func TestInterventionsRefuseBadInputByNameAndChangeNothing(t *testing.T) {
	h := served(t)
	h.push("q", "a")
	h.wantPayloads("g", "a")
	h.push("q", "b")
	const groups = "/api/v1/consumer-groups/"
	f := func(status int, path, body, names string) {
		t.Helper()
		if text := fmt.Sprint(at(t, h.ask(status, "POST", path, body), "error")); !strings.Contains(text, names) {
			t.Errorf("%s %s: %q does not name %s", path, body, text, names)
		}
	}
	for _, action := range []string{"/pause", "/resume", "/partitions/p/skip"} {
		f(404, groups+"g/queues/typo"+action, "", `queue "typo"`)
		f(404, groups+"typo/queues/q"+action, "", `group "typo"`)
		f(400, groupG+action, `{"typo":1}`, "typo")
		f(400, groupG+action+"?dryRun=true", "", "dryRun")
	}
	f(400, groupG+"/pause", `{"seconds":0}`, "seconds")
	f(400, groupG+"/pause", `{"seconds":"1h"}`, "seconds")
	f(404, groupG+"/partitions/typo/skip", "", `partition "typo"`)
	f(400, groupG+"/partitions/p/skip", `{"offset":null}`, "offset")
	f(404, "/api/v1/resources/queues/typo/purge", "", `queue "typo"`)
	f(404, purgeQ, `{"partition":"typo"}`, `partition "typo"`)
	f(400, purgeQ, `{"partition":""}`, "partition")
	f(400, purgeQ, `{"before":null}`, "before")
	f(400, purgeQ, `{"before":"yesterday"}`, "before")
	f(400, purgeQ, `{"dryRun":null}`, "dryRun")
	f(400, groupG+"/seek", `{"offset":0}`, "one partition")
	f(400, groupG+"/seek", `{"toBeginning":true,"toEnd":true}`, "only one")
	f(400, groupG+"/partitions/p/seek", `{"offset":3}`, "0 to 2")
	f(400, groupG+"/partitions/p/seek", `{"offset":null}`, "toEnd")
	f(400, groupG+"/partitions/p/seek", `{"toBeginning":false}`, "toEnd")
	f(404, groups+"typo/queues/q/partitions/p/seek", `{"offset":0}`, `group "typo"`)
	f(400, "/api/v1/configure", `{"queue":"q","options":{"overflow":"drop"}}`, `"reject" or "dropOldest"`)
	f(400, "/api/v1/configure", `{"queue":"q","options":{"maxWaitTimeSeconds":1,"dryRun":true}}`, "dryRun")
	f(400, "/api/v1/configure?dryRun=true", `{"queue":"q"}`, "dryRun")
	h.wantPayloads("g", "b")
}

func TestPurgeWithTheTimeOfItsDryRunSparesLaterPushes(t *testing.T) {
	for _, body := range []string{`{"dryRun":true}`, `{"dryRun":true,"before":"2200-01-01"}`} {
		h := served(t)
		h.push("q", "a", "b")
		planned := h.ask(200, "POST", purgeQ, body).(map[string]any)
		h.push("q", "c")
		is(t, h.ask(200, "POST", purgeQ, fmt.Sprintf(`{"before":%q}`, planned["before"])), "messages", 2)
		h.wantPayloads("g", "c")
	}
}
