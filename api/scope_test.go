package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"gotest.tools/v3/assert"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// teams is a server with tokens whose clock moves only when a test moves it.
type teams struct {
	*testServer
	broker *broker.Broker
	clock  *atomic.Int64
}

func newTeams(t *testing.T) *teams {
	clock := new(atomic.Int64)
	clock.Store(1_800_000_010 * state.Second)
	h := servedAt(t, clock.Load, withTokens(t), func(c *Config) { c.Now = clock.Load })
	return &teams{h, h.server.core.Broker.Load(), clock}
}

// bearer returns the header of an administrator of the queues that match the patterns, or of all
// queues if there are none.
func (h *teams) bearer(patterns ...string) string {
	claims := jwt.MapClaims{"role": "admin"}
	if patterns != nil {
		claims["queues"] = patterns
	}
	return "Bearer " + signedToken(h.t, claims)
}

// as sends a request that must succeed, and returns the decoded response.
func (h *teams) as(token, method, path, body string) (value any) {
	h.t.Helper()
	got := h.do(method, "/api/v1"+path, body, "Authorization", token)
	if got.status >= 300 || got.status != 204 && json.Unmarshal([]byte(got.body), &value) != nil {
		h.t.Fatalf("%s %s: %d %s", method, path, got.status, got.body)
	}
	return value
}

// addTeam fills the queue of a team with something for every route to show, and returns what
// replaces the parameters of a case.
func (h *teams) addTeam(name string) *strings.Replacer {
	h.t.Helper()
	token, queue := h.bearer(name+".*"), name+".q"
	h.as(token, "POST", "/configure", `{"queue":"`+queue+`","namespace":"shared","task":"`+name+`"}`)
	h.as(token, "POST", "/configure", `{"queue":"`+name+`.brief","options":{"maxWaitTimeSeconds":1}}`)
	h.as(token, "POST", "/push", `{"items":[{"queue":"`+name+`.brief","payload":1}]}`)
	for _, id := range []string{"dead", "leased", "pending"} {
		h.as(token, "POST", "/push", `{"items":[{"queue":"`+queue+`","partition":"p","transactionId":"`+id+`","payload":1}]}`)
	}
	pop := func() any {
		return h.as(token, "GET", "/pop/queue/"+queue+"?consumerGroup=g&subscriptionMode=all&batch=1", "")
	}
	pid := at(h.t, pop(), "partitionId").(string)
	h.as(token, "POST", "/ack", `{"transactionId":"dead","partitionId":"`+pid+`","consumerGroup":"g","status":"dlq"}`)
	h.as(token, "POST", "/traces", `{"transactionId":"dead","partitionId":"`+pid+`","data":1,"traceNames":["n","`+name+`"]}`)
	h.as(token, "PUT", "/kv/"+queue+"/k", `{"value":1,"forever":true}`)
	h.as(token, "POST", "/timers", `[{"op":"schedule","queue":"`+queue+`","timerKey":"k","txn":"t","delayMs":1e6,"payload":""}]`)
	h.as(token, "POST", "/ephemeral/push", `{"queue":"`+queue+`","messages":[{"payload":1}]}`)
	var query map[string]any
	registered := h.do("POST", "/streams/v1/queries", `{"name":"`+queue+`","source_queue":"`+queue+`","config_hash":"h"}`, "Authorization", token)
	if err := json.Unmarshal([]byte(registered.body), &query); err != nil {
		h.t.Fatal(err)
	}
	return strings.NewReplacer(
		":ns", queue, "*key", "k", "*timerKey", "k", ":query", fmt.Sprint(query["query_id"]),
		":queue", queue, ":group", "g", ":partition", "p", ":pid", pid, ":txn", "dead", ":name", "n",
		":leaseId", at(h.t, pop(), "leaseId").(string), ":id", at(h.t, h.as(token, "GET", "/dlq", ""), "messages", 0, "id").(string),
	)
}

// park begins a long poll. It has parked on return, because Next makes the attempt itself.
func (h *teams) park(req consume.PopRequest) {
	h.t.Helper()
	req.Tenant, req.Wait, req.TimeoutMS = state.DefaultTenant, true, 60000
	turn := h.broker.BeginCommitBatch()
	poll, err := turn.Pop(&req, func() {})
	if err != nil {
		h.t.Fatal(err)
	}
	if _, done, err := turn.Next(poll); done || err != nil || turn.End() != nil {
		h.t.Fatalf("the pop has not parked: %v", err)
	}
	h.t.Cleanup(poll.Leave)
}

func (h *teams) send(token string, r httpx.Route, team *strings.Replacer) response {
	h.t.Helper()
	c := routeCases[r.Name()]
	return h.do(r.Method, team.Replace(r.Pattern+"?"+c.query), team.Replace(c.body), "Authorization", token)
}

// ofTheProcess matches the values in responses that do not depend on the state, and the ages in the metrics.
var ofTheProcess = regexp.MustCompile(`"(memoryBytes|uptimeSeconds|queen\w+)":[^,}]+|_seconds\{.*`)

// view returns what a token sees in each listing.
func (h *teams) view(token string, team *strings.Replacer) map[string]string {
	h.t.Helper()
	seen := map[string]string{}
	for _, r := range routes() {
		if routeCases[r.Name()].scope != hidesOther {
			continue
		}
		got := h.send(token, r, team)
		if got.status != 200 {
			h.t.Fatalf("%s: %d %s", r.Name(), got.status, got.body)
		}
		seen[r.Name()] = got.header.Get("X-Total-Count") + ofTheProcess.ReplaceAllString(got.body, "")
	}
	return seen
}

func isOutOfScope(got response) bool {
	return got.status == 403 && strings.Contains(got.body, `"code":"forbidden_queue"`)
}

func TestListingsHideTheQueuesOfOthers(t *testing.T) {
	h := newTeams(t)
	mine := h.addTeam("mine")
	limited, unlimited := h.bearer("mine.*"), h.bearer()
	h.addTeam("theirs")
	h.park(consume.PopRequest{Queue: "theirs.q", Group: "idle"})
	h.clock.Add(2 * state.Second) // for retention to have something to report
	if err := h.broker.Maintain(); err != nil {
		t.Fatal(err)
	}
	h.as(unlimited, "POST", "/system/maintenance", `{"enabled":false}`)
	h.as(unlimited, "POST", "/traces", `{"transactionId":"t","partitionId":"none","data":1,"traceNames":["n"]}`)
	all, with := h.view(unlimited, mine), h.view(limited, mine)
	h.as(unlimited, "DELETE", "/resources/queues/theirs.brief", "")
	h.as(unlimited, "DELETE", "/resources/queues/theirs.q", "")
	h.as(unlimited, "DELETE", "/ephemeral/queue/theirs.q", "")
	for name, without := range h.view(limited, mine) {
		switch {
		case with[name] != without || strings.Contains(without, "theirs"):
			t.Errorf("%s shows other queues:\n%s\nand without them\n%s", name, with[name], without)
		case with[name] == all[name]:
			t.Errorf("%s has nothing to hide, so this test proves nothing: %s", name, all[name])
		}
	}
	// These two outlive the deleted queues.
	is(t, h.as(limited, "GET", "/traces/by-name/n", ""), "total", 1)
	if got := h.trail("", "Authorization", limited); len(got) != 2 {
		t.Errorf("the trail is %q", got)
	}
}

func TestNoRouteReachesTheQueuesOfOthers(t *testing.T) {
	h := newTeams(t)
	mine, theirs := h.addTeam("mine"), h.addTeam("theirs")
	limited := h.bearer("mine.*")
	before, written := h.view(h.bearer("theirs.*"), theirs), h.broker.Telemetry.Stats().LogLast
	for _, r := range routes() {
		switch rule := routeCases[r.Name()].scope; rule {
		case refusesOther, refusesAll, allowsAll:
			if got := h.send(limited, r, theirs); isOutOfScope(got) == (rule == allowsAll) {
				t.Errorf("%s: %d %.200s", r.Name(), got.status, got.body)
			}
		}
	}
	if h.broker.Telemetry.Stats().LogLast != written {
		t.Error("a refused request has written to the log")
	}
	// Deletions come last, so that the other routes still find something.
	table := routes()
	slices.SortStableFunc(table, func(x, y httpx.Route) int { return strings.Compare(y.Method, x.Method) })
	for _, rule := range []scopeRule{sparesOther, refusesOther} {
		for _, r := range table {
			if routeCases[r.Name()].scope != rule {
				continue
			}
			if got := h.send(limited, r, mine); got.status == 403 || rule == sparesOther && got.status != 200 {
				t.Errorf("%s for the token's own queue: %d %s", r.Name(), got.status, got.body)
			}
		}
	}
	for name, after := range h.view(h.bearer("theirs.*"), theirs) {
		if after != before[name] {
			t.Errorf("the other team's %s has changed from\n%s\nto\n%s", name, before[name], after)
		}
	}
}

func TestOtherWaysToAnotherQueueAreRefused(t *testing.T) {
	h := newTeams(t)
	mine, theirs := h.addTeam("mine"), h.addTeam("theirs")
	f := func(token, method, path, body string) {
		t.Helper()
		if got := h.do(method, "/api/v1"+path, body, "Authorization", token); !isOutOfScope(got) {
			t.Errorf("%s %s %s: %d %s", method, path, body, got.status, got.body)
		}
	}
	limited := h.bearer("mine.*")
	f(limited, "POST", mine.Replace("/dlq/:id/replay"), `{"queue":"theirs.q"}`)
	f(limited, "POST", "/transaction", `{"operations":[{"type":"push","queue":"new"}]}`)
	f(limited, "POST", "/transaction", `{"positions":[{"queue":"theirs.q","consumerGroup":"g","offset":9}]}`)
	f(limited, "POST", "/consumer-groups/positions", `{"consumerGroup":"g","entries":[{"queue":"mine.q"},{"queue":"theirs.q"}]}`)
	f(limited, "POST", "/transaction", `{"kv":[{"op":"get","ns":"theirs.q","key":"k"}]}`)
	f(limited, "POST", "/transaction", `{"timers":[{"op":"cancel","queue":"theirs.q","timerKey":"k"}]}`)
	f(limited, "POST", "/transaction", `{"positions":[{"queue":"theirs.q","consumerGroup":"g","offset":0}]}`)
	f(limited, "GET", "/kv/queen-locks/theirs.q%230", "")
	f(limited, "POST", "/kv", `[{"op":"getPrefix","ns":"queen-locks","prefix":"mine.q"}]`)
	f(limited, "POST", "/kv", `[{"op":"getMany","ns":"queen-locks","keys":["mine.q#0","theirs.q#0"]}]`)
	h.as(limited, "POST", "/transaction", `{"kv":[{"op":"check","ns":"queen-locks","key":"mine.q#0","expect":0}]}`)
	h.as(h.bearer(), "POST", "/locks", `[{"op":"acquire","name":"mine.l","ttlSeconds":9},{"op":"acquire","name":"a","ttlSeconds":9},{"op":"acquire","name":"z","ttlSeconds":9}]`)
	permits := h.as(limited, "POST", "/resources/kv/list", `{"namespace":"queen-locks","limit":1}`)
	is(t, at(t, permits, "rows", 0), "key", "mine.l#0")
	is(t, permits, "truncated", false)
	f(limited, "POST", "/traces", `{"transactionId":"t","partitionId":"none","data":1}`)
	f(limited, "GET", "/messages?queue=theirs.q", "")
	f(limited, "POST", "/consumer-groups/g/subscription", `{"queue":"theirs.q","where":"data = 1"}`)
	f(limited, "GET", "/pop/queue/%74heirs.q", "")
	f(limited, "POST", "/jobs/mine.q/leased/steps",
		`{"leaseId":"l","sequence":1,"kind":"children","name":"c","items":[{"queue":"theirs.q","payload":1}]}`)
	const link = `{"queue":"mine.q","children":[{"parent":{"transactionId":"leased"},"number":1,"depth":1,` +
		`"queue":"theirs.q","partition":"Default","id":"01a2f215-4bb6-7553-8000-b3a771e9764e"}]}`
	linked := h.do("POST", "/internal/import/runs", link, "Authorization", limited)
	assert.Assert(t, isOutOfScope(linked), "%d %s", linked.status, linked.body)
	both := h.as(h.bearer(), "GET", "/pop?namespace=shared&consumerGroup=all&subscriptionMode=all&partitions=2", "")
	is(t, both, "partitionsClaimed", 2)
	f(limited, "DELETE", fmt.Sprint("/lease/", at(t, both, "leaseId")), "")

	for _, search := range []string{"transactionId=pending", "contains=1&status=pending&consumerGroup=g"} {
		is(t, h.as(limited, "GET", "/messages?"+search, ""), "total", 1)
	}

	nothing := h.bearer([]string{}...)
	f(nothing, "GET", "/pop/queue/mine.q", "")
	is(t, h.as(nothing, "GET", "/resources/overview", ""), "queues", 0)
	is(t, h.as(nothing, "GET", "/whoami", ""), "queues", "[]")
	is(t, h.as(h.bearer("b", "a*"), "GET", "/whoami", ""), "queues", "[a* b]")

	h.as(h.bearer(), "DELETE", "/resources/queues/theirs.q", "")
	is(t, h.as(limited, "GET", theirs.Replace("/traces/:pid/:txn"), ""), "traces", "[]")
}

func TestARouteWithoutAScopingIsClosedToLimitedTokens(t *testing.T) {
	var c Config
	withTokens(t)(&c)
	var table httpx.Table
	table.Add("GET /new", httpx.ReadOnly, httpx.Undeclared, httpx.Plain(httpx.WithBroker(echo())), httpx.DuringBoot)
	h := &teams{testServer: openTable(t, c, table)}
	if got := h.do("GET", "/new", "", "Authorization", h.bearer("*")); !isOutOfScope(got) {
		t.Errorf("%d %s", got.status, got.body)
	}
	if got := h.do("GET", "/new", "", "Authorization", h.bearer()); got.status != 200 {
		t.Errorf("without the claim: %d %s", got.status, got.body)
	}
}

func TestTheFastPathKeepsEachRequestToItsOwnQueues(t *testing.T) {
	h := newTeams(t)
	h.addTeam("mine")
	theirs := h.addTeam("theirs")
	http.DefaultClient.CloseIdleConnections()
	c := h.connect()
	f := func(token, method, path, body string, status int, texts ...string) {
		t.Helper()
		c.send(request11(method, "/api/v1"+path, theirs.Replace(body), "Authorization: "+token))
		c.expect(status, texts...)
		h.awaitGoroutineConns(0)
	}
	limited, push := h.bearer("mine.*"), `{"items":[{"queue":":queue","payload":1}]}`
	f(h.bearer(), "POST", "/push", push, 201)
	f(limited, "POST", "/push", push, 403)
	f(limited, "POST", "/ack", `{`+ackOfTeam+`}`, 403)
	f(limited, "GET", "/pop/queue/theirs.q", "", 403)
	f(limited, "GET", "/pop?namespace=shared&consumerGroup=new&subscriptionMode=all&partitions=64", "", 200, `"queue":"mine.q"`, `"partitionsClaimed":1`)
	f(h.bearer(), "POST", "/push", push, 201)
}

func TestNoticesOfFailuresGoOnlyToAQueueOfTheTokenJ13(t *testing.T) {
	h := newTeams(t)
	for target, refused := range map[string]bool{"mine.failures": false, "other.q": true} {
		body := `{"queue":"mine.q","options":{"onFailure":"` + target + `"}}`
		got := h.do("POST", "/api/v1/configure", body, "Authorization", h.bearer("mine.*"))
		if isOutOfScope(got) != refused || (got.status == 200) == refused {
			t.Errorf("%s: %d %s", target, got.status, got.body)
		}
	}
}
