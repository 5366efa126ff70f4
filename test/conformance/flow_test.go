package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// flowEnv is a queue and a group with a flow policy.
type flowEnv struct {
	*env
	q, g, path string
}

// withFlow sets a policy whose keys end at a slash. members are its other members, each after a comma.
func withFlow(t *testing.T, members string) flowEnv {
	e := flowEnv{env: shared(t)}
	e.q, e.g = e.queue(), e.name("g")
	e.path = groupPath(e.g, e.q) + "/flow"
	e.configure(e.q, `{}`)
	e.put("", `{"keySeparator":"/"`+members+`}`)
	return e
}

func (e flowEnv) put(path, body string) node {
	e.Helper()
	return e.do("PUT", e.path+path, body).obj(http.StatusOK)
}

// fill pushes to n partitions of a key one message each, whose id is the key.
func (e flowEnv) fill(key string, n int) {
	e.Helper()
	for i := range n {
		e.push(e.q, fmt.Sprint(key, "/", i), key)
	}
}

func (e flowEnv) take(n int, params ...string) batch {
	e.Helper()
	return e.pop(e.q, append(params, all(e.g), fmt.Sprint("batch=", n), "partitions=64")...)
}

func (e flowEnv) limited(path string) {
	e.Helper()
	if got := e.get(path).want(http.StatusNoContent).header.Get("X-Queen-Empty"); got != "limited" {
		e.Errorf("the pop is empty because of %q", got)
	}
}

func (e flowEnv) keys() []node {
	e.Helper()
	return e.get(e.path + "/keys").obj(http.StatusOK).list("keys")
}

const hourly = `{"messages":1,"perSeconds":3600,"burst":2}`

func TestFL11_AKeyEndsAtTheFirstSeparator(t *testing.T) {
	e := withFlow(t, "")
	e.push(e.q, "a/b/c", "x")
	e.push(e.q, "whole", "y")
	e.take(2)
	page := e.get(e.path+"/keys?limit=1").obj(http.StatusOK).is("next", "a")
	page.list("keys")[0].is("key", "a", "leased", 1, "ready", 0, "tokens", nil, "heldBy", nil)
	e.get(e.path+"/keys/a").obj(http.StatusOK).is("key", "a", "leased", 1)
	e.get(e.path+"/keys?after=a").obj(http.StatusOK).is("next", nil).list("keys")[0].is("key", "whole")
}

func TestFL12_ABadPolicyIsRefusedByName(t *testing.T) {
	e := withFlow(t, `,"concurrency":7`)
	for name, body := range map[string]string{
		"concurrency": `{"concurrency":0}`, "concurency": `{"concurency":1}`, "messages": `{"rate":{"burst":1}}`,
		"weight": `{"perKey":{"weight":1001}}`, "keySeparator": `{"keySeparator":""}`, "rate": `{"rate":5}`,
	} {
		if text := e.do("PUT", e.path, body).obj(http.StatusBadRequest).str("error"); !strings.Contains(text, name) {
			t.Errorf("%s: %q does not name %s", body, text, name)
		}
	}
	e.get(e.path).obj(http.StatusOK).is("concurrency", 7)
	e.del(e.path).obj(http.StatusOK).is("existed", true)
	e.post(e.path+"/keys/a/pause", "").obj(http.StatusConflict).is("code", "no_flow_policy")
}

func TestFL12_ASeparatorThatWouldFreeKeysIsRefused(t *testing.T) {
	e := withFlow(t, "")
	refused := func(policy, keys string) {
		t.Helper()
		text := e.do("PUT", e.path, policy).obj(http.StatusConflict).is("code", "conflict").str("error")
		if !strings.Contains(text, ": "+keys+";") {
			t.Errorf("%s: %q does not name %s", policy, text, keys)
		}
	}
	e.put("/keys/a-1", `{"weight":2}`)
	e.post(e.path+"/keys/b-1/pause", "").want(http.StatusOK)
	refused(`{"keySeparator":"-"}`, `"a-1", "b-1"`)
	refused(`{}`, `"a-1", "b-1"`) // although they have no partition at the moment
	e.put("", `{"keySeparator":"/","concurrency":5}`)
	e.post(e.path+"/keys/b-1/resume", "").want(http.StatusOK)
	refused(`{}`, `"a-1"`)
	e.del(e.path + "/keys/a-1").want(http.StatusOK)
	e.put("", `{}`)
	e.put("", `{"keySeparator":"-"}`)
}

func TestFL12_APolicyCanBeSentBackAsItWasRead(t *testing.T) {
	e := withFlow(t, `,"rate":`+hourly)
	read := string(e.get(e.path).want(http.StatusOK).body)
	saved := e.do("PUT", e.path, read).want(http.StatusOK)
	e.put("", string(saved.body)).is("keySeparator", "/", "leased", 0, "tokens", 2)
}

func TestFL13_APolicyDoesNotRegisterItsGroup(t *testing.T) {
	e := withFlow(t, "")
	e.put("", `{}`).hasKeys("warnings")
	e.do("PUT", groupPath("z", e.q)+"/flow", `{}`).want(http.StatusOK)
	flows := "/api/v1/resources/queues/" + seg(e.q) + "/flows?limit=1"
	e.get(flows).obj(http.StatusOK).is("next", e.g)
	if page := e.get(flows + "&after=" + arg(e.g)).want(http.StatusOK); string(page.body) != `{"consumerGroups":["z"],"next":null}` {
		t.Errorf("the second page is %s", page.body)
	}
	e.fill("a", 1)
	e.take(1).want("a")
	e.put("", `{}`).lacks("warnings")
}

func TestFL14_APolicyOutlastsConfigureButNotItsGroup(t *testing.T) {
	e := withFlow(t, "")
	e.configure(e.q, `{"leaseTime":9}`)
	e.get(e.path).obj(http.StatusOK).is("keySeparator", "/")
	e.del(groupPath(e.g, e.q)).want(http.StatusOK)
	e.get(e.path).obj(http.StatusOK).lacks("keySeparator", "leased")
}

func TestFL15_AnOverrideAppliesToTheNextClaim(t *testing.T) {
	e := withFlow(t, `,"perKey":{"concurrency":1,"rate":`+hourly+`}`)
	e.fill("a", 5)
	e.take(9).want("a")
	e.put("/keys/a", `{"concurrency":null,"rate":null}`).is("heldBy", nil)
	e.take(3).want("a", "a", "a")
	e.del(e.path+"/keys/a").obj(http.StatusOK).is("heldBy", "concurrency_limited", "leased", 4)
}

func TestFL16_KeysTakeTurns(t *testing.T) {
	e := withFlow(t, "")
	e.fill("a", 4)
	e.fill("b", 2)
	e.take(9).want("a", "b", "a", "b", "a", "a")
}

func TestFL17_SharesFollowTheWeights(t *testing.T) {
	e := withFlow(t, "")
	e.put("/keys/a", `{"weight":2}`)
	e.fill("a", 6)
	e.fill("b", 6)
	e.take(6).want("a", "b", "a", "b", "a", "a")
}

func TestFL18_ASmallKeyIsServedWithinTwoPops(t *testing.T) {
	e := withFlow(t, "")
	e.fill("big", 20)
	e.take(1)
	e.fill("small", 1)
	e.take(2).want("big", "small")
}

func TestFL20_APopTakesFewerPartitionsIfItMust(t *testing.T) {
	e := withFlow(t, `,"concurrency":2`)
	e.fill("a", 3)
	e.take(9).want("a", "a")
	e.get(e.path).obj(http.StatusOK).is("leased", 2)
}

func TestFL21_AnAckFreesAPlaceAndAutoAckNeedsNone(t *testing.T) {
	e := withFlow(t, `,"concurrency":1`)
	e.fill("a", 3)
	held := e.take(9).want("a")
	e.take(1, "autoAck=true").want("a")
	e.finish(e.g, held)
	e.take(9).want("a")
}

func TestFL23_AutoAckTakesTokensOfBothBuckets(t *testing.T) {
	e := withFlow(t, `,"rate":`+hourly+`,"perKey":{"rate":`+hourly+`}`)
	e.fill("a", 1)
	e.take(9, "autoAck=true").want("a")
	e.get(e.path).obj(http.StatusOK).is("tokens", 1)
	e.keys()[0].is("tokens", 1)
}

func TestFL24_APopIsCutToTheTokens(t *testing.T) {
	e := withFlow(t, `,"rate":`+hourly)
	e.push(e.q, "p", "x", "y", "z")
	e.take(9).want("x", "y").attempt(1)
}

func TestFL25_AChangedPolicyKeepsItsTokens(t *testing.T) {
	e := withFlow(t, `,"rate":`+hourly)
	e.fill("a", 1)
	e.take(1)
	e.put("", `{"keySeparator":"/","rate":{"messages":1,"perSeconds":3600,"burst":50}}`).is("tokens", 1)
}

func TestFL27_AHeldKeyHoldsUpNoOther(t *testing.T) {
	e := withFlow(t, `,"perKey":{"rate":`+hourly+`}`)
	e.fill("a", 5)
	e.take(9).want("a", "a")
	e.fill("b", 1)
	e.take(9).want("b")
	e.keys()[0].is("heldBy", "rate_limited", "ready", 3).when("until")
}

func TestFL28_ATokenWakesALongPoll(t *testing.T) {
	e := withFlow(t, `,"rate":{"messages":1}`)
	e.fill("a", 2)
	begun := time.Now()
	e.take(9).want("a")
	// A poll also claims at its timeout, so the response must come long before that.
	e.start("GET", popPath(e.q, all(e.g), patiently(60_000)), "").wait(20 * time.Second).asBatch().want("a")
	e.atLeast(begun, 900*time.Millisecond, "the second message")
}

func TestFL29_APopOfHeldPartitionsSaysSo(t *testing.T) {
	e := withFlow(t, `,"concurrency":1`)
	e.fill("a", 2)
	e.take(1)
	e.limited(popPath(e.q, all(e.g)))
	e.limited(pinPath(e.q, "a/1", all(e.g)))
}

func TestFL31_APauseIsNeverShortened(t *testing.T) {
	e := withFlow(t, "")
	e.fill("a", 1)
	e.post(e.path+"/keys/a/pause", "").obj(http.StatusOK)
	e.post(e.path+"/keys/a/pause", `{"seconds":1}`).obj(http.StatusOK).is("heldBy", "key_paused", "until", nil)
	e.limited(popPath(e.q, all(e.g)))
	e.post(e.path+"/keys/a/resume", "").obj(http.StatusOK).is("heldBy", nil)
	e.take(1).want("a")
}

func TestFL32_AnIdleKeyIsForgotten(t *testing.T) {
	e := withFlow(t, "")
	e.fill("a", 1)
	e.finish(e.g, e.take(1))
	if keys := e.keys(); len(keys) > 0 {
		t.Errorf("%s is still listed", keys[0].text())
	}
}

func TestFL33_TheDiagnosisNamesAHeldKey(t *testing.T) {
	e := withFlow(t, `,"perKey":{"rate":`+hourly+`}`)
	e.fill("a", 3)
	e.take(9, "autoAck=true").want("a", "a")
	group := groupPath(e.g, e.q)
	e.get(group + "/partitions?state=rate_limited").obj(http.StatusOK).list("partitions")[0].is("partition", "a/2").when("until")
	e.get(group+"/diagnosis").obj(http.StatusOK).is("healthy", true).list("findings")[0].
		is("cause", "rate_limited", "severity", "notice", "key", "a", "messages", 1).when("until")
}

func TestFL34_TheGaugeCountsThePartitionsWithinTheLimits(t *testing.T) {
	e := withFlow(t, `,"perKey":{"concurrency":2}`)
	e.fill("a", 5)
	e.fill("b", 1)
	e.take(1)
	want := fmt.Sprintf(`queen_group_workable_partitions{group=%q,queue=%q} 3`, e.g, e.q)
	e.eventually(want, func() bool { return slices.Contains(e.scrape(), want) })
}
