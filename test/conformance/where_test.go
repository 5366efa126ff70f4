package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// where returns the parameter with a filter.
func where(filter string) string { return "where=" + arg(filter) }

// whereEnv is a queue with the messages a to e, on which filters are tried.
type whereEnv struct {
	*env
	q string
}

func withSamples(e *env) whereEnv {
	q := e.queue()
	e.pushItems(
		strings.TrimSuffix(item(q, "p", "a", `{"kind":"paid","n":1,"tags":["x","y"]}`), "}")+`,"headers":{"Shop.Id":"7"}}`,
		item(q, "p", "b", `{"kind":"refunded","n":2.5,"vip":null}`),
		item(q, "p", "c", `{"kind":"it's","n":"1","odd name":{"k":true}}`),
		item(q, "p", "d", `{"kind":"n","vip":true}`),
		item(q, "p", "e", `7`),
	)
	return whereEnv{e, q}
}

// refuses checks that a filter is taken for a mistake (W15).
func (e whereEnv) refuses(filter string) {
	e.Helper()
	e.get(popPath(e.q, all(e.name("g")), where(filter))).obj(http.StatusBadRequest).is("code", "bad_where")
}

// selects checks that a new group with the filter, and a search with it, both get these messages.
func (e whereEnv) selects(filter, ids string) {
	e.Helper()
	idsOf := func(r reply) (found []string) {
		for _, m := range r.obj(http.StatusOK).list("messages") {
			found = append(found, m.str("transactionId"))
		}
		return found
	}
	popped := idsOf(e.get(popPath(e.q, all(e.name("g")), where(filter))))
	searched := idsOf(e.get("/api/v1/messages?queue=" + e.q + "&" + where(filter)))
	slices.Reverse(searched)
	if want := strings.Fields(ids); !slices.Equal(popped, want) || !slices.Equal(searched, want) {
		e.Errorf("%s: a pop gets %v and a search %v, want %v", filter, popped, searched, want)
	}
}

// invalid checks that pops and searches refuse each filter.
func (e whereEnv) invalid(filters ...string) {
	e.Helper()
	for _, filter := range filters {
		e.get(popPath(e.q, all(e.name("g")), where(filter))).obj(http.StatusBadRequest).is("code", "bad_where")
		e.get("/api/v1/messages?queue="+e.q+"&"+where(filter)).obj(http.StatusBadRequest).is("code", "bad_where")
	}
}

// groupRow returns the row of a group in the list of groups.
func (e *env) groupRow(g string) node {
	e.Helper()
	return find(e.T, e.get("/api/v1/consumer-groups").arr(http.StatusOK), "name", g)
}

func TestW1_TheListFormHasObjectsOrTriples(t *testing.T) {
	e := withSamples(shared(t))
	e.selects(`[{"field":"data.kind","op":"in","value":["paid","refunded"]},["data.n",">",1]]`, "b")
	e.selects(`[["data.vip","="]]`, "b")
	e.invalid(`[{"field":"data.n","op":"=","val":1}]`, `[["data.n","=",1,2]]`, `[1]`)
}

func TestW2_TheTextFormJoinsConditionsWithAnd(t *testing.T) {
	e := withSamples(shared(t))
	e.selects("data.kind in ('paid', 'refunded')\n\tand data.n <= 1", "a")
	e.selects(`data.kind in ["n"]`, "d")
	e.refuses(`data.kind in ()`)
	e.selects(`data.vip exists`, "b d")
	e.selects(`data.tags.1 = 'y'`, "a")
	e.selects(`data >= 7`, "e")
	e.selects(`data.kind prefix 're' and data.kind !prefix 'x'`, "b")
	e.selects(`queue = '`+e.q+`' and partition == 'p' and transactionId > 'c'`, "d e")
}

func TestW3_AFilterWithoutConditionsIsNone(t *testing.T) {
	e := withSamples(shared(t))
	e.selects("null", "a b c d e")
	e.selects("[]", "a b c d e")
	e.selects(" ", "a b c d e")
	g := e.name("g")
	e.pop(e.q, all(g), where("[]"))
	e.groupRow(g).lacks("where")
}

func TestW4_OnlyFieldsHaveALetterCase(t *testing.T) {
	e := withSamples(shared(t))
	e.selects(`data.vip = TRUE AND data.kind In ('n') And data.kind EXISTS`, "d")
	e.selects(`data.Kind exists`, "")
	e.invalid(`Data.kind exists`)
}

func TestW5_OtherNamesAndValuesNeedTheListForm(t *testing.T) {
	e := withSamples(shared(t))
	e.selects(`[["data.odd name","=",{"k":true}]]`, "c")
	e.invalid(`data.odd name exists`, `data.tags = {"k":true}`)
}

func TestW6_QuotesAreDoubledOrEscaped(t *testing.T) {
	e := withSamples(shared(t))
	e.selects(`data.kind = 'it''s'`, "c")
	e.selects(`data.kind = "it's"`, "c")
	e.selects(`data.kind in ('it\'s', 'n')`, "c d")
	e.selects(`data.n = 25e-1`, "b")
	e.invalid(`data.n = 01`, `data.n = +1`)
}

func TestW7_AMistakeIsReportedWithItsPosition(t *testing.T) {
	e := withSamples(shared(t))
	e.invalid(`data.n in (1,)`, `data.kind = 'paid`, `data.n = 1 2`, `offset > 1`, `data..n exists`, `data.n < true`)
	text := e.get(popPath(e.q, all("g"), where(`data.n = 1 or data.n = 2`))).obj(http.StatusBadRequest).str("error")
	if !strings.Contains(text, "at position 12:") {
		t.Errorf("%q does not give the position of the or", text)
	}
}

func TestW8_AMissingFieldSatisfiesNoOperator(t *testing.T) {
	e := withSamples(shared(t))
	e.selects(`data.vip != true`, "b")
	e.selects(`headers.Shop.Id !prefix 'x'`, "a")
}

func TestW9_TypesAreNotConverted(t *testing.T) {
	e := withSamples(shared(t))
	e.selects(`data.n = 1.0`, "a")
	e.selects(`data.n <> 1`, "b c")
	e.selects(`data.n < 9`, "a b")
	e.refuses(`headers.Shop.Id = 7`)
}

func TestW10_TheLimitsAreSettings(t *testing.T) {
	b, plain := own(t)
	e, g := withSamples(plain), plain.name("g")
	conditions := func(n int) string { return "data.n = 1" + strings.Repeat(" and data exists", n-1) }
	values := func(n int) string { return "data.n in (1" + strings.Repeat(", 0", n-1) + ")" }
	e.selects(conditions(16), "a")
	e.selects(values(64), "a")
	e.invalid(conditions(17), values(65))
	e.pop(e.q, all(g), where(conditions(16)), "autoAck=true")
	e.setFilter(g, e.q, quote("data = '"+strings.Repeat("x", 16<<10)+"'")).obj(http.StatusBadRequest).is("code", "bad_where")

	b.Stop()
	e.env = b.Restart(t, "QUEEN_WHERE_MAX_CONDITIONS=2", "QUEEN_WHERE_MAX_IN=65")
	e.selects(values(65), "a")
	e.invalid(conditions(3))
	e.pushItems(item(e.q, "p", "f", `{"n":2}`), item(e.q, "p", "g", `{"n":1}`))
	e.pop(e.q, group(g)).want("g")
}

func TestW11_FiltersAreComparedInTheCanonicalForm(t *testing.T) {
	e := withSamples(shared(t))
	g := e.name("g")
	e.pop(e.q, all(g), where(`data.n <> 1 and data.vip exists`)).want("b")
	e.get(popPath(e.q, group(g), where(`[["data.n","!=",1],["data.vip","exists",true]]`))).want(http.StatusOK)
	e.get(popPath(e.q, group(g), where(`data.vip exists and data.n <> 1`))).obj(http.StatusBadRequest).is("code", "where_mismatch")
	const want = `[{"field":"data.n","op":"!=","value":1},{"field":"data.vip","op":"exists"}]`
	if got := e.groupRow(g).at("whereConditions").text(); got != want {
		t.Errorf("the canonical form is %s", got)
	}
}

func TestW12_ListingsShowText(t *testing.T) {
	e := withSamples(shared(t))
	g := e.name("g")
	e.pop(e.q, all(g), where(`[["data.kind","in",["it's","paid"]],["data.n","==",1]]`)).want("a")
	e.groupRow(g).is("where", `data.kind in ('it''s', 'paid') and data.n = 1`)
}

func TestW13_ConditionsReadThePlaintext(t *testing.T) {
	b, plain := own(t, "QUEEN_ENCRYPTION_KEY="+testKey)
	e := whereEnv{plain, plain.queue()}
	e.configure(e.q, `{"encryptionEnabled":true}`)
	e.push(e.q, "p", series(1, 3)...)
	e.selects(`data.v = 'm2'`, "m2")
	e.selects(`data.encrypted exists`, "")

	if !clustered { // see needsTheKey
		b.Stop()
		e.env = b.Restart(t, "QUEEN_ENCRYPTION_KEY="+strings.Repeat("ab", 32))
		e.get(popPath(e.q, all(e.name("g")), where(`data.v = 'm2'`))).heldBack()
	}
}

func TestW14_HeaderNamesMatchExactly(t *testing.T) {
	e := withSamples(shared(t))
	for name, ids := range map[string]string{"Shop.Id": "a", "shop.id": "", "Shop": ""} {
		e.selects(fmt.Sprintf("headers.%s = '7'", name), ids)
	}
}

func TestW8_ExistsFalseSelectsTheMessagesWithoutTheField(t *testing.T) {
	e := withSamples(shared(t))
	e.selects(`data.kind exists and data.vip !exists`, "a c")
	e.selects(`[["data.kind","exists",true],["data.vip","exists",false]]`, "a c")
}

func TestW15_AMistakenFilterIsRefusedUnlessItIsImported(t *testing.T) {
	e := withFilter(shared(t), `{}`, "y1")
	const filter = `headers.version = 2 and queue = 'other'`
	for _, r := range []reply{
		e.get(popPath(e.q, all("new"), where(filter))),
		e.get(popPath(e.q, all("new"), where(filter), patiently(50))),
		e.get("/api/v1/messages?queue=" + e.q + "&" + where(filter)),
		e.setFilter(e.g, e.q, quote(filter)),
	} {
		got := r.obj(http.StatusBadRequest).is("code", "bad_where").str("error")
		if !strings.Contains(got, "in quotes") {
			t.Errorf("%s: %s", r.what, got)
		}
	}
	imported := `{"queue":` + quote(e.q) + `,"groups":[{"name":"imported","where":` + quote(filter) + `}]}`
	warnings := e.post("/internal/import", imported).want(http.StatusOK).header.Values("X-Queen-Warning")
	if len(warnings) != 2 || !strings.Contains(warnings[0], "headers.version = 2") {
		t.Errorf("the import warns %q", warnings)
	}
	if got := e.get(groupPath("imported", e.q) + "/diagnosis").json().text(); !strings.Contains(got, "in quotes") {
		t.Errorf("the diagnosis is %s", got)
	}
}
