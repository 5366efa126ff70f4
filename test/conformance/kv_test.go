package conformance

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"
)

var timeWithOffset = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{0,5}[1-9])?\+00:00$`)

func TestK1_AValueIsAnyJSON(t *testing.T) {
	n := sharedNamespace(t)
	n.read("k").onlyKeys("index op found key").is("op", "get", "found", false, "key", "k")
	for sent, stored := range map[string]string{
		"null": "null", `"a b"`: `"a b"`, "9007199254740993": "9007199254740993", "{ \"a\" : [1,\n\"<x y>\"] }": `{"a":[1,"<x y>"]}`,
	} {
		version := n.store("k", sent)
		row := n.read("k").onlyKeys("index op found key value version expiresAt updatedAt")
		row.is("found", true, "version", version, "expiresAt", nil).matches(timeWithOffset, "updatedAt")
		wantJSON(row, "value", stored)
	}
}

func TestK2_AnExpiredRowIsAbsentForEveryOperation(t *testing.T) {
	n := sharedNamespace(t)
	begun := time.Now()
	version := n.kv(n.op("put", "k", `"value":"text","ttlSeconds":1`))[0].num("version")
	n.awaitExpiry("k")
	n.atLeast(begun, time.Second, "the row's life")
	results := n.kv(n.op("getMany", "", `"keys":["k"]`), n.op("getPrefix", "", `"prefix":"k"`), n.op("check", "k", expect(version)))
	wantKeys(results[0], "")
	wantKeys(results[1], "")
	results[2].is("reason", "absent", "value", nil, "version", 0)
	n.kv(n.incrOp("k", "2"))[0].is("applied", true, "value", 2)
	n.kv(n.op("put", "far", `"value":1,"ttlSeconds":1e18`))
	n.read("far").is("expiresAt", "9999-12-31T23:59:59+00:00")
}

func TestK3_VersionsOfAKeyOnlyRise(t *testing.T) {
	n := sharedNamespace(t)
	last := int64(0)
	for _, op := range []string{n.putOp("k", "1"), n.incrOp("k", "0"), n.putOp("k", "1"), n.op("putIfAbsent", "k", `"value":1`, forever)} {
		if strings.Contains(op, "putIfAbsent") {
			n.kv(n.op("delete", "k"))
		}
		version := n.kv(op)[0].is("applied", true).num("version")
		if version <= last {
			t.Errorf("version %d follows %d", version, last)
		}
		last = version
	}
}

func TestK4_VersionZeroMeansNoRow(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.op("delete", "k"))[0].is("version", 0)
	if version := n.store("k", "1"); version < 1 || version >= 1<<53 {
		t.Errorf("version %d", version)
	}
}

func TestK5_PutReplacesValueAndExpiry(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.op("put", "k", `"value":1,"ttlSeconds":600`))[0].onlyKeys("index op applied key value version").is("op", "put", "key", "k", "value", 1)
	if row := n.read("k"); row.when("expiresAt").Sub(row.when("updatedAt")) != 600*time.Second {
		t.Errorf("the row is %s", row.text())
	}
	n.store("k", "2")
	n.read("k").is("value", 2, "expiresAt", nil)
}

func TestK6_Verdicts(t *testing.T) {
	n := sharedNamespace(t)
	f := func(kind, condition, absent, same, other string) {
		t.Helper()
		for i, want := range []string{absent, same, other} {
			key, version := n.name("k"), int64(1)
			if i > 0 {
				version = n.store(key, "1") + int64(i-1)
			}
			var members []string
			if strings.HasPrefix(kind, "put") {
				members = []string{`"value":2`, forever}
			}
			if condition != "" {
				members = append(members, strings.Replace(condition, "N", fmt.Sprint(version), 1))
			}
			result := n.kv(n.op(kind, key, members...))[0].is("op", kind, "applied", want == "")
			if want == "" {
				result.lacks("reason")
				continue
			}
			result.is("reason", want)
			if row := n.read(key).is("found", i > 0); i > 0 {
				row.is("value", 1)
			}
		}
	}
	f("put", `"expect":0`, "", "exists", "exists")
	f("putIfAbsent", "", "", "exists", "exists")
	f("putIfAbsent", `"expect":0`, "", "exists", "exists")
	f("put", `"expect":N`, "absent", "", "version")
	f("delete", "", "absent", "", "")
	f("delete", `"expect":0`, "", "exists", "exists")
	f("delete", `"expect":N`, "absent", "", "version")
	f("check", `"expect":0`, "", "exists", "exists")
	f("check", `"expect":N`, "absent", "", "version")
}

func TestK7_ALoserAndADeleteCarryTheRow(t *testing.T) {
	n := sharedNamespace(t)
	version := n.store("k", `"old"`)
	n.kv(n.putOp("k", "2", expect(0)))[0].is("value", "old", "version", version)
	n.kv(n.op("delete", "k"))[0].is("applied", true, "value", "old", "version", version)
	n.kv(n.putOp("k", "2", expect(version)))[0].is("value", nil, "version", 0)
	n.kv(n.op("delete", "k", expect(0)))[0].is("applied", true, "value", nil, "version", 0)
}

func TestK8_OneOfConcurrentPutsIfAbsentApplies(t *testing.T) {
	n := sharedNamespace(t)
	answers := n.concurrently(16, "/api/v1/kv", func(i int) string {
		return operationsOf(n.op("putIfAbsent", "k", fmt.Sprint(`"value":`, i), forever))
	})
	if won := countTrue(answers, "applied"); won != 1 {
		t.Errorf("%d have applied", won)
	}
}

func TestK9_IncrAddsAnyNumber(t *testing.T) {
	n := sharedNamespace(t)
	for _, step := range [][2]string{{"5", "5"}, {"-7", "-2"}, {"0", "-2"}, {"0.5", "-1.5"}} {
		wantJSON(n.kv(n.incrOp("k", step[0]))[0].is("op", "incr", "applied", true), "value", step[1])
	}
}

func TestK10_ACounterKeepsItsExpiry(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.op("incr", "k", `"delta":1,"ttlSeconds":600`))
	expires := n.read("k").str("expiresAt")
	n.kv(n.incrOp("k", "1"))
	n.read("k").is("value", 2, "expiresAt", expires)
}

func TestK11_ASumBeyondABoundIsNotStored(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.incrOp("k", "4", `"max":3`))[0].is("applied", false, "reason", "limit", "value", 0, "version", 0)
	version := n.kv(n.incrOp("k", "3", `"min":3,"max":3`))[0].is("applied", true).num("version")
	n.kv(n.incrOp("k", "-4", `"min":0`))[0].is("reason", "limit", "value", 3, "version", version)
	n.read("k").is("value", 3, "version", version)
	n.store("huge", "1.7e308")
	n.kv(n.incrOp("huge", "1e308"))[0].is("reason", "limit")
}

func TestK12_IncrNeedsANumber(t *testing.T) {
	n := sharedNamespace(t)
	for _, value := range []string{`"1"`, "null", "[1]", "0." + strings.Repeat("1", 5000)} {
		version := n.store("k", value)
		n.kv(n.incrOp("k", "1"))[0].is("applied", false, "reason", "type", "value", 0, "version", version)
	}
}

func TestK13_SumsAreExactAndAllCount(t *testing.T) {
	n := sharedNamespace(t)
	f := func(value, delta, sum string) {
		t.Helper()
		n.store("k", value)
		wantJSON(n.kv(n.incrOp("k", delta))[0], "value", sum)
	}
	f("0.1", "0.2", "0.3")
	f("9.5", "0.50", "10")
	f("-1", "1", "0")
	f("1e2", "1E-2", "100.01")
	f("12345678901234567890123456789012345678", "1", "12345678901234567890123456789012345679")
	f("1e300", "1", "1e+300")
	f("1e-999999999", "1", "1")
	n.concurrently(16, "/api/v1/kv", func(int) string { return operationsOf(n.incrOp("count", "1")) })
	n.read("count").is("value", 16)
}

func TestK14_CheckChangesNothing(t *testing.T) {
	n := sharedNamespace(t)
	version := n.store("k", "1")
	n.kv(n.op("check", "k", expect(version)))[0].onlyKeys("index op applied key version").is("applied", true, "version", version)
	n.kv(n.op("check", "k", expect(version+1)))[0].is("value", 1)
	n.read("k").is("version", version)
}

func TestK15_ALoserDoesNotHinderTheOthers(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.putOp("a", "1", expect(7)), n.putOp("b", "2"))[0].is("applied", false)
	n.read("b").is("value", 2)
}

func TestK16_ARequiredLoserUndoesTheCall(t *testing.T) {
	n := sharedNamespace(t)
	version := n.store("z", "true")
	lost := func(r reply, index int) {
		t.Helper()
		r.obj(http.StatusOK).onlyKeys("ok reason failedIndex kvReason version value").
			is("ok", false, "reason", "kv_precondition", "failedIndex", index, "kvReason", "exists", "version", version, "value", true)
	}
	lost(n.kvCall(n.putOp("a", "1"), n.putOp("z", "1", expect(0), `"required":true`)), 1)
	n.read("a").is("found", false)
	lost(n.do("DELETE", "/api/v1/kv/"+n.ns+"/z", `{"expect":0,"required":true}`), 0)
}

func TestK17_OperationsRunInTheOrderOfTheirKeys(t *testing.T) {
	n := sharedNamespace(t)
	n.store("k", "1")
	results := n.kv(n.op("getPrefix", "", `"prefix":"k"`), n.op("getMany", "", `"keys":["k"]`), n.op("get", "k"), n.putOp("k", "2"), n.op("get", "k"))
	results[0].at("rows", 0).is("value", 2)
	results[1].at("rows", 0).is("value", 2)
	results[2].is("value", 1)
	results[4].is("value", 2)
	failing := func(key string) string { return n.op("check", key, expect(1), `"required":true`) }
	n.kvCall(failing("b"), failing("a")).obj(http.StatusOK).is("failedIndex", 1)
}

func TestK18_AReadNeverSeesPartOfACall(t *testing.T) {
	n := sharedNamespace(t)
	for _, a := range n.concurrently(16, "/api/v1/kv", func(int) string {
		return operationsOf(n.incrOp("a", "1"), n.incrOp("b", "1"), n.op("getMany", "", `"keys":["a","b"]`))
	}) {
		count := a.num("results", 0, "value")
		for _, row := range a.list("results", 2, "rows") {
			row.is("value", count)
		}
	}
	n.kv(n.putOp("a", "0", expect(0)), n.op("get", "b"))[1].is("value", 16)
}

func TestK19_GetManySortsRowsButNotMissingKeys(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.putOp("b", "1"), n.putOp("a", "2"))
	result := n.kv(n.op("getMany", "", `"keys":["z","b","y","a","b"]`))[0].onlyKeys("index op rows missing truncated")
	wantJSON(wantKeys(result, "a b").is("truncated", false), "missing", `["z","y"]`)
	result.at("rows", 0).onlyKeys("key value version expiresAt updatedAt")
}

func TestK20_GetPrefixComparesBytes(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.putOp("a%1", "1"), n.putOp("a%B", "1"), n.putOp("a%é", "1"), n.putOp("a%a", "1"), n.putOp("ab", "1"), n.putOp("a", "1"))
	f := func(members, keys string) node {
		t.Helper()
		return wantKeys(n.kv(n.op("getPrefix", "", `"prefix":"a%"`, members))[0], keys)
	}
	f(`"after":null`, "a%1 a%B a%a a%é")
	f(`"after":"","limit":99999`, "a%1 a%B a%a a%é")
	f(`"after":"a%B"`, "a%a a%é")
	f(`"after":"b"`, "")
	f(`"limit":-5,"keysOnly":true`, "a%1").at("rows", 0).onlyKeys("key version expiresAt updatedAt")
}

func TestK21_TruncatedMeansMoreLiveRows(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.putOp("k1", "1"), n.putOp("k2", "1"), n.op("put", "k3", `"value":1,"ttlSeconds":1`))
	n.awaitExpiry("k3")
	page := func(members string) node { return n.kv(n.op("getPrefix", "", `"prefix":"k"`, members))[0] }
	page(`"limit":1`).onlyKeys("index op rows truncated nextAfter").is("truncated", true, "nextAfter", "k1")
	page(`"limit":2`).is("truncated", false, "nextAfter", nil)
}

func TestK22_ReadsShareABudget(t *testing.T) {
	n := sharedNamespace(t, "K19")
	keys := n.fill(66)
	page := n.kv(n.op("getPrefix", "", `"prefix":"big"`), n.op("get", keys[65]))
	wantKeys(page[0], strings.Join(keys[:63], " ")).is("truncated", true, "nextAfter", keys[62])
	page[1].is("found", true)
	second := n.kv(n.op("getPrefix", "", `"prefix":"big"`), n.op("getPrefix", "", `"prefix":"big"`))[1]
	wantKeys(second, keys[0]).is("truncated", true, "nextAfter", keys[0])
	many := n.kv(n.op("getMany", "", `"keys":["`+strings.Join(keys, `","`)+`"]`))[0]
	wantJSON(wantKeys(many, strings.Join(keys[:64], " ")).is("truncated", true), "missing", "[]")
}

func TestK23_ARepeatedIncrCountsAgain(t *testing.T) {
	n := sharedNamespace(t)
	n.kv(n.incrOp("k", "1"))
	n.kv(n.incrOp("k", "1"))[0].is("value", 2)
}

func TestK24_RowsAndVersionsSurviveRestarts(t *testing.T) {
	b, e := own(t)
	covers(t, "K3")
	n := e.namespace()
	kept := n.store("kept", "1")
	e.push(n.ns, "p", "m")
	e.del("/api/v1/resources/queues/" + n.ns).want(http.StatusOK)
	last := kept
	for _, end := range []func(){b.Kill, b.Stop, b.Kill} {
		version := n.store("brief", "2")
		if version <= last {
			t.Errorf("version %d follows %d", version, last)
		}
		n.kv(n.op("delete", "brief"))
		end()
		n.env, last = b.Restart(t), version
		n.read("kept").is("value", 1, "version", kept)
		n.read("brief").is("found", false)
	}
}
