package conformance

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

const (
	ephemeralAPI    = "/api/v1/ephemeral/"
	ephemeralSwitch = "/api/v1/system/ephemeral"
)

// ring is one ephemeral queue.
type ring struct {
	*env
	name string
}

func (e *env) ring() ring { return ring{e, e.queue()} }

func (r ring) declare(options string) ring {
	r.Helper()
	r.send("configure", `"options":`+options).obj(201).is("queue", r.name, "declared", true)
	return r
}

// send posts a body with the queue and further members.
func (r ring) send(route string, members ...string) reply {
	r.Helper()
	return r.post(ephemeralAPI+route, "{"+strings.Join(append(members, `"queue":`+quote(r.name)), ",")+"}")
}

// messagesOf makes a member from payloads that are separated by spaces.
func messagesOf(payloads string) string {
	return `"messages":[{"payload":` + strings.Join(strings.Fields(payloads), `},{"payload":`) + `}]`
}

func (r ring) add(payloads string, members ...string) ring {
	r.Helper()
	r.send("push", append(members, messagesOf(payloads))...).obj(201).is("pushed", len(strings.Fields(payloads)))
	return r
}

func (r ring) popPath(params string) string {
	return ephemeralAPI + "pop?queue=" + arg(r.name) + "&" + params
}

// take pops, and checks the payloads.
func (r ring) take(params, want string) []node {
	r.Helper()
	return r.delivered(r.get(r.popPath(params)), want)
}

func (r ring) delivered(got reply, want string) []node {
	r.Helper()
	messages := got.obj(200).onlyKeys("queue messages").is("queue", r.name).list("messages")
	var payloads []string
	for _, m := range messages {
		payloads = append(payloads, m.onlyKeys("id partition attempts payload").at("payload").text())
	}
	assert.Equal(r.T, strings.Join(payloads, " "), want, got.what)
	return messages
}

// await begins a waiting pop of a new group, and returns once it waits.
func (r ring) await(group, params string) *pending {
	r.Helper()
	p := r.start("GET", r.popPath("wait=true&group="+group+"&"+params), "")
	r.eventually("the pop waits", func() bool {
		got := r.get(ephemeralAPI + "queues/" + seg(r.name) + "/depth?group=" + group)
		return got.status == 200 && len(got.json().list("groups")) == 1
	})
	return p
}

func (r ring) settle(id, status, want string, members ...string) {
	r.Helper()
	acks := `"acks":[{"id":` + quote(id) + `,"status":` + quote(status) + `,"error":"ignored"}]`
	r.send("ack", append(members, acks)...).obj(200).at("results", 0).is("id", id, "outcome", want)
}

func (r ring) depth(params string) node {
	r.Helper()
	return r.get(ephemeralAPI + "queues/" + seg(r.name) + "/depth?" + params).obj(200)
}

func (r ring) listed() node {
	r.Helper()
	return find(r.T, r.get(ephemeralAPI+"queues").obj(200).list("queues"), "queue", r.name)
}

// exists does not count as a use of the queue.
func (r ring) exists() bool {
	r.Helper()
	got := r.get(ephemeralAPI + "queues/" + seg(r.name) + "/depth")
	if got.status != 200 {
		got.obj(404).is("code", "ephemeral_queue_not_found")
	}
	return got.status == 200
}

func (r ring) remove() node {
	r.Helper()
	return r.del(ephemeralAPI + "queue/" + seg(r.name)).obj(200)
}

// leaderGauge reads a metric of the process that holds the queues.
func leaderGauge(t *testing.T, b *broker, name string) int {
	t.Helper()
	leader, err := b.Broker, error(nil)
	if b.cluster != nil {
		leader, err = b.cluster.Leader()
		assert.NilError(t, err)
	}
	page, err := metricsOf(leader)
	assert.NilError(t, err)
	m := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(page)
	assert.Assert(t, m != nil, "no metric %s", name)
	value, err := strconv.ParseFloat(m[1], 64)
	assert.NilError(t, err)
	return int(value)
}

func TestE1_APushOrAPopCreatesTheQueue(t *testing.T) {
	e := shared(t)
	pushed, popped, neither := ring{e, e.queue() + "/ü"}, e.ring(), e.ring()
	pushed.add("1").add("2", `"partition":"p"`).add("3")
	pushed.listed().is("tier", "implicit", "depth", 3, "bytes", 3, "partitions", 2, "groups", 0)
	pushed.take("batch=9&group=g&partition=p", "2")[0].is("partition", "p")
	pushed.take("batch=9", "1 2 3")[0].is("partition", "Default")
	popped.take("", "")
	neither.send("push", `"messages":[]`).obj(201).is("pushed", 0)
	assert.Assert(t, popped.exists() && !neither.exists())
	e.get("/api/v1/resources/queues/" + popped.name).want(404)
}

func TestE2_APushIsAllOrNothingAndExact(t *testing.T) {
	r := shared(t).ring()
	for _, members := range []string{
		`"messages":[{"payload":1},{}]`, `"messages":7`, `"partition":"p"`, `"partition":"",` + messagesOf("1"),
		`"partition":"a\u0001",` + messagesOf("1"), `"partition":"` + strings.Repeat("x", 513) + `",` + messagesOf("1"),
		messagesOf(strings.Repeat("1 ", 10_001)),
	} {
		r.send("push", members).obj(400).is("code", "ephemeral_bad_request")
	}
	for _, params := range []string{"group=", "batch=x", "partition=%01", "wait=maybe"} {
		r.get(r.popPath(params)).obj(400).is("code", "ephemeral_bad_request")
	}
	r.get(ephemeralAPI+"pop").obj(400).is("code", "ephemeral_bad_request")
	assert.Assert(t, !r.exists())
	const exact = `{ "n": 12345678901234567890123, "s":"\u00e4<" }`
	r.send("push", `"messages":[{"payload":`+exact+`},{"payload":null}]`).want(201)
	r.take("batch=9", exact+" null")
}

func TestE2_AMisplacedNameIsRefused(t *testing.T) {
	r := shared(t).ring()
	f := func(got reply, cause string) {
		t.Helper()
		text := got.obj(400).is("code", "ephemeral_bad_request").str("error")
		assert.Assert(t, strings.Contains(text, cause), text)
	}
	f(r.get(r.popPath("consumerGroup=g")), `did you mean "group"?`)
	f(r.get(r.popPath("where=data%3D1")), "takes no filter")
	f(r.get(r.popPath("leaseSeconds=1")), `set the queue's option "leaseSeconds"`)
	f(r.get(ephemeralAPI+"queues/q/depth?consumerGroup=g"), `did you mean "group"?`)
	f(r.send("ack", `"consumerGroup":"g","acks":[]`), `did you mean "group"?`)
	f(r.send("ack", `"acks":[{"id":"x","group":"g"}]`), "at the top of the body")
	f(r.send("push", `"messages":[{"payload":1,"partition":"p"}]`), "at the top of the body")
	f(r.send("push", `"messages":[{"payload":1,"ttlSeconds":5}]`), `set the queue's option "ttlSeconds"`)
	f(r.send("push", `"ttlSeconds":5`, messagesOf("1")), `set the queue's option "ttlSeconds"`)
	for _, option := range r.ring().add("1").depth("").at("options").keys() {
		f(r.send("configure", quote(option)+":5"), `belongs in "options"`)
	}
	assert.Assert(t, !r.exists())
	r.send("push", `"newer":1,"messages":[{"payload":1,"partition":null,"newer":1}]`).want(201)
}

func TestE3_AGroupSharesAndEachGroupGetsAll(t *testing.T) {
	r := shared(t).ring().add("1 2")
	r.take("group=a", "1")
	r.take("group=a", "2")
	r.take("", "1")
	r.take("group=__QUEUE_MODE__&batch=9", "2")
}

func TestE4_ALeasedMessageHoldsNothingBack(t *testing.T) {
	r := shared(t).ring().add("1 2")
	r.take("", "1")
	r.settle(r.take("", "2")[0].str("id"), "completed", "acked")
	r.depth("").is("pending", 1, "group", nil)
}

func TestE5_AGroupBeginsWithItsFirstPop(t *testing.T) {
	r := shared(t).ring()
	r.take("group=early", "")
	r.add("1 2", `"partition":"later"`).take("group=early&autoAck=true", "1")
	r.take("group=late&autoAck=true&batch=9", "2")
	r.take("group=early&batch=9", "2")
}

func TestE6_AMessageIsFreedWhenEveryGroupIsPastIt(t *testing.T) {
	r := shared(t).ring().add("10")
	id := r.take("group=a", "10")[0].str("id")
	r.take("group=b&autoAck=true", "10")
	r.depth("").is("pending", 1, "bytes", 2, "partitionsPending", 1).at("partitions", 0).is("partition", "Default", "pending", 1, "bytes", 2)
	r.depth("group=b").is("group", "b", "pending", 0, "partitionsPending", 0)
	r.settle(id, "completed", "acked", `"group":"a"`)
	r.listed().is("depth", 0, "bytes", 0, "groups", 2)
}

func TestE7_AMessageComesBackWithItsID(t *testing.T) {
	r := shared(t).ring().add("1")
	id := r.take("", "1")[0].is("attempts", 1).str("id")
	r.settle(id, "failed", "redelivered")
	r.take("", "1")[0].is("id", id, "attempts", 2)
	r.declare(`{"leaseSeconds":1}`).settle(id, "retry", "redelivered")
	r.take("", "1")[0].is("id", id, "attempts", 3)
	r.take("wait=true", "1")[0].is("id", id, "attempts", 4)
}

func TestE8_TheLastAttemptDropsTheMessage(t *testing.T) {
	r := shared(t).ring().declare(`{"retryLimit":2}`).add("1")
	r.settle(r.take("", "1")[0].str("id"), "failed", "redelivered")
	r.settle(r.take("", "1")[0].str("id"), "failed", "acked")
	r.listed().is("depth", 0).at("drops").is("retry", 1, "bounds", 0, "ttl", 0)
}

func TestE9_EachAckHasAnOutcome(t *testing.T) {
	r := shared(t).ring().add("1")
	id := r.take("", "1")[0].str("id")
	r.settle(id, "completed", "unknown", `"group":"other"`)
	r.ring().settle(id, "completed", "unknown")
	r.settle(id, "dlq", "redelivered")
	r.take("", "1")
	results := r.send("ack", fmt.Sprintf(`"acks":[{"id":"x"},{"id":%q},{"id":%[1]q},{"id":"e:beef:Default:1"}]`, id)).obj(200)
	for i, want := range []string{"unknown", "acked", "unknown", "stale"} {
		results.at("results", i).is("outcome", want)
	}
	r.remove()
	assert.Assert(t, r.add("1").take("", "1")[0].str("id") != id)
}

func TestE10_AFullQueueRejectsOrDropsItsOldest(t *testing.T) {
	r := shared(t).ring().declare(`{"maxLength":3,"maxBytes":4}`).add("1 2")
	for _, payloads := range []string{"3 4", "333"} {
		r.send("push", messagesOf(payloads), `"partition":"p"`).obj(429).is("code", "queue_full")
	}
	r.take("group=g", "1")
	r.declare(`{"maxLength":3,"maxBytes":4,"policy":"dropOldest"}`).add("3 4 5 6")
	r.send("push", messagesOf("77777")).obj(429).is("code", "queue_full")
	r.listed().at("drops").is("bounds", 3)
	r.depth("").at("groups", 0).is("group", "g", "pending", 3, "skipped", 2)
	r.take("group=g&batch=9", "4 5 6")
}

func TestE10_TheRefusalSaysWhetherThePushCanEverFit(t *testing.T) {
	r := shared(t).ring().declare(`{"maxLength":2,"maxBytes":4}`).add("1")
	for payloads, want := range map[string]string{
		"1 2": "(messages: 2, bytes: 2) does not fit now", "1 2 3": "(messages: 3, bytes: 3) can never fit",
		"111 22": "(messages: 2, bytes: 5) can never fit", "55555": "can never fit: it has a payload of 5 bytes",
	} {
		text := r.send("push", messagesOf(payloads)).obj(429).is("code", "queue_full").str("error")
		assert.Assert(t, strings.Contains(text, want), text)
	}
}

func TestE11_OldMessagesAreDropped(t *testing.T) {
	r := shared(t).ring().add("1 2")
	id := r.take("", "1")[0].str("id")
	r.declare(`{"ttlSeconds":1}`)
	r.eventually("both are dropped", func() bool { return r.listed().num("drops", "ttl") == 2 })
	r.settle(id, "failed", "unknown")
	r.take("", "")
}

func TestE12_AutoAckTakesNoLease(t *testing.T) {
	r := shared(t).ring().add("1 2")
	r.settle(r.take("autoAck=true", "1")[0].str("id"), "failed", "unknown")
	r.take("commitOnDelivery=true", "2")
	r.depth("").is("pending", 0)
}

func TestE13_PopsAreClampedAndWait(t *testing.T) {
	b, e := own(t, "QUEEN_EPHEMERAL_POP_MAX_BYTES=3")
	r := e.ring().add("1 2 3 4 5555")
	r.take("batch=0", "1")
	r.take("batch=99999999999", "2 3 4")
	r.take("", "5555")
	r.take("wait=true&timeout=-1", "")
	begun := time.Now()
	r.take("wait=true&timeout=50", "")
	e.atLeast(begun, 50*time.Millisecond, "the wait ended")

	inbox := e.ring()
	inbox.await("g", "autoAck=true").drop()
	e.eventually("the hang-up is noticed", func() bool { return leaderGauge(t, b, "queend_ephemeral_waiting_pops") == 0 })
	inbox.add("1").take("group=g&autoAck=true", "1")
	waiting := inbox.await("h", "")
	inbox.add("2").delivered(waiting.wait(bootLimit), "2")

	singleNodeOnly(t, "the pop would move to the next leader (E20)")
	last := e.ring()
	waiting = last.await("g", "timeout=300000")
	b.Stop()
	last.delivered(waiting.wait(bootLimit), "")
}

func TestE14_AWindowCollectsMessages(t *testing.T) {
	r := shared(t).ring().declare(`{"windowBuffer":{"count":3}}`)
	waiting := r.await("g", "batch=9&autoAck=true")
	r.add("1").add("2").add("3").delivered(waiting.wait(bootLimit), "1 2 3")
	r.add("4").take("group=g&wait=true&timeout=20&batch=9", "4")
	r.declare(`{"windowBuffer":{"ms":100}}`).add("5")
	begun := time.Now()
	r.take("group=g&wait=true&timeout=300000&batch=9", "5")
	r.atLeast(begun, 100*time.Millisecond, "the window ended")
}

func TestE14_ANewDeclarationAppliesToWaitingPops(t *testing.T) {
	r := shared(t).ring().declare(`{"windowBuffer":{"count":3}}`).add("1")
	all, pinned := r.await("g", "batch=9&timeout=300000"), r.await("h", "batch=9&timeout=300000&partition=Default")
	r.declare("{}")
	r.delivered(all.wait(10*time.Second), "1")
	r.delivered(pinned.wait(10*time.Second), "1")
}

func TestE15_ADeclarationSurvivesARestartAndMessagesDoNot(t *testing.T) {
	b, e := own(t)
	r, deleted := e.ring().declare(`{"ttlSeconds":500}`), e.ring().declare("{}")
	for _, options := range []string{
		`{"ttlSecond":1}`, `{"maxBytes":-1}`, `{"maxLength":1.5}`, `{"policy":"x"}`, `{"windowBuffer":{"size":1}}`, `7`,
	} {
		r.send("configure", `"options":`+options).obj(400).is("code", "ephemeral_bad_request")
	}
	const options = `{"maxLength":99999,"retryLimit":0,"windowBuffer":{"ms":5}}`
	assert.Equal(t, r.send("configure", `"options":`+options).obj(201).at("options").text(), options)
	id := r.add("1").take("", "1")[0].str("id")
	deleted.remove()
	b.Kill()
	r.env = b.Restart(t)
	r.get(ephemeralAPI+"queues").obj(200).is("count", 1)
	r.listed().is("tier", "declared", "depth", 0).at("options").
		is("maxLength", 10_000, "maxBytes", 16<<20, "policy", "reject", "ttlSeconds", 0, "leaseSeconds", 30, "retryLimit", 1).
		at("windowBuffer").is("ms", 5, "count", 0)
	r.settle(id, "completed", "stale")
}

func TestE16_UnusedImplicitQueuesGo(t *testing.T) {
	_, e := own(t, "QUEEN_EPHEMERAL_IMPLICIT_IDLE_S=1", "QUEEN_EPHEMERAL_IMPLICIT_TTL_S=0")
	declared, holding, polled, empty := e.ring().declare("{}"), e.ring().add("1"), e.ring(), e.ring()
	defer polled.await("g", "").drop()
	empty.take("", "")
	e.eventually("the empty queue goes", func() bool { return !empty.exists() })
	assert.Assert(t, declared.exists() && holding.exists() && polled.exists())
}

func TestE17_ResetKeepsTheQueueAndDeleteDoesNot(t *testing.T) {
	r := shared(t).ring()
	r.send("reset").obj(200).is("queue", r.name, "dropped", 0)
	r.remove().is("queue", r.name, "deleted", false, "declared", false)
	id := r.declare("{}").add("1 2").take("", "1")[0].str("id")
	r.send("reset", `"dryRun":true`).obj(400).is("code", "ephemeral_bad_request")
	r.send("reset").obj(200).is("dropped", 2)
	r.settle(id, "completed", "unknown")
	r.listed().is("tier", "declared", "depth", 0, "groups", 1)
	waiting := r.await("g", "timeout=300000")
	r.remove().is("deleted", true, "declared", true)
	r.delivered(waiting.wait(bootLimit), "")
	assert.Assert(t, !r.exists())
	r.add("1").remove().is("deleted", true, "declared", false)
	var actions []string
	for _, entry := range r.get("/api/v1/audit?queue=" + r.name).obj(200).list("entries") {
		actions = append(actions, entry.str("action"))
	}
	assert.DeepEqual(t, actions, []string{"ephemeral.delete", "ephemeral.reset", "ephemeral.configure"})
}

func TestE19_TrafficWritesNoRecord(t *testing.T) {
	b, e := own(t)
	const records = "queend_commit_group_records_sum"
	before := leaderGauge(t, b, records)
	const rounds = 20
	r := e.ring()
	for range rounds {
		r.settle(r.add("1").take("", "1")[0].str("id"), "completed", "acked")
	}
	assert.Assert(t, leaderGauge(t, b, records) < before+rounds) // the start may still write a few
}

func TestE20_AChangeOfLeaderEmptiesTheQueues(t *testing.T) {
	t.Parallel()
	record(t)
	c := harness.ClusterForTest(t)
	assert.NilError(t, c.Start())
	leader, err := c.Leader()
	assert.NilError(t, err)
	follower, err := c.Follower()
	assert.NilError(t, err)
	e, old := newEnv(t, follower.URL), newEnv(t, leader.URL)
	r, inbox := e.ring().declare(`{"maxLength":7}`).add("1 2"), e.ring()
	id := ring{old, r.name}.take("", "1")[0].str("id")
	forwarded, local := inbox.await("a", ""), ring{old, inbox.name}.await("b", "")

	e.post("/api/v1/system/raft/membership/transfer", "{}").want(200)
	for _, via := range []ring{r, {old, r.name}} {
		via.take("", "")
		via.settle(id, "completed", "stale")
		via.listed().is("tier", "declared", "depth", 0).at("options").is("maxLength", 7)
	}
	inbox.add("3").delivered(forwarded.wait(bootLimit), "3")
	inbox.delivered(local.wait(bootLimit), "3")
}

func TestE21_AnInboxLeavesNoTrace(t *testing.T) {
	r := shared(t).ring()
	waiting := r.await("g", "autoAck=true")
	r.add("1").delivered(waiting.wait(bootLimit), "1")
	page, err := metricsOf(&harness.Broker{URL: r.base})
	assert.NilError(t, err)
	assert.Assert(t, strings.Contains(page, "queend_ephemeral_queues") && !strings.Contains(page, `"`+r.name+`"`))
	r.remove()
	assert.Equal(t, len(r.get("/api/v1/audit?queue="+r.name).obj(200).list("entries")), 0)
}

func TestE22_EmptyQueuesMakeRoomOldestFirst(t *testing.T) {
	_, e := own(t, "QUEEN_EPHEMERAL_MAX_QUEUES=4")
	polled, first, second := e.ring(), e.ring(), e.ring()
	e.ring().declare("{}")
	defer polled.await("g", "").drop()
	for _, r := range []ring{first, second, first} {
		r.take("", "")
	}
	e.ring().add("1")
	assert.Assert(t, first.exists() && !second.exists())
	e.ring().add("1")
	second.send("push", messagesOf("1")).obj(503).is("code", "ephemeral_unavailable")
	second.send("configure").obj(503).is("code", "ephemeral_unavailable")
	page := e.get(ephemeralAPI+"queues?limit=3").obj(200).is("count", 3, "truncated", true)
	e.get(ephemeralAPI+"queues?after="+page.str("queues", 2, "queue")).obj(200).is("count", 1, "truncated", false)
}

func TestE23_TenantsAndTokensKeepToTheirQueues(t *testing.T) {
	_, e := own(t, "JWT_ENABLED=true", "JWT_SECRET="+jwtSecret, "QUEEN_TENANCY_HEADER=true",
		"QUEEN_KV_TRUSTED_PROXY=true", "QUEEN_EPHEMERAL_RATE=1", "QUEEN_EPHEMERAL_BURST=1000")
	admin, limited := e.as(`{"role":"admin"}`), e.as(`{"role":"admin","queues":["mine.*"]}`)
	tenant := admin.with("X-Queen-Tenant", "0190a000-0000-7000-8000-000000000007")
	ring{admin, "theirs"}.add("1")
	ring{limited, "mine.q"}.add("2")
	ring{tenant, "theirs"}.add(strings.Repeat("3 ", 1000)).take("", "3")
	ring{tenant, "theirs"}.send("push", messagesOf(strings.Repeat("3 ", 500))).obj(429).is("code", "rate_limited")
	limited.get(ring{limited, "theirs"}.popPath("")).obj(403).is("code", "forbidden_queue")
	limited.get(ephemeralAPI+"queues").obj(200).is("count", 1).at("queues", 0).is("queue", "mine.q")
	tenant.get(ephemeralAPI+"queues").obj(200).is("count", 1)
	ring{admin, "theirs"}.add("4").take("batch=9", "1 4")
}

func TestE24_TheSwitchIsDurable(t *testing.T) {
	b, e := own(t)
	r := e.ring().add("1")
	waiting := e.ring().await("g", "")
	e.post(ephemeralSwitch, `{"enabled":false}`).obj(200).is("ephemeralEnabled", false)
	for _, got := range []reply{
		waiting.wait(bootLimit), r.send("push", messagesOf("2")), r.send("ack", `"acks":[]`), r.send("configure"),
	} {
		got.obj(503).is("code", "ephemeral_disabled")
	}
	r.listed().is("depth", 1, "tier", "implicit")
	b.Kill()
	r.env = b.Restart(t)
	r.get(ephemeralSwitch).obj(200).is("ephemeralEnabled", false)
	r.post(ephemeralSwitch, `{"enabled":true}`).obj(200).is("ephemeralEnabled", true)
	r.add("3").take("", "3")
}

func TestE25_AFullBrokerCanBeEmptied(t *testing.T) {
	_, e := own(t, "QUEEN_EPHEMERAL_MAX_BYTES=65536")
	r := e.ring().add(strings.Repeat("1 ", 200))
	r.send("push", messagesOf(strings.Repeat("1 ", 50))).obj(503).is("code", "ephemeral_unavailable")
	leased := r.get(r.popPath("batch=200")).obj(200).list("messages")
	assert.Assert(t, len(leased) > 0 && len(leased) < 200, len(leased))
	assert.Assert(t, e.get(ephemeralAPI+"queues").obj(200).num("cellBytes") <= 65536)
	r.get(r.popPath("")).obj(503).is("code", "ephemeral_unavailable")
	r.take("batch=200&autoAck=true", strings.TrimSpace(strings.Repeat("1 ", 200-len(leased))))
	r.add(strings.Repeat("1 ", 50))
}
