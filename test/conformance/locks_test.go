package conformance

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func lockOp(kind, name string, members ...string) string {
	return "{" + strings.Join(append(members, `"op":`+quote(kind), `"name":`+quote(name)), ",") + "}"
}

// lock is a lock that no other test uses. Its namespace is that of all permits.
type lock struct {
	namespace
	lockName string
}

func sharedLock(t *testing.T, also ...string) lock {
	e := shared(t, also...)
	return lock{namespace{e, "queen-locks"}, e.name("lock")}
}

const aMinute = `"ttlSeconds":60`

func owner(name string) string     { return `"owner":` + quote(name) }
func tokenOf(permit node) string   { return fmt.Sprint(`"token":`, permit.num("token")) }
func guardOf(permit node) string   { return `"kv":[` + permit.at("guard").text() + `]` }
func (l lock) row(slot int) string { return fmt.Sprint(l.lockName, "#", slot) }

// call returns the result of one operation.
func (l lock) call(kind string, members ...string) node {
	l.Helper()
	answer := l.post("/api/v1/locks", operationsOf(lockOp(kind, l.lockName, members...))).obj(http.StatusOK)
	return answer.at("results", 0).is("index", 0, "op", kind, "name", l.lockName)
}

func (l lock) acquire(members ...string) node {
	l.Helper()
	return l.call("acquire", append(members, aMinute)...)
}

func TestL1_NoSlotHasTwoHolders(t *testing.T) {
	l := sharedLock(t)
	answers := l.concurrently(12, "/api/v1/locks", func(int) string { return operationsOf(lockOp("acquire", l.lockName, aMinute, `"limit":3`)) })
	if won := countTrue(answers, "acquired"); won != 3 {
		t.Errorf("%d have a permit", won)
	}
	permit := l.acquire(`"limit":4`, owner("a")).onlyKeys("index op name acquired slot token owner guard").is("slot", 3, "owner", "a")
	wantJSON(l.read(l.row(3)).is("version", permit.num("token")), "value", `{"owner":"a"}`)
	wantJSON(permit, "guard", fmt.Sprintf(`{"op":"check","ns":"queen-locks","key":%q,"expect":%d,"required":true}`, l.row(3), permit.num("token")))
}

func TestL2_ARefusalNamesTheHolders(t *testing.T) {
	l := sharedLock(t)
	l.acquire(owner("a"))
	l.acquire(`"limit":2`)
	refused := l.acquire(`"limit":2`, owner("c")).onlyKeys("index op name acquired reason holders").is("acquired", false, "reason", "held")
	wantJSON(refused, "holders", `[{"slot":0,"owner":"a"},{"slot":1,"owner":null}]`)
}

func TestL3_AnOwnerGetsItsPermitAgain(t *testing.T) {
	l := sharedLock(t)
	first, second := l.acquire(), l.acquire(owner("a"), `"limit":2`)
	l.acquire().is("reason", "held")
	l.call("release", tokenOf(first))
	expires := l.read(l.row(1)).str("expiresAt")
	l.acquire(owner("a"), `"limit":2`).is("acquired", true, "already", true, "slot", 1, "token", second.num("token"))
	l.read(l.row(1)).is("expiresAt", expires)
}

func TestL4_RenewReplacesTheToken(t *testing.T) {
	l := sharedLock(t)
	old := l.acquire()
	renewed := l.call("renew", tokenOf(old), `"ttlSeconds":600`).onlyKeys("index op name renewed slot token guard").is("renewed", true)
	if row := l.read(l.row(0)); renewed.num("token") <= old.num("token") || row.when("expiresAt").Sub(row.when("updatedAt")) != 600*time.Second {
		t.Errorf("%s has become %s", old.text(), row.text())
	}
	l.transactWith(guardOf(old)).obj(http.StatusOK).is("success", false)
	l.call("release", tokenOf(old)).is("released", false)
}

func TestL5_TheOwnerMayRenewWithAnOldToken(t *testing.T) {
	l := sharedLock(t)
	wantJSON(l.call("renew", `"token":1`, aMinute, owner("a")).is("renewed", false, "reason", "lost", "slot", 0), "holders", "[]")
	old := tokenOf(l.acquire(owner("a")))
	l.call("renew", old, aMinute)
	wantJSON(l.call("renew", old, aMinute).is("reason", "lost"), "holders", `[{"slot":0,"owner":"a"}]`)
	l.call("renew", old, aMinute, owner("b")).is("reason", "lost")
	l.call("renew", old, aMinute, owner("a")).is("renewed", true)
}

func TestL6_RenewKeepsTheTimeOfTheAcquire(t *testing.T) {
	l := sharedLock(t)
	wantJSON(l.call("get").is("held", false), "holders", "[]")
	permit := l.acquire(owner("a"))
	since := l.read(l.row(0)).str("updatedAt")
	for range 3 {
		row := l.read(l.row(0))
		l.call("get").is("held", true).at("holders", 0).onlyKeys("slot owner token since expiresAt renewedAt").
			is("owner", "a", "token", permit.num("token"), "since", since, "renewedAt", row.str("updatedAt"), "expiresAt", row.str("expiresAt"))
		permit = l.call("renew", tokenOf(permit), aMinute)
	}
	l.read(l.row(0)).at("value").is("owner", "a", "since", since)
}

func TestL7_ReleaseNeedsTheToken(t *testing.T) {
	l := sharedLock(t)
	permit := l.acquire(owner("a"))
	l.call("release", `"token":9007199254740991`, owner("a")).is("released", false, "reason", "lost")
	l.call("release", tokenOf(permit)).onlyKeys("index op name released slot").is("released", true, "slot", 0)
	l.call("release", tokenOf(permit)).is("reason", "lost")
}

func TestL8_AnExpiredPermitIsFree(t *testing.T) {
	l := sharedLock(t)
	old := l.call("acquire", `"ttlSeconds":1`, owner("a"))
	l.awaitExpiry(l.row(0))
	l.call("renew", tokenOf(old), aMinute, owner("a")).is("reason", "lost")
	if next := l.acquire().is("acquired", true); next.num("token") <= old.num("token") {
		t.Errorf("token %d follows %d", next.num("token"), old.num("token"))
	}
}

func TestL9_OperationsAreIndependent(t *testing.T) {
	l := sharedLock(t)
	l.acquire()
	body := operationsOf(lockOp("acquire", l.lockName, aMinute, owner("a")), lockOp("acquire", l.name("lock"), aMinute, owner("a")))
	for range 2 {
		results := l.post("/api/v1/locks", body).obj(http.StatusOK).list("results")
		results[0].is("acquired", false)
		results[1].is("index", 1, "acquired", true)
	}
}

func TestL9_AnInvalidCallChangesNothing(t *testing.T) {
	l := sharedLock(t)
	wantRejection(l.post("/api/v1/locks", "{}"), http.StatusBadRequest, "locks_bad_request", "locks_bad_body")
	gets := func(n int) string {
		var ops []string
		for i := range n {
			ops = append(ops, lockOp("get", fmt.Sprint(i)))
		}
		return strings.Join(ops, ",")
	}
	for reason, calls := range map[string][]string{
		"locks_bad_request":         {"[]"},
		"locks_unknown_op":          {"{}", lockOp("steal", "x")},
		"locks_tenant_not_an_input": {lockOp("get", "x", `"tenant":"t"`)},
		"locks_bad_name":            {`{"op":"get"}`, lockOp("get", "a#1"), lockOp("get", "a\n"), lockOp("get", strings.Repeat("n", 257))},
		"locks_bad_owner":           {lockOp("acquire", "x", aMinute, owner("")), lockOp("acquire", "x", aMinute, `"owner":7`)},
		"locks_ttl_required":        {lockOp("acquire", "x"), lockOp("renew", "x", `"token":1`, aMinute, forever)},
		"locks_bad_ttl":             {lockOp("acquire", "x", `"ttlSeconds":0`), lockOp("acquire", "x", `"ttlSeconds":0.5`)},
		"locks_token_required":      {lockOp("release", "x"), lockOp("renew", "x", aMinute)},
		"locks_bad_token":           {lockOp("release", "x", `"token":0`), lockOp("release", "x", `"token":"1"`)},
		"locks_bad_slot":            {lockOp("release", "x", `"token":1,"slot":1024`), lockOp("release", "x", `"token":1,"slot":-1`)},
		"locks_bad_limit":           {lockOp("acquire", "x", aMinute, `"limit":0`), lockOp("acquire", "x", aMinute, `"limit":1025`)},
		"locks_too_many_ops":        {gets(64)},
		"locks_too_many_keys":       {gets(5)},
		"locks_duplicate_in_call":   {lockOp("get", l.lockName)},
	} {
		for _, call := range calls {
			body := operationsOf(lockOp("acquire", l.lockName, aMinute), call)
			wantRejection(l.post("/api/v1/locks", body), http.StatusBadRequest, "locks_bad_request", reason)
		}
	}
	l.call("get").is("held", false)
}

func TestL10_AGuardFencesATransaction(t *testing.T) {
	l := sharedLock(t)
	q, permit := l.queue(), l.acquire()
	l.transactWith(guardOf(permit), txPush(item(q, "p", "held", "1"))).obj(http.StatusOK).is("success", true)
	l.call("release", tokenOf(permit))
	rolledBack(l.transactWith(guardOf(permit), txPush(item(q, "p", "late", "1"))).obj(http.StatusOK), "kv_precondition").is("kvReason", "absent")
	l.pop(q).want("held")
}

func TestL11_AFailedGuardShowsTheHolder(t *testing.T) {
	l := sharedLock(t)
	q, permit := l.queue(), l.acquire(owner("a"))
	renewed := l.call("renew", tokenOf(permit), aMinute)
	l.transactWith(guardOf(permit), txPush(item(q, "p", "a", "1"), item(q, "p", "b", "1"))).obj(http.StatusOK).
		is("failedIndex", 2, "kvReason", "version", "version", renewed.num("token")).at("value").is("owner", "a")
}

func TestL12_APermitIsAnOrdinaryRow(t *testing.T) {
	l := sharedLock(t)
	l.kv(l.putOp(l.lockName+"#00", "1"), l.putOp(l.row(1024), "1"), l.putOp(l.lockName+"#x", "1"))
	l.call("get").is("held", false)
	for _, value := range []string{`{"owner":7}`, `"a"`, "null"} {
		version := l.store(l.row(0), value)
		wantJSON(l.acquire(owner("a")), "holders", `[{"slot":0,"owner":null}]`)
		l.call("renew", fmt.Sprint(`"token":`, version), aMinute).is("renewed", true)
	}
	l.kv(l.op("delete", l.row(0)))
	l.acquire().is("acquired", true)
}
