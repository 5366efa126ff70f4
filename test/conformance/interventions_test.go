package conformance

import (
	"net/http"
	"testing"
)

func groupOnQueue(g, q string) string {
	return "/api/v1/consumer-groups/" + seg(g) + "/queues/" + seg(q)
}

func TestA11_AParkedPopStaysParkedUntilThePauseEnds(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	parked := e.park(q, all(g))
	e.post(groupOnQueue(g, q)+"/pause", "").obj(http.StatusOK).is("paused", true, "until", nil)
	e.push(q, "p", "a")
	e.pop(q, all(e.name("other"))).want("a")
	parked.stillParked()
	e.post(groupOnQueue(g, q)+"/resume", "").obj(http.StatusOK).is("paused", false)
	held := parked.wakes().want("a")

	e.post(groupOnQueue(g, q)+"/pause", `{"seconds":1}`).obj(http.StatusOK).when("until")
	e.finish(g, held)
	e.push(q, "p", "b")
	e.popSoon(q, group(g)).want("b")
}

func TestA12_SkipAndPurgeFreeALeasedPartition(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a", "b")
	e.pop(q, all(g)).want("a", "b")
	id := e.post(groupOnQueue(g, q)+"/partitions/p/skip", `{"deadLetter":true}`).obj(http.StatusOK).is("transactionId", "a").str("deadLetterId")
	e.pop(q, group(g)).want("b").attempt(1)
	e.post("/api/v1/resources/queues/"+seg(q)+"/purge", "").obj(http.StatusOK).is("messages", 2, "partitions", 1)
	e.post("/api/v1/dlq/"+id+"/replay", `{"onlyGroup":true}`).obj(http.StatusOK)
	e.popNone(q, all(e.name("other")))
	e.pop(q, group(g)).want("dlq:" + id)
}

func TestA15_AFullQueueTakesPushesAgainAfterAnAck(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.configure(q, `{"maxMessages":1,"overflow":"reject"}`).at("options").is("maxMessages", 1, "overflow", "reject")
	e.push(q, "p", "a")
	held := e.pop(q, all(g))
	e.post("/api/v1/push", `{"items":[`+item(q, "p", "b", "1")+`]}`).obj(http.StatusTooManyRequests).is("code", "queue_full")
	e.finish(g, held)
	e.push(q, "p", "b")
}

func TestA13_AReplayToOneGroupEndsTheBatchOfAnother(t *testing.T) {
	e := shared(t)
	q, g, other := e.queue(), e.name("g"), e.name("other")
	e.push(q, "p", "a")
	e.ack(g, e.pop(q, all(g)), "a=dlq")
	id := e.dlq(q)[0].str("id")
	e.post("/api/v1/dlq/"+id+"/replay", `{"onlyGroup":true}`).obj(http.StatusOK)
	e.push(q, "p", "b")
	e.finish(other, e.pop(q, all(other)).want("a"))
	e.pop(q, group(other)).want("b")
	e.pop(q, group(g)).want("dlq:"+id, "b")
}

func TestA14_AnotherMessageStartsTheBudgetAgain(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.configure(q, `{"retryLimit":1,"retryScope":"message"}`)
	e.push(q, "p", "a", "b")
	e.ack(g, e.pop(q, all(g)), "a=failed")[0].is("dlq", false)
	e.ack(g, e.pop(q, all(g)), "a=completed", "b=failed")[1].is("dlq", false)
	e.ack(g, e.pop(q, all(g)), "b=failed")[0].is("dlq", true)
}

func TestA16_DeadLettersExpire(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.deadLetter(q, "p", "a")
	e.configure(q, `{"deadLetterRetentionSeconds":1}`)
	e.eventually("the dead letter expires", func() bool { return len(e.dlq(q)) == 0 })
}

func TestA19_IndividualAcksLeaveTheOtherMessages(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.configure(q, `{"ackMode":"individual"}`)
	e.push(q, "p", "a", "b", "c")
	b := e.pop(q, all(g))
	e.ack(g, b, "c=completed")[0].is("success", true, "leaseReleased", false)
	e.ack(g, b, "a=failed", "b=completed")[1].is("success", true, "leaseReleased", true)
	e.ack(g, e.pop(q, all(g)).want("a"), "a=completed")[0].is("leaseReleased", true)
	e.popNone(q, all(g))
}
