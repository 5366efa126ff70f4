package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"queend/api/internal/httpx"
	"queend/test/harness"
)

// refusedFor checks that a request is refused with 400 and an error that contains the text.
func (h *testServer) refusedFor(text, method, path, body string) {
	h.t.Helper()
	if got := fmt.Sprint(at(h.t, h.ask(400, method, path, body), "error")); !strings.Contains(got, text) {
		h.t.Errorf("%s %s %s: the error %q does not name %q", method, path, body, got, text)
	}
}

func TestEveryRouteReadsNumbersAlike(t *testing.T) {
	h := served(t)
	for i, ninety := range []string{`90.0`, `9e1`} {
		q := fmt.Sprint("q", i)
		is(t, at(t, h.ask(200, "POST", "/api/v1/configure", `{"queue":"`+q+`","options":{"retryLimit":`+ninety+`}}`), "options"), "retryLimit", 90)
		h.push(q, "a", "b")
		popped := h.pop(q, "batch=1.0&leaseSeconds=1e1")
		begun := time.Now()
		extended := h.ask(200, "POST", fmt.Sprint("/api/v1/lease/", at(t, popped, "leaseId"), "/extend"), `{"seconds":`+ninety+`}`)
		if end, err := time.Parse(time.RFC3339, fmt.Sprint(at(t, extended, "expiresAt"))); err != nil || end.Sub(begun) < 89*time.Second {
			t.Errorf("seconds %s: the lease ends at %v (%v)", ninety, end, err)
		}
		acked := h.ask(200, "POST", "/api/v1/ack", fmt.Sprintf(`{"transactionId":"a","partitionId":%q,"status":"retry","delayMs":%s}`, at(t, popped, "partitionId"), ninety))
		is(t, at(t, acked, 0), "success", true)
		fetched := h.ask(200, "POST", "/api/v1/fetch", `{"entries":[{"queue":"`+q+`","partition":"p","offset":`+ninety+`}]}`)
		is(t, at(t, fetched, "entries", 0), "error", "OFFSET_OUT_OF_RANGE")
	}
}

func TestAValueThatIsNotUnderstoodIsRefusedByName(t *testing.T) {
	h := served(t)
	h.refusedFor("seconds", "POST", "/api/v1/lease/x/extend", `{"seconds":"5m"}`)
	h.refusedFor("UTF-16", "POST", "/api/v1/push", "\xff\xfe{\x00}\x00")
	h.refusedFor("bad body", "POST", "/api/v1/lease/x/extend", `seconds=300`)
	h.refusedFor("status", "GET", "/api/v1/messages?status=dead", "")
	h.refusedFor("interval", "GET", "/api/v1/status/analytics?interval=week", "")
	h.refusedFor("traceNames", "POST", "/api/v1/traces", `{"transactionId":"a","partitionId":"b","data":1,"traceNames":{"a":1}}`)
	h.refusedFor("where", "GET", "/api/v1/pop/queue/q?consumerGroup=g&where=data.a%3D1&where=data.b%3D1", "")
	h.refusedFor("from", "POST", "/api/v1/configure", `{"queue":"q","from":["other"]}`)
	h.refusedFor("from", "POST", "/api/v1/configure", `{"queue":"q","options":{"from":["other"]}}`)
	for _, path := range []string{"/api/v1/pop/queue/q?", "/api/v1/pop/queue/q/partition/p?", "/api/v1/pop?namespace=n&"} {
		h.refusedFor("subscriptionFrom", "GET", path+"consumerGroup=g&subscriptionFrom=2020-01-01T00:00:00", "")
		h.refusedFor("subscriptionMode", "GET", path+"consumerGroup=g&subscriptionMode=latest", "")
		h.refusedFor("subscriptionMode", "GET", path+"consumerGroup=g&subscriptionMode=From-Now", "")
	}
	is(t, h.ask(200, "GET", "/api/v1/resources/queues", ""), "queues", "[]")
}

func TestSubscriptionFromDecidesOnlyWhereANewGroupBegins(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b")
	is(t, at(t, h.pop("q", "batch=1&autoAck=true&consumerGroup=g&subscriptionFrom=2020-01-01T00:00:00+02:00"), "messages", 0), "transactionId", "a")
	is(t, at(t, h.pop("q", "consumerGroup=g&subscriptionFrom=yesterday"), "messages", 0), "transactionId", "b")
}

func TestAnEmptyTransactionIDIsAbsent(t *testing.T) {
	h := served(t)
	const item = `{"queue":"q","partition":"p","transactionId":"","payload":1}`
	for _, maintenance := range []bool{false, true} {
		h.ask(200, "POST", "/api/v1/system/maintenance", fmt.Sprintf(`{"enabled":%v}`, maintenance))
		pushed := h.ask(201, "POST", "/api/v1/push", `{"items":[`+item+`,`+item+`]}`)
		for i := range 2 {
			is(t, at(t, pushed, i), "transaction_id", at(t, pushed, i, "message_id"))
		}
		if !maintenance {
			done := h.ask(200, "POST", "/api/v1/transaction", `{"operations":[{"type":"push","items":[`+item+`]}]}`)
			is(t, at(t, done, "results", 0), "transactionId", at(t, done, "results", 0, "messageId"))
		}
	}
}

func TestABodyMayBeginWithAByteOrderMark(t *testing.T) {
	h := served(t)
	h.ask(201, "POST", "/api/v1/push", "\ufeff"+`{"items":[{"queue":"q","payload":1}]}`)
	for path, body := range map[string]string{
		"configure": `{"queue":"q"}`, "ack": `{}`, "ack/batch": `{"acknowledgments":[]}`, "fetch": `{"entries":[]}`,
		"transaction": `{"operations":[]}`, "dlq/replay": `{"queue":"q"}`,
	} {
		h.ask(200, "POST", "/api/v1/"+path, "\ufeff"+body)
	}
}

func TestAPushStoresItsTraceID(t *testing.T) {
	h := served(t)
	const id = "4bf92f35-77b3-4da6-a3ce-929d0e0e4736"
	h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"q","payload":1,"traceId":"`+id+`"},{"queue":"q","payload":2,"traceId":"`+strings.ReplaceAll(id, "-", "")+`"}]}`)
	popped := h.pop("q", "")
	is(t, at(t, popped, "messages", 0), "traceId", id)
	is(t, at(t, popped, "messages", 1), "traceId", id)
}

func TestConfigureWarnsOfWhatWillNotWorkAsExpected(t *testing.T) {
	h := served(t)
	for i, row := range []struct{ before, body, warning string }{
		{`{}`, `"options":{"leaseTime":300,"priority":0,"maxSize":0,"retentionSeconds":0,"encryptionEnabled":false}`, ""},
		{`{}`, `"options":{"colour":5}`, "colour is ignored: there is no such option"},
		{`{}`, `"options":{"maxSize":2}`, "maxSize has no effect"},
		{`{}`, `"options":{"ttl":2}`, "ttl has no effect"},
		{`{}`, `"options":{"retryDelay":2}`, "retryDelay has no effect"},
		{`{}`, `"options":{"priority":2}`, "priority has no effect"},
		{`{}`, `"options":{"retentionSeconds":2}`, "retentionSeconds has no effect without retentionEnabled"},
		{`{}`, `"options":{"completedRetentionSeconds":2}`, "completedRetentionSeconds has no effect without retentionEnabled"},
		{`{}`, `"options":{"retentionEnabled":true}`, "retentionEnabled has no effect"},
		{`{}`, `"options":{"redeliveryDelayMaxMs":9}`, "redeliveryDelayMaxMs has no effect"},
		{`{}`, `"options":{"deadLetterQueue":false}`, "deadLetterQueue false has no effect"},
		{`{"encryptionEnabled":true}`, `"options":{"leaseTime":5}`, "encryptionEnabled is now off"},
		{`{"retentionEnabled":true,"retentionSeconds":9}`, `"options":{"leaseTime":5}`, "retention is now off"},
		{`{"maxWaitTimeSeconds":9}`, `"options":{"leaseTime":5}`, "maxWaitTimeSeconds is now off"},
		{`{"ackMode":"individual"}`, `"options":{"leaseTime":5}`, "ackMode is now cumulative"},
		{`{"ackMode":"individual"}`, `"options":{"ackMode":"individual"}`, ""},
		{`{"redeliveryJitterPercent":9}`, `"options":{"redeliveryDelayMs":5}`, "redeliveryJitterPercent is now off"},
		{`{"priorities":true}`, `"options":{"leaseTime":5}`, "priorities is now off"},
		{`{"onExpiry":"deadLetter"}`, `"options":{"leaseTime":5}`, "onExpiry is now drop"},
		{`{"offloadAfterSeconds":9}`, `"options":{"leaseTime":5}`, "offloadAfterSeconds is now off"},
		{`{"partitionIdleSeconds":9}`, `"options":{"leaseTime":5}`, "partitionIdleSeconds is now the default"},
		{`{}`, `"options":{"partitionIdleSeconds":9}`, "partitionIdleSeconds removes only empty partitions"},
		{`{"encryptionEnabled":true}`, `"mode":"merge","options":{"encryptionEnabled":false}`, ""},
	} {
		h.ask(200, "POST", "/api/v1/configure", fmt.Sprintf(`{"queue":"q%d","options":%s}`, i, row.before))
		got, _ := at(t, h.ask(200, "POST", "/api/v1/configure", fmt.Sprintf(`{"queue":"q%d",%s}`, i, row.body)), "warnings").([]any)
		if row.warning == "" && len(got) > 0 || row.warning != "" && (len(got) != 1 || !strings.HasPrefix(fmt.Sprint(got[0]), row.warning)) {
			t.Errorf("%s after %s: warnings %q, want %q", row.body, row.before, got, row.warning)
		}
	}
}

func TestARequestHasAtMostAMillionItems(t *testing.T) {
	harness.SkipUnderRace(t)
	h := served(t)
	many := func(item string) string { return "[" + strings.Repeat(item+",", httpx.MaxItems) + item + "]" }
	for path, body := range map[string]string{
		"/api/v1/push":        `{"items":` + many(`{"queue":"q","payload":1}`) + `}`,
		"/api/v1/ack/batch":   `{"acknowledgments":` + many(`1`) + `}`,
		"/api/v1/transaction": `{"operations":[{"type":"push","items":` + many(`{"queue":"q"}`) + `}]}`,
	} {
		is(t, h.ask(400, "POST", path, body), "code", "too_many_items")
	}
	is(t, h.ask(200, "GET", "/api/v1/resources/queues", ""), "queues", "[]")
}

func TestAnAckThatNamesAGroupDoesNotSettleQueueMode(t *testing.T) {
	h := served(t)
	h.push("q", "a")
	h.pop("q", "consumerGroup=g&subscriptionMode=all")
	item := fmt.Sprintf(`{"transactionId":"a","partitionId":%q,"consumerGroup":"g"}`, at(t, h.pop("q", ""), "partitionId"))
	h.refuses(`POST /ack/batch {"acknowledgments":[`+item+`]}`, "consumerGroup belongs beside acknowledgments")
	is(t, at(t, h.ask(200, "POST", "/api/v1/ack/batch", `{"acknowledgments":[`+item+`],"consumerGroup":"g"}`), 0), "success", true)
	is(t, h.ask(200, "GET", "/api/v1/resources/queues/q/depth?group=__QUEUE_MODE__", ""), "pending", 1)
}
