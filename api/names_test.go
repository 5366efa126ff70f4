package api

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
)

var (
	// plainNames have no control character, so every route accepts them.
	plainNames = []string{
		"a/b", "/", "a//b/", ".", "..", "../x", "%", "%2F", "a b", " ", "a+b", "a?b=c&d", "a#b", "a;b", `a\b"`, "http://x/y", "*",
		"\x7f", "\u0085\u2028", "\ufffd", "é😀", "lagging", "positions", "by-name", "names", "replay", "partition", "null",
	}
	controlNames = []string{"a\tb", "a\r", "\n", "\r\nX-Header: 1", "\x1f/\x01"}
)

// spellings returns a name as JSON, and as a path segment in which every byte is escaped.
func spellings(t *testing.T, name string) (inBody, inPath string) {
	t.Helper()
	text, err := json.Marshal(name)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []byte(name) {
		inPath += fmt.Sprintf("%%%02X", c)
	}
	return string(text), inPath
}

// call sends a request on the connection, requires a success with the texts, and returns its body.
func (c *rawConn) call(method, path, body string, texts ...string) string {
	c.h.t.Helper()
	c.send(request11(method, "/api/v1"+path, body))
	got := readResponse(c.h.t, c.from)
	for _, text := range texts {
		if got.status >= 300 || !strings.Contains(got.body, text) {
			c.h.t.Errorf("%s %s %s: %d %.300s, want %s", method, path, body, got.status, got.body, text)
		}
	}
	return got.body
}

func TestEveryKeyAndTraceThatIsStoredCanBeReached(t *testing.T) {
	onEveryPath(t, func(t *testing.T, _ *testServer, c *rawConn) {
		for _, name := range append(controlNames, plainNames...) {
			inBody, inPath := spellings(t, name)
			// A key may keep its slashes.
			for _, key := range []string{inPath, strings.ReplaceAll(url.PathEscape(name), "%2F", "/")} {
				c.call("POST", "/kv", `[{"op":"put","ns":"n","key":`+inBody+`,"value":1,"forever":true}]`, `"applied":true`)
				c.call("GET", "/kv/n/"+key, "", `"found":true`)
				c.call("PUT", "/kv/n/"+key, `{"value":2,"forever":true}`, `"applied":true`)
				c.call("DELETE", "/kv/n/"+key, "", `"applied":true`)
			}
		}
		c.call("GET", "/resources/kv/namespaces", "", `"namespaces":[]`)
		for _, name := range append(append(controlNames, "\x00"), plainNames...) {
			inBody, inPath := spellings(t, name)
			c.call("POST", "/traces", fmt.Sprintf(`{"partitionId":%[1]s,"transactionId":%[1]s,"traceNames":[%[1]s],"data":7}`, inBody), "traceId")
			c.call("GET", "/traces/by-name/"+inPath, "", `"total":1`)
			if body := c.call("GET", "/traces/"+inPath+"/"+inPath, "", `"data":7`); strings.Contains(body, `"total"`) {
				t.Errorf("the partition %q is taken for the route by name", name)
			}
		}
	})
}

func TestEveryOtherNameThatIsStoredCanBeReached(t *testing.T) {
	h := served(t)
	c := h.connect()
	for _, name := range plainNames {
		inBody, inPath := spellings(t, name)
		f := func(method, path, body string, texts ...string) string {
			t.Helper()
			return c.call(method, strings.ReplaceAll(path, "NAME", inPath), strings.ReplaceAll(body, "NAME", inBody), texts...)
		}
		f("POST", "/push", `{"items":[{"queue":NAME,"partition":NAME,"transactionId":NAME,"payload":7}]}`, "queued")
		var popped struct{ PartitionID string }
		body := f("GET", "/pop/queue/NAME/partition/NAME?consumerGroup=NAME&subscriptionMode=all", "", `"data":7`)
		if err := json.Unmarshal([]byte(body), &popped); err != nil {
			t.Fatal(err)
		}
		f("POST", "/ack", `{"transactionId":NAME,"consumerGroup":NAME,"status":"dlq","partitionId":"`+popped.PartitionID+`"}`, `"dlq":true`)
		f("GET", "/messages/"+popped.PartitionID+"/NAME", "", `"payload":7`)
		f("GET", "/dlq?queue=NAME&partition=NAME&consumerGroup=NAME", "", `"data":7`)
		f("DELETE", "/messages/"+popped.PartitionID+"/NAME", "", `"success":true`)
		f("GET", "/consumer-groups/NAME", "", `"offsetLag"`)
		f("POST", "/consumer-groups/NAME/queues/NAME/partitions/NAME/seek", "", `"updated":true`)
		f("DELETE", "/consumer-groups/NAME", "", `"deletedPartitions":1`)
		f("GET", "/resources/queues/NAME", "", popped.PartitionID)
		f("DELETE", "/resources/queues/NAME", "", `"deleted":true`)

		f("POST", "/timers", `[{"op":"schedule","queue":NAME,"timerKey":NAME,"txn":"t","delayMs":1e6,"payload":""}]`, "scheduled")
		f("GET", "/timers/NAME/NAME", "", `"found":true`)
		f("DELETE", "/timers/NAME/NAME", "", "cancelled")
		if !strings.ContainsAny(name, "#\x7f\u0085") {
			f("POST", "/locks", `[{"op":"acquire","name":NAME,"ttlSeconds":9}]`, `"acquired":true`)
			f("DELETE", "/kv/queen-locks/NAME%230", "", `"applied":true`)
		}
	}
}

// A path cannot have these names, so no body may store them.
func TestOtherNamesWithControlCharactersAreNotStored(t *testing.T) {
	h := served(t)
	h.push("q", "a")
	written := h.server.core.Broker.Load().Telemetry.Stats().LogLast
	for _, request := range []string{
		`/api/v1/push {"items":[{"queue":NAME,"payload":1}]}`,
		`/api/v1/push {"items":[{"queue":"q","partition":NAME,"payload":1,"delayMs":9}]}`,
		`/api/v1/push {"items":[{"queue":"q","transactionId":NAME,"payload":1}]}`,
		`/api/v1/transaction {"operations":[{"type":"push","queue":"q","transactionId":NAME}]}`,
		`/api/v1/transaction {"positions":[{"queue":"q","partition":NAME,"consumerGroup":"g","offset":0}]}`,
		`/api/v1/transaction {"positions":[{"queue":"q","consumerGroup":NAME,"offset":0}]}`,
		`/api/v1/configure {"queue":NAME}`,
		`/api/v1/configure {"queue":"q","namespace":NAME}`,
		`/api/v1/timers [{"op":"schedule","queue":"q","timerKey":NAME,"txn":"t","delayMs":9,"payload":""}]`,
		`/api/v1/timers [{"op":"schedule","queue":"q","timerKey":"k","txn":NAME,"delayMs":9,"payload":""}]`,
		`/api/v1/locks [{"op":"acquire","name":NAME,"ttlSeconds":9}]`,
		`/internal/import {"queue":"q","groups":[{"name":NAME}]}`,
		`/internal/import {"queue":"q","deadLetters":[{"transactionId":NAME,"payload":1}]}`,
		`/streams/v1/queries {"name":"n","source_queue":NAME,"config_hash":"h"}`,
	} {
		path, body, _ := strings.Cut(request, " ")
		got := h.do("POST", path, strings.ReplaceAll(body, "NAME", `"a\tb"`))
		if !strings.Contains(got.body, "control character") ||
			h.server.core.Broker.Load().Telemetry.Stats().LogLast != written {
			t.Fatalf("%s: %d %s", request, got.status, got.body)
		}
	}
}

func TestAnEscapedLiteralStillFindsItsRoute(t *testing.T) {
	served(t).ask(200, "GET", "/api/v1/%74races/n%61mes", "")
}
