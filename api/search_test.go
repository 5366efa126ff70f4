package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestASearchShowsTheStatusForOneGroup(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b", "c")
	h.push("unread", "a")
	h.pop("q", "subscriptionMode=all&autoAck=true")
	h.fail(h.pop("q", "consumerGroup=slow&subscriptionMode=all&batch=1"), 0, "slow", "no")
	h.pop("q", "consumerGroup=slow&batch=1")
	h.pop("q", "consumerGroup=fast&subscriptionMode=all&batch=2&autoAck=true")
	f := func(query, want string) {
		t.Helper()
		var got []string
		for _, m := range at(t, h.ask(200, "GET", "/api/v1/messages?"+query, ""), "messages").([]any) {
			got = append(got, fmt.Sprint(at(t, m, "transactionId"), ":", at(t, m, "status")))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v, want %s", query, got, want)
		}
	}
	f("consumerGroup=slow", "c:pending b:processing a:dead_letter")
	f("consumerGroup=fast", "c:pending b:completed a:completed")
	f("consumerGroup=__QUEUE_MODE__", "c:completed b:completed a:completed")
	f("consumerGroup=fast&status=completed", "b:completed a:completed")
	f("consumerGroup=fast&status=dead_letter", "")
	f("consumerGroup=slow&transactionId=b", "b:processing")
	f("transactionId=a", "a:pending a:dead_letter")
}

func TestASearchRefusesWhatItCannotFollow(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b")
	f := func(status int, query, text string) {
		t.Helper()
		if got := h.do("GET", "/api/v1/messages?"+query, ""); got.status != status || !strings.Contains(got.body, text) {
			t.Errorf("%s: %d %s", query, got.status, got.body)
		}
	}
	f(404, "contains=a&queue=qq", `\"qq\"`)
	f(404, "consumerGroup=gg", `\"gg\"`)
	f(400, "contains=", "contains")
	f(400, "header=a&header=b", "header")
	f(400, "contains=a&group=g", "group")
	f(400, "contains=a&offset=1", "offset")
	f(400, "contains=a&status=done", "status")
	f(400, "contains=a&scanLimit=many", "scanLimit")
	f(400, "contains=a&after=junk", "after")
	first := h.ask(200, "GET", "/api/v1/messages?contains=v&limit=1", "")
	keys(t, first, "messages mode total scanned nextAfter")
	f(400, fmt.Sprint("transactionId=a&after=", at(t, first, "nextAfter")), "after")
	keys(t, h.ask(200, "GET", "/api/v1/messages?queue=qq&unknown=1", ""), "messages mode total")
}
