package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// rankedQueue creates a queue with the option priorities.
func (e *env) rankedQueue() string {
	e.Helper()
	q := e.queue()
	e.configure(q, `{"priorities":true}`)
	return q
}

// itemWith builds an item with further members.
func itemWith(q, p, id, members string) string { return item(q, p, id, payloadOf(id)+","+members) }

func (e *env) pushWith(q, p, id, members string) node {
	e.Helper()
	return e.pushItems(itemWith(q, p, id, members))[0]
}

// popsInOrder pops single messages, and checks their ids.
func (e *env) popsInOrder(q string, ids ...string) {
	e.Helper()
	for _, id := range ids {
		e.pop(q, "batch=1", "autoAck=true").want(id)
	}
}

// postEveryWay sends a good message and one with further members, in each kind of request that takes messages.
func (e *env) postEveryWay(q, members string) []reply {
	e.Helper()
	good := item(q, "p", "", "1")
	push := func(second string) reply { return e.post("/api/v1/push", `{"items":[`+good+","+second+`]}`) }
	return []reply{
		push(itemWith(q, "p", "pushed", members)),
		push(itemWith(q, "p", "delayed", members+`,"delayMs":1`)),
		e.post("/api/v1/transaction", `{"operations":[`+txPush(good, itemWith(q, "p", "transacted", members))+`]}`),
		e.postTimers(timer(q, "good", 1), timer(q, "timed", 1, members)),
	}
}

// refusesEveryWay checks that each bad value of a member refuses its whole request.
func (e *env) refusesEveryWay(q, member string, values ...string) {
	e.Helper()
	for _, value := range values {
		for _, r := range e.postEveryWay(q, quote(member)+":"+value) {
			if r.want(http.StatusBadRequest); !strings.Contains(string(r.body), member+" must be") {
				e.Errorf("%s: the error does not name %s: %s", r.what, member, r.body)
			}
		}
	}
	e.popNone(q, patiently(100))
}

// receiveEveryWay returns the four messages that postEveryWay has sent with further members.
func (e *env) receiveEveryWay(q string) (found []node) {
	e.Helper()
	for len(found) < 4 {
		for _, m := range e.popSoon(q, "autoAck=true").msgs {
			if slices.Contains([]string{"pushed", "delayed", "transacted", "timed"}, m.str("transactionId")) {
				found = append(found, m)
			}
		}
	}
	return found
}

// reads returns the first message of the partition p as each route that reads it shows it.
func (e *env) reads(q string) []node {
	e.Helper()
	record := e.fetch("", `{"queue":`+quote(q)+`,"partition":"p","offset":0}`)[0].list("records")[0]
	id := record.str("transactionId")
	listed := find(e.T, e.get("/api/v1/messages?queue="+arg(q)).obj(http.StatusOK).list("messages"), "transactionId", id)
	return []node{record, listed, e.get("/api/v1/messages/" + listed.str("partitionId") + "/" + seg(id)).obj(http.StatusOK)}
}

// outlive waits until the messages that were pushed with a lifetime of one second have expired.
func outlive() { time.Sleep(time.Second + 10*time.Millisecond) }

const oneSecond = `"ttlSeconds":1`

func TestFL35_EveryKindOfRequestTakesAPriority(t *testing.T) {
	e := shared(t)
	q := e.rankedQueue()
	for _, r := range e.postEveryWay(q, `"priority":9`) {
		if warning := r.header.Get("X-Queen-Warning"); warning != "" {
			t.Errorf("%s warns: %s", r.what, warning)
		}
	}
	for _, m := range e.receiveEveryWay(q) {
		m.is("priority", 9)
	}
}

func TestFL35_ABadPriorityRefusesTheRequest(t *testing.T) {
	e := shared(t)
	e.refusesEveryWay(e.rankedQueue(), "priority", "10", "-1", "1.5", "4294967297", `"high"`, `"1"`, "true", "{}")
}

func TestFL35_WithoutTheOptionAPriorityIsRefused(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{}`)
	e.refusesEveryWay(q, "priority", "5", "99", `"high"`, "{}")
}

func TestFL35_ASpooledItemKeepsItsPriorityAndLifetime(t *testing.T) {
	_, e := own(t)
	q := e.rankedQueue()
	e.maintenance("maintenance", true)
	e.pushWith(q, "p", "a", `"priority":4,"ttlSeconds":600`).is("status", "buffered")
	e.maintenance("maintenance", false)
	e.popSoon(q).msgs[0].is("priority", 4).when("expiresAt")
}

func TestFL36_AnUrgentMessagePullsItsPartitionForward(t *testing.T) {
	e := shared(t)
	q := e.rankedQueue()
	e.push(q, "bulk", "b")
	e.push(q, "p", "before")
	e.pushWith(q, "p", "urgent", `"priority":9`)
	e.push(q, "p", "after")
	e.popsInOrder(q, "before", "urgent", "b", "after")
}

func TestFL37_TheHighestReadyPriorityIsServedFirst(t *testing.T) {
	e := shared(t)
	q := e.rankedQueue()
	e.pushWith(q, "leased", "first", `"priority":9`)
	e.pushWith(q, "leased", "second", `"priority":9`)
	e.pop(q, "batch=1").want("first")
	for _, id := range []string{"0", "3a", "8", "3b"} {
		e.pushWith(q, id, id, `"priority":`+id[:1])
	}
	e.popsInOrder(q, "8", "3a", "3b", "0")
	e.popNone(q)
}

// The finding itself needs a minute, so the tests of package broker check it on their own clock.
func TestFL38_UrgentWorkStarvesTheRestAndAShortWaitIsNoFinding(t *testing.T) {
	e := shared(t)
	q, g := e.rankedQueue(), e.name("g")
	e.push(q, "bulk", "b")
	for _, id := range series(1, 20) {
		e.pushWith(q, id, id, `"priority":1`)
		e.pop(q, all(g), "batch=1", "autoAck=true").want(id)
	}
	e.get(groupPath(g, q)+"/diagnosis").obj(http.StatusOK).is("healthy", true, "lag", 1)
}

func TestFL39_PrioritiesSurviveARestartAndADuplicateChangesNone(t *testing.T) {
	b, e := own(t)
	q := e.rankedQueue()
	e.push(q, "bulk", "b")
	e.pushWith(q, "bulk", "b", `"priority":9`).is("status", "duplicate")
	e.pushWith(q, "p", "urgent", `"priority":1`)
	b.Kill()
	b.Restart(t).popsInOrder(q, "urgent", "b")
}

func TestFL40_EveryReadShowsThePriorityAndAReplayKeepsIt(t *testing.T) {
	e := shared(t)
	q, g := e.rankedQueue(), e.name("g")
	e.pushWith(q, "p", "a", `"priority":6`)
	for _, m := range e.reads(q) {
		m.is("priority", 6).lacks("expiresAt")
	}
	e.timers(timer(q, "later", 600_000, `"priority":2`))
	e.peek(q, "later").is("priority", 2)

	b := e.pop(q, all(g)).want("a")
	partition := func() node { return e.get(groupPath(g, q) + "/partitions").obj(http.StatusOK).list("partitions")[0] }
	partition().is("priority", 6)
	accepted(e.ack(g, b, "a=dlq")...)
	partition().lacks("priority")
	e.replay(e.dlq(q)[0].is("priority", 6).str("id"), "{}").want(http.StatusOK)
	e.pop(q, group(g)).holds(1).msgs[0].is("priority", 6)
}

func TestFL41_DiscoveryPrefersTheQueueWithTheHigherPriority(t *testing.T) {
	e := shared(t)
	namespace := e.name("ns")
	for _, priority := range []string{"1", "20", "3"} {
		q := e.queue()
		body := fmt.Sprintf(`{"queue":%s,"namespace":%s,"options":{"priority":%s}}`, quote(q), quote(namespace), priority)
		e.post("/api/v1/configure", body).want(http.StatusOK)
		e.push(q, "p", priority+"a", priority+"b")
	}
	for _, id := range []string{"20a", "20b", "3a", "3b", "1a"} {
		e.get(discPath("namespace="+arg(namespace), "byPriority=true", "batch=1", "autoAck=true")).asBatch().want(id)
	}
}

func TestFL42_TheLifetimeRunsFromTheArrivalInThePartition(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.postEveryWay(q, `"ttlSeconds":31536000`)
	for _, m := range e.receiveEveryWay(q) {
		// createdAt may have fewer digits.
		if lifetime := m.when("expiresAt").Sub(m.when("createdAt")).Truncate(time.Millisecond); lifetime != 365*24*time.Hour {
			t.Errorf("%s lives for %v", m.str("transactionId"), lifetime)
		}
	}
	e.timers(timer(q, "later", 600_000, oneSecond))
	e.peek(q, "later").is("ttlSeconds", 1)
	e.pushWith(q, "late", "a", `"ttlSeconds":2,"delayMs":2100`)
	e.get(pinPath(q, "late", patiently(10_000))).asBatch().want("a")
}

func TestFL42_ABadLifetimeRefusesTheRequest(t *testing.T) {
	e := shared(t)
	e.refusesEveryWay(e.queue(), "ttlSeconds", "0", "-1", "1.5", "31536001", "4294967297", `"60"`, "true", "[]")
}

func TestFL43_AnExpiredMessageIsReadAndAckedButNotDelivered(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.pushWith(q, "p", "a", `"ttlSeconds":2`)
	b := e.pop(q).want("a")
	expiry := b.msgs[0].when("expiresAt")
	outlive()
	outlive()
	e.popNone(q, all(e.name("late")))
	accepted(e.ack("", b, "a=completed")...)
	for _, m := range e.reads(q) {
		if got := m.lacks("priority").when("expiresAt"); !got.Equal(expiry) {
			t.Errorf("a read has the expiry %v, and the pop had %v", got, expiry)
		}
	}
}

func TestFL44_ABatchEndsBeforeAnExpiredMessageAndTheNextBeginsAfterIt(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a")
	e.pushWith(q, "p", "expired", oneSecond)
	e.push(q, "p", "b")
	outlive()
	e.finish("", e.pop(q).want("a"))
	e.pop(q).want("b").attempt(1)
}

func TestFL44_ARetryDelayEndsWhenItsMessageExpires(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"redeliveryDelayMs":600000}`)
	e.pushWith(q, "p", "a", `"ttlSeconds":2`)
	accepted(e.ack("", e.pop(q).want("a"), "a=failed")...)
	e.push(q, "p", "b")
	e.pop(q, patiently(10_000)).want("b")
}

func TestFL45_OnExpiryDecidesBetweenDroppingAndADeadLetter(t *testing.T) {
	e := shared(t)
	dropping, filing, g := e.queue(), e.queue(), e.name("g")
	e.configure(filing, `{"onExpiry":"deadLetter"}`)
	e.pushItems(itemWith(dropping, "p", "a", oneSecond), itemWith(filing, "p", "a", oneSecond))
	outlive()
	e.popNone(dropping, all(g))
	if letters := e.dlq(dropping); len(letters) > 0 {
		t.Errorf("the default makes a dead letter: %s", letters[0].text())
	}
	e.popNone(filing, all(g))
	letter := e.dlq(filing)[0].is("errorMessage", "expired", "consumerGroup", g)
	e.replay(letter.str("id"), "{}").want(http.StatusOK)
	e.pop(filing, group(g)).holds(1).msgs[0].lacks("expiresAt")
}

func TestFL46_AnExpiredMessageIsBacklogUntilAPopCountsIt(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.configure(q, `{}`)
	e.popNone(q, all(g))
	e.pushItems(itemWith(q, "p", "a", oneSecond), itemWith(q, "p", "b", oneSecond))
	outlive()
	e.depth(q, g).is("pending", 2)
	e.popNone(q, group(g))
	e.depth(q, g).is("pending", 0)
	e.pushWith(q, "p", "a", oneSecond).is("status", "duplicate")
	if clustered && !*throughLoop {
		return // only the leader counts, and the other run talks to it
	}
	want := fmt.Sprintf(`queen_group_expired_total{group=%q,queue=%q} 2`, g, q)
	e.eventually(want, func() bool { return slices.Contains(e.scrape(), want) })
}

func TestFL47_TheOptionTTLHasNoEffect(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"ttl":1}`)
	e.push(q, "p", "a")
	outlive()
	e.pop(q).want("a").msgs[0].lacks("expiresAt")
}
