package conformance

import (
	"fmt"
	"math"
	"net/http"
	"strings"
	"testing"
)

const positionsPath = "/api/v1/consumer-groups/positions"

// position builds a position. offset is printed as it is, and extra is further members.
func position(q, g, p string, offset any, extra ...string) string {
	members := []string{`"queue":` + quote(q), `"consumerGroup":` + quote(g), `"partition":` + quote(p), fmt.Sprint(`"offset":`, offset)}
	return "{" + strings.Join(append(members, extra...), ",") + "}"
}

// withPositions runs a transaction of operations, which are separated by commas, and positions.
func (e *env) withPositions(operations string, positions ...string) node {
	e.Helper()
	return e.post("/api/v1/transaction", `{"operations":[`+operations+`],"positions":[`+strings.Join(positions, ",")+`]}`).obj(http.StatusOK)
}

// setPositions runs a transaction of positions, which must commit.
func (e *env) setPositions(positions ...string) node {
	e.Helper()
	return e.withPositions("", positions...).is("success", true)
}

// positionOf reads the position of a group on one partition.
func (e *env) positionOf(q, g, p string) node {
	e.Helper()
	body := `{"consumerGroup":` + quote(g) + `,"entries":[{"queue":` + quote(q) + `,"partition":` + quote(p) + `}]}`
	return e.post(positionsPath, body).obj(http.StatusOK).at("entries", 0)
}

func TestX12_APositionIsTheCursorOfPopsAndAcks(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a", "b", "c")
	e.setPositions(position(q, g, "p", 1)).at("results", 0).is("index", 0, "type", "position", "opIndex", 0, "success", true)
	e.finish(g, e.pop(q, group(g), "batch=1").want("b"))
	e.positionOf(q, g, "p").is("offset", 2)
	e.setPositions(position(q, g, "p", 3))
	waiting := e.park(q, group(g), "batch=1")
	e.setPositions(position(q, g, "p", 0))
	waiting.wakes().want("a")
}

func TestX12_ANullOffsetReturnsTheGroupToItsStart(t *testing.T) {
	e := shared(t)
	q, early, late := e.queue(), e.name("early"), e.name("late")
	e.push(q, "p", "a")
	e.setPositions(position(q, early, "p", 1, `"subscriptionMode":"all"`, `"metadata":"m"`), position(q, late, "p", 0, `"subscriptionMode":"new"`))
	e.push(q, "p", "b")
	held := e.pop(q, group(early), "batch=2").want("b")
	e.setPositions(position(q, early, "p", "null"), position(q, late, "p", "null"))
	e.positionOf(q, early, "p").is("offset", nil).lacks("metadata")
	e.leased(held.lease, false)
	e.pop(q, group(early), "batch=2").want("a", "b")
	e.positionOf(q, early, "p").is("offset", 0, "metadata", "")
	e.pop(q, group(late), "batch=2").want("b")
}

func TestX12_AnInvalidOffsetRollsBack(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a")
	bad := []string{`{"queue":` + quote(q) + `,"consumerGroup":"g"}`, `7`, `null`}
	for _, offset := range []string{"-1", "1.5", `"one"`, "true", "1e30"} {
		bad = append(bad, position(q, g, "p", offset))
	}
	for _, invalid := range bad {
		e.withPositions("", position(q, g, "p", 1), invalid).is("success", false, "reason", "bad_request")
	}
	e.positionOf(q, g, "p").is("offset", nil)
}

func TestX13_AGroupPastTheEndWaitsForItsOffset(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a")
	e.setPositions(position(q, g, "p", 3))
	e.popNone(q, group(g))
	e.push(q, "p", "b", "c")
	e.popNone(q, group(g))
	e.positionOf(q, g, "p").is("offset", 3)
	waiting := e.park(q, group(g))
	e.push(q, "p", "d")
	waiting.wakes().want("d")
}

func TestX13_ACursorFarPastTheEndCountsOnlyStoredMessages(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.configure(q, `{"maxMessages":2}`)
	e.push(q, "p", "a", "b")
	b := e.pop(q, all(g), "batch=1")
	e.setPositions(position(q, g, "p", int64(math.MaxInt64)))
	e.push(q, "p", "c", "d") // the backlog is empty
	if got := e.positionOf(q, g, "p").at("offset").text(); got != fmt.Sprint(int64(math.MaxInt64)) {
		t.Errorf("the offset is %s", got)
	}
	e.ackAs(g, b, "", "a=completed")[0].is("success", true, "noop", true)
	refused(unresolvable, e.ackAs(g, b, "", "ghost=completed")...)
	e.depth(q, g).is("pending", 0)
	for _, path := range []string{
		"/api/v1/resources/queues/" + seg(q), "/api/v1/status/queues/" + seg(q), "/api/v1/consumer-groups/" + seg(g), "/api/v1/messages?queue=" + arg(q),
		"/api/v1/resources/queues/" + seg(q) + "/partitions", "/api/v1/consumer-groups/" + seg(g) + "/queues/" + seg(q) + "/diagnosis",
		"/api/v1/consumer-groups/" + seg(g) + "/queues/" + seg(q) + "/partitions",
	} {
		if body := e.get(path).obj(http.StatusOK).text(); strings.Contains(body, "922337203685477") {
			t.Errorf("%s counts messages that do not exist: %s", path, body)
		}
	}
	e.seek(g, q, `{"toBeginning":true}`).obj(http.StatusOK).is("repeated", 4)
	e.pop(q, group(g), "batch=1").want("a")
}

func TestX13_RetentionStopsAtTheEndAndAnEarlierOffsetReadsFromTheStart(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.configure(q, `{"retentionEnabled":true,"completedRetentionSeconds":1}`)
	e.push(q, "p", "a", "b")
	e.setPositions(position(q, g, "p", 100))
	e.eventually("retention removes both", func() bool { return e.retained(q) == 0 })
	e.setPositions(position(q, g, "p", 1))
	e.positionOf(q, g, "p").is("offset", 1)
	e.push(q, "p", "c")[0].is("offset", 2)
	e.pop(q, group(g)).want("c")
}

func TestX14_APositionEndsTheLeaseAndTheRetriesOfItsPartition(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a", "b")
	e.push(q, "other", "z")
	b, other := e.pin(q, "p", all(g), "batch=1"), e.pin(q, "other", group(g))
	e.setPositions(position(q, g, "p", 0))
	refused(badLease, e.ack(g, b, "a=completed")...)
	e.leased(other.lease, true)
	b = e.pin(q, "p", group(g), "batch=1").want("a").attempt(1)
	accepted(e.ackItems(g, ackItem("a", b.pid(), b.lease, "failed", `"delayMs":3600000`))...)
	e.setPositions(position(q, g, "p", 0))
	e.pin(q, "p", group(g), "batch=1").want("a").attempt(1)
}

func TestX14_APositionOverridesAnAckOfItsTransaction(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a", "b", "c")
	b := e.pop(q, all(g), "batch=1")
	e.withPositions(txAck(g, "a", b.pid(), b.lease, "dlq"), position(q, g, "p", 2)).is("success", true).at("results", 1).is("index", 1, "opIndex", 0)
	find(t, e.dlq(q), "transactionId", "a")
	b = e.pop(q, group(g)).want("c")
	e.withPositions(txAck(g, "c", b.pid(), b.lease, "completed"), position(q, g, "p", "null")).is("success", true)
	e.pop(q, group(g), "batch=1").want("a")
}

func TestX15_AMissingQueueRollsEverythingBack(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a")
	b := e.pop(q, all(g))
	operations := txAck(g, "a", b.pid(), b.lease, "completed") + "," + txPush(item(q, "p", "b", "1"))
	for _, offset := range []string{"1", "null"} {
		e.withPositions(operations, position(q, g, "p", 5), position(e.queue()+"-missing", g, "p", offset)).is("success", false, "reason", "queue_not_found")
	}
	e.positionOf(q, g, "p").is("offset", 0)
	e.detail(q).at("totals").is("total", 1)
	e.finish(g, b)
}

func TestX15_APositionCreatesItsPartitionAndGroupUnlessItForgets(t *testing.T) {
	e := shared(t)
	q, g, fresh := e.queue(), e.name("g"), e.name("fresh")
	e.push(q, "old", "z")
	e.setPositions(position(q, g, "never", "null"), position(q, g, "old", "null"))
	if n := len(e.detail(q).list("partitions")); n != 1 {
		t.Errorf("%d partitions", n)
	}
	e.withPositions("", position(q, g, "p", 1, `"subscriptionMode":"latest"`)).is("success", false, "reason", "bad_request")
	e.setPositions(position(q, g, "p", 1, `"subscriptionMode":"all"`), position(q, fresh, "p", 0), `{"queue":`+quote(q)+`,"consumerGroup":`+quote(g)+`,"offset":4}`)
	e.positionOf(q, g, "Default").is("offset", 4)
	e.push(q, "p", "a", "b")
	e.pin(q, "p", group(g), "batch=2").want("b")
	e.pin(q, "old", group(g)).want("z")
	e.pin(q, "p", group(fresh), "batch=2").want("a", "b")
	e.get(pinPath(q, "old", all(fresh))).empty() // it was registered as "new"
}

func TestX15_APositionFindsWhatThePushesOfItsTransactionCreate(t *testing.T) {
	e := shared(t)
	namespace, labelled, g := e.name("ns"), e.name("labelled"), e.name("g")
	q := namespace + ".task"
	e.get(discPath("namespace="+arg(namespace), all(labelled))).empty()
	push := txPush(item(q, "p", "a", "1"), item(q, "p", "b", "1"))
	e.withPositions(push, position(q, g, "p", 1), position(q, labelled, "p", 1), position(q, g, "empty", 0)).is("success", true)
	if n := len(e.detail(q).list("partitions")); n != 2 {
		t.Errorf("%d partitions", n)
	}
	e.pop(q, group(g), "batch=2").want("b")
	e.get(discPath("namespace="+arg(namespace), group(labelled), "batch=2")).asBatch().want("b")
}

func TestX16_PositionsApplyInOrderAndReplaceTheMetadata(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a")
	longest := strings.Repeat("é", 2048)
	e.setPositions(position(q, g, "p", 5, `"metadata":"first"`), position(q, g, "p", "null"), position(q, g, "p", 0, `"metadata":`+quote(longest)))
	e.finish(g, e.pop(q, group(g)))
	e.positionOf(q, g, "p").is("offset", 1, "metadata", longest)
	e.setPositions(position(q, g, "p", "null"), position(q, g, "p", 2, `"metadata":`+quote(longest)))
	e.positionOf(q, g, "p").is("offset", 2, "metadata", longest)
	e.setPositions(position(q, g, "p", 3, `"metadata":"second"`), position(q, g, "p", 4))
	e.positionOf(q, g, "p").is("offset", 4, "metadata", "")
}

func TestX16_LimitsOfPositions(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a")
	many := func(n int, one string) string { return strings.Repeat(one+",", n-1) + one }
	f := func(invalid, reason string) {
		t.Helper()
		e.withPositions("", position(q, g, "p", 1), invalid).is("success", false, "reason", reason)
	}
	f(position("", g, "p", 1), "bad_request")
	f(position(q, "", "p", 1), "bad_request")
	f(position(q, g, "p", 1, `"metadata":{}`), "bad_request")
	f(position(q, g, "p", 1, `"metadata":`+quote(` {"encrypted":"a","iv":"b","authTag":"c"}`)), "bad_request")
	f(position(q, g, "p", 1, `"metadata":`+quote(strings.Repeat("m", 4097))), "too_large")
	f(position(q, strings.Repeat("g", 412), "p", 1), "name_too_long")
	f(many(16384, position(q, g, "p", 1)), "bad_request")
	e.positionOf(q, g, "p").is("offset", nil)
	e.setPositions(many(16384, position(q, g, "p", 1)))
}

func TestX17_PositionsAreReadInRequestOrderOrAllAtOnce(t *testing.T) {
	e := shared(t)
	q1, q2, g := e.name("a"), e.name("b"), e.name("g")
	e.push(q1, "unread", "z")
	e.push(q2, "p", "a")
	e.setPositions(position(q2, g, "p", 2, `"metadata":"<m>"`), position(q1, g, "Default", 1), position(q1, "other", "unread", 1))
	named := fmt.Sprintf(`[{"queue":%[2]q,"partition":"p"},{"queue":%[1]q},{"queue":%[1]q,"partition":"unread"},{"queue":%[1]q,"partition":"none"},{"queue":"%[1]s-none"}]`, q1, q2)
	read := func(entries string, want int) []node {
		t.Helper()
		list := e.post(positionsPath, `{"consumerGroup":`+quote(g)+entries+`}`).obj(http.StatusOK).is("consumerGroup", g).list("entries")
		if len(list) != want {
			t.Fatalf("%d entries, want %d", len(list), want)
		}
		return list
	}
	list := read(`,"entries":`+named, 5)
	list[0].is("queue", q2, "partition", "p", "offset", 2, "metadata", "<m>")
	list[1].is("queue", q1, "partition", "Default", "offset", 1, "metadata", "")
	for _, n := range list[2:] {
		n.onlyKeys("queue partition offset").is("offset", nil)
	}
	list = read("", 2)
	list[0].is("queue", q1, "offset", 1)
	list[1].is("queue", q2, "offset", 2, "metadata", "<m>")
	read(`,"entries":[]`, 0)

	tooMany := `{"consumerGroup":"g","entries":[` + strings.Repeat(`{"queue":"q"},`, 65536) + `{"queue":"q"}]}`
	for _, body := range []string{`{}`, `{"consumerGroup":""}`, `{"consumerGroup":"g","entries":[{}]}`, tooMany} {
		e.post(positionsPath, body).obj(http.StatusBadRequest).is("code", "bad_request")
	}
}
