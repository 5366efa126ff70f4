package api

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

// These tests cover what is particular to SQS requests on the event loop.

const (
	waitsLong = `,"WaitTimeSeconds":20,"AttributeNames":["All"]`
	firstTime = `"ApproximateReceiveCount":"1"`
)

func TestAWaitingReceiveKeepsWhatItHasAskedFor(t *testing.T) {
	onBothPaths(t, withSQS, func(t *testing.T, h *testServer, c *rawConn) {
		other := h.begin(sqsJSON("CreateQueue", ""))
		other.expect(200)
		c.send(sqsJSON("ReceiveMessage", waitsLong+`,"MessageAttributeNames":["wanted"]`, "X-Request-Id: mine") + sqsJSON("ListQueueTags", ""))
		h.awaitLongPoll()
		other.send(sqsJSON("DeleteMessage", `,"ReceiptHandle":"`+strings.Repeat("x", 500)+`"`, "X-Request-Id: other"))
		other.fault(400, "ReceiptHandleIsInvalid")
		const value = `{"DataType":"String","StringValue":"v"}`
		other.send(sqsJSON("SendMessage", `,"MessageBody":"a","MessageAttributes":{"wanted":`+value+`,"unwanted":`+value+`}`))
		other.expect(200)
		got := c.expect(200, `"Body":"a"`, firstTime, `"SenderId":"000000000000"`, `"MessageAttributes":{"wanted":{"StringValue":"v","DataType":"String"}}`)
		assert.Equal(t, got.header.Get("X-Amzn-Requestid")+" "+got.header.Get("Content-Type"), "mine application/x-amz-json-1.0")
		assert.Equal(t, c.expect(200).body, "{}")
	})
}

func TestAWaitingReceiveWhoseClientClosesItsSideIsEmpty(t *testing.T) {
	onBothPaths(t, withSQS, func(t *testing.T, h *testServer, c *rawConn) {
		h.begin(sqsJSON("CreateQueue", "")).expect(200)
		c.send(sqsJSON("ReceiveMessage", waitsLong))
		h.awaitLongPoll()
		c.closeWrite()
		assert.Equal(t, c.expect(200).body, "{}")
	})
}

// leaderWithAMessage returns a leader that has a message in the queue q, and a connection that its loop serves.
func leaderWithAMessage(t *testing.T, change ...func(*Config)) (*fakeMember, *rawConn) {
	t.Helper()
	m := newMember(t, append(change, withSQS)...)
	m.lead()
	c := m.begin(sqsJSON("CreateQueue", ""))
	c.expect(200)
	assert.NilError(t, c.conn.Close())
	c = m.begin(sqsJSON("SendMessage", `,"MessageBody":"a"`))
	c.expect(200)
	m.awaitGoroutineConns(0)
	return m, c
}

func TestTheLoopAnswersNoSQSRequestWithoutItsCommit(t *testing.T) {
	for _, action := range []string{"SendMessage", "ReceiveMessage", "DeleteMessage", "ChangeMessageVisibility", "SendMessageBatch"} {
		t.Run(action, func(t *testing.T) {
			t.Parallel()
			m, c := leaderWithAMessage(t, func(c *Config) { c.PushTimeout, c.StatementTimeout = time.Second, time.Second })
			c.send(sqsJSON("ReceiveMessage", ""))
			handle := regexp.MustCompile(`"ReceiptHandle":"[^"]+"`).FindString(c.expect(200, `"Body":"a"`).body)
			m.log.cut.Store(true)
			// The batch has no valid entry, and the receive finds nothing. A deposed leader must not say even that.
			c.send(sqsJSON(action, `,"MessageBody":"b","VisibilityTimeout":9,"Entries":[{"Id":"1"}],`+handle))
			c.fault(503, "ServiceUnavailable")
		})
	}
}

func TestAReceiveWhoseClientHangsUpDuringASlowCommitIsUndone(t *testing.T) {
	m, c := leaderWithAMessage(t, func(c *Config) { c.Processors = 1 })
	other := m.connect()
	other.moveToLoop()
	m.log.cut.Store(true)
	c.send(sqsJSON("ReceiveMessage", waitsLong))
	m.awaitBlocked()
	c.closeWrite()
	other.send(request11("GET", "/openapi.json", "")) // the loop reads it once it has stopped waiting for the commit
	other.expect(200)
	close(m.log.healed)
	assert.Equal(t, c.expect(200).body, "{}")
	m.begin(sqsJSON("ReceiveMessage", waitsLong)).expect(200, `"Body":"a"`, firstTime)
}
