package hostile

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// boundsCase is an expensive form of one route.
type boundsCase struct {
	route   string               // method and path, as in the OpenAPI document, or sqsRoute
	form    string               // what makes it expensive
	action  string               // of an SQS request in the JSON protocol
	prepare func() boundsRequest // not measured; called before each run
	after   func()               // removes what a run has added; may be nil
	once    bool                 // it cannot be repeated
	refusal int                  // the status of the response, if it is not a success
}

// boundsRequest is a request that must succeed with count occurrences of want in its response.
type boundsRequest struct {
	path  string
	body  []byte
	want  string
	count int
}

func (c boundsCase) name() string {
	return strings.TrimSpace("`" + strings.Replace(c.route, "/api/v1", "", 1) + "` " + c.form)
}

func (c boundsCase) cleanUp() {
	if c.after != nil {
		c.after()
	}
}

// fixed is a case that needs no preparation. In target, the values of the route's
// parameters are separated by spaces, and a query may follow them.
func fixed(route, form, target, body, want string, count int) boundsCase {
	return boundsCase{route: route, form: form, prepare: func() boundsRequest {
		return boundsRequest{pathOf(route, target), []byte(body), want, count}
	}}
}

func refused(c boundsCase) boundsCase { return refusedWith(400, c) }

func refusedWith(status int, c boundsCase) boundsCase {
	c.refusal = status
	return c
}

func pathOf(route, target string) string {
	values, query, _ := strings.Cut(target, "?")
	_, path, _ := strings.Cut(route, " ")
	for _, value := range strings.Fields(values) {
		path = path[:strings.Index(path, "{")] + value + path[strings.Index(path, "}")+1:]
	}
	return path + "?" + query
}

// largestFilter has the most conditions and values, encoded for a query. Only its last condition fails.
var largestFilter = url.QueryEscape(strings.Repeat("data in ("+strings.Repeat("0,", 63)+"1) and ", 15) + "data = 'nowhere'")

// cases lists the reads first, because the other cases change the state that the reads count.
func (s *loadedBroker) cases() []boundsCase {
	return slices.Concat(s.statusCases(), clusterCases(), s.listingCases(), s.messageCases(), s.sqsCases(),
		s.popCases(), s.pushCases(), s.binaryCases(), s.jobCases(), s.stepCases(), s.ackCases(), s.atomicCases(),
		s.letterCases(), s.adminCases(), s.kvCases(), s.timerCases(), s.streamCases(), s.ephemeralCases())
}

// clusterCases run on a single node, which refuses changes of the members. Only the digest depends on
// the size of the state.
func clusterCases() (all []boundsCase) {
	const membership = "/api/v1/system/raft/membership"
	for _, path := range []string{"/api/v1/raft/status", "/api/v1/raft/members", "/api/v1/raft/liveness", "/api/v1/raft/digest", membership} {
		all = append(all, fixed("GET "+path, "", "", "", "", 0))
	}
	for _, c := range []struct{ method, path, target, body string }{
		{"POST", "/learners", "", `{"id":2,"raft":"127.0.0.1:7402"}`}, {"POST", "/promote", "", `{"ids":[2]}`}, {"PUT", "/voters", "", `{"voters":[2]}`},
		{"DELETE", "/members/{id}", "2", ""}, {"POST", "/transfer", "", "{}"}, {"POST", "/upgrade", "", "{}"},
	} {
		all = append(all, refused(fixed(c.method+" "+membership+c.path, "refused", c.target, c.body, "is a single node", 1)))
	}
	return all
}

func (s *loadedBroker) statusCases() (all []boundsCase) {
	for _, path := range []string{"/health", "/status", "/metrics", "/metrics/prometheus", "/openapi.json"} {
		all = append(all, fixed("GET "+path, "", "", "", "", 0))
	}
	for _, path := range []string{
		"system/maintenance", "system/maintenance/pop", "system/shared-state", "system/settings", "system/spool/failed", "backlog/history", "status/buffers", "status/analytics",
		"analytics/queue-lag", "analytics/queue-ops", "analytics/queue-parked-replicas", "analytics/retention",
		"analytics/system-metrics", "analytics/worker-metrics", "resources/overview", "resources/tasks", "whoami", "system/bucket",
	} {
		all = append(all, fixed("GET /api/v1/"+path, "", "", "", "", 0))
	}
	return append(all,
		fixed("GET /api/v1/status", "", "", "", `"name":"many.`, s.queues),
		fixed("GET /api/v1/analytics/workload", "", "", "", `"queueName":"many.`, s.queues),
		fixed("GET /api/v1/analytics/partition-liveness", "", "", "", `"queueName":"many.`, s.queues),
		fixed("GET /api/v1/analytics/dlq-signatures", "", "?queue=dead", "", `"sampleId"`, 7),
		fixed("POST /api/v1/stats/refresh", "", "", "", `"success":true`, 1),
		fixed("POST /api/v1/system/maintenance", "", "", `{"enabled":false}`, `"maintenanceMode":false`, 1),
		fixed("POST /api/v1/system/maintenance/pop", "", "", `{"enabled":false}`, `"popMaintenanceMode":false`, 1),
		fixed("POST /api/v1/system/maintenance/release", "", "", "", `"released":false`, 1),
		refusedWith(409, fixed("POST /api/v1/system/bucket/new-timeline", "refused", "", "", "has no bucket", 1)),
		refused(fixed("DELETE /api/v1/system/spool/failed", "refused", "?through=1-8", "", "is not the id of a record", 1)),
		refused(fixed("GET /api/v1/mux", "refused", "", "", "Upgrade: queend-mux", 1)), // its calls are the other cases
		fixed("GET /api/v1/audit", "filter that none matches", "?subject=nobody", "", `"entries":[]`, 1),
		fixed("GET /internal/debug", "", "", "", "", 0),
		fixed("POST /internal/backup", "", "", "", "", 0),
	)
}

func (s *loadedBroker) listingCases() []boundsCase {
	// The pops that registered the groups have consumed nothing.
	lagging := s.wide*wideGroups + s.fan*s.groups + s.queues*manyPartitions
	return []boundsCase{
		fixed("GET /api/v1/resources/namespaces", "", "", "", `"namespace":"many"`, 1),
		fixed("GET /api/v1/resources/queues", "", "", "", `"name":"many.`, s.queues),
		fixed("GET /api/v1/status/queues", "largest page", "?limit=10000&namespace=many", "", `"name":"many.`, s.queues),
		fixed("GET /api/v1/resources/partitions", "last page", fmt.Sprint("?limit=100&offset=", s.batch-100), "", `"lagSeconds"`, 100),
		fixed("GET /api/v1/resources/queues/{queue}", "all partitions", "wide", "", `"oldestMessage"`, s.wide),
		fixed("GET /api/v1/resources/queues/{queue}", "many groups", "fan", "", `"oldestMessage"`, s.fan),
		fixed("GET /api/v1/resources/queues/{queue}/depth", "all partitions", "wide", "", `"partition":`, s.wide),
		fixed("GET /api/v1/status/queues/{queue}", "all partitions", "wide", "", `"oldestMessage"`, s.wide),
		fixed("GET /api/v1/consumer-groups", "", "", "", `"queueName"`, wideGroups+s.groups+s.queues),
		fixed("POST /api/v1/consumer-groups/positions", "most entries", "", string(listOf(`{"consumerGroup":"w0","entries":`, min(s.wide, 65536),
			func(i int) string { return fmt.Sprintf(`{"queue":"wide","partition":"%d"}`, i) }, "}")), `"offset"`, min(s.wide, 65536)),
		fixed("POST /api/v1/consumer-groups/positions", "all partitions", "", `{"consumerGroup":"w0"}`, `"entries"`, 1),
		fixed("GET /api/v1/consumer-groups/{group}", "all partitions", "w0", "", `"offsetLag"`, s.wide),
		fixed("GET /api/v1/consumer-groups/{group}", "many queues", "everywhere", "", `"offsetLag"`, s.queues*manyPartitions),
		fixed("GET /api/v1/consumer-groups/{group}/queues/{queue}/partitions", "largest page", "w0 wide?limit=1000&sort=age", "", `"head"`, min(s.wide, 1000)),
		fixed("GET /api/v1/consumer-groups/{group}/queues/{queue}/diagnosis", "", "w0 wide", "", `"findings"`, 1),
		fixed("GET /api/v1/backlog", "largest page", "?limit=1000&contains=many.", "", `"queue":"many.`, min(s.queues, 1000)),
		fixed("GET /api/v1/resources/queues/{queue}/partitions", "largest page", "wide?limit=1000", "", `"lastPushAt"`, min(s.wide, 1000)),
		fixed("GET /api/v1/leases", "", "?limit=1000", "", `"leases"`, 1),
		fixed("GET /api/v1/workers", "", "?limit=1000", "", `"workers"`, 1),
		fixed("GET /api/v1/consumer-groups/lagging", "no limit", "?minLagSeconds=0", "", `"offset_lag"`, min(lagging, 1_000_000)),
	}
}

func (s *loadedBroker) messageCases() []boundsCase {
	entries := func(more string) string {
		return string(listOf(`{"entries":`, min(s.wide, 1024), func(i int) string { return fmt.Sprintf(`{"queue":"wide","partition":"%d",%s}`, i, more) }, "}"))
	}
	return []boundsCase{
		fixed("GET /api/v1/messages", "largest page", "?limit=1000&queue=wide", "", `"txnHash"`, min(1000, 2*s.wide)),
		fixed("GET /api/v1/messages", "deep offset", fmt.Sprint("?limit=100&offset=", s.wide), "", `"txnHash"`, 100),
		fixed("GET /api/v1/messages", "status that none has", "?status=completed", "", `"txnHash"`, 0),
		fixed("GET /api/v1/messages", "search for a text", "?contains=nowhere", "", `"txnHash"`, 0),
		fixed("GET /api/v1/messages", "search with the largest filter", "?where="+largestFilter, "", `"txnHash"`, 0),
		fixed("GET /api/v1/messages", "search for an id", "?transactionId=nowhere", "", `"txnHash"`, 0),
		{route: "GET /api/v1/messages/{pid}/{txn}", form: "many groups", prepare: func() boundsRequest {
			m := s.pop("fan", "consumerGroup=f0&batch=1").Messages[0]
			return boundsRequest{"/api/v1/messages/" + m.PartitionID + "/" + m.Txn, nil, `"consumed":`, s.groups}
		}},
		fixed("POST /api/v1/fetch", "most entries", "", entries(`"offset":0`), `"ts"`, 2*min(s.wide, 1024)),
		fixed("POST /internal/export/done", "", "", `{"queue":"wide","partition":"0"}`, `"done"`, 1),
		fixed("POST /api/v1/fetch/offsets", "most entries", "", entries(`"timestamp":"`+s.between+`"`), `"offset":1,`, min(s.wide, 1024)),
		fixed("POST /api/v1/partitions/changed", "most entries", "", entries(`"limit":1000`), `"lastOffset"`, min(s.wide, 1024)*min(s.wide, 1000)),
		fixed("GET /api/v1/traces/{pid}/{txn}", "large traces", "p t", "", `"event_type"`, s.traces),
		fixed("GET /api/v1/traces/names", "first use", "", "", fmt.Sprintf(`"trace_count":%d,`, s.traces), 1),
		fixed("GET /api/v1/traces/by-name/{name}", "largest page", "n?limit=10000", "", `"event_type"`, s.traces),
		{route: "POST /api/v1/traces", form: "largest payload", prepare: func() boundsRequest {
			return boundsRequest{"/api/v1/traces", []byte(`{"partitionId":"p","transactionId":"large","data":` + textOf(s.bytes) + `}`), `"traceId"`, 1}
		}},
	}
}

func (s *loadedBroker) popCases() []boundsCase {
	const queue = "GET /api/v1/pop/queue/{queue}"
	newGroup := func(route, form, path string, count int) boundsCase {
		var group string
		return boundsCase{route: route, form: form, prepare: func() boundsRequest {
			group = s.fresh()
			return boundsRequest{path + "&batch=1&consumerGroup=" + group, nil, `"deliveryAttempt"`, count}
		}, after: func() { s.must(200, "DELETE", "/api/v1/consumer-groups/"+group, "") }}
	}
	lease := func(route, suffix, want string) boundsCase {
		return boundsCase{route: route, prepare: func() boundsRequest {
			return boundsRequest{"/api/v1/lease/" + s.pop("wide", "consumerGroup=w1&partitions=64").LeaseID + suffix, nil, want, 1}
		}}
	}
	return []boundsCase{
		newGroup(queue, "new group", "/api/v1/pop/queue/wide?subscriptionMode=all", 1),
		newGroup(queue, "new group, nothing to deliver", "/api/v1/pop/queue/wide?subscriptionMode=new", 0),
		newGroup(queue, "largest filter, no match", "/api/v1/pop/queue/wide?subscriptionMode=all&where="+largestFilter, 0),
		newGroup("GET /api/v1/pop", "new group on many queues", "/api/v1/pop?namespace=many&subscriptionMode=all", 1),
		{route: queue, form: "after a seek to the end", prepare: func() boundsRequest {
			s.must(200, "POST", "/api/v1/consumer-groups/w2/queues/wide/seek", `{"timestamp":"2000-01-01"}`)
			s.must(200, "POST", "/api/v1/consumer-groups/w2/queues/wide/seek", `{"toEnd":true}`)
			return boundsRequest{"/api/v1/pop/queue/wide?consumerGroup=w2", nil, `"deliveryAttempt"`, 0}
		}},
		{route: queue + "/partition/{partition}", form: "largest batch", after: s.dropScratch, prepare: func() boundsRequest {
			s.fillScratch(s.batch, 1, `"payload":`+textOf(600))
			return boundsRequest{"/api/v1/pop/queue/scratch/partition/0?batch=100000", nil, `"deliveryAttempt"`, s.batch}
		}},
		{route: queue, form: "largest headers", after: s.dropScratch, prepare: func() boundsRequest {
			s.fillScratch(s.batch/5, 1, `"payload":1,"headers":{"h":`+textOf(16000)+`}`)
			return boundsRequest{"/api/v1/pop/queue/scratch?batch=100000", nil, `"partitionsClaimed":1`, 1}
		}},
		lease("POST /api/v1/lease/{leaseId}/extend", "/extend", `"renewed":64`),
		lease("DELETE /api/v1/lease/{leaseId}", "", `"released":64`),
	}
}

func (s *loadedBroker) pushCases() []boundsCase {
	push := func(form string, n int, item func(i int) string) boundsCase {
		return boundsCase{route: "POST /api/v1/push", form: form, after: s.dropScratch, prepare: func() boundsRequest {
			if strings.Contains(form, "encrypted") {
				s.must(200, "POST", "/api/v1/configure", `{"queue":"scratch","options":{"encryptionEnabled":true}}`)
			}
			return boundsRequest{"/api/v1/push", listOf(`{"items":`, n, item, "}"), `"status":"queued"`, n}
		}}
	}
	large := func(int) string { return `{"queue":"scratch","payload":` + textOf(s.bytes) + `}` }
	return []boundsCase{
		// A million items with generated ids would exceed QUEEN_ENTRY_MAX_BYTES.
		push("most items, one partition", s.items/100*99, func(int) string { return `{"queue":"scratch","payload":1}` }),
		push("most items with ids, one partition", s.items, func(i int) string {
			return fmt.Sprintf(`{"queue":"scratch","transactionId":"%d","payload":1}`, i)
		}),
		push("100,000 items, one partition", s.items/10, func(int) string { return `{"queue":"scratch","payload":1}` }),
		push("100,000 items, a new partition each", s.items/10, func(i int) string { return tinyItem("scratch", i) }),
		push("most items, a new partition each", s.items, func(i int) string { return tinyItem("scratch", i) }),
		push("every partition of a queue with many groups", s.fan, func(i int) string { return tinyItem("fan", i) }),
		push("payload of 4 MiB", 1, func(int) string { return `{"queue":"scratch","payload":` + textOf(s.bytes/15) + `}` }),
		push("largest payload", 1, large),
		push("largest payload, encrypted", 1, large),
	}
}

func (s *loadedBroker) ackCases() []boundsCase {
	const route = "POST /api/v1/ack/batch"
	batch := func(form string, n, partitions int, status, want string) boundsCase {
		return boundsCase{route: route, form: form, after: s.dropScratch, prepare: func() boundsRequest {
			s.fillScratch(n, partitions, `"payload":1`)
			acks := s.leaseScratch(n)
			return boundsRequest{"/api/v1/ack/batch", listOf(`{"acknowledgments":`, n, func(i int) string { return acks[i] + status + "}" }, "}"), want, n}
		}}
	}
	return []boundsCase{
		batch("largest pop", s.batch, 1, "", `"success":true`),
		batch("10,000 to dead letters", s.batch/10, 1, `,"status":"dlq"`, `"dlq":true`),
		batch("largest pop, all to dead letters", s.batch, 1, `,"status":"dlq"`, `"dlq":true`),
		batch("largest body, many partitions", 5*s.batch, s.batch, "", `"success":true`),
		{route: route, form: "most items, all refused", prepare: func() boundsRequest {
			return boundsRequest{"/api/v1/ack/batch", listOf(`{"acknowledgments":`, s.items, func(int) string { return "{}" }, "}"), `"success":false`, s.items}
		}},
		{route: "POST /api/v1/ack", form: "largest error text", after: s.dropScratch, prepare: func() boundsRequest {
			s.fillScratch(1, 1, `"payload":1`)
			return boundsRequest{"/api/v1/ack", []byte(s.leaseScratch(1)[0] + `,"status":"dlq","error":` + textOf(s.bytes) + "}"), `"dlq":true`, 1}
		}},
	}
}

// atomicCases are the requests that write a single record, whatever their size.
func (s *loadedBroker) atomicCases() []boundsCase {
	transaction := func(form string, n int, item func(i int) string) boundsCase {
		return boundsCase{route: "POST /api/v1/transaction", form: form, after: s.dropScratch, prepare: func() boundsRequest {
			return boundsRequest{"/api/v1/transaction", listOf(`{"operations":[{"type":"push","items":`, n, item, "}]}"), `"messageId"`, n}
		}}
	}
	letters := func(form string, n int) boundsCase {
		return boundsCase{route: "POST /internal/import", form: form, after: s.dropScratch, prepare: func() boundsRequest {
			s.must(200, "POST", "/api/v1/configure", `{"queue":"scratch"}`)
			return boundsRequest{"/internal/import", listOf(`{"queue":"scratch","deadLetters":`, n, letter, "}"), fmt.Sprintf(`"deadLetters":%d,`, n), 1}
		}}
	}
	spread := func(i int) string { return tinyItem("scratch", i) }
	return []boundsCase{
		transaction("10,000 items, a new partition each", s.items/100, spread),
		transaction("most items, a new partition each", s.items, spread),
		letters("10,000 dead letters", s.items/100),
		letters("largest body", s.items/2),
		{route: "POST /internal/import/messages", form: "most items", after: s.dropScratch,
			prepare: func() boundsRequest {
				body := listOf(`{"items":`, 1000, spread, "}")
				return boundsRequest{"/internal/import/messages", body, `"queued"`, 1000}
			}},
	}
}

func (s *loadedBroker) letterCases() []boundsCase {
	one := func(route, want string, byID bool) boundsCase {
		return boundsCase{route: route, prepare: func() boundsRequest {
			id, address := s.newestDeadLetter()
			if !byID {
				id = strings.Replace(address, "/", " ", 1)
			}
			return boundsRequest{pathOf(route, id), nil, want, 1}
		}}
	}
	all := func(route, target, body, member string) boundsCase {
		return boundsCase{route: route, form: "all", prepare: func() boundsRequest {
			s.refillDeadLetters()
			return boundsRequest{pathOf(route, target), []byte(body), fmt.Sprintf(`"%s":%d,`, member, s.deadLetters), 1}
		}}
	}
	return []boundsCase{
		fixed("GET /api/v1/dlq", "largest page, deep offset", fmt.Sprint("?limit=10000&offset=", s.deadLetters/2), "", `"failedAt"`, min(10000, s.deadLetters/2)),
		{route: "GET /api/v1/dlq", form: "new search in the error texts", prepare: func() boundsRequest {
			return boundsRequest{"/api/v1/dlq?errorContains=" + s.fresh(), nil, `"totalCount":0`, 1}
		}},
		one("POST /api/v1/messages/{pid}/{txn}/retry", `"result":"moved"`, false),
		one("DELETE /api/v1/messages/{pid}/{txn}", `"success":true`, false),
		one("POST /api/v1/dlq/{id}/replay", `"result":"moved"`, true),
		one("DELETE /api/v1/dlq/{id}", `"deleted":1`, true),
		all("POST /api/v1/dlq/replay", "", `{"queue":"dead","limit":1000000}`, "replayed"),
		all("DELETE /api/v1/dlq", "?queue=dead", "", "deleted"),
	}
}

func (s *loadedBroker) adminCases() []boundsCase {
	const group = "/api/v1/consumer-groups/{group}"
	configure := func(form, queue string) boundsCase {
		return boundsCase{route: "POST /api/v1/configure", form: form, prepare: func() boundsRequest {
			s.names++
			return boundsRequest{"/api/v1/configure", fmt.Appendf(nil, `{"queue":"%s","options":{"retryLimit":%d}}`, queue, 10+s.names), `"configured":true`, 1}
		}}
	}
	deletion := fixed("DELETE /api/v1/resources/queues/{queue}", "all partitions", "wide", "", `"existed":true`, 1)
	deletion.once = true
	return []boundsCase{
		configure("all partitions", "wide"),
		configure("many groups", "fan"),
		{route: "POST /api/v1/configure", form: "ending 100,000 retry delays", after: s.dropScratch, prepare: func() boundsRequest {
			s.must(200, "POST", "/api/v1/configure", `{"queue":"scratch","options":{"redeliveryDelayMs":3600000}}`)
			s.fillScratch(s.batch, s.batch, `"payload":1`)
			acks := s.leaseScratch(s.batch)
			s.post("/api/v1/ack/batch", `{"acknowledgments":`, s.batch, 2000, func(i int) string { return acks[i] + `,"status":"failed"}` })
			return boundsRequest{"/api/v1/configure", []byte(`{"queue":"scratch"}`), `"configured":true`, 1}
		}},
		fixed("POST "+group+"/subscription", "many queues", "everywhere", `{"subscriptionTimestamp":"2000-01-01"}`, fmt.Sprintf(`"rowsUpdated":%d}`, s.queues+1), 1),
		{route: "POST " + group + "/subscription", form: "new filter, all partitions", prepare: func() boundsRequest {
			s.pop("wide", "consumerGroup=filtered&subscriptionMode=all&batch=1&where=data+exists")
			return boundsRequest{"/api/v1/consumer-groups/filtered/subscription", []byte(`{"queue":"wide","where":"data = 1"}`), `"where":"set"`, 1}
		}, after: func() { s.must(200, "DELETE", "/api/v1/consumer-groups/filtered", "") }},
		fixed("POST "+group+"/queues/{queue}/seek", "all partitions, by time", "w3 wide", `{"timestamp":"`+s.between+`"}`, fmt.Sprintf(`"partitionsUpdated":%d,`, s.wide), 1),
		fixed("POST "+group+"/queues/{queue}/partitions/{partition}/seek", "new group", "sought wide 0", `{}`, `"updated":true`, 1),
		fixed("GET "+group+"/queues/{queue}/filter", "", "w3 wide", "", `{}`, 1),
		fixed("POST "+group+"/queues/{queue}/pause", "", "w3 wide", `{}`, `"paused":true`, 1),
		fixed("POST "+group+"/queues/{queue}/resume", "all partitions", "w3 wide", "", `"paused":false`, 1),
		fixed("PUT "+group+"/queues/{queue}/flow", "all partitions", "w3 wide", `{"perKey":{"concurrency":1}}`, `"concurrency":1`, 1),
		fixed("GET "+group+"/queues/{queue}/flow", "", "w3 wide", "", `"leased":`, 1),
		fixed("GET /api/v1/resources/queues/{queue}/flows", "", "wide", "", `"w3"`, 1),
		fixed("PUT "+group+"/queues/{queue}/flow/keys/{key}", "", "w3 wide 1", `{"weight":2}`, `"weight":2`, 1),
		fixed("GET "+group+"/queues/{queue}/flow/keys", "a key for each partition", "w3 wide", "", `"weight":2`, 1),
		fixed("GET "+group+"/queues/{queue}/flow/keys/{key}", "", "w3 wide 1", "", `"weight":2`, 1),
		fixed("DELETE "+group+"/queues/{queue}/flow/keys/{key}", "", "w3 wide 1", "", `"key":"1"`, 1),
		fixed("POST "+group+"/queues/{queue}/flow/keys/{key}/pause", "", "w3 wide 1", `{}`, `"key_paused"`, 1),
		fixed("POST "+group+"/queues/{queue}/flow/keys/{key}/resume", "", "w3 wide 1", "", `"heldBy":null`, 1),
		fixed("DELETE "+group+"/queues/{queue}/flow", "all partitions", "w3 wide", "", `"success":true`, 1),
		fixed("POST "+group+"/queues/{queue}/partitions/{partition}/skip", "", "w3 wide 1", `{"deadLetter":true}`, `"success":true`, 1),
		fixed("POST /api/v1/resources/queues/{queue}/erase", "all partitions", "fan", `{"dryRun":true}`,
			fmt.Sprintf(`"partitions":%d`, s.fan), 1),
		{route: "GET /api/v1/resources/queues/{queue}/erasures/{erasure}", prepare: func() boundsRequest {
			const queue = "/api/v1/resources/queues/fan"
			var begun struct{ Erasure string }
			answer := s.must(200, "POST", queue+"/erase", `{"prefix":"nobody"}`)
			_ = json.Unmarshal(answer.body, &begun) //nolint:errcheck // the request then fails
			return boundsRequest{queue + "/erasures/" + begun.Erasure, nil, `"done":`, 1}
		}},
		{route: "POST /api/v1/resources/queues/{queue}/purge", form: "all partitions", prepare: func() boundsRequest {
			s.fill(s.fan, func(i int) string { return tinyItem("fan", i) })
			purged := fmt.Sprintf(`"partitions":%d`, s.fan)
			return boundsRequest{"/api/v1/resources/queues/fan/purge", []byte(`{}`), purged, 1}
		}},
		{route: "DELETE " + group + "/queues/{queue}", form: "all partitions", prepare: func() boundsRequest {
			s.pop("wide", "consumerGroup=w3&subscriptionMode=all")
			return boundsRequest{"/api/v1/consumer-groups/w3/queues/wide", nil, fmt.Sprintf(`"deletedPartitions":%d,`, s.wide), 1}
		}},
		{route: "DELETE " + group, form: "many queues", prepare: func() boundsRequest {
			s.must(200, "GET", "/api/v1/pop?namespace=many&subscriptionMode=all&consumerGroup=everywhere", "")
			return boundsRequest{"/api/v1/consumer-groups/everywhere", nil, fmt.Sprintf(`"deletedPartitions":%d,`, s.queues*manyPartitions), 1}
		}},
		deletion,
	}
}
