package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestRoutesThatDeleteOrSkipRefuseWhatTheyDoNotKnow(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b", "c")
	popped := h.pop("q", "batch=1&consumerGroup=g&subscriptionMode=all")
	h.fail(popped, 0, "g", "no stock")
	lease := fmt.Sprint("/api/v1/lease/", at(t, h.pop("q", "batch=1&consumerGroup=g"), "leaseId"))
	alphanumeric := fmt.Sprint("/api/v1/dlq/", at(t, h.ask(200, "GET", "/api/v1/dlq", ""), "messages", 0, "id"))
	address := fmt.Sprint("/api/v1/messages/", at(t, popped, "partitionId"), "/a")
	const group, seek = "/api/v1/consumer-groups/g", "/api/v1/consumer-groups/g/queues/q/partitions/p/seek"

	for _, row := range [][4]string{
		{"partition", "DELETE", "/api/v1/dlq?queue=q&partition=", ""},
		{"consumerGroup", "DELETE", "/api/v1/dlq?queue=q&consumerGroup=", ""},
		{"errorContains", "DELETE", "/api/v1/dlq?queue=q&errorContains", ""},
		{"from", "DELETE", "/api/v1/dlq?queue=q&from=", ""},
		{"to", "DELETE", "/api/v1/dlq?queue=q&to=%20", ""},
		{"limit", "DELETE", "/api/v1/dlq?queue=q&limit=1", ""},
		{"queue", "DELETE", "/api/v1/dlq?queue=q&queue=other", ""},
		{"partition", "DELETE", "/api/v1/dlq?queue=q", `{"partition":"other"}`},
		{"dryRun", "DELETE", alphanumeric + "?dryRun=true", ""},
		{"consumerGroup", "DELETE", address + "?consumerGroup=other", ""},
		{"data", "POST", address + "/retry", `{"data":2}`},
		{"data", "POST", alphanumeric + "/replay", `{"data":2}`},
		{"payload", "POST", alphanumeric + "/replay", `{"payload":null}`},
		{"dry_run", "POST", "/api/v1/dlq/replay", `{"queue":"q","dry_run":true}`},
		{"dryRun", "POST", "/api/v1/dlq/replay?dryRun=true", `{"queue":"q"}`},
		{"partition", "POST", "/api/v1/dlq/replay", `{"queue":"q","partition":""}`},
		{"partition", "DELETE", "/api/v1/resources/queues/q?partition=other", ""},
		{"queue", "DELETE", group + "?queue=other", ""},
		{"partition", "DELETE", group + "/queues/q?partition=other", ""},
		{"partition", "DELETE", lease + "?partition=other", ""},
		{"queue", "POST", group + "/subscription", `{"subscriptionTimestamp":"2040-01-01","queue":"other"}`},
		{"partition", "POST", group + "/queues/q/seek", `{"toEnd":true,"partition":"other"}`},
		{"not both", "POST", group + "/queues/q/seek", `{"toEnd":true,"timestamp":"2020-01-01"}`},
		{"position", "POST", seek, `{"position":0}`},
		{"timeStamp", "POST", seek, `{"timeStamp":null}`},
		{"timestamp", "POST", seek, `{"timestamp":null}`},
		{"timestamp", "POST", seek + "?timestamp=2020-01-01", ""},
	} {
		h.refusedFor(row[0], row[1], row[2], row[3])
	}
	const epoch = "1970-01-01T00:00:00Z"
	is(t, h.ask(200, "DELETE", "/api/v1/dlq?queue=q&to="+epoch, ""), "deleted", 0)
	is(t, h.ask(200, "POST", "/api/v1/dlq/replay", `{"queue":"q","to":"`+epoch+`"}`), "matched", 0)
	is(t, h.ask(200, "DELETE", "/api/v1/dlq?queue=q&dryRun=true", ""), "deleted", 0, "matched", 1, "dryRun", true)
	is(t, h.ask(200, "GET", "/api/v1/messages?to="+epoch, ""), "total", 0)

	is(t, h.ask(200, "GET", "/api/v1/dlq", ""), "totalCount", 1)
	is(t, h.ask(200, "GET", "/api/v1/resources/queues/q/depth?group=g", ""), "pending", 2, "processing", 1)
	is(t, h.ask(200, "POST", address+"/retry", "[]"), "result", "moved") // as PHP writes {}
}

func TestASeekSaysWhenItCreatesTheGroup(t *testing.T) {
	h := served(t)
	h.push("q", "a")
	for i, route := range []string{"/queues/q/seek", "/queues/q/partitions/p/seek"} {
		path := fmt.Sprint("/api/v1/consumer-groups/g", i, route)
		is(t, h.ask(200, "POST", path, `{"toEnd":true}`), "groupCreated", true)
		if again := h.do("POST", path, `{"toEnd":true}`); strings.Contains(again.body, "groupCreated") {
			t.Errorf("the second seek answered %s", again.body)
		}
	}
}
