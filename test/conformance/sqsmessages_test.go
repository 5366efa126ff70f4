package conformance

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"gotest.tools/v3/assert"
)

type sqsAttributes = map[string]types.MessageAttributeValue

func textAttribute(dataType, value string) types.MessageAttributeValue {
	return types.MessageAttributeValue{DataType: &dataType, StringValue: &value}
}

func attributeNames(m types.Message) string {
	return strings.Join(slices.Sorted(maps.Keys(m.MessageAttributes)), " ")
}

// The SDK checks the digest of every body that it sends or receives.
func TestSQ19_BodiesCrossOverInBothDirections(t *testing.T) {
	e := shared(t)
	q := e.sqs().fifo()
	bodies := []string{`{"n": 1.0}`, `"quoted"`, "plain\r\n😀", " 1", strings.Repeat("[", 512) + strings.Repeat("]", 512)}
	q.send("g", bodies...)
	popped := e.pop(q.name, all("queen")).msgs
	popped[0].lacks("headers")
	assert.Equal(t, popped[0].at("data").text(), bodies[0])
	popped[1].is("data", "quoted").lacks("headers")
	for i := 2; i < len(bodies); i++ {
		popped[i].is("data", bodies[i]).at("headers").is("sqs.text", "true")
	}
	q.delete(q.receive(bodies...)...)

	e.pushItems(item(q.name, "g", "1", "[\"\uffff\"]"), `{"queue":"`+q.name+`","partition":"g","payload":"a\u0000","headers":{"sqs.text":"true"}}`)
	q.receive(`["\uffff"]`, "a\ufffd")
}

func TestSQ19_BadBodiesAreRefused(t *testing.T) {
	e := shared(t)
	q := e.sqs().standard("MaximumMessageSize", "1024")
	for body, code := range map[string]string{
		"": "MissingParameter", "a\x00": "InvalidMessageContents", "\uffff": "InvalidMessageContents", strings.Repeat("x", 1025): "InvalidParameterValue",
	} {
		e.failsWith(code, errorOf(q.trySend(sqs.SendMessageInput{MessageBody: &body})))
	}
	full := strings.Repeat("x", 1024)
	e.failsWith("InvalidParameterValue", errorOf(q.trySend(sqs.SendMessageInput{MessageBody: &full, MessageAttributes: sqsAttributes{"a": textAttribute("String", "1")}})))
	q.send("", full)
	q.receive(full)
}

func TestSQ21_AttributesCrossOverInBothDirections(t *testing.T) {
	e := shared(t)
	q := e.sqs().standard()
	q.sendOne(sqs.SendMessageInput{
		MessageAttributes:       sqsAttributes{"s": textAttribute("String", "é"), "n": textAttribute("Number.int", "1"), "b": {DataType: new("Binary"), BinaryValue: []byte{0, 1}}},
		MessageSystemAttributes: map[string]types.MessageSystemAttributeValue{"AWSTraceHeader": {DataType: new("String"), StringValue: new("Root=1")}},
	})
	e.pop(q.name, all("queen")).msgs[0].at("headers").is("s", "é", "n", "1", "b", "AAE=", "sqs.types", `{"b":"Binary","n":"Number.int"}`, "sqs.trace", "Root=1")
	m := q.receive("x")[0]
	assert.DeepEqual(t, m.MessageAttributes["b"].BinaryValue, []byte{0, 1})
	assert.Equal(t, *m.MessageAttributes["n"].DataType+" "+*m.MessageAttributes["s"].StringValue+" "+m.Attributes["AWSTraceHeader"], "Number.int é Root=1")

	e.pushItems(`{"queue":"` + q.name + `","payload":1,"headers":{"good":"1","a b":"1","aws.x":"1","empty":"","nul":"\u0000","sqs.types":"?"}}`)
	assert.Equal(t, attributeNames(q.receive("1")[0]), "good")
}

// The digest is one that AWS has returned for this attribute.
func TestSQ21_TheDigestOfAttributes(t *testing.T) {
	q := shared(t).sqs().standard()
	const want = "ae7155c6026991b6d54b11589678bf9c"
	assert.Equal(t, *q.sendOne(sqs.SendMessageInput{MessageAttributes: sqsAttributes{"Foo": textAttribute("String", "Bar")}}).MD5OfMessageAttributes, want)
	q.sendOne(sqs.SendMessageInput{MessageBody: new("y"), MessageAttributes: sqsAttributes{"Foo": textAttribute("String", "Bar"), "Other": textAttribute("String", "1")}})
	for _, m := range q.receiveWith(sqs.ReceiveMessageInput{MaxNumberOfMessages: 2, MessageAttributeNames: []string{"Foo"}}, "x", "y") {
		assert.Equal(t, *m.MD5OfMessageAttributes, want)
	}
}

func TestSQ21_BadAttributesAreRefused(t *testing.T) {
	q := shared(t).sqs().standard()
	good, eleven := textAttribute("String", "1"), sqsAttributes{}
	for i := range 11 {
		eleven[strconv.Itoa(i)] = good
	}
	for _, bad := range []sqsAttributes{
		eleven, {".a": good}, {"a..b": good}, {"a b": good}, {"AWS.a": good}, {strings.Repeat("a", 257): good},
		{"a": textAttribute("Text", "1")}, {"a": textAttribute("String", "")}, {"a": textAttribute("Number", "one")},
		{"a": textAttribute("String", "\x01")}, {"a": textAttribute("String", strings.Repeat("x", 1<<20))},
	} {
		q.failsWith("InvalidParameterValue", errorOf(q.trySend(sqs.SendMessageInput{MessageAttributes: bad})))
	}
	q.receive()
}

func TestSQ21_AttributesCountOnlyAgainstTheSizeOfTheMessage(t *testing.T) {
	e := shared(t)
	target := e.sqs().standard()
	q := e.sqs().standard("VisibilityTimeout", "0", "RedrivePolicy", target.policy("1"))
	sent := q.sendOne(sqs.SendMessageInput{DelaySeconds: 1, MessageAttributes: sqsAttributes{
		"trace": textAttribute("String.json", strings.Repeat(`"`, 1_000_000)), "kind": textAttribute("Number", "7"),
		"dump": {DataType: new("Binary"), BinaryValue: make([]byte, 40_000)}, "sqs.source": textAttribute("String", "a"),
	}})
	m := q.receiveWith(sqs.ReceiveMessageInput{WaitTimeSeconds: 20, MessageAttributeNames: []string{"All"}}, "x")[0]
	assert.Equal(t, *m.MD5OfMessageAttributes, *sent.MD5OfMessageAttributes)
	popped := e.pop(q.name, all("queen")).msgs[0]
	popped.at("headers").is("kind", "7", "sqs.packed", "true")
	popped.at("data").is("body", "x")
	q.receive()
	m = target.receive("x")[0]
	assert.Equal(t, *m.MD5OfMessageAttributes, *sent.MD5OfMessageAttributes)
	assert.Equal(t, m.Attributes["DeadLetterQueueSourceArn"], q.arn())
}

func TestSQ19_TheLargestBodyCanBeDelayed(t *testing.T) {
	q := shared(t).sqs().standard("DelaySeconds", "900")
	q.send("", strings.Repeat(`"`, 1<<20))
	q.counts("0", "0", "1")
}

func TestSQ25_Duplicates(t *testing.T) {
	q := shared(t).sqs().fifo("ContentBasedDeduplication", "false")
	q.failsWith("MissingParameter", errorOf(q.trySend(sqs.SendMessageInput{MessageDeduplicationId: new("d")})))
	q.failsWith("InvalidParameterValue", errorOf(q.trySend(sqs.SendMessageInput{MessageGroupId: new("g")})))
	in := sqs.SendMessageInput{MessageGroupId: new("g"), MessageDeduplicationId: new("d"), DelaySeconds: 1}
	q.failsWith("InvalidParameterValue", errorOf(q.trySend(in)))
	in.DelaySeconds = 0
	first := q.sendOne(in)
	q.delete(q.receive("x")...)
	in.MessageGroupId = new("other")
	again := q.sendOne(in)
	assert.Equal(t, *again.MessageId+*again.SequenceNumber, *first.MessageId+*first.SequenceNumber)
	q.receive()

	byGroup := q.fifo("DeduplicationScope", "messageGroup")
	byGroup.send("g", "a", "a")
	byGroup.send("other", "a")
	byGroup.receive("a", "a")
}

func TestSQ28_SequenceNumbers(t *testing.T) {
	e := shared(t)
	q := e.sqs().fifo()
	q.send("g", "a")
	sent := q.sendOne(sqs.SendMessageInput{MessageGroupId: new("g")})
	createdAt := e.pop(q.name, all("queen")).msgs[1].when("createdAt")
	assert.Equal(t, *sent.SequenceNumber, fmt.Sprintf("%d%012d", createdAt.UnixMicro(), 1))
	assert.Equal(t, q.receive("a", "x")[1].Attributes["SequenceNumber"], *sent.SequenceNumber)
}

func TestSQ29_AGroupOnAStandardQueueIsAPool(t *testing.T) {
	e := shared(t)
	q := e.sqs().standard()
	q.send("acme7", "a", "b")
	e.failsWith("InvalidParameterValue", errorOf(q.trySend(sqs.SendMessageInput{MessageDeduplicationId: new("d")})))
	e.pin(q.name, "acme7/~", all("queen")).msgs[0].is("data", "a")
	assert.Equal(t, q.receive("a", "b")[1].Attributes["MessageGroupId"], "acme7")
}

func TestSQ30_AReceiveWaits(t *testing.T) {
	q := shared(t).sqs().standard("ReceiveMessageWaitTimeSeconds", "1")
	for _, bad := range []sqs.ReceiveMessageInput{{MaxNumberOfMessages: 11}, {WaitTimeSeconds: 21}, {VisibilityTimeout: 43201}} {
		bad.QueueUrl = q.url
		q.failsWith("InvalidParameterValue", errorOf(q.sdk.ReceiveMessage(t.Context(), &bad)))
	}
	begun := time.Now()
	q.receive()
	q.atLeast(begun, time.Second, "the queue's wait")

	begun = time.Now()
	q.sendOne(sqs.SendMessageInput{DelaySeconds: 1})
	stored := time.Now()
	m := q.receiveWith(sqs.ReceiveMessageInput{WaitTimeSeconds: 20, MessageSystemAttributeNames: []types.MessageSystemAttributeName{"SentTimestamp"}}, "x")[0]
	q.atLeast(begun, time.Second, "the delay")
	sent, err := strconv.ParseInt(m.Attributes["SentTimestamp"], 10, 64)
	assert.NilError(t, err)
	assert.Assert(t, sent > begun.UnixMilli()-500 && sent < stored.UnixMilli()+500, "the time is not that of the send")
}

func TestSQ31_AStandardQueueGivesOneMessageOfEachPartition(t *testing.T) {
	e := shared(t)
	q := e.sqs().at(e.queue())
	e.configure(q.name, `{}`)
	q.send("acme", "a", "c")
	q.send("bolt", "b")
	first := q.receive("a", "b")
	q.receive()
	q.delete(first...)
	q.receive("c")
}

func TestSQ32_AFIFOQueueGivesGroupAfterGroup(t *testing.T) {
	q := shared(t).sqs().fifo()
	q.send("g", "a")
	q.send("h", "x", "y")
	q.send("g", "b")
	first := q.receiveWith(sqs.ReceiveMessageInput{MaxNumberOfMessages: 3}, "a", "b", "x")
	q.receive()
	q.delete(first[2])
	q.receive("y")
}

func TestSQ33_SelectingAttributes(t *testing.T) {
	q := shared(t).sqs().fifo("VisibilityTimeout", "0")
	one := textAttribute("String", "1")
	q.sendOne(sqs.SendMessageInput{MessageGroupId: new("g"), MessageDeduplicationId: new("d"), MessageAttributes: sqsAttributes{"a.x": one, "a.y": one, "b": one}})
	for pattern, want := range map[string]string{"All": "a.x a.y b", ".*": "a.x a.y b", "a.*": "a.x a.y", "b": "b", "a": ""} {
		m := q.receiveWith(sqs.ReceiveMessageInput{MessageAttributeNames: []string{pattern}}, "x")[0]
		assert.Equal(t, attributeNames(m), want, pattern)
		assert.Equal(t, len(m.Attributes), 0)
	}
	m := q.receiveWith(sqs.ReceiveMessageInput{MessageSystemAttributeNames: []types.MessageSystemAttributeName{"MessageGroupId", "MessageDeduplicationId", "SenderId"}}, "x")[0]
	assert.DeepEqual(t, m.Attributes, map[string]string{"MessageGroupId": "g", "MessageDeduplicationId": "d", "SenderId": "000000000000"})
}

func TestSQ35_TheCountBelongsToTheMessage(t *testing.T) {
	q := shared(t).sqs().fifo("VisibilityTimeout", "0")
	q.send("g", "a")
	first := q.receive("a")[0].Attributes
	q.send("g", "b")
	again := q.receive("a", "b")
	assert.Equal(t, again[0].Attributes["ApproximateReceiveCount"]+again[1].Attributes["ApproximateReceiveCount"], "21")
	assert.Equal(t, again[0].Attributes["ApproximateFirstReceiveTimestamp"], first["ApproximateFirstReceiveTimestamp"])
}

func TestSQ35_ARepeatedAttemptGetsTheSameMessagesAfterARestart(t *testing.T) {
	b, e := own(t, sqsOn, "QUEEN_ENCRYPTION_KEY="+testKey)
	q := e.sqs().fifo("VisibilityTimeout", "600")
	q.send("g", "a", "b")
	q.send("h", "c")
	in := sqs.ReceiveMessageInput{
		MaxNumberOfMessages: 10, ReceiveRequestAttemptId: new("first"),
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	}
	lost := q.receiveWith(in, "a", "b", "c")
	b.Stop()
	q = b.Restart(t).sqs().at(q.name)
	q.receiveWith(sqs.ReceiveMessageInput{ReceiveRequestAttemptId: new("second")})
	for i, m := range q.receiveWith(in, "a", "b", "c") {
		assert.Equal(t, *m.ReceiptHandle, *lost[i].ReceiptHandle)
		assert.DeepEqual(t, m.Attributes, lost[i].Attributes)
	}
	q.delete(lost[0])
	q.expire(lost[1:]...)
	q.receive("b", "c")
	q.receiveWith(in)
}

func TestSQ37_AHandleWorksAfterARestartAndOnEveryMember(t *testing.T) {
	b, e := own(t, sqsOn)
	q := e.sqs().create("q", "VisibilityTimeout", "600")
	q.send("", "a")
	m := q.receive("a")[0]
	b.Kill()
	q = b.Restart(t).sqs().at("q")
	for _, member := range b.members() {
		assert.NilError(t, newEnv(t, member.URL).sqs().at("q").tryHide(m, 600))
	}
	q.delete(m)
	q.counts("0", "0", "0")
}

func TestSQ38_DeletingOneMessageNeverCompletesAnother(t *testing.T) {
	e := shared(t)
	q := e.sqs().fifo()
	q.send("g", "a", "b", "c")
	got := q.receive("a", "b", "c")
	q.delete(got[1])
	q.expire(got[0], got[2])
	got = q.receive("a", "c")
	q.delete(got[1])
	q.expire(got[0])
	e.pop(q.name).holds(1).msgs[0].is("data", "a")
}

func TestSQ39_ChangingVisibility(t *testing.T) {
	q := shared(t).sqs().fifo()
	q.send("g", "a", "b")
	got := q.receive("a", "b")
	q.failsWith("InvalidParameterValue", q.tryHide(got[0], 43201))
	assert.NilError(t, q.tryHide(got[1], 600))
	q.expire(got[0])
	q.receive()
	// The SDK leaves out a timeout of 0 in a batch.
	out, err := q.sdk.ChangeMessageVisibilityBatch(t.Context(), &sqs.ChangeMessageVisibilityBatchInput{
		QueueUrl: q.url, Entries: []types.ChangeMessageVisibilityBatchRequestEntry{{Id: new("b"), ReceiptHandle: got[1].ReceiptHandle}},
	})
	assert.NilError(t, err)
	assert.Equal(t, len(out.Successful), 1)
	q.receive("a", "b")
}

func TestSQ41_OldHandles(t *testing.T) {
	c := shared(t).sqs()
	q, ordered := c.standard(), c.fifo()
	q.send("", "a")
	old := q.receive("a")[0]
	c.failsWith("ReceiptHandleIsInvalid", q.tryDelete(types.Message{ReceiptHandle: new("unreadable")}))
	c.failsWith("ReceiptHandleIsInvalid", ordered.tryDelete(old))
	q.expire(old)
	assert.NilError(t, q.tryHide(old, 600))
	q.receive()
	q.expire(old)
	last := q.receive("a")[0]
	q.expire(old)
	q.counts("1", "0", "0")
	c.failsWith("MessageNotInflight", q.tryHide(old, 1))
	q.delete(last, last)
	q.receive()
	c.failsWith("InvalidParameterValue", q.tryHide(last, 1))

	ordered.send("g", "a")
	old = ordered.receive("a")[0]
	ordered.expire(old)
	c.failsWith("InvalidParameterValue", ordered.tryDelete(old))
	c.failsWith("InvalidParameterValue", ordered.tryHide(old, 1))
}

func TestSQ41_AnEarlierHandleDeletesOnAStandardQueue(t *testing.T) {
	q := shared(t).sqs().standard()
	q.send("", "slow")
	first := q.receive("slow")[0]
	q.expire(first)
	second := q.receive("slow")[0]
	q.delete(first)
	q.counts("0", "0", "0")

	q.send("", "next") // it takes the same partition
	q.receive("next")
	q.delete(second, first)
	q.counts("0", "1", "0")
}

func TestSQ42_ASpentMessageMovesToTheTarget(t *testing.T) {
	c := shared(t).sqs()
	target := c.fifo()
	q := c.fifo("VisibilityTimeout", "0", "RedrivePolicy", target.policy("2"))
	target.send("g", "x")
	target.delete(target.receive("x")...)
	sent := q.sendOne(sqs.SendMessageInput{MessageGroupId: new("g"), MessageAttributes: sqsAttributes{"n": textAttribute("Number", "1")}})
	q.receive("x")
	before := q.receive("x")[0]
	q.receive()
	m := target.receive("x")[0]
	assert.Equal(t, *m.MessageId+*m.MD5OfMessageAttributes, *sent.MessageId+*sent.MD5OfMessageAttributes)
	for name, want := range map[string]string{
		"MessageGroupId": "g", "ApproximateReceiveCount": "3", "SentTimestamp": before.Attributes["SentTimestamp"],
		"DeadLetterQueueSourceArn": q.attributes()["QueueArn"], "MessageDeduplicationId": *sent.MessageId,
	} {
		assert.Equal(t, m.Attributes[name], want, name)
	}
	q.sendOne(sqs.SendMessageInput{MessageGroupId: new("g"), MessageDeduplicationId: m.MessageId})
	q.receive("x")
}

func TestSQ43_TheTarget(t *testing.T) {
	e := shared(t)
	c := e.sqs()
	q, target := c.standard("VisibilityTimeout", "0"), c.standard()
	for _, bad := range []string{c.fifo().policy("1"), c.at(e.queue()).policy("1"), target.policy("0"), "{}", "["} {
		e.failsWith("InvalidParameterValue", q.set("RedrivePolicy", bad))
	}
	assert.NilError(t, q.set("RedrivePolicy", target.policy("1")))
	assert.NilError(t, q.set("RedrivePolicy", ""))
	q.send("", "a")
	for range 6 { // more than the queue's retryLimit
		q.receive("a")
	}
	assert.NilError(t, q.set("RedrivePolicy", q.policy("1")))
	attributes := q.receive("a")[0].Attributes
	assert.Equal(t, attributes["ApproximateReceiveCount"]+attributes["DeadLetterQueueSourceArn"], "7")
	assert.NilError(t, q.set("RedrivePolicy", target.policy("1")))
	assert.NilError(t, target.drop())
	q.receive()
	assert.Equal(t, len(e.dlq(q.name)), 1)
	e.get("/api/v1/resources/queues/" + target.name).want(http.StatusNotFound)
}

func TestSQ45_Batches(t *testing.T) {
	q := shared(t).sqs().fifo()
	entry := func(id, body string) types.SendMessageBatchRequestEntry {
		return types.SendMessageBatchRequestEntry{Id: &id, MessageBody: &body, MessageGroupId: new("g")}
	}
	send := func(entries ...types.SendMessageBatchRequestEntry) (*sqs.SendMessageBatchOutput, error) {
		return q.sdk.SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{QueueUrl: q.url, Entries: entries})
	}
	good := entry("good", "refused")
	for code, entries := range map[string][]types.SendMessageBatchRequestEntry{
		"EmptyBatchRequest": {}, "TooManyEntriesInBatchRequest": slices.Repeat([]types.SendMessageBatchRequestEntry{good}, 11),
		"BatchEntryIdsNotDistinct": {good, good}, "InvalidBatchEntryId": {good, entry("a b", "x")},
		"BatchRequestTooLong":   {good, entry("long", strings.Repeat("x", 1<<20))},
		"InvalidParameterValue": {good, {Id: new("noGroup"), MessageBody: new("x")}},
	} {
		q.failsWith(code, errorOf(send(entries...)))
	}
	sent, err := send(entry("1", "a"), entry("2", "\x00"), entry("3", "b"))
	assert.NilError(t, err)
	assert.Equal(t, *sent.Failed[0].Id+" "+*sent.Failed[0].Code, "2 InvalidMessageContents")
	got := q.receive("a", "b")
	assert.Equal(t, *sent.Successful[1].Id+*sent.Successful[1].MessageId, "3"+*got[1].MessageId)

	deleted, err := q.sdk.DeleteMessageBatch(t.Context(), &sqs.DeleteMessageBatchInput{QueueUrl: q.url, Entries: []types.DeleteMessageBatchRequestEntry{
		{Id: new("1"), ReceiptHandle: new("unreadable")}, {Id: new("2"), ReceiptHandle: got[1].ReceiptHandle},
	}})
	assert.NilError(t, err)
	assert.Equal(t, *deleted.Failed[0].Code+" "+*deleted.Successful[0].Id, "ReceiptHandleIsInvalid 2")
	q.counts("0", "1", "0")
}
