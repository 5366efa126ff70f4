package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"gotest.tools/v3/assert"

	"queend/api/internal/httpx"
	"queend/test/binaryform"
)

func warningsOf(got response) string {
	return strings.Join(got.header.Values("X-Queen-Warning"), "\n")
}

// request sends one such as "POST /push {…}", whose path is below /api/v1 unless it has /v1/ or /internal/.
func (h *testServer) request(text string, headers ...string) response {
	h.t.Helper()
	method, rest, _ := strings.Cut(text, " ")
	path, body, _ := strings.Cut(rest, " ")
	if !strings.Contains(path, "/v1/") && !strings.HasPrefix(path, "/internal/") {
		path = "/api/v1" + path
	}
	return h.do(method, path, body, headers...)
}

// says reports whether a response is a 400 whose body has a text.
func says(got response, text string) bool {
	quoted := httpx.AppendString(nil, text)
	return got.status == http.StatusBadRequest && strings.Contains(got.body, string(quoted[1:len(quoted)-1]))
}

// refuses checks that a request gets 400 with an explanation, and writes nothing to the log.
func (h *testServer) refuses(request, want string, headers ...string) {
	h.t.Helper()
	b := h.server.core.Serving()
	written := b.Telemetry.Stats().LogLast
	if got := h.request(request, headers...); !says(got, want) || b.Telemetry.Stats().LogLast != written {
		h.t.Errorf("%s: %d %.300s\nwant %s", request, got.status, got.body, want)
	}
}

// accepts checks that a request succeeds with exactly these warnings.
func (h *testServer) accepts(request string, warnings ...string) {
	h.t.Helper()
	if got := h.request(request); got.status >= 400 || warningsOf(got) != strings.Join(warnings, "\n") {
		h.t.Errorf("%s: %d %.200s %s", request, got.status, got.body, warningsOf(got))
	}
}

func meant(kind, sent, known string) string {
	return fmt.Sprintf("unknown %s %q; did you mean %q?", kind, sent, known)
}

func TestAnAttemptAtAKnownNameIsRefused(t *testing.T) {
	h := served(t)
	for known, attempts := range map[string]string{
		"delayMs": "delayms DelayMs delay_ms delay-ms DELAY_MS delay delaySeconds delay_secs " +
			"delayInMinutes dealyMs initialDelaySeconds delayMss deliverAfter",
		"deliverAt":     "deliver_at deliveryAt runAt scheduled_at notBefore",
		"partition":     "Partition partiton partitions partitionKey key",
		"transactionId": "transaction_id transactionID tranactionid idempotencyKey txn jobId",
		"headers":       "header attributes messageHeaders",
		"ttlSeconds":    "ttl ttlMs ttl_seconds expiresIn expiresAt expiration timeToLive",
		"priority":      "Priority priorty priorityLevel jobPriority",
	} {
		for sent := range strings.FieldsSeq(attempts) {
			h.refuses(`POST /push {"items":[{"queue":"q","payload":1,"`+sent+`":1}]}`, meant("member", sent, known))
		}
	}
	for sent, known := range map[string]string{
		"group": "consumerGroup", "consumer_group": "consumerGroup", "groupId": "consumerGroup", "autoack": "autoAck",
		"timeoutMs": "timeout", "limit": "batch", "batchSize": "batch", "leaseTime": "leaseSeconds", "lease": "leaseSeconds",
	} {
		h.refuses("GET /pop/queue/none?"+sent+"=1", meant("parameter", sent, known))
	}
	for _, sent := range []string{"timeZoneId", "time_zone_name", "zoneId", "cronTimezone"} {
		timer := `{"op":"schedule","queue":"q","timerKey":"k","txn":"t","payload":"MQ==","cron":"@daily",` +
			`"` + sent + `":"UTC"}`
		h.refuses(`POST /timers [`+timer+`]`, meant("member", sent, "timeZone"))
		h.refuses(`POST /transaction {"operations":[],"timers":[`+timer+`]}`, meant("member", sent, "timeZone"))
	}
	h.refuses("GET /resources/queues/q/depth?consumerGroup=g", meant("parameter", "consumerGroup", "group"))
	h.refuses(`PUT /kv/n/k {"value":1,"forever":true,"version":1}`, meant("member", "version", "expect"))
	h.refuses(`POST /transaction {"operations":[],"guard":{}}`, meant("member", "guard", "kv"))
	h.refuses(`POST /lease/l/extend {"leaseSeconds":5}`, meant("member", "leaseSeconds", "seconds"))
	h.refuses(`POST /configure {"queue":"q","options":{"maxRetries":5}}`, meant("member", "maxRetries", "retryLimit"))
	h.refuses(`POST /push {"items":[{"queue":"q","payload":1,"del\u00e4yMs\n":1,"Delay\u004ds":1}]}`, meant("member",
		"DelayMs", "delayMs"))
	h.refuses(`POST /push {"items":[{"queue":"q","payload":1,"delay\rMs":1}]}`,
		`unknown member "delay\rMs"; did you mean "delayMs"?`)
}

func TestAKnownNameInTheWrongPlaceIsRefused(t *testing.T) {
	h := served(t)
	const item, inItems = `{"queue":"q","payload":1}`, `in each element of "items"`
	h.refuses(`POST /push {"delayMs":5,"items":[`+item+`]}`, `member "delayMs" has no effect here; it belongs `+inItems)
	h.refuses(`POST /push {"items":[`+item+`],"delay":5}`,
		`unknown member "delay"; did you mean "delayMs" `+inItems+"?")
	h.refuses(`POST /push?partition=p {"items":[`+item+`]}`,
		`parameter "partition" has no effect here; it belongs `+inItems)
	h.refuses(`POST /transaction {"operations":[{"type":"push","delayMs":5,"items":[`+item+`]}]}`,
		`member "delayMs" has no effect in this operation; it has an effect `+inItems)
	h.refuses(`POST /transaction {"consumerGroup":"g","operations":[]}`,
		`member "consumerGroup" has no effect here; it belongs in each element of "operations"`)
	h.refuses(`POST /ack?consumerGroup=g {}`,
		`parameter "consumerGroup" has no effect here; it belongs at the top of the body`)
	h.refuses(`POST /ack/batch {"acknowledgments":[{"consumerGroup":"g"},{"consumerGroup":"h"}],"consumerGroup":"g"}`,
		`consumerGroup belongs beside acknowledgments`)
	h.refuses(`GET /pop/queue/none {"consumerGroup":"g"}`,
		`member "consumerGroup" has no effect here; it belongs in the query`)
	h.refuses(`GET /pop/queue/none?partition=p`,
		`"partition" has no effect here; it belongs in the path: /api/v1/pop/queue/{queue}/partition/{partition}`)
	h.refuses(`POST /kv [{"op":"get","ns":"n","key":"k","expect":0}]`,
		`member "expect" has no effect in this operation`)
	h.refuses(`POST /configure {"queue":"q","leaseTime":5,"options":{}}`, "leaseTime must be inside options")
}

func TestAFeatureThatARouteLacksIsRefused(t *testing.T) {
	h := served(t)
	const noDryRun = `"dryRun" has no effect; this route has no dry run`
	for _, route := range []string{"DELETE /timers/q/k?dryRun=true", "GET /pop/queue/q?dryRun=true", "POST /kv?dryRun=true []"} {
		h.refuses(route, "parameter "+noDryRun)
	}
	for _, route := range []string{
		`DELETE /timers/q/k {"dryRun":true}`, `POST /push {"dryRun":true,"items":[]}`, `POST /transaction {"dryRun":true,"operations":[]}`,
		`POST /timers [{"op":"cancel","queue":"q","timerKey":"k","dryRun":true}]`, `PUT /kv/n/k {"value":1,"forever":true,"dryRun":true}`,
		`POST /system/maintenance {"enabled":false,"dryRun":true}`,
	} {
		h.refuses(route, "member "+noDryRun)
	}
	h.refuses(`POST /push {"items":[{"queue":"q","payload":1,"cron":"@daily"}]}`,
		`member "cron" has no effect; only a timer can recur: use POST /api/v1/timers`)
	h.refuses("GET /timers/q?prefix=a", "prefix needs mode=count")
	h.accepts("GET /timers/q?prefix=a&mode=count")
	h.refuses("GET /dlq?queue=q&where=data=5", `parameter "where" has no effect; this route takes no filter expression`)
	h.refuses("GET /pop/queue/q?consumerGroup=g&filter=data=5", meant("parameter", "filter", "where"))
	h.refuses(`POST /ephemeral/push {"queue":"q","messages":[{"payload":1,"delayMs":5}]}`,
		`member "delayMs" has no effect; this route cannot delay a message`)
	durable := func(kind, sent, name string) string {
		return fmt.Sprintf("%s %q has no effect; only the route for durable queues has %q", kind, sent, name)
	}
	option := func(kind, sent, name string) string {
		return fmt.Sprintf("%s %q has no effect; set the queue's option %q with POST /api/v1/ephemeral/configure", kind,
			sent, name)
	}
	h.refuses(`POST /ephemeral/push {"queue":"q","options":{"ttlSeconds":1},"messages":[{"payload":1}]}`,
		`member "options" has no effect; set the queue's options with POST /api/v1/ephemeral/configure`)
	for member, want := range map[string]string{
		"priority": durable("member", "priority", "priority"), "headers": durable("member", "headers", "headers"),
		"ttl": option("member", "ttl", "ttlSeconds"), "transactionId": durable("member", "transactionId",
			"transactionId"),
	} {
		h.refuses(`POST /ephemeral/push {"queue":"q","messages":[{"payload":1,"colour":1,"`+member+`":1}]}`, want)
	}
	const pop = "GET /ephemeral/pop?queue=q&colour=1&"
	h.refuses(pop+"filter=data=5", durable("parameter", "filter", "where"))
	h.refuses(pop+"lease_seconds=5", option("parameter", "lease_seconds", "leaseSeconds"))
	h.refuses(pop+"subscriptionMode=all", durable("parameter", "subscriptionMode", "subscriptionMode"))
	for _, header := range []string{"If-Match", "If-None-Match"} {
		h.refuses(`POST /kv [{"op":"put","ns":"n","key":"k","value":1,"forever":true}]`, header, header, "*")
	}
}

func TestAnAckThatReportsAFailureDoesNotComplete(t *testing.T) {
	h := served(t)
	const ids, noStatus = `"transactionId":"t","partitionId":"p"`, "an ack with an error needs a status"
	for _, request := range []string{
		`POST /ack {` + ids + `,%s}`, `POST /ack/batch {"acknowledgments":[{` + ids + `},{%s,` + ids + `}]}`,
		`POST /transaction {"operations":[{"type":"ack",` + ids + `,%s}]}`,
		`POST /ephemeral/ack {"queue":"e","acks":[{"id":"1",%s}]}`,
	} {
		for member, want := range map[string]string{
			`"success":false`:                  meant("member", "success", "status"),
			`"failed":true`:                    meant("member", "failed", "status"),
			`"retry":true`:                     meant("member", "retry", "status"),
			`"requeue":true`:                   meant("member", "requeue", "status"),
			`"ack":false`:                      meant("member", "ack", "status"),
			`"error":"boom"`:                   noStatus,
			`"status":null,"error":{"code":5}`: noStatus,
		} {
			h.refuses(fmt.Sprintf(request, member), want)
		}
		for _, members := range []string{`"error":""`, `"error":null`, `"error":"boom","status":"failed"`} {
			h.accepts(fmt.Sprintf(request, members))
		}
	}
	h.accepts(`POST /ephemeral/ack {"queue":"e","acks":[{"id":"1","partition":"p","payload":1,"attempts":1}]}`)
	h.accepts(`POST /ack {"success":true,` + ids + `}`)
	h.refuses(`POST /ack/batch {"success":false,"acknowledgments":[{`+ids+`}]}`, `did you mean "status" in each`)
}

func TestAnEphemeralAckWithAnUnknownStatusIsRefused(t *testing.T) {
	h := served(t)
	for _, status := range []string{"Completed", "complete", "done", "ok", ""} {
		h.refuses(`POST /ephemeral/ack {"queue":"e","acks":[{"id":"1","status":"`+status+`"}]}`,
			"use completed or failed")
	}
}

func TestTheHabitsOfOtherBrokersAreRefused(t *testing.T) {
	h := served(t)
	for _, sent := range []string{"ifNotExists", "ifAbsent", "putIfAbsent"} {
		h.refuses(`PUT /kv/n/j {"value":1,"forever":true,"`+sent+`":true}`, meant("member", sent, "expect"))
		h.refuses(`PUT /kv/n/j?`+sent+`=true {"value":1,"forever":true}`, `did you mean "expect"`)
	}
	for _, sent := range []string{"options", "opts", "encrypt", "encrypted", "groupId", "attempts"} {
		for _, request := range []string{
			`POST /push {"items":[{"queue":"q","payload":1,%q:1}]}`,
			`POST /push {"items":[{"queue":"q","payload":1}],%q:1}`,
			`POST /transaction {"operations":[{"type":"push","items":[{"queue":"q","payload":1,%q:1}]}]}`,
			`POST /ephemeral/push {"queue":"q","messages":[{"payload":1,%q:1}]}`,
		} {
			h.refuses(fmt.Sprintf(request, sent), fmt.Sprintf("member %q", sent))
		}
	}
	h.accepts(`POST /push {"items":[{"queue":"q","payload":1}]}`)
	const pop = "GET /pop/queue/q?consumerGroup=g&"
	h.refuses(pop+"start=oldest", meant("parameter", "start", "subscriptionMode"))
	h.refuses(pop+"subscriptionMode=nwe", `subscriptionMode "nwe" is not known`)
	h.refuses(pop+"peek=true", "a pop takes its messages")
	h.refuses(`POST /fetch {"entries":[{"queue":"q","from":5}]}`, `each entry is read from its "offset"`)
	h.refuses(`POST /configure {"queue":"q","options":{"encrypt":true}}`,
		meant("member", "encrypt", "encryptionEnabled"))
	h.refuses(`POST /configure {"queue":"q","encrypt":true}`, `did you mean "encryptionEnabled"`)
}

func TestARefusalSaysWhatToWriteInstead(t *testing.T) {
	h := served(t)
	f := func(got response, want string) {
		t.Helper()
		if !strings.Contains(got.body, want) {
			t.Errorf("%d %s, want %s", got.status, got.body, want)
		}
	}
	f(h.do("POST", "/api/v1/timers", `[{"timerKey":"a\n"}]`), "timerKey is a string with a control character")
	f(h.do("POST", "/api/v1/timers", `[{"timerKey":"\ud800"}]`), "timerKey is a string with half of a surrogate pair")
	f(h.do("POST", "/api/v1/timers", `[{"deliverAt":1}]`), "dueInstant")
	f(h.do("DELETE", "/api/v1/kv/n/k", "", "If-Match", "1"), "lacks its double quotes")
	f(h.do("DELETE", "/api/v1/kv/n/k", "", "If-Match", `"1"`), `does not exist"`)
}

func TestARefusalNamesTheRightSpellingToo(t *testing.T) {
	h := served(t)
	h.refuses(`DELETE /dlq?queue=q&dry_run=true`, meant("parameter", "dry_run", "dryRun"))
	// Beside a payload this name would be no mistake, so it is not the cause of the refusal.
	got := h.request(`POST /push {"items":[{"queue":"q","data":1}]}`)
	assert.Assert(t, says(got, "payload is required"))
	assert.Equal(t, warningsOf(got), meant("member", "data", "payload"))
}

func TestOtherNamesAreIgnored(t *testing.T) {
	h := served(t)
	for _, request := range []string{
		`POST /push {"items":[{"queue":"q","payload":{"delay_ms":1},"headers":{"delay_ms":"1"},"delay":null,"color":1,"producerSub":"x"}]}`,
		`PUT /kv/n/k {"value":{"ttl":1},"forever":true}`,
		`POST /ack {"id":"m","transactionId":"t","partitionId":"p","partition":"p","queue":"q","data":1,"createdAt":"x","offset":1}`,
		`GET /pop/queue/none?_=123&cachebust=1`,

		// As Queen's SDKs send them.
		`POST /push {"items":[{"queue":"q","partition":"Default","payload":1,"transactionId":"t","traceId":null}]}`,
		`GET /pop/queue/none?batch=1&wait=false&timeout=30000&consumerGroup=g&namespace=n&task=t&autoAck=true&subscriptionMode=new` +
			`&subscriptionFrom=now&partitions=2&autopilot=true&commitOnDelivery=true&leaseSeconds=5&frames=true`,
		`POST /ack {"transactionId":"t","partitionId":"p","status":"completed","error":null,"consumerGroup":null,"leaseId":"l"}`,
		`POST /ack/batch {"acknowledgments":[{"transactionId":"t","partitionId":"p","consumerGroup":"g"}],"consumerGroup":"g","answer":"counts"}`,
		`POST /ack/batch {"acknowledgments":[{"transactionId":"t","partitionId":"p","consumerGroup":"__QUEUE_MODE__"}]}`,
		`POST /lease/l/extend {}`,
		`POST /lease/l/extend []`,
		`POST /configure {"queue":"q","namespace":null,"task":null,"options":{"leaseTime":300,"retryLimit":3,"priority":0,"maxSize":0,` +
			`"delayedProcessing":0,"windowBuffer":0,"retentionSeconds":0,"completedRetentionSeconds":0,"encryptionEnabled":false,` +
			`"retentionSinkHold":"","retentionSinkHoldMaxSeconds":604800}}`,
		`POST /transaction {"operations":[{"type":"ack","transactionId":"t","partitionId":"p","status":"completed","consumerGroup":"g"},` +
			`{"type":"push","items":[{"queue":"q","payload":1}]},{"type":"push","queue":"q","data":1}],"requiredLeases":[],` +
			`"kv":[{"op":"check","ns":"queen-locks","key":"l#0","expect":1,"required":true}],"timers":[{"op":"cancel","queue":"q","timerKey":"k"}]}`,
		`POST /kv {"operations":[{"op":"incr","ns":"n","key":"c","delta":1,"max":5,"ttlSeconds":5},{"op":"get","ns":"n","key":"k","required":false}]}`,
		`POST /locks {"operations":[{"op":"release","name":"l","token":1,"slot":0,"owner":"o"}]}`,
		`POST /streams/v1/cycle {"query_id":"q","partition_id":"p","consumer_group":"g","state_ops":[{"type":"delete","key":"k"}],` +
			`"push_items":[{"queue":"q","partition":"p","payload":{}}],"ack":{"transactionId":"t","leaseId":"l","status":"completed","count":1},"release_lease":true}`,
		`GET /dlq?queue=q&limit=1&offset=0&consumerGroup=g&partition=p&from=2026-01-01&to=2027-01-01`,
		`GET /resources/queues?namespace=n&task=t&limit=1&offset=0`,
		`GET /messages?queue=q&partition=p&status=pending&limit=1&offset=0`,
		`GET /status?queue=q&namespace=n&task=t`,
		`GET /status/queues/q?includePartitions=true`,
		`POST /stats/refresh {}`,
		`POST /lease/l/extend {"consumerGroup":"g","leaseId":"l"}`,
		`POST /kv [{"op":"get","ns":"n","key":"k","prefix":"","keys":[],"ttlSeconds":0,"forever":false}]`,
		`POST /traces {"transactionId":"t","partitionId":"p","consumerGroup":"g","traceNames":["n"],` +
			`"eventType":"info","data":{}}`,
		`POST /timers {"operations":[{"op":"cancel","queue":"q","timerKey":"k","txn":"t"}]}`,
		`POST /locks {"operations":[{"op":"acquire","name":"l","ttlSeconds":1,"owner":"o","limit":2}]}`,
		`POST /locks {"operations":[{"op":"renew","name":"l","token":1,"ttlSeconds":1,"slot":0,"owner":"o"}]}`,
		`POST /kv {"operations":[{"op":"putIfAbsent","ns":"n","key":"a","value":1,"required":true,"ttlSeconds":5},` +
			`{"op":"delete","ns":"n","key":"b","expect":1,"required":true},` +
			`{"op":"incr","ns":"n","key":"d","delta":1,"min":0,"max":5,"required":true,"forever":true}]}`,
		`POST /kv {"operations":[{"op":"getPrefix","ns":"n","prefix":"p","limit":1,"after":"p","keysOnly":true}]}`,
		`POST /ephemeral/ack {"queue":"e","group":"g","acks":[{"id":"1","status":"failed","error":"e"}]}`,
	} {
		h.accepts(request)
	}
}

func TestAnAckMayRepeatTheWholeMessage(t *testing.T) {
	h := served(t)
	h.accepts(`POST /configure {"queue":"q","priorities":true}`)
	h.accepts(`POST /push {"items":[{"queue":"q","payload":1,"headers":{"a":"b"},"priority":1,"ttlSeconds":99}]}`)
	message, err := json.Marshal(at(t, h.pop("q", "consumerGroup=g&subscriptionMode=all"), "messages", 0))
	assert.NilError(t, err)
	for _, request := range []string{
		`POST /ack {%s`, `POST /ack/batch {"consumerGroup":"g","acknowledgments":[{%s]}`,
		`POST /transaction {"operations":[{"type":"ack",%s]}`,
		`POST /streams/v1/cycle {"query_id":"q","partition_id":"p","ack":{%s}`,
	} {
		h.accepts(fmt.Sprintf(request, message[1:]))
	}
}

func TestMistakesAreRefusedCountedAndLoggedOnEveryPath(t *testing.T) {
	onEveryPath(t, func(t *testing.T, h *testServer, c *rawConn) {
		f := func(want string) {
			t.Helper()
			if got := c.expect(400); !says(got, want) || warningsOf(got) != want {
				t.Errorf("%s %q, want %q", got.body, warningsOf(got), want)
			}
		}
		const items = `{"queue":"new","payload":1},{"queue":"new","payload":1,"delay":1}`
		for range 2 {
			c.send(request11("POST", "/api/v1/push", `{"items":[`+items+`]}`) + pushOf("right", 1))
			f(meant("member", "delay", "delayMs"))
			c.expect(201)
		}
		c.send(request11("GET", "/api/v1/pop/queue/new?wait=true&group=g", ""))
		f(meant("parameter", "group", "consumerGroup"))
		c.send(request11("POST", "/api/v1/kv", `[{"op":"getPrefix","ns":"n","prefix":"p","keysonly":true}]`))
		f(meant("member", "keysonly", "keysOnly"))

		h.ask(404, "GET", "/api/v1/resources/queues/new", "")
		hasLine(t, h.scraped(), `queend_request_warnings_total{name="delayMs",operation="push"} 2`)
		hasLine(t, h.scraped(), `queend_request_warnings_total{name="keysOnly",operation="kv"} 1`)
		if lines := strings.Count(h.log.String(), "misspelled or misplaced"); lines != 3 {
			t.Errorf("%d lines for 3 names:\n%s", lines, h.log)
		}
	})
}

func TestAMistakeBesideABinaryBodyIsRefused(t *testing.T) {
	h, message := served(t), binaryMessage("a", 1)
	h.refuses("POST /push?dryRun=true "+binaryform.Push(0, message), "no dry run")
	h.refuses("POST /transaction "+binaryform.Transaction(0, `{"guard":{}}`, message), meant("member", "guard", "kv"))
}

func TestTheLogOfMistakesIsBounded(t *testing.T) {
	h := served(t)
	for i := range 1100 { // the separators spell a number, so that each name is new
		dashes := strings.NewReplacer("0", "-", "1", "_").Replace(fmt.Sprintf("%b", i))
		h.refuses(`POST /push {"delay`+dashes+`ms":1,"items":[]}`, "delayMs")
	}
	if lines := strings.Count(h.log.String(), "\n"); lines != 1000 {
		t.Errorf("%d lines in the log", lines)
	}
}

func TestAMistakeCannotHideBehindManyOtherNames(t *testing.T) {
	h := served(t)
	var members strings.Builder
	for i := range 64 {
		fmt.Fprintf(&members, `"colour%d":1,`, i)
	}
	const item = `"queue":"q","payload":1}`
	h.accepts(`POST /push {"items":[{` + members.String() + item + `,{` + members.String() + item + `]}`)
	h.refuses(`POST /push {"items":[{`+members.String()+`"delay":1,`+item+`]}`, "delayMs")
	h.refuses(`POST /push {"items":[{`+members.String()+`"shade":1,`+item+`]}`, "at most 64 different names")
}

func TestRoutesThatQueenLacksRefuseEveryUnknownName(t *testing.T) {
	h := served(t)
	own := regexp.MustCompile(`^/internal/|^/openapi|/(audit|backlog|jobs|leases|workers|whoami|mux|digest)\b|` +
		`/(flows?|diagnosis|pause|resume|skip|purge|erase|erasures|bucket|release|settings|spool)\b|` +
		`/resources/timers|:queue/partitions$`)
	for _, r := range routes() {
		if !own.MatchString(r.Pattern) {
			continue
		}
		path := strings.ReplaceAll(r.Pattern, ":", "")
		for _, got := range []response{h.do(r.Method, path+"?colour=1", "{}"), h.do(r.Method, path, `{"colour":1}`)} {
			if !says(got, "not known to this route") {
				t.Errorf("%s: %d %.200s", r.Name(), got.status, got.body)
			}
		}
	}
}

func TestOnlyAuthorizedRequestsGetWarnings(t *testing.T) {
	h := guarded(t)
	if got := h.do("GET", "/api/v1/pop/queue/q?group=g", ""); got.status != http.StatusUnauthorized || warningsOf(got) != "" {
		t.Errorf("%d %v", got.status, got.header)
	}
}

func TestAnAllowedWebPageCanReadWarnings(t *testing.T) {
	h := served(t, func(c *Config) { c.Origins = mustOrigins(t, "https://app.example") })
	got := h.do("GET", "/api/v1/pop/queue/q?group=g", "", "Origin", "https://app.example")
	if warningsOf(got) == "" || got.header.Get("Access-Control-Expose-Headers") != "*" {
		t.Errorf("%v", got.header)
	}
}

// misspelledBodies returns, for each member at any level of a schema, a body that begins with that
// member in upper case. The object around it has its required members, so that the decoder gets there.
func misspelledBodies(s *openapi3.Schema) map[string]string {
	bodies := map[string]string{}
	if s.Items != nil {
		for path, body := range misspelledBodies(s.Items.Value) {
			bodies[path] = "[" + body + "]"
		}
		return bodies
	}
	for name, member := range s.Properties {
		bodies[name] = objectWith(s, strings.ToUpper(name), "1")
		for path, body := range misspelledBodies(member.Value) {
			bodies[name+"."+path] = objectWith(s, name, body)
		}
	}
	return bodies
}

// objectWith returns an object that has a member, and then the other required ones.
func objectWith(s *openapi3.Schema, first, value string) string {
	object := fmt.Sprintf("{%q:%s", first, value)
	for _, name := range s.Required {
		member, sample := s.Properties[name].Value, any("x")
		switch {
		case name == first:
			continue
		case len(member.Enum) > 0:
			sample = member.Enum[0]
		case member.Type.Is("array"):
			sample = []any{}
		case member.Type.Is("integer"):
			sample = 1
		}
		text, _ := json.Marshal(sample) //nolint:errcheck // these values always can be marshalled
		object += fmt.Sprintf(",%q:%s", name, text)
	}
	return object + "}"
}

// A decoder that does not ask its httpx.Place about what it skips fails this test.
func TestEveryNameOfEveryRouteIsRefusedIfItIsMisspelled(t *testing.T) {
	doc, err := openapi3.NewLoader().LoadFromData(openAPIDocument)
	if err != nil {
		t.Fatal(err)
	}
	h, tried := served(t), 0
	for template, item := range doc.Paths.Map() {
		path := strings.NewReplacer("{", "", "}", "").Replace(template)
		for method, o := range item.Operations() {
			f := func(query, body, name string) {
				tried++
				got := h.do(method, path+query, body)
				// A single node refuses every change of the members.
				isRefused := got.status == http.StatusBadRequest || got.status == http.StatusConflict
				if !isRefused || !strings.Contains(warningsOf(got), fmt.Sprintf("did you mean %q?", name)) {
					t.Errorf("%s %s%s %s: %d %q", method, path, query, body, got.status, warningsOf(got))
				}
			}
			for _, p := range o.Parameters {
				if p.Value.In == "query" {
					f("?"+strings.ToUpper(p.Value.Name)+"=1", "", p.Value.Name)
				}
			}
			if o.RequestBody == nil {
				continue
			}
			bodies := misspelledBodies(o.RequestBody.Value.Content["application/json"].Schema.Value)
			for _, member := range slices.Sorted(maps.Keys(bodies)) {
				f("", bodies[member], member[strings.LastIndex(member, ".")+1:])
			}
		}
	}
	if tried < 400 {
		t.Errorf("only %d names were tried", tried)
	}
}
