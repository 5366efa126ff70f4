package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

func warningsOf(got response) string {
	return strings.Join(got.header.Values("X-Queen-Warning"), "\n")
}

// warns sends a request such as "POST /push {…}", whose path is below /api/v1 unless it has /v1/.
func (h *testServer) warns(request string, want ...string) {
	h.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	if !strings.Contains(path, "/v1/") {
		path = "/api/v1" + path
	}
	got := h.do(method, path, body)
	if warningsOf(got) != strings.Join(want, "\n") || len(want) == 0 && got.status >= 400 {
		h.t.Errorf("%s: %d %.200s\nhas  %s\nwant %s", request, got.status, got.body, warningsOf(got), strings.Join(want, "\n"))
	}
}

func meant(kind, sent, known string) string {
	return fmt.Sprintf("unknown %s %q is ignored; did you mean %q?", kind, sent, known)
}

func TestAnAttemptAtAKnownNameGetsAWarning(t *testing.T) {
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
			h.warns(`POST /push {"items":[{"queue":"q","payload":1,"`+sent+`":1}]}`, meant("member", sent, known))
		}
	}
	for sent, known := range map[string]string{
		"group": "consumerGroup", "consumer_group": "consumerGroup", "groupId": "consumerGroup", "autoack": "autoAck",
		"timeoutMs": "timeout", "limit": "batch", "batchSize": "batch", "leaseTime": "leaseSeconds", "lease": "leaseSeconds",
	} {
		h.warns("GET /pop/queue/none?"+sent+"=1", meant("parameter", sent, known))
	}
	for _, sent := range []string{"timeZoneId", "time_zone_name", "zoneId", "cronTimezone"} {
		timer := `{"op":"schedule","queue":"q","timerKey":"k","txn":"t","payload":"MQ==","cron":"@daily",` +
			`"` + sent + `":"UTC"}`
		h.warns(`POST /timers [`+timer+`]`, meant("member", sent, "timeZone"))
		h.warns(`POST /transaction {"operations":[],"timers":[`+timer+`]}`, meant("member", sent, "timeZone"))
	}
	h.warns("GET /resources/queues/q/depth?consumerGroup=g", meant("parameter", "consumerGroup", "group"))
	h.warns(`PUT /kv/n/k {"value":1,"forever":true,"version":1,"ttl":5}`, meant("member", "version", "expect"), meant("member", "ttl", "ttlSeconds"))
	h.warns(`POST /transaction {"operations":[],"guard":{}}`, meant("member", "guard", "kv"))
	h.warns(`POST /lease/l/extend {"leaseSeconds":5}`, meant("member", "leaseSeconds", "seconds"))
	h.warns(`POST /configure {"queue":"q","options":{"maxRetries":5}}`, meant("member", "maxRetries", "retryLimit"))
	h.warns(`POST /push {"items":[{"queue":"q","payload":1,"del\u00e4yMs\n":1,"Delay\u004ds":1}]}`, meant("member", "DelayMs", "delayMs"))
	h.warns(`POST /push {"items":[{"queue":"q","payload":1,"delay\rMs":1}]}`, `unknown member "delay\rMs" is ignored; did you mean "delayMs"?`)
}

func TestAKnownNameInTheWrongPlaceGetsAWarning(t *testing.T) {
	h := served(t)
	const item, inItems = `{"queue":"q","payload":1}`, `in each element of "items"`
	h.warns(`POST /push {"delayMs":5,"items":[`+item+`]}`, `member "delayMs" is ignored here; it belongs `+inItems)
	h.warns(`POST /push {"items":[`+item+`],"delay":5}`, `unknown member "delay" is ignored; did you mean "delayMs" `+inItems+"?")
	h.warns(`POST /push?partition=p {"items":[`+item+`]}`, `parameter "partition" is ignored here; it belongs `+inItems)
	h.warns(`POST /transaction {"operations":[{"type":"push","delayMs":5,"items":[`+item+`]}]}`,
		`member "delayMs" is ignored in this operation; it has an effect `+inItems)
	h.warns(`POST /transaction {"consumerGroup":"g","operations":[]}`, `member "consumerGroup" is ignored here; it belongs in each element of "operations"`)
	h.warns(`POST /ack?consumerGroup=g {}`, `parameter "consumerGroup" is ignored here; it belongs at the top of the body`)
	h.warns(`POST /ack/batch {"acknowledgments":[{"consumerGroup":"g"},{"consumerGroup":"h"}],"consumerGroup":"g"}`,
		`member "consumerGroup" is ignored here; it belongs at the top of the body`)
	h.warns(`GET /pop/queue/none {"consumerGroup":"g"}`, `member "consumerGroup" is ignored here; it belongs in the query`)
	h.warns(`GET /pop/queue/none?partition=p`, `parameter "partition" is ignored here; it belongs in the path: /api/v1/pop/queue/{queue}/partition/{partition}`)
	h.warns(`POST /kv [{"op":"get","ns":"n","key":"k","expect":1}]`, `member "expect" is ignored in this operation`)
	h.warns(`POST /configure {"queue":"q","leaseTime":5,"options":{}}`, `member "leaseTime" is ignored here; it belongs in "options"`)
}

func TestAFeatureThatARouteLacksGetsAWarning(t *testing.T) {
	h := served(t)
	const noDryRun = `"dryRun" is ignored; this route has no dry run`
	for _, route := range []string{"DELETE /timers/q/k?dryRun=true", "GET /pop/queue/q?dryRun=true", "POST /kv?dryRun=true []"} {
		h.warns(route, "parameter "+noDryRun)
	}
	for _, route := range []string{
		`DELETE /timers/q/k {"dryRun":true}`, `POST /push {"dryRun":true,"items":[]}`, `POST /transaction {"dryRun":true,"operations":[]}`,
		`POST /timers [{"op":"cancel","queue":"q","timerKey":"k","dryRun":true}]`, `PUT /kv/n/k {"value":1,"forever":true,"dryRun":true}`,
		`POST /system/maintenance {"enabled":false,"dryRun":true}`,
	} {
		h.warns(route, "member "+noDryRun)
	}
	h.warns(`POST /push {"items":[{"queue":"q","payload":1,"cron":"@daily","dueInstant":"2030-01-01T00:00:00Z"}]}`,
		`member "cron" is ignored; only a timer can recur: use POST /api/v1/timers`, meant("member", "dueInstant", "deliverAt"))
	h.warns("GET /timers/q?prefix=a", `parameter "prefix" is ignored without mode=count; GET /api/v1/resources/timers/{queue} lists by prefix`)
	h.warns("GET /timers/q?prefix=a&mode=count")
	h.warns("GET /dlq?queue=q&where=data=5", `parameter "where" is ignored; this route takes no filter expression`)
	h.warns("GET /pop/queue/q?consumerGroup=g&filter=data=5", meant("parameter", "filter", "where"))
	h.warns(`POST /ephemeral/push {"queue":"q","messages":[{"payload":1,"delayMs":5,"deliverAt":"2030-01-01T00:00:00Z"}]}`,
		`member "delayMs" is ignored; this route cannot delay a message`, `member "deliverAt" is ignored; this route cannot delay a message`)
	durable := func(kind, sent, name string) string {
		return fmt.Sprintf("%s %q is ignored; only the route for durable queues has %q", kind, sent, name)
	}
	option := func(kind, sent, name string) string {
		return fmt.Sprintf("%s %q is ignored; set the queue's option %q with POST /api/v1/ephemeral/configure", kind, sent, name)
	}
	h.warns(`POST /ephemeral/push {"queue":"q","options":{"ttlSeconds":1},"messages":[{"payload":1}]}`,
		`member "options" is ignored; set the queue's options with POST /api/v1/ephemeral/configure`)
	h.warns(`POST /ephemeral/push {"queue":"q","items":[{"payload":1}]}`, `unknown member "items" is not recognized; did you mean "messages"?`)
	h.warns(`POST /ephemeral/push {"queue":"q","priority":1,"messages":[{"payload":1,"headers":{},"ttl":5,"transactionId":"a","colour":1}]}`,
		durable("member", "priority", "priority"), durable("member", "headers", "headers"), option("member", "ttl", "ttlSeconds"),
		durable("member", "transactionId", "transactionId"))
	h.warns("GET /ephemeral/pop?queue=q&filter=data=5&lease_seconds=5&subscriptionMode=all&colour=1",
		durable("parameter", "filter", "where"), option("parameter", "lease_seconds", "leaseSeconds"),
		durable("parameter", "subscriptionMode", "subscriptionMode"))
	for _, header := range []string{"If-Match", "If-None-Match"} {
		got := h.do("POST", "/api/v1/kv", `[{"op":"get","ns":"n","key":"k"}]`, header, "*")
		if got.status != http.StatusOK || !strings.Contains(warningsOf(got), header) {
			t.Errorf("%s: %d %v", header, got.status, got.header)
		}
	}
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
	h.warns(`POST /push {"items":[{"queue":"q","data":1}]}`, `unknown member "data" is not recognized; did you mean "payload"?`)
	h.warns(`DELETE /dlq?queue=q&dry_run=true`, `unknown parameter "dry_run" is not recognized; did you mean "dryRun"?`)
}

func TestOtherNamesGetNoWarning(t *testing.T) {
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
	} {
		h.warns(request)
	}
}

func TestWarningsAreSentCountedAndLoggedOnEveryPath(t *testing.T) {
	onEveryPath(t, func(t *testing.T, h *testServer, c *rawConn) {
		f := func(status int, want ...string) {
			t.Helper()
			if got := warningsOf(c.expect(status)); got != strings.Join(want, "\n") {
				t.Errorf("%q, want %q", got, want)
			}
		}
		const wrong = `{"queue":"q","payload":1,"delay":1,"Partition":"p"}`
		for range 2 {
			c.send(request11("POST", "/api/v1/push", `{"items":[`+wrong+`,`+wrong+`]}`) + pushOf("right", 1))
			f(201, meant("member", "delay", "delayMs"), meant("member", "Partition", "partition"))
			f(201)
		}
		// This pop parks, while other requests use the event loop.
		c.send(request11("GET", "/api/v1/pop/queue/later?wait=true&group=g", ""))
		h.until("the pop has parked", func() bool { return h.server.core.Serving().Stats().Parked == 1 })
		h.push("later", "a")
		f(200, meant("parameter", "group", "consumerGroup"))
		// The event loop decodes this call, and then hands it to a goroutine.
		c.send(request11("POST", "/api/v1/kv", `[{"op":"getPrefix","ns":"n","prefix":"p","keysonly":true}]`))
		f(200, meant("member", "keysonly", "keysOnly"))

		hasLine(t, h.scraped(), `queend_request_warnings_total{name="delayMs",operation="push"} 2`)
		hasLine(t, h.scraped(), `queend_request_warnings_total{name="keysOnly",operation="kv"} 1`)
		if lines := strings.Count(h.log.String(), "misspelled or misplaced"); lines != 4 {
			t.Errorf("%d lines for 4 names:\n%s", lines, h.log)
		}
	})
}

func TestWarningsAreBounded(t *testing.T) {
	h := served(t)
	for request := range 130 {
		var members strings.Builder
		for i := range 20 { // the separators spell a number, so that each name is new
			dashes := strings.NewReplacer("0", "-", "1", "_").Replace(fmt.Sprintf("%b", request*20+i))
			fmt.Fprintf(&members, `"delay%sms":1,`, dashes)
		}
		got := h.do("POST", "/api/v1/push", `{`+members.String()+`"items":[]}`)
		if n := len(got.header.Values("X-Queen-Warning")); got.status != 201 || n != 8 {
			t.Fatalf("%d with %d warnings", got.status, n)
		}
	}
	if lines := strings.Count(h.log.String(), "\n"); lines != 1000 {
		t.Errorf("%d lines in the log", lines)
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

// A decoder that does not report what it skips to its httpx.Place fails this test.
func TestEveryNameOfEveryRouteGetsAWarningIfItIsMisspelled(t *testing.T) {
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
				if got := warningsOf(h.do(method, path+query, body)); !strings.Contains(got, fmt.Sprintf("did you mean %q?", name)) {
					t.Errorf("%s %s%s %s: %q", method, path, query, body, got)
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
				body := bodies[member]
				if member == "have" { // the decoder of a backup accepts it in any case
					body = `{"haves":[]}`
				}
				f("", body, member[strings.LastIndex(member, ".")+1:])
			}
		}
	}
	if tried < 400 {
		t.Errorf("only %d names were tried", tried)
	}
}
