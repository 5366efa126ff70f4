package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
)

func TestK1_RoutesWithTheKeyInThePath(t *testing.T) {
	n := sharedNamespace(t)
	path := "/api/v1/kv/" + n.ns + "/a/b%2Fc%20d"
	version := n.do("PUT", path, `{"value":1,"forever":true}`).obj(http.StatusOK).is("applied", true, "key", "a/b/c d").num("version")
	got := n.get(path)
	if got.obj(http.StatusOK).is("found", true, "value", 1); got.header.Get("ETag") != fmt.Sprintf(`"%d"`, version) {
		t.Errorf("ETag is %q", got.header.Get("ETag"))
	}
	wantRejection(n.del(path+"?expect=9"), http.StatusBadRequest, "kv_bad_request", "kv_no_query_string")
	wantRejection(n.do("DELETE", path, `{"key":"other"}`), http.StatusBadRequest, "kv_bad_request", "kv_field_in_path")
	wantRejection(n.do("PUT", path, ""), http.StatusBadRequest, "kv_bad_request", "kv_bad_body")
	n.do("DELETE", path, "null").obj(http.StatusOK).is("applied", true, "version", version)
	n.del(path).obj(http.StatusOK).is("reason", "absent")
	if got = n.get(path); got.header.Get("ETag") != "" {
		t.Error("a miss has an ETag")
	}
	got.obj(http.StatusOK).is("found", false)
}

func TestK20_Listings(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.putOp("a", "12"), n.putOp("b", "345"))
	find(t, n.get("/api/v1/resources/kv/namespaces").obj(http.StatusOK).list("namespaces"), "namespace", n.ns).is("keys", 2)
	list := func(members string) node {
		return n.post("/api/v1/resources/kv/list", `{"namespace":"`+n.ns+`"`+members+`}`).obj(http.StatusOK)
	}
	wantKeys(list(""), "a b").is("bytes", 5, "truncated", false).at("rows", 0).lacks("expired").matches(timeMicro, "updatedAt")
	wantKeys(list(`,"limit":1,"includeExpired":true`), "a").is("nextAfter", "a").at("rows", 0).is("expired", false)
	wantKeys(list(`,"after":"a","keysOnly":true`), "b").is("bytes", 0)
	wantRejection(n.post("/api/v1/resources/kv/list", `{}`), http.StatusBadRequest, "kv_bad_request", "kv_bad_namespace")
}

func TestK1_AnInvalidCallChangesNothing(t *testing.T) {
	n := sharedNamespace(t)
	wantJSON(n.kvCall().obj(http.StatusOK), "results", "[]")
	for _, body := range []string{"", "{", "{}", "7", `{"operations":{}}`, `{"operations":[]} x`, `[nul]`} {
		wantRejection(n.post("/api/v1/kv", body), http.StatusBadRequest, "kv_bad_request", "kv_bad_body")
	}
	valid := n.putOp("valid", "1")
	for reason, calls := range map[string][]string{
		"kv_unknown_op":            {`{}`, n.op("cas", "k"), `{"op":1}`},
		"kv_bad_namespace":         {`{"op":"get","key":"k"}`, `{"op":"get","ns":"A","key":"k"}`, `{"op":"get","ns":".a","key":"k"}`, `{"op":"get","ns":"\u0000a","key":"k"}`, `{"op":"get","ns":"` + strings.Repeat("a", 65) + `","key":"k"}`},
		"kv_bad_key":               {n.op("get", ""), n.op("get", "", `"key":""`), n.op("get", "a\x00"), n.op("get", "", `"key":"\ud800"`), n.op("getMany", "", `"keys":[1]`)},
		"kv_prefix_required":       {n.op("getPrefix", ""), n.op("getPrefix", "", `"prefix":""`)},
		"kv_expiry_not_specified":  {n.op("put", "k", `"value":1`), n.op("incr", "k", `"delta":1,"forever":false`), n.putOp("k", "1", `"ttlSeconds":5`)},
		"kv_bad_ttl":               {n.op("put", "k", `"value":1,"ttlSeconds":0`), n.op("put", "k", `"value":1,"ttlSeconds":1.5`), n.putOp("k", "1", `"ttlSeconds":null`), n.op("put", "k", `"value":1,"ttlSeconds":"5"`)},
		"kv_bad_expect":            {n.putOp("k", "1", expect(-1)), n.putOp("k", "1", `"expect":null`), n.op("check", "k"), n.op("putIfAbsent", "k", `"value":1`, forever, expect(1))},
		"kv_duplicate_key_in_call": {valid, n.op("get", "valid") + "," + n.op("check", "valid", expect(0))},
		"kv_too_many_ops":          {strings.Join(slices.Repeat([]string{n.op("get", "k")}, 256), ",")},
		"kv_too_many_keys":         {n.op("getMany", "", `"keys":["k"`+strings.Repeat(`,"k"`, 1023)+`]`), n.op("getMany", "", `"keys":["k"`+strings.Repeat(`,"k"`, 5000)+`]`), n.op("getPrefix", "", `"prefix":"a","limit":1000`) + "," + n.op("getPrefix", "", `"prefix":"b"`)},
		"kv_tenant_not_an_input":   {n.op("get", "k", `"tenant":"t"`), n.op("get", "k", `"tenantId":null`), n.op("get", "k", `"_tenant":1`)},
		"kv_bad_request": {
			"1", n.op("put", "k", forever), n.op("incr", "k", forever), n.incrOp("k", `"1"`), n.incrOp("k", "1", `"max":"2"`), n.incrOp("k", "1e999"),
			n.incrOp("k", "1", expect(1)), n.putOp("k", "1", `"required":1`), n.op("getMany", "", `"keys":"k"`),
			n.op("getPrefix", "", `"prefix":"a","limit":1.5`), n.op("getPrefix", "", `"prefix":"a","keysOnly":1`), n.op("getPrefix", "", `"prefix":"a","after":1`),
		},
	} {
		for _, call := range calls {
			wantRejection(n.kvCall(valid, call), http.StatusBadRequest, "kv_bad_request", reason)
		}
	}
	wantRejection(n.kvCall(valid, n.op("get", strings.Repeat("k", 513))), http.StatusRequestEntityTooLarge, "payload_too_large", "kv_key_too_large")
	wantRejection(n.kvCall(valid, n.putOp("k", quote(strings.Repeat("v", 65535)))), http.StatusRequestEntityTooLarge, "payload_too_large", "kv_value_too_large")
	n.read("valid").is("found", false)
	n.store(strings.Repeat("k", 512), "[ "+quote(strings.Repeat("v", 65532))+" ]")
}

func TestK5_AFullStoreRefusesOnlyGrowth(t *testing.T) {
	_, e := own(t, "QUEEN_KV_MAX_MB=1")
	covers(t, "X10")
	n, q := e.namespace(), e.queue()
	keys := n.fill(15)
	more := n.putOp("more", quote(strings.Repeat("x", 65534)))
	wantRejection(n.kvCall(more), http.StatusForbidden, "kv_quota_exceeded", "kv_store_full")
	wantRejection(e.transactWith(`"kv":[`+more+`]`, txPush(item(q, "p", "a", "1"))), http.StatusForbidden, "kv_quota_exceeded", "kv_store_full")
	e.notThere(q)
	n.fill(15)
	n.kv(n.op("delete", keys[0]))[0].is("applied", true)
	n.kv(more)[0].is("applied", true)
}

func TestK24_TheSwitchIsDurable(t *testing.T) {
	b, e := own(t)
	n := e.namespace()
	n.store("k", "1")
	e.post("/api/v1/system/kv-timers", `{"other":true}`).want(http.StatusBadRequest)
	e.post("/api/v1/system/kv-timers", `{"kv":false}`).obj(http.StatusOK).is("kvEnabled", false, "timersScheduleEnabled", true, "timersFireEnabled", true)
	b.Stop()
	n.env = b.Restart(t)
	n.get("/api/v1/system/kv-timers").obj(http.StatusOK).is("kvEnabled", false)
	for _, r := range []reply{n.kvCall(n.op("get", "k")), n.post("/api/v1/locks", operationsOf(lockOp("get", "l"))), n.transactWith(`"kv":[` + n.putOp("k", "2") + `]`)} {
		if wantRejection(r, http.StatusServiceUnavailable, "kv_disabled", "kv_disabled"); r.header.Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
	}
	n.post("/api/v1/system/kv-timers", `{"kv":true}`).want(http.StatusOK)
	b.Stop()
	n.env = b.Restart(t)
	n.read("k").is("value", 1)
}

func TestK25_ConditionsInHeaders(t *testing.T) {
	n := sharedNamespace(t)
	path, value := "/api/v1/kv/"+n.ns+"/k", `{"value":2,"forever":true}`
	tag := fmt.Sprintf(`"%d"`, n.store("k", "1"))
	n.with("If-None-Match", tag).get(path).want(http.StatusNotModified)
	wantRejection(n.with("If-None-Match", "*").do("PUT", path, value), http.StatusPreconditionFailed, "precondition_failed", "version")
	n.with("If-Match", tag).do("PUT", path, value).obj(http.StatusOK).is("applied", true)
	wantRejection(n.with("If-Match", tag).del(path), http.StatusPreconditionFailed, "precondition_failed", "version")
	n.read("k").is("value", 2)
}
