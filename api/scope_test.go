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

	"queend/api/internal/httpx"
	"queend/broker"
)

// scopeCase says what a route must do for a token that is limited to some queues. The request is
// the route's pattern with the names and ids of a team, followed by query.
type scopeCase struct {
	rule        scopeRule
	query, body string
}

type scopeRule uint8

const (
	_            scopeRule = iota
	refusesOther           // 403 for another team's queue, but not for one's own
	hidesOther             // the response is the same whether or not another team exists
	sparesOther            // it succeeds, and changes nothing of another team
	refusesAll
	allowsAll
)

const (
	ackOfTeam  = `"transactionId":"leased","partitionId":":pid","leaseId":":leaseId","consumerGroup":"g"`
	pushOfMine = `{"queue":"mine.q","payload":1}`
)

// scopeCases needs no entry for a route with a :queue parameter, which must refuse other queues.
// Where a body has several items, one of the caller's own comes first.
var scopeCases = map[string]scopeCase{
	"GET /health":               {rule: allowsAll},
	"GET /status":               {rule: allowsAll},
	"GET /openapi.json":         {rule: allowsAll},
	"GET /api/v1/whoami":        {rule: allowsAll},
	"GET /api/v1/raft/status":   {rule: allowsAll},
	"GET /api/v1/raft/members":  {rule: allowsAll},
	"GET /api/v1/raft/liveness": {rule: allowsAll},
	"GET /metrics":              {rule: allowsAll},
	"GET /metrics/prometheus":   {rule: allowsAll},

	"POST /api/v1/push":                     {rule: refusesOther, body: `{"items":[` + pushOfMine + `,{"queue":":queue","payload":1}]}`},
	"POST /api/v1/ack":                      {rule: refusesOther, body: `{` + ackOfTeam + `}`},
	"POST /api/v1/ack/batch":                {rule: refusesOther, body: `{"consumerGroup":"g","acknowledgments":[{},{` + ackOfTeam + `}]}`},
	"POST /api/v1/transaction":              {rule: refusesOther, body: `{"operations":[{"type":"push","items":[` + pushOfMine + `]},{"type":"ack",` + ackOfTeam + `}]}`},
	"POST /api/v1/lease/:leaseId/extend":    {rule: refusesOther},
	"DELETE /api/v1/lease/:leaseId":         {rule: refusesOther},
	"POST /api/v1/configure":                {rule: refusesOther, body: `{"queue":":queue","mode":"merge"}`},
	"GET /api/v1/messages/:pid/:txn":        {rule: refusesOther},
	"DELETE /api/v1/messages/:pid/:txn":     {rule: refusesOther},
	"POST /api/v1/messages/:pid/:txn/retry": {rule: refusesOther},
	"DELETE /api/v1/dlq":                    {rule: refusesOther, query: "queue=:queue"},
	"DELETE /api/v1/dlq/:id":                {rule: refusesOther},
	"POST /api/v1/dlq/replay":               {rule: refusesOther, body: `{"queue":":queue"}`},
	"POST /api/v1/dlq/:id/replay":           {rule: refusesOther, body: `{"queue":"mine.q"}`},
	"POST /api/v1/fetch":                    {rule: refusesOther, body: `{"entries":[{"queue":"mine.q"},{"queue":":queue"}]}`},
	"POST /api/v1/fetch/offsets":            {rule: refusesOther, body: `{"entries":[{"queue":":queue","timestamp":0}]}`},
	"POST /api/v1/partitions/changed":       {rule: refusesOther, body: `{"entries":[{"queue":":queue"}]}`},
	"POST /api/v1/traces":                   {rule: refusesOther, body: `{"transactionId":"t","partitionId":":pid","data":1}`},
	"GET /api/v1/traces/:pid/:txn":          {rule: refusesOther},
	"POST /internal/import":                 {rule: refusesOther, body: `{"queue":":queue"}`},
	"GET /api/v1/analytics/dlq-signatures":  {rule: refusesOther, query: "queue=:queue"},

	"POST /api/v1/kv":                        {rule: refusesOther, body: `[{"op":"get","ns":"mine.q","key":"k"},{"op":"delete","ns":":queue","key":"k"}]`},
	"GET /api/v1/kv/:ns/*key":                {rule: refusesOther},
	"PUT /api/v1/kv/:ns/*key":                {rule: refusesOther, body: `{"value":1,"forever":true}`},
	"DELETE /api/v1/kv/:ns/*key":             {rule: refusesOther},
	"POST /api/v1/resources/kv/list":         {rule: refusesOther, body: `{"namespace":":queue"}`},
	"POST /api/v1/locks":                     {rule: refusesOther, body: `[{"op":"acquire","name":":queue","ttlSeconds":9}]`},
	"POST /api/v1/timers":                    {rule: refusesOther, body: `[{"op":"cancel","queue":"mine.q","timerKey":"k"},{"op":"cancel","queue":":queue","timerKey":"l"}]`},
	"POST /api/v1/consumer-groups/positions": {rule: refusesOther, body: `{"consumerGroup":"g","entries":[{"queue":":queue"}]}`},
	"POST /streams/v1/queries":               {rule: refusesOther, body: `{"name":":queue","source_queue":"mine.q","config_hash":"h"}`},
	"POST /streams/v1/state/get":             {rule: refusesOther, body: `{"query_id":":query","partition_id":":pid"}`},
	"POST /streams/v1/cycle":                 {rule: refusesOther, body: `{"query_id":":query","partition_id":":pid"}`},

	"GET /api/v1/pop":                                  {rule: sparesOther, query: "namespace=shared&consumerGroup=new&subscriptionMode=all&partitions=64"},
	"DELETE /api/v1/consumer-groups/:group":            {rule: sparesOther},
	"POST /api/v1/consumer-groups/:group/subscription": {rule: sparesOther, body: `{"subscriptionTimestamp":"2020-01-01"}`},

	"GET /api/v1/resources/overview":              {rule: hidesOther},
	"GET /api/v1/resources/queues":                {rule: hidesOther},
	"GET /api/v1/resources/namespaces":            {rule: hidesOther},
	"GET /api/v1/resources/tasks":                 {rule: hidesOther},
	"GET /api/v1/resources/partitions":            {rule: hidesOther},
	"GET /api/v1/resources/kv/namespaces":         {rule: hidesOther},
	"GET /api/v1/resources/timers":                {rule: hidesOther},
	"GET /api/v1/resources/streams":               {rule: hidesOther},
	"GET /api/v1/messages":                        {rule: hidesOther},
	"GET /api/v1/dlq":                             {rule: hidesOther},
	"GET /api/v1/consumer-groups":                 {rule: hidesOther},
	"GET /api/v1/consumer-groups/lagging":         {rule: hidesOther, query: "minLagSeconds=0"},
	"GET /api/v1/consumer-groups/:group":          {rule: hidesOther},
	"GET /api/v1/backlog":                         {rule: hidesOther},
	"GET /api/v1/backlog/history":                 {rule: hidesOther},
	"GET /api/v1/leases":                          {rule: hidesOther},
	"GET /api/v1/workers":                         {rule: hidesOther},
	"GET /api/v1/traces/names":                    {rule: hidesOther},
	"GET /api/v1/traces/by-name/:name":            {rule: hidesOther},
	"GET /api/v1/audit":                           {rule: hidesOther},
	"GET /api/v1/status":                          {rule: hidesOther},
	"GET /api/v1/status/queues":                   {rule: hidesOther},
	"GET /api/v1/status/analytics":                {rule: hidesOther},
	"GET /api/v1/analytics/queue-lag":             {rule: hidesOther},
	"GET /api/v1/analytics/queue-ops":             {rule: hidesOther},
	"GET /api/v1/analytics/queue-parked-replicas": {rule: hidesOther},
	"GET /api/v1/analytics/retention":             {rule: hidesOther},
	"GET /api/v1/analytics/workload":              {rule: hidesOther},
	"GET /api/v1/analytics/partition-liveness":    {rule: hidesOther},
	"GET /api/v1/analytics/worker-metrics":        {rule: hidesOther},

	"GET /api/v1/system/maintenance":       {rule: refusesAll},
	"POST /api/v1/system/maintenance":      {rule: refusesAll, body: `{"enabled":true}`},
	"GET /api/v1/system/maintenance/pop":   {rule: refusesAll},
	"POST /api/v1/system/maintenance/pop":  {rule: refusesAll, body: `{"enabled":true}`},
	"GET /api/v1/system/kv-timers":         {rule: refusesAll},
	"POST /api/v1/system/kv-timers":        {rule: refusesAll, body: `{"kv":false}`},
	"GET /api/v1/system/spool/failed":      {rule: refusesAll},
	"DELETE /api/v1/system/spool/failed":   {rule: refusesAll, query: "through=1-8"},
	"GET /api/v1/system/shared-state":      {rule: refusesAll},
	"GET /api/v1/system/settings":          {rule: refusesAll},
	"GET /api/v1/raft/digest":              {rule: refusesAll},
	"POST /internal/backup":                {rule: refusesAll},
	"GET /api/v1/status/buffers":           {rule: refusesAll},
	"GET /api/v1/analytics/system-metrics": {rule: refusesAll},
	"POST /api/v1/stats/refresh":           {rule: refusesAll},

	"GET /api/v1/system/raft/membership":                {rule: refusesAll},
	"POST /api/v1/system/raft/membership/learners":      {rule: refusesAll},
	"POST /api/v1/system/raft/membership/promote":       {rule: refusesAll},
	"PUT /api/v1/system/raft/membership/voters":         {rule: refusesAll},
	"DELETE /api/v1/system/raft/membership/members/:id": {rule: refusesAll},
	"POST /api/v1/system/raft/membership/transfer":      {rule: refusesAll},
	"POST /api/v1/system/raft/membership/upgrade":       {rule: refusesAll},
}

func scopeCaseOf(r route) scopeCase {
	if c, ok := scopeCases[r.name()]; ok || !strings.Contains(r.pattern, "/:queue") {
		return c
	}
	return scopeCase{rule: refusesOther}
}

// teams is a server with tokens whose clock moves only when a test moves it.
type teams struct {
	*testServer
	broker *broker.Broker
	clock  *atomic.Int64
}

func newTeams(t *testing.T) *teams {
	clock := new(atomic.Int64)
	clock.Store(1_800_000_010 * broker.Second)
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
func (h *teams) park(req broker.PopRequest) {
	h.t.Helper()
	req.Tenant, req.Wait, req.TimeoutMS = broker.DefaultTenant, true, 60000
	turn := h.broker.BeginTurn()
	poll, err := turn.Pop(&req, func() {})
	if err != nil {
		h.t.Fatal(err)
	}
	if _, done, err := turn.Next(poll); done || err != nil || turn.End() != nil {
		h.t.Fatalf("the pop has not parked: %v", err)
	}
	h.t.Cleanup(poll.Leave)
}

func (h *teams) send(token string, r route, team *strings.Replacer) response {
	h.t.Helper()
	c := scopeCaseOf(r)
	return h.do(r.method, team.Replace(r.pattern+"?"+c.query), team.Replace(c.body), "Authorization", token)
}

// ofTheProcess matches the values in responses that depend on neither the state nor the clock.
var ofTheProcess = regexp.MustCompile(`"(memoryBytes|uptimeSeconds|queen\w+)":[^,}]+`)

// view returns what a token sees in each listing.
func (h *teams) view(token string, team *strings.Replacer) map[string]string {
	h.t.Helper()
	seen := map[string]string{}
	for _, r := range routes() {
		if scopeCaseOf(r).rule != hidesOther {
			continue
		}
		got := h.send(token, r, team)
		if got.status != 200 {
			h.t.Fatalf("%s: %d %s", r.name(), got.status, got.body)
		}
		seen[r.name()] = got.header.Get("X-Total-Count") + ofTheProcess.ReplaceAllString(got.body, "")
	}
	return seen
}

func isOutOfScope(got response) bool {
	return got.status == 403 && strings.Contains(got.body, `"code":"forbidden_queue"`)
}

func TestEveryRouteDeclaresItsScopingAndHasACase(t *testing.T) {
	names := map[string]bool{}
	for _, r := range routes() {
		if names[r.name()] = true; scopingOf(r) == httpx.Undeclared {
			t.Errorf("%s is not in scopedRoutes", r.name())
		}
		if scopeCaseOf(r).rule == 0 {
			t.Errorf("%s is not in scopeCases", r.name())
		}
	}
	for name := range scopedRoutes {
		if !names[name] {
			t.Errorf("%s is in scopedRoutes and no route", name)
		}
	}
}

func TestListingsHideTheQueuesOfOthers(t *testing.T) {
	h := newTeams(t)
	mine := h.addTeam("mine")
	limited, unlimited := h.bearer("mine.*"), h.bearer()
	h.addTeam("theirs")
	h.park(broker.PopRequest{Queue: "theirs.q", Group: "idle"})
	h.clock.Add(2 * broker.Second) // for retention to have something to report
	if err := h.broker.Maintain(); err != nil {
		t.Fatal(err)
	}
	h.as(unlimited, "POST", "/system/maintenance", `{"enabled":false}`)
	h.as(unlimited, "POST", "/traces", `{"transactionId":"t","partitionId":"none","data":1,"traceNames":["n"]}`)
	all, with := h.view(unlimited, mine), h.view(limited, mine)
	h.as(unlimited, "DELETE", "/resources/queues/theirs.brief", "")
	h.as(unlimited, "DELETE", "/resources/queues/theirs.q", "")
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
	before, written := h.view(h.bearer("theirs.*"), theirs), h.broker.Stats().LogLast
	for _, r := range routes() {
		switch rule := scopeCaseOf(r).rule; rule {
		case refusesOther, refusesAll, allowsAll:
			if got := h.send(limited, r, theirs); isOutOfScope(got) == (rule == allowsAll) {
				t.Errorf("%s: %d %.200s", r.name(), got.status, got.body)
			}
		}
	}
	if h.broker.Stats().LogLast != written {
		t.Error("a refused request has written to the log")
	}
	// Deletions come last, so that the other routes still find something.
	table := routes()
	slices.SortStableFunc(table, func(x, y route) int { return strings.Compare(y.method, x.method) })
	for _, rule := range []scopeRule{sparesOther, refusesOther} {
		for _, r := range table {
			if scopeCaseOf(r).rule != rule {
				continue
			}
			if got := h.send(limited, r, mine); got.status == 403 || rule == sparesOther && got.status != 200 {
				t.Errorf("%s for the token's own queue: %d %s", r.name(), got.status, got.body)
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
	f(limited, "POST", "/kv", `[{"op":"getMany","ns":"queen-locks","key":"mine.q#0","keys":["theirs.q#0"]}]`)
	h.as(limited, "POST", "/transaction", `{"kv":[{"op":"check","ns":"queen-locks","key":"mine.q#0","expect":0}]}`)
	h.as(h.bearer(), "POST", "/locks", `[{"op":"acquire","name":"mine.l","ttlSeconds":9},{"op":"acquire","name":"a","ttlSeconds":9},{"op":"acquire","name":"z","ttlSeconds":9}]`)
	permits := h.as(limited, "POST", "/resources/kv/list", `{"namespace":"queen-locks","limit":1}`)
	is(t, at(t, permits, "rows", 0), "key", "mine.l#0")
	is(t, permits, "truncated", false)
	f(limited, "POST", "/traces", `{"transactionId":"t","partitionId":"none","data":1}`)
	f(limited, "GET", "/messages?queue=theirs.q", "")
	f(limited, "GET", "/pop/queue/%74heirs.q", "")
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
	h := &teams{testServer: openWith(t, c, []route{{"GET", "/new", httpx.ReadOnly, httpx.WithBroker(echo(), false)}})}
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
