package api

import (
	"strings"
	"testing"
)

// The tests of this file concern the namespaces and queues in which the broker keeps the data of
// all teams.

func TestAPatternThatMatchesTheNamespaceOfLocksGrantsOnlyItsOwnLocks(t *testing.T) {
	h := newTeams(t)
	const own = "queen-q-locks" // every pattern below matches it
	h.as(h.bearer(), "POST", "/locks", `[{"op":"acquire","name":"payroll","ttlSeconds":9},{"op":"acquire","name":"`+own+`","ttlSeconds":9}]`)
	for _, pattern := range []string{"q*", "queen-*", "*-locks", "*e*", "queen*locks"} {
		token := h.bearer(pattern)
		refused := func(method, path, body string) {
			t.Helper()
			if got := h.do(method, "/api/v1"+path, body, "Authorization", token); !isOutOfScope(got) {
				t.Errorf("%s: %s %s %s: %d %s", pattern, method, path, body, got.status, got.body)
			}
		}
		refused("GET", "/kv/queen-locks/payroll%230", "")
		refused("PUT", "/kv/queen-locks/payroll%231", `{"value":{},"forever":true}`)
		refused("DELETE", "/kv/queen-locks/payroll%230", "")
		for _, op := range []string{
			`"op":"delete","key":"payroll#0"`, `"op":"check","key":"payroll#0","expect":0`, `"op":"getPrefix","prefix":"p"`,
			`"op":"incr","key":"payroll#1","delta":1,"forever":true`, `"op":"getMany","keys":["` + own + `#0","payroll#0"]`,
		} {
			refused("POST", "/kv", `[{"ns":"queen-locks",`+op+`}]`)
			refused("POST", "/transaction", `{"kv":[{"ns":"queen-locks",`+op+`}]}`)
		}
		rows := at(t, h.as(token, "POST", "/resources/kv/list", `{"namespace":"queen-locks"}`), "rows").([]any)
		if len(rows) != 1 || at(t, rows, 0, "key") != own+"#0" {
			t.Errorf("%s lists %v", pattern, rows)
		}
		is(t, h.as(token, "GET", "/resources/kv/namespaces", ""), "namespaces", "[]")
		is(t, h.as(token, "GET", "/kv/queen-locks/"+own+"%230", ""), "found", true)
		many := h.as(token, "POST", "/kv", `[{"op":"getMany","ns":"queen-locks","keys":["`+own+`#0"]}]`)
		is(t, at(t, many, "results", 0, "rows", 0), "key", own+"#0")
	}
	for _, grant := range []string{"*", "queen-locks"} {
		is(t, h.as(h.bearer(grant), "GET", "/kv/queen-locks/payroll%230", ""), "found", true)
		is(t, at(t, h.as(h.bearer(grant), "GET", "/resources/kv/namespaces", ""), "namespaces", 0), "keys", 2)
	}
}

func TestNoPatternReachesTheHiddenQueuesAndNamespaces(t *testing.T) {
	h := newTeams(t)
	mine := h.addTeam("mine") // with a trace, a timer, a stream query and audit entries
	token := h.bearer("*")
	for name, body := range h.view(token, mine) {
		if strings.Contains(body, `\u0000`) {
			t.Errorf("%s shows a hidden name: %s", name, body)
		}
	}
	padding := strings.Repeat("\x00", 411)
	for _, hidden := range []string{"\x00timers" + padding, "\x00traces" + padding, "\x00queries"} {
		inPath, inBody := strings.ReplaceAll(hidden, "\x00", "%00"), strings.ReplaceAll(hidden, "\x00", `\u0000`)
		for _, r := range routes() {
			c := routeCases[r.Name()]
			if request := r.Pattern + c.query + c.body; !strings.Contains(request, ":queue") && !strings.Contains(request, ":ns") {
				continue
			}
			path := strings.NewReplacer(":queue", inPath, ":ns", inPath).Replace(r.Pattern + "?" + c.query)
			got := h.do(r.Method, mine.Replace(path), mine.Replace(strings.ReplaceAll(c.body, ":queue", inBody)), "Authorization", token)
			if got.status != 400 && !strings.Contains(got.body, `"success":false`) {
				t.Errorf("%s: %d %.200s", r.Name(), got.status, got.body)
			}
		}
	}
}
