package conformance

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestST1_ThereAreThreeRoutes(t *testing.T) {
	r := newRunner(shared(t))
	for _, route := range [][2]string{{"GET", queriesPath}, {"DELETE", queriesPath + "/" + r.queryID}, {"POST", "/streams/v1/state/put"}} {
		if got := r.do(route[0], route[1], "").status; got != http.StatusNotFound && got != http.StatusMethodNotAllowed {
			t.Errorf("%v: status %d", route, got)
		}
	}
}

func TestST2_UnknownKeysAreIgnored(t *testing.T) {
	r := newRunner(shared(t), "a")
	r.register("h1", `"x":[1]`).want(http.StatusOK)
	r.commit(`"x":1`, stateOps(`{"type":"upsert","key":"k","value":1,"x":2}`), cycleAck("a", r.take().lease, `"x":3`))
	r.holdsRows("k=1", `"x":{}`)
}

func TestST3_BodiesOfTheWrongShape(t *testing.T) {
	e := shared(t)
	for _, path := range []string{queriesPath, streamStatePath, cyclePath} {
		e.post(path, "").refuses(http.StatusBadRequest, "Empty request body")
		e.post(path, "[]").refuses(http.StatusBadRequest, "request body must be a JSON object")
		for _, body := range []string{"{", "x", "{} {}"} {
			if text := e.post(path, body).obj(http.StatusBadRequest).str("error"); !strings.HasPrefix(text, "Invalid JSON: ") {
				t.Errorf("%s with %q: %q", path, body, text)
			}
		}
	}
}

func TestST4_RolesScopesAndTenants(t *testing.T) {
	_, e := own(t, "JWT_ENABLED=true", "JWT_SECRET="+jwtSecret, "QUEEN_TENANCY_HEADER=true", "QUEEN_KV_TRUSTED_PROXY=true")
	r := newRunner(e.as(`{"role":"read-write","sub":"runner"}`), "a")
	r.commit(stateOps(upsertOp("k", "1")), cyclePushes(`{"queue":`+quote(r.sink)+`,"producerSub":"forged"}`))
	r.output().msgs[0].is("producerSub", "runner")

	e.post(streamStatePath, r.body()).want(http.StatusUnauthorized)
	reader := r.on(e.as(`{"role":"read-only"}`))
	reader.holdsRows("k=1")
	reader.register("h1").want(http.StatusForbidden)
	reader.post(cyclePath, r.body()).want(http.StatusForbidden)

	limited := func(queues ...string) *runner {
		return r.on(e.as(`{"role":"read-write","queues":["` + strings.Join(queues, `","`) + `"]}`))
	}
	noQueries := func(r *runner) {
		if got := r.get("/api/v1/resources/streams").obj(http.StatusOK).list("queries"); len(got) != 0 {
			t.Errorf("lists %s", got[0].text())
		}
	}
	for _, half := range []*runner{limited(r.source, "mine"), limited(r.sink, "mine")} {
		half.register("h1").want(http.StatusForbidden)
		half.source, half.sink, half.partitionID = "mine", "mine", absentID
		half.register("h2", `"reset":true`).want(http.StatusForbidden)
		half.post(streamStatePath, half.body()).want(http.StatusForbidden)
		half.post(cyclePath, half.body(stateOps(deleteOp("k")))).obj(http.StatusForbidden).is("code", "forbidden_queue")
		noQueries(half)
	}
	whole, foreign := limited(r.source, r.sink), newRunner(r.env, "a")
	whole.commit(r.emit("ok"))
	whole.listed()
	whole.post(cyclePath, r.body(foreign.emit("no"))).want(http.StatusForbidden)
	whole.partitionID = foreign.partitionID
	whole.post(cyclePath, whole.body(cycleAck("a", ""))).want(http.StatusForbidden)

	tenant := r.on(r.with("x-queen-tenant", "11111111-1111-4111-8111-111111111111"))
	noQueries(tenant)
	tenant.holdsRows("")
	tenant.post(cyclePath, r.body(stateOps(deleteOp("k")))).obj(http.StatusOK).is("success", false, "queueName", nil)
	tenant.queryID = tenant.register("h2").obj(http.StatusOK).is("fresh", true).str("query_id")
	tenant.post(cyclePath, tenant.body(cycleAck("a", ""))).obj(http.StatusOK).is("error", "Message not found")
	r.holdsRows("k=1")
}

func TestST5_RequestsMayBeSentAgain(t *testing.T) {
	r := newRunner(shared(t), "a")
	body := r.body(stateOps(upsertOp("k", "1")), r.emit(""), cycleAck("a", r.take().lease))
	for i := range 4 {
		r.register("h1").obj(http.StatusOK).is("query_id", r.queryID)
		r.post(cyclePath, body).obj(http.StatusOK).is("success", i == 0)
	}
	if got := r.retained(r.sink); got != 1 {
		t.Errorf("the sink holds %d messages", got)
	}
}

func TestST6_QueriesAreListedByName(t *testing.T) {
	r := newRunner(shared(t))
	r.commit(stateOps(upsertOp("a", "1"), upsertOp("b", "2")))
	r.register("h1").want(http.StatusOK)
	q := r.listed().onlyKeys("id name sourceQueue sinkQueue configHash rows createdAt updatedAt")
	q.is("id", r.queryID, "sourceQueue", r.source, "sinkQueue", r.sink, "configHash", "h1", "rows", 2).matches(uuid7, "id")
	if q.when("updatedAt").Before(q.when("createdAt")) {
		t.Errorf("times of %s", q.text())
	}
	base := r.queryName
	for _, suffix := range []string{".a", ".A", ".b"} {
		r.queryName = base + suffix
		r.register("h2").obj(http.StatusOK).is("fresh", true)
	}
	page := r.get("/api/v1/resources/streams?limit=2&after="+arg(base)).obj(http.StatusOK).is("truncated", true, "nextAfter", base+".a")
	page.at("queries", 0).is("name", base+".A", "rows", 0)
	r.get("/api/v1/resources/streams?after=~").obj(http.StatusOK).is("truncated", false, "nextAfter", nil)
}

func TestST7_RowsBelongToAQueryAndAPartition(t *testing.T) {
	r := newRunner(shared(t), "a")
	r.commit(stateOps(upsertOp("k", "1")))
	other := newRunner(r.env)
	other.partitionID = r.partitionID
	other.holdsRows("")
	other.queryID, other.partitionID = r.queryID, absentID
	other.holdsRows("")
	r.post(cyclePath, strings.Replace(r.body(stateOps(upsertOp("k", "2"))), runnerGroup, "other", 1)).want(http.StatusOK)
	r.holdsRows("k=2")
}

func TestST8_KeysAndValuesComeBackUnchanged(t *testing.T) {
	r := newRunner(shared(t))
	const value = `{"ms":1793606400000,"x":0.1,"big":9007199254740993}`
	keys := []string{"", "\x00", "a:\x1f\"é😀", strings.Repeat("k", 8192), "\ufffd"}
	for _, key := range keys {
		r.commit(stateOps(upsertOp(key, value)))
	}
	rows := r.rows()
	for i, key := range keys {
		if rows[i].is("key", key); rows[i].at("value").text() != value {
			t.Errorf("row %s", rows[i].text())
		}
	}
	r.refuse("state_ops[0]: key is longer than 8192 bytes", stateOps(upsertOp(strings.Repeat("k", 8193), "1")))
	r.refuse("state_ops[0]: key contains half of a surrogate pair", stateOps(`{"type":"upsert","key":"\ud83d"}`))
	long := strings.Repeat("k", 70000)
	r.holdsRows("", `"keys":[`+quote(long)+`]`)
	r.holdsRows("", `"key_prefix":`+quote(long))
}

func TestST9_StateLastsAsLongAsItsPartition(t *testing.T) {
	b, e := own(t, "QUEEN_ENCRYPTION_KEY="+testKey, "RETENTION_INTERVAL=100")
	covers(t, "ST23")
	r := newRunner(e, "a", "b")
	r.commit(stateOps(upsertOp("k", `"tomato"`)), r.emit("out"), cycleAck("a", r.take().lease))
	b.Kill()
	if holds(t, b.Dir, "tomato") {
		t.Error("a value is stored in plain text")
	}
	r = r.on(b.Restart(t))
	r.output().want("out")
	r.take().want("b")
	r.seek(runnerGroup, r.source, `{"toEnd":true}`).want(http.StatusOK)
	r.del("/api/v1/consumer-groups/" + runnerGroup).want(http.StatusOK)
	r.holdsRows(`k="tomato"`)
	r.del("/api/v1/resources/queues/" + r.source).want(http.StatusOK)
	r.eventually("the removal of the row", func() bool { return len(r.rows()) == 0 })
	r.register("h1").obj(http.StatusOK).is("query_id", r.queryID, "fresh", false)
}

func TestST10_FieldsOfARegistration(t *testing.T) {
	r := newRunner(shared(t))
	for body, text := range map[string]string{
		`{}`:                             "name is required",
		`{"name":1,"source_queue":"s"}`:  "name is required",
		`{"name":"n","source_queue":""}`: "source_queue is required",
		`{"name":"n","source_queue":"s","config_hash":null}`:                                "config_hash is required",
		`{"name":"n","source_queue":"s","config_hash":"h","reset":"yes"}`:                   "reset must be true or false",
		`{"name":"n","source_queue":"s","config_hash":"` + strings.Repeat("h", 1025) + `"}`: "config_hash is longer than 1024 bytes",
	} {
		r.post(queriesPath, body).refuses(http.StatusBadRequest, text)
	}
	for _, sink := range []string{``, `,"sink_queue":null`, `,"sink_queue":""`} {
		r.register("h1").want(http.StatusOK)
		r.post(queriesPath, `{"name":`+quote(r.queryName)+`,"source_queue":"s","config_hash":"h1"`+sink+`}`).want(http.StatusOK)
		r.listed().is("sinkQueue", nil)
	}
}

func TestST11_QueueNamesAreOnlyRecorded(t *testing.T) {
	r := newRunner(shared(t))
	r.notThere(r.source)
	r.notThere(r.sink)
	r.sink = r.queue()
	r.commit(r.emit("a"))
	r.output().want("a")
}

func TestST12_OutcomesOfARegistration(t *testing.T) {
	r := newRunner(shared(t))
	r.commit(stateOps(upsertOp("k", "1")))
	r.source = r.queue()
	r.register("h1", `"reset":true`).obj(http.StatusOK).is("query_id", r.queryID, "fresh", false, "reset", false)
	r.listed().is("sourceQueue", r.source, "rows", 1)
	r.register("h2", `"reset":true`).obj(http.StatusOK).is("query_id", r.queryID, "fresh", false, "reset", true)
	r.listed().is("configHash", "h2", "rows", 0)
	r.holdsRows("")
	r.register("h1", `"reset":true`).obj(http.StatusOK).is("reset", true)
	r.holdsRows("")
}

func TestST13_ShapeOfARegistration(t *testing.T) {
	r := newRunner(shared(t))
	r.queryName = r.name("query")
	r.register("h", `"reset":true`).obj(http.StatusOK).onlyKeys("success query_id name config_hash fresh reset").
		is("success", true, "name", r.queryName, "config_hash", "h", "fresh", true, "reset", false)
}

func TestST14_AnotherHashIsAConflict(t *testing.T) {
	r := newRunner(shared(t))
	r.commit(stateOps(upsertOp("k", "1")))
	source := r.source
	r.source = r.queue()
	text := r.register("h2").obj(http.StatusConflict).is("success", false, "query_id", r.queryID, "name", r.queryName).str("error")
	for _, part := range []string{"config_hash mismatch", r.queryName, "reset:true"} {
		if !strings.Contains(text, part) {
			t.Errorf("%q lacks %q", text, part)
		}
	}
	r.listed().is("configHash", "h1", "sourceQueue", source, "rows", 1)
}

func TestST15_RegistrationsAreAtomicAndLeaveCursorsAlone(t *testing.T) {
	r := newRunner(shared(t), "a", "b")
	var racing []*pending
	for range 8 {
		racing = append(racing, r.start("POST", queriesPath, `{"name":"`+r.queryName+`.new","source_queue":"s","config_hash":"h"}`))
	}
	ids := map[string]bool{}
	for _, p := range racing {
		ids[p.wait(time.Minute).obj(http.StatusOK).str("query_id")] = true
	}
	if len(ids) != 1 {
		t.Errorf("ids %v", ids)
	}
	r.commit(cycleAck("a", r.take().lease))
	b := r.take().want("b")
	r.register("h2", `"reset":true`).want(http.StatusOK)
	r.leased(b.lease, true)
	if got := r.pending(r.source, runnerGroup); got != 1 {
		t.Errorf("%d messages are pending", got)
	}
}

func TestST16_TheHashIsComparedAsText(t *testing.T) {
	r := newRunner(shared(t))
	r.register("H1").want(http.StatusConflict)
	r.register("h1 ").want(http.StatusConflict)
}

func TestST17_IdsAreRequired(t *testing.T) {
	e := shared(t)
	for _, path := range []string{streamStatePath, cyclePath} {
		e.post(path, `{"query_id":1}`).refuses(http.StatusBadRequest, "query_id is required")
		e.post(path, `{"query_id":"x","partition_id":null}`).refuses(http.StatusBadRequest, "partition_id is required")
	}
}

func TestST18_Filters(t *testing.T) {
	r := newRunner(shared(t))
	const early, late, others = `a%={"windowEnd":10}`, ` ab={"windowEnd":10.5}`, ` b={"windowEnd":"1"} c={"WINDOWEND":1} d=[1] e={"windowEnd":null}`
	for row := range strings.FieldsSeq(early + late + others) {
		key, value, _ := strings.Cut(row, "=")
		r.commit(stateOps(upsertOp(key, value)))
	}
	r.holdsRows(early+late+others, `"keys":[]`, `"key_prefix":""`)
	r.holdsRows(early+late+others, `"keys":null`, `"key_prefix":null`, `"ripe_at_or_before":null`)
	r.holdsRows(early+late, `"keys":["ab","x","a%","ab"]`)
	r.holdsRows(early, `"key_prefix":"a%"`)
	r.holdsRows(early, `"ripe_at_or_before":10`)
	r.holdsRows(early+late, `"ripe_at_or_before":1.05e1`)
	r.holdsRows(late, `"keys":["ab","b"]`, `"key_prefix":"a"`)
	r.holdsRows("", `"keys":["ab"]`, `"ripe_at_or_before":10`)
	if got := r.postAnything(streamStatePath, r.body(`"keys":"b"`, `"key_prefix":1`, `"ripe_at_or_before":"1"`)).list("rows"); len(got) != 6 {
		t.Errorf("filters of the wrong type left %d rows", len(got))
	}
}

func TestST19_AllRowsComeSortedByKey(t *testing.T) {
	r := newRunner(shared(t))
	const n = 1500 // more than one chunk of a response
	var ops []string
	for i := range n {
		ops = append(ops, upsertOp(fmt.Sprintf("%04d", n-1-i), quote(strings.Repeat("v", 800))))
	}
	r.commit(stateOps(ops...))
	rows := r.rows()
	if len(rows) != n {
		t.Fatalf("%d rows", len(rows))
	}
	for i, row := range rows {
		row.is("key", fmt.Sprintf("%04d", i))
	}
	for _, ids := range [][2]string{{r.queryID, "no uuid"}, {"no uuid", absentID}, {absentID, absentID}, {"", ""}} {
		r.queryID, r.partitionID = ids[0], ids[1]
		r.holdsRows("")
	}
}

func TestST20_AReadSeesWholeCycles(t *testing.T) {
	r := newRunner(shared(t))
	set := func(i int) string { return stateOps(upsertOp("a", fmt.Sprint(i)), upsertOp("z", fmt.Sprint(i))) }
	r.commit(set(0))
	for i := 1; i <= 20; i++ {
		cycle := r.start("POST", cyclePath, r.body(set(i)))
		if rows := r.rows(); rows[0].num("value") != rows[1].num("value") || rows[0].num("value") < int64(i-1) {
			t.Fatalf("during cycle %d: %s and %s", i, rows[0].text(), rows[1].text())
		}
		cycle.wait(time.Minute).want(http.StatusOK)
	}
}

func TestST21_ShapeOfARow(t *testing.T) {
	r := newRunner(shared(t))
	r.commit(stateOps(upsertOp("k", "1")))
	r.rows()[0].onlyKeys("key value updated_at").matches(timeMilli, "updated_at")
}
