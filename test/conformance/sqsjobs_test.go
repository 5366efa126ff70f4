package conformance

import (
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"gotest.tools/v3/assert"
)

func TestSQ12_CreateQueueSetsUpAQueueThatAPopHasMade(t *testing.T) {
	e := shared(t)
	name := e.queue()
	e.get(popPath(name, all("audit")))
	e.sqs().at(name).shows("VisibilityTimeout", "60")
	q := e.sqs().create(name, "VisibilityTimeout", "45")
	q.shows("VisibilityTimeout", "45", "MessageRetentionPeriod", "345600")
	q.send("", "a", "b")
	q.receive("a", "b")
	e.failsWith("QueueAlreadyExists", errorOf(e.sqs().tryCreate(name, "VisibilityTimeout", "46")))
}

func TestSQ12_CreateQueueKeepsTheDeduplicationOfNativeProducers(t *testing.T) {
	e := shared(t)
	name := e.queue()
	e.get(popPath(name, all("audit")))
	q := e.sqs().create(name)
	for range 2 {
		e.post("/api/v1/push", `{"items":[{"transactionId":"x","payload":1,"queue":`+quote(name)+`}]}`)
		q.send("", "a")
	}
	q.counts("3", "0", "0")
}

func TestSQ12_CreateQueueLeavesAQueueWithMessagesInOrder(t *testing.T) {
	e := shared(t)
	name := e.queue()
	e.push(name, "Default", "1", "2", "3")
	held := e.sqs().at(name).receive(payloadOf("1"))
	q := e.sqs().create(name)
	q.shows("MessageRetentionPeriod", "1209600")
	q.receive()
	q.delete(held...)
	q.receive(payloadOf("2"))
	e.failsWith("QueueAlreadyExists", errorOf(e.sqs().tryCreate(name, "VisibilityTimeout", "46")))
}

func TestSQ12_CreateQueueLeavesAQueueWithAConflatingGroupAlone(t *testing.T) {
	e := shared(t)
	name := e.queue()
	e.get(popPath(name, all("audit")) + "&conflation=true")
	e.sqs().create(name).shows("VisibilityTimeout", "60")
}

func TestSQ31_AnOrderedQueueBecomesParallelWithMessagesInFlight(t *testing.T) {
	e := shared(t)
	q := e.sqs().at(e.queue())
	e.configure(q.name, `{}`)
	q.send("acme/~", "a")
	q.send("bolt/~", "b")
	q.send("acme/~", "c")
	held := q.receive("a", "b")
	q.receive()
	e.post("/api/v1/configure", `{"mode":"merge","delivery":"parallel","queue":`+quote(q.name)+`}`).obj(http.StatusOK)
	q.counts("1", "2", "0")
	q.delete(q.receive("c")...)
	q.delete(held[1])
	q.expire(held[0])
	again := q.receive("a")[0]
	assert.Equal(t, again.Attributes["ApproximateReceiveCount"], "2")
	assert.Equal(t, again.Attributes["MessageGroupId"], "acme")
	q.send("", "d", "e")
	q.counts("2", "1", "0")
	assert.NilError(t, q.purge())
	q.counts("0", "0", "0")
	q.receive()
}

func TestSQ29_ANoisyGroupDoesNotHoldUpAQuietOne(t *testing.T) {
	q := shared(t).sqs().standard()
	q.send("noisy", "a", "b", "c")
	q.send("quiet", "x")
	for _, body := range []string{"a", "x", "b"} {
		q.receiveWith(sqs.ReceiveMessageInput{MaxNumberOfMessages: 1}, body)
	}
}

func TestSQ32_AFIFOQueueKeepsTheOrderOfGroupsThatAreNamedLikePools(t *testing.T) {
	e := shared(t)
	q := e.sqs().fifo()
	merge := `{"mode":"merge","queue":` + quote(q.name)
	e.post("/api/v1/configure", merge+`,"delivery":"parallel"}`).obj(http.StatusBadRequest)
	e.post("/api/v1/configure", merge+`,"preset":"jobs"}`).obj(http.StatusOK)
	for _, group := range []string{"Default", "~", "a~", "~p1", "~7"} {
		q.send(group, group+"1", group+"2")
		q.receiveWith(sqs.ReceiveMessageInput{MaxNumberOfMessages: 1}, group+"1")
		q.receive()
	}
}
