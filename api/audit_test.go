package api

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"queend/api/internal/httpx"
	"queend/internal/auth"
	"queend/internal/engine"
)

// withTokens makes a server accept the tokens of signedToken.
func withTokens(t *testing.T, skip ...string) func(*Config) {
	tokens, err := auth.New(auth.Config{Secret: "s3cret", Log: slog.New(slog.DiscardHandler), Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	return func(c *Config) { c.Auth = &Auth{Tokens: tokens, SkipPaths: skip} }
}

// trail returns the entries that a query lists, each as its action, queue, group, partition and
// details.
func (h *testServer) trail(query string, headers ...string) (lines []string) {
	h.t.Helper()
	got := h.do("GET", "/api/v1/audit?"+query, "", headers...)
	var page struct {
		Entries []struct {
			Action                          string
			Queue, ConsumerGroup, Partition any
			Details                         json.RawMessage
			Uncertain                       bool
		}
	}
	if err := json.Unmarshal([]byte(got.body), &page); err != nil || got.status != 200 {
		h.t.Fatalf("%d %s: %v", got.status, got.body, err)
	}
	for _, e := range page.Entries {
		line := fmt.Sprintf("%s %v %v %v %s", e.Action, e.Queue, e.ConsumerGroup, e.Partition, e.Details)
		if e.Uncertain {
			line += " uncertain"
		}
		lines = append(lines, strings.ReplaceAll(line, "<nil>", "-"))
	}
	return lines
}

func TestChangesAreRecordedAndOtherRequestsAreNot(t *testing.T) {
	h := served(t)
	ids := []string{"a", "b", "c", "d", "e", "f"}
	h.push("q", ids...)
	for range ids {
		h.fail(h.pop("q", "consumerGroup=g&subscriptionMode=all&batch=1"), 0, "g", "card 4111")
	}
	letters := at(t, h.ask(200, "GET", "/api/v1/dlq", ""), "messages")
	first, second, pid := at(t, letters, 0, "id").(string), at(t, letters, 1, "id").(string), at(t, letters, 0, "partitionId").(string)
	entries := 0
	// f sends a request, and checks that it adds one entry that has all the wanted texts, or none.
	f := func(status int, method, path, body string, want ...string) {
		t.Helper()
		if !strings.HasPrefix(path, "/internal") {
			path = "/api/v1" + path
		}
		if got := h.do(method, path, body); got.status != status {
			t.Fatalf("%s %s: %d %s", method, path, got.status, got.body)
		}
		entries += min(len(want), 1)
		lines := h.trail("")
		if len(lines) != entries {
			t.Fatalf("%s %s: the trail is %q, want %d entries", method, path, lines, entries)
		}
		for _, text := range want {
			if !strings.Contains(lines[0], text) {
				t.Errorf("%s %s: the entry %s lacks %s", method, path, lines[0], text)
			}
		}
	}
	f(200, "POST", "/configure", `{"queue":"new"}`, `queue.configure new - - {"created":true}`)
	f(200, "POST", "/configure", `{"queue":"new"}`)
	f(200, "POST", "/configure", `{"queue":"new","task":"t","options":{"maxDeliveries":2,"requireLease":true}}`,
		`queue.configure new - - {"maxDeliveries":2,"requireLease":true,"task":"t"}`)
	f(200, "POST", "/configure", `{"queue":"new"}`, `{"maxDeliveries":null,"requireLease":null,"task":""}`)
	f(400, "POST", "/configure", `{"queue":"new","options":{"leaseTime":-1}}`)
	f(200, "POST", "/configure", `{"queue":"new","dryRun":true,"options":{"leaseTime":1}}`)
	f(200, "POST", "/configure", `{"queue":"new","options":{"retryScope":"message"}}`, `{"retryScope":"message"}`)
	f(200, "POST", "/internal/import", `{"queue":"new","deadLetters":[{"transactionId":"t","payload":"4111"}]}`,
		`queue.import new - - {"cursors":0,"deadLetters":1,"groups":0}`)
	f(200, "POST", "/internal/import/restore", `{"queue":"new","entry":3,"finished":true,"messages":2}`,
		`queue.restore new - - {"entry":3,"finished":true,"messages":2}`)
	f(400, "POST", "/internal/import/restore", `{"queue":"new","entry":0}`)
	f(200, "DELETE", "/resources/queues/new", "", "queue.delete new - - {}")
	f(200, "DELETE", "/resources/queues/new", "")

	f(200, "POST", "/dlq/"+first+"/replay", `{"queue":"fixed","payload":"4111"}`,
		`dlq.replay q g p {`, `"dlqId":"`+first, `"queue":"fixed"`, `"payload":"(withheld)"`)
	f(404, "POST", "/dlq/"+first+"/replay", "")
	f(200, "DELETE", "/dlq/"+second, "", `dlq.delete q g p {"dlqId":"`+second+`"}`)
	f(200, "POST", "/messages/"+pid+"/a/retry", "", `dlq.replay q g p {`, `"originalTransactionId":"a"`)
	f(200, "DELETE", "/messages/"+pid+"/b", "", `dlq.delete q - p {"transactionId":"b"}`)
	f(200, "POST", "/dlq/replay", `{"queue":"q","dryRun":true}`)
	f(200, "POST", "/dlq/replay", `{"queue":"q","limit":1,"errorContains":"4111"}`, `dlq.replay q - - {"errorContains":"(withheld)","replayed":1}`)
	f(200, "DELETE", "/dlq?queue=q&dryRun=1", "")
	f(200, "DELETE", "/dlq?queue=q&consumerGroup=g&errorContains=4111", "", `dlq.delete q g - {"deleted":1,"errorContains":"(withheld)"}`)
	f(200, "DELETE", "/dlq?queue=q", "")

	f(200, "POST", "/consumer-groups/g/queues/q/seek", `{"timestamp":"2020-01-01"}`, "group.seek q g - {", `"timestamp":"2020-01-01"`, `"partitionsUpdated":1`)
	f(200, "POST", "/consumer-groups/g/queues/q/seek", `{"toEnd":true,"dryRun":true}`)
	f(200, "POST", "/consumer-groups/g/queues/q/pause", `{"seconds":60}`, `group.pause q g - {"seconds":60,"until":`)
	f(200, "POST", "/consumer-groups/g/queues/q/resume", "", "group.resume q g - {}")
	f(200, "POST", "/consumer-groups/g/queues/q/resume", "")
	f(200, "POST", "/consumer-groups/g/queues/q/partitions/p/skip", `{"dryRun":true}`)
	f(200, "POST", "/consumer-groups/g/queues/q/partitions/p/skip", "", `group.skip q g p {"offset":0,"transactionId":"a"}`)
	f(200, "POST", "/resources/queues/fixed/purge", `{"dryRun":true}`)
	f(200, "POST", "/resources/queues/fixed/purge", `{"partition":"p"}`, `queue.purge fixed - p {"messages":1,"partitions":1}`)
	f(200, "POST", "/resources/queues/fixed/purge", "{}")
	f(200, "POST", "/consumer-groups/g/queues/q/partitions/p/seek", `{"toEnd":true}`, "group.seek q g p {", `"seekToEnd":true`)
	f(200, "POST", "/consumer-groups/g/subscription", `{"subscriptionTimestamp":"2020-01-01"}`, `group.subscription - g - {"rowsUpdated":1,"subscriptionTimestamp":"2020-01-01"}`)
	f(404, "POST", "/consumer-groups/g/subscription", `{"queue":"q","where":"data = 1"}`)
	f(200, "GET", "/pop/queue/q?consumerGroup=f&where=data+exists", "")
	f(200, "POST", "/consumer-groups/f/subscription", `{"queue":"q","where":"data = 1"}`, `group.subscription q f - {"where":"data = 1"}`)
	f(200, "POST", "/consumer-groups/nobody/subscription", `{"subscriptionTimestamp":"2020-01-01"}`)
	f(200, "DELETE", "/consumer-groups/g/queues/q?deleteMetadata=false", "", `group.delete q g - {"deletedPartitions":1,"metadataDeleted":false}`)
	f(200, "DELETE", "/consumer-groups/g", "", "group.delete - g - {")
	f(200, "DELETE", "/consumer-groups/g", "")
	f(200, "DELETE", "/consumer-groups/g/queues/q", "")

	f(200, "POST", "/internal/backup", "", "backup - - - {}")
	f(200, "POST", "/system/maintenance/pop", `{"enabled":true}`, `maintenance.pop - - - {"enabled":true}`)
	f(200, "POST", "/system/maintenance", `{"enabled":true,"queue":"q"}`, `maintenance.push - - - {"enabled":true}`)
	if got := h.trail("queue=fixed&partition=p"); len(got) != 1 {
		t.Errorf("the entries of one partition are %q", got)
	}
	if all := strings.Join(h.trail(""), "\n"); strings.Contains(all, `4111"`) {
		t.Errorf("the trail has the content of a message:\n%s", all)
	}
}

func TestAChangeThatTimesOutIsRecordedAsUncertain(t *testing.T) {
	table := slices.DeleteFunc(routes(), func(r httpx.Route) bool { return r.Audit.Action != "queue.delete" })
	table[0].Serve = httpx.WithBroker(func(r *httpx.Request) { r.Refuse(engine.ErrDeadline, "delete") })
	h := openTable(t, Config{}, table)
	whole := served(t)
	h.server.Attach(whole.server.core.Broker.Load())
	is(t, h.ask(503, "DELETE", "/api/v1/resources/queues/q", ""), "code", "timeout")
	if got := fmt.Sprint(whole.trail("")); got != "[queue.delete q - - {} uncertain]" {
		t.Error(got)
	}
}

func TestTheTrailIsFilteredPagedAndKeptForEachTenant(t *testing.T) {
	h := served(t, withTokens(t), func(c *Config) { c.Tenancy = true })
	as := func(subject string, more ...string) []string {
		return append(more, "Authorization", "Bearer "+signedToken(t, jwt.MapClaims{"sub": subject, "role": "admin"}))
	}
	const tenant = "11111111-1111-1111-1111-111111111111"
	h.do("POST", "/api/v1/configure", `{"queue":"a"}`, as("ops", "X-Request-Id", "r1", "X-Forwarded-For", "10.9.9.9")...)
	h.do("POST", "/api/v1/configure", `{"queue":"b"}`, as("ci")...)
	h.do("POST", "/api/v1/configure", `{"queue":"c"}`, as("ops", "x-queen-tenant", tenant)...)
	h.do("GET", "/api/v1/pop/queue/a?consumerGroup=g", "", as("ci")...)
	h.do("DELETE", "/api/v1/consumer-groups/g/queues/a", "", as("ci")...)
	f := func(query, want string, headers ...string) {
		t.Helper()
		var page struct {
			Entries   []struct{ ID string }
			NextAfter any
		}
		got := h.do("GET", "/api/v1/audit?"+query, "", as("reader", headers...)...)
		if err := json.Unmarshal([]byte(got.body), &page); err != nil || fmt.Sprint(got.status, page) != want {
			t.Errorf("%s: %d %s, want %s", query, got.status, got.body, want)
		}
	}
	f("", "200 {[{3} {2} {1}] <nil>}")
	f("", "200 {[{1}] <nil>}", "x-queen-tenant", tenant)
	f("limit=2", "200 {[{3} {2}] 2}")
	f("limit=1&after=2", "200 {[{1}] <nil>}")
	f("subject=ci", "200 {[{3} {2}] <nil>}")
	f("queue=a", "200 {[{3} {1}] <nil>}")
	f("queue=c", "200 {[] <nil>}")
	f("consumerGroup=g", "200 {[{3}] <nil>}")
	f("action=queue.configure&from=2020-01-01&to=2200-01-01", "200 {[{2} {1}] <nil>}")
	f("partition=p", "200 {[] <nil>}")
	f("from=2200-01-01", "200 {[] <nil>}")
	f("to=2020-01-01", "200 {[] <nil>}")
	for _, bad := range []string{"action=queue.destroy", "after=0", "after=x", "group=g", "from=soon"} {
		f(bad, "400 {[] <nil>}")
	}
	if got := h.do("GET", "/api/v1/audit?after=2", "", as("reader")...); !strings.Contains(got.body, `"subject":"ops","address":"127.0.0.1","requestId":"r1"`) {
		t.Error(got.body)
	}
}

func TestWhoAmI(t *testing.T) {
	if got := served(t).do("GET", "/api/v1/whoami", ""); got.body != `{"tokensEnabled":false,"subject":null,"roles":["admin"],"queues":null,"expiresAt":null}` {
		t.Errorf("without tokens: %s", got.body)
	}
	h := guarded(t)
	f := func(claims jwt.MapClaims, want string) {
		t.Helper()
		for range 2 { // the second time from the cache of tokens
			if got := h.do("GET", "/api/v1/whoami", "", "Authorization", "Bearer "+signedToken(t, claims)); got.body != `{"tokensEnabled":true,`+want+"}" {
				t.Errorf("%v: %s", claims, got.body)
			}
		}
	}
	f(jwt.MapClaims{}, `"subject":null,"roles":[],"queues":null,"expiresAt":null`)
	f(jwt.MapClaims{"sub": "ops", "roles": []string{"admin", "guest", "read-only"}, "exp": 4e9 + 0.5},
		`"subject":"ops","roles":["read-only","admin"],"queues":null,"expiresAt":"2096-10-02T07:06:40.500Z"`)
	f(jwt.MapClaims{"exp": 1e300}, `"subject":null,"roles":[],"queues":null,"expiresAt":"9999-12-31T23:59:59.000Z"`)
}
