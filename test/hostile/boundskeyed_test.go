package hostile

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
)

// kvCases fill the store with as many keys as the queue "wide" has partitions.
func (s *loadedBroker) kvCases() []boundsCase {
	const batch = "POST /api/v1/kv"
	s.post("/api/v1/kv", `{"operations":`, s.wide, 256, func(i int) string {
		return fmt.Sprintf(`{"op":"put","ns":"n%d","key":"k%d","value":1,"forever":true}`, i%s.queues, i)
	})
	value := textOf(min(s.bytes/256, 65534))
	each := func(format string) string {
		return string(listOf(`{"operations":`, 256, func(i int) string { return fmt.Sprintf(format, i) }, "}"))
	}
	semaphores := string(listOf(`{"operations":`, 4, func(i int) string {
		return fmt.Sprintf(`{"op":"acquire","name":"s%d","limit":1024,"owner":"new","ttlSeconds":1}`, i)
	}, "}"))
	slots := min(s.wide, 4096)
	s.post("/api/v1/kv", `{"operations":`, slots, 256, func(i int) string {
		return fmt.Sprintf(`{"op":"put","ns":"queen-locks","key":"s%d#%d","value":{"owner":"o"},"forever":true}`, i%4, i/4)
	})
	return []boundsCase{
		fixed(batch, "largest values", "", each(`{"op":"put","ns":"big","key":"k%d","value":`+value+`,"forever":true}`), `"applied":true`, 256),
		fixed(batch, "largest reads", "", each(`{"op":"get","ns":"big","key":"k%d"}`), `"found":true`, 256),
		fixed(batch, "incr of largest values", "", each(`{"op":"incr","ns":"big","key":"k%d","delta":1,"forever":true}`), `"reason":"type"`, 256),
		fixed("PUT /api/v1/kv/{ns}/{key}", "", "big k", `{"value":`+value+`,"forever":true}`, `"applied":true`, 1),
		fixed("GET /api/v1/kv/{ns}/{key}", "", "big k", "", `"found":true`, 1),
		fixed("DELETE /api/v1/kv/{ns}/{key}", "", "big k", "", `"op":"delete"`, 1),
		fixed("GET /api/v1/resources/kv/namespaces", "", "", "", `"namespace":"n`, s.queues),
		fixed("POST /api/v1/resources/kv/list", "largest page", "", `{"namespace":"big","limit":1000}`, `"bytes"`, 1),
		fixed("POST /api/v1/locks", "most slots", "", semaphores, `"op":"acquire"`, 4),
		fixed("GET /api/v1/system/kv-timers", "", "", "", `"kvEnabled":true`, 1),
		fixed("POST /api/v1/system/kv-timers", "", "", `{"kv":true}`, `"kvEnabled":true`, 1),
	}
}

// timerCases schedule as many timers as the queue "wide" has partitions.
func (s *loadedBroker) timerCases() []boundsCase {
	schedule := func(queue string, bytes int) func(i int) string {
		payload := base64.StdEncoding.EncodeToString([]byte(textOf(bytes)))
		return func(i int) string {
			return fmt.Sprintf(`{"op":"schedule","queue":%q,"timerKey":"k%d","txn":"t","delayMs":%d,"payload":%q}`, queue, i, 86_400_000+i*100, payload)
		}
	}
	s.post("/api/v1/timers", `{"operations":`, s.wide, 256, schedule("later", 1))
	const large = 40 // their base64 fits into the largest body
	return []boundsCase{
		fixed("POST /api/v1/timers", "largest payloads", "", string(listOf(`{"operations":`, large, schedule("large", s.bytes/60-2), "}")), `"ok":true`, large),
		fixed("GET /api/v1/timers/{queue}/{timerKey}", "largest payload", "large k0", "", `"found":true`, 1),
		fixed("GET /api/v1/timers/{queue}", "largest payloads", "large", "", `"timerKey"`, large),
		fixed("GET /api/v1/timers/{queue}", "largest page", "later?limit=1000", "", `"timerKey"`, min(s.wide, 1000)),
		fixed("GET /api/v1/timers/{queue}", "count", "later?mode=count&prefix=k", "", fmt.Sprintf(`{"count":%d}`, s.wide), 1),
		fixed("GET /api/v1/resources/timers", "", "", "", `"queue":"later"`, 1),
		fixed("GET /api/v1/resources/timers/{queue}", "largest page", "later?limit=1000", "", `"timerKey"`, min(s.wide, 1000)),
		fixed("POST /api/v1/resources/timers/{queue}/cancel", "dry run", "later", `{"prefix":"k","dryRun":true}`, `"before"`, 1),
		fixed("POST /api/v1/resources/timers/{queue}/fire", "", "later", `{"timerKey":"k0"}`, `"messageId"`, 1),
		fixed("DELETE /api/v1/timers/{queue}/{timerKey}", "largest payload", "large k0", "", `"timerKey"`, 1),
	}
}

func (s *loadedBroker) streamCases() []boundsCase {
	register := func(hash string) string {
		return `{"name":"query","source_queue":"wide","reset":true,"config_hash":"` + hash + `"}`
	}
	var query struct {
		ID string `json:"query_id"`
	}
	if err := json.Unmarshal(s.must(200, "POST", "/streams/v1/queries", register("first")).body, &query); err != nil {
		s.t.Fatal(err)
	}
	address := `{"query_id":"` + query.ID + `","partition_id":"00000001-0000-7000-8000-000000000000"`
	cycle := listOf(address+`,"state_ops":`, s.batch, func(i int) string {
		return fmt.Sprintf(`{"type":"upsert","key":"k%d","value":{"windowEnd":%d}}`, i, i)
	}, "}")
	return []boundsCase{
		fixed("POST /streams/v1/cycle", "most operations", "", string(cycle), fmt.Sprintf(`"state_ops_applied":%d`, s.batch), 1),
		fixed("POST /streams/v1/state/get", "all rows", "", address+`,"ripe_at_or_before":1e9}`, `"updated_at"`, s.batch),
		fixed("GET /api/v1/resources/streams", "", "", "", fmt.Sprintf(`"rows":%d`, s.batch), 1),
		fixed("POST /streams/v1/queries", "reset", "", register("second"), `"success":true`, 1),
	}
}
