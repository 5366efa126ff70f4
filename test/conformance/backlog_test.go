package conformance

import (
	"net/http"
	"strings"
	"testing"
)

func TestS7_TheBacklogShowsAQueueWithItsWorstGroupFirst(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a", "b", "c")
	e.pop(q, all("done"), "autoAck=true")
	e.pop(q, all("held"))
	e.post(groupPath("held", q)+"/pause", `{}`).obj(http.StatusOK)

	page := e.get("/api/v1/backlog?queue="+arg(q)).obj(http.StatusOK).is("matched", 1, "popMaintenance", false)
	page.at("totals").is("queues", 1, "backlog", 3, "needAttention", 1)
	row := page.at("queues", 0).is("status", "paused", "partitions", 1, "retained", 3, "backlog", 3, "pushed", 3, "consumed", 3, "drainSeconds", nil)
	row.at("groups", 0).is("consumerGroup", "held", "lag", 3, "leasedPartitions", 1, "paused", true, "pausedUntil", nil)
	row.at("groups", 1).is("consumerGroup", "done", "status", "flowing", "lag", 0, "oldestAgeSeconds", nil)
	e.get("/api/v1/backlog/history?queue="+arg(q)).obj(http.StatusOK).is("bucketSeconds", 60).at("points", 60).is("backlog", 3)
}

func TestS7_PartitionsAreListedWithTheirOffsets(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "long", "a", "b", "c", "d")
	b := e.pop(q, all("g"))
	accepted(e.ackItems("g", ackItem("a", b.pid(), b.msgs[0].str("leaseId"), "completed"))...)
	e.push(q, "long", "e")
	e.push(q, "short", "f")

	list := "/api/v1/resources/queues/" + seg(q) + "/partitions?limit=1"
	page := e.get(list).obj(http.StatusOK)
	page.at("partitions", 0).is("partition", "long", "startOffset", 0, "endOffset", 5, "backlog", 4, "deadLetters", 0)
	e.get(list+"&after="+page.str("nextAfter")).obj(http.StatusOK).is("nextAfter", nil).at("partitions", 0).is("partition", "short")
	e.get(list+"&sort=recent").obj(http.StatusOK).at("partitions", 0).is("partition", "short")
	e.get(list+"&prefix=s").obj(http.StatusOK).is("nextAfter", nil).at("partitions", 0).is("partition", "short")
	e.get(groupPath("g", q)+"/partitions").obj(http.StatusOK).at("partitions", 0).is("startOffset", 0, "nextOffset", 1, "leasedMessages", 3, "endOffset", 5)
}

func TestS6_AMessageHasAStatusInEachGroup(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a")
	e.pop(q, all("1-done"), "autoAck=true")
	e.pop(q, all("2-busy"))
	b := e.pop(q, all("3-dead"))
	accepted(e.ackItems("3-dead", ackItem("a", b.pid(), b.msgs[0].str("leaseId"), "dlq"))...)
	e.popNone(q, "consumerGroup=4-late")

	path := "/api/v1/messages/" + b.pid() + "/a"
	message := e.get(path + "?offset=0").obj(http.StatusOK)
	for i, want := range []string{"completed", "processing", "dead_letter", "not_for_group"} {
		message.at("consumerGroups", i).is("status", want)
	}
	letter := message.at("consumerGroups", 2).str("deadLetterId")
	e.post("/api/v1/dlq/"+letter+"/replay", `{"onlyGroup":true}`).obj(http.StatusOK)
	replayed := e.get("/api/v1/messages?queue="+arg(q)).obj(http.StatusOK).at("messages", 0).is("offset", 1)
	message = e.get("/api/v1/messages/" + b.pid() + "/" + seg(replayed.str("transactionId")) + "?offset=1").obj(http.StatusOK)
	message.at("consumerGroups", 0).is("status", "not_for_group")
	message.at("consumerGroups", 2).is("status", "pending")
	e.get("/api/v1/messages/" + b.pid() + "/b?offset=0").obj(http.StatusNotFound)
	e.get(path + "?offset=2").obj(http.StatusNotFound)
}

func TestS7_TheSettingsAreListed(t *testing.T) {
	shared(t).get("/api/v1/system/settings").obj(http.StatusOK).at("settings", 0).is("name", "PORT", "default", "6632", "isSet", true, "secret", false)
}

func TestS7_TheBacklogRefusesWhatItDoesNotKnowByName(t *testing.T) {
	e := shared(t)
	f := func(path string, status int, want string) {
		t.Helper()
		if text := e.get("/api/v1/" + path).obj(status).str("error"); !strings.Contains(text, want) {
			t.Errorf("%s: %q does not name %s", path, text, want)
		}
	}
	f("backlog?queue=no-such-queue", 404, "no-such-queue")
	f("backlog?sort=size", 400, "sort")
	f("backlog?name=q", 400, "name")
	f("backlog/history?queue=no-such-queue", 404, "no-such-queue")
	f("backlog/history?from=1990-01-01", 400, "from")
	f("backlog/history?from=2030-01-02&to=2030-01-01", 400, "from")
	f("resources/queues/no-such-queue/partitions", 404, "no-such-queue")
	f("resources/queues/q/partitions?sort=lag", 400, "sort")
	f("messages/p/t?offset=-1", 400, "offset")
	f("system/settings?name=PORT", 400, "name")
}

func TestA17_ExpiredMessagesAreCountedForTheGroupThatHadNotConsumedThem(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a", "b", "c")
	e.pop(q, all("done"), "autoAck=true")
	e.pop(q, all("slow"), "autoAck=true", "batch=1")
	e.configure(q, `{"maxWaitTimeSeconds":1}`)
	losses := func() node {
		return e.get("/api/v1/backlog?queue="+arg(q)).obj(http.StatusOK).at("queues", 0, "removedUnconsumed")
	}
	e.eventually("the messages expire", func() bool { return losses().text() != "[]" })
	losses().at(0).is("consumerGroup", "slow", "reason", "maxWaitTimeSeconds", "messages", 2)
}
