package api

import (
	"fmt"
	"strings"
	"testing"
)

func cronOp(key, expression string) string {
	return fmt.Sprintf(`[{"op":"schedule","queue":"q","timerKey":%q,"txn":"t","payload":"MQ==","cron":%q}]`, key, expression)
}

func TestT24_OnlyATimerThatRunsByAnAmbiguousExpressionMayHaveIt(t *testing.T) {
	h := served(t)
	refused := func(path, body string) {
		t.Helper()
		if got := h.do("POST", path, body); !strings.Contains(got.body, "can be read in two ways: write") || warningsOf(got) != "" {
			t.Errorf("%s: %d %s %s", body, got.status, got.body, warningsOf(got))
		}
	}
	const aws = "0 12 * * ? *"
	const warning = `cron "0 12 * * ? *" can be read in two ways, and is accepted only for a timer that already runs by it; ` +
		`it means "0 12 * * * *"`
	refused("/api/v1/timers", cronOp("k", aws))
	refused("/api/v1/transaction", `{"operations":[],"timers":`+cronOp("k", aws)+`}`)
	h.accepts("POST /timers " + cronOp("k", "0\t12\t*\t*\t*"))
	refused("/api/v1/timers", cronOp("k", aws))

	h.accepts("POST /timers " + cronOp("k", "0 12 * * * *"))
	h.accepts("POST /timers "+cronOp("k", aws), warning)
	h.accepts(`POST /transaction {"operations":[],"timers":`+cronOp("k", aws)+`}`, warning)
	refused("/api/v1/timers", cronOp("other", aws))
	refused("/api/v1/timers", cronOp("k", "0 13 * * ? *"))
	if got := h.do("GET", "/api/v1/timers/q/k", "").body; !strings.Contains(got, aws) || !strings.Contains(got, ":12:00.") {
		t.Errorf("the timer has changed: %s", got)
	}
}
