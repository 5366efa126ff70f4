package conformance

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// namespace is a namespace of the key-value store that no other test uses.
type namespace struct {
	*env
	ns string
}

func (e *env) namespace() namespace { return namespace{e, strings.ToLower(e.name("ns"))} }

func sharedNamespace(t *testing.T, also ...string) namespace { return shared(t, also...).namespace() }

// op is an operation with further members. An empty key is left out.
func (n namespace) op(kind, key string, members ...string) string {
	if key != "" {
		members = append(members, `"key":`+quote(key))
	}
	return "{" + strings.Join(append(members, `"op":`+quote(kind), `"ns":`+quote(n.ns)), ",") + "}"
}

const forever = `"forever":true`

func expect(version int64) string { return fmt.Sprint(`"expect":`, version) }

func (n namespace) putOp(key, value string, members ...string) string {
	return n.op("put", key, append(members, `"value":`+value, forever)...)
}

func (n namespace) incrOp(key, delta string, members ...string) string {
	return n.op("incr", key, append(members, `"delta":`+delta, forever)...)
}

func operationsOf(ops ...string) string { return `{"operations":[` + strings.Join(ops, ",") + `]}` }

func (e *env) kvCall(ops ...string) reply {
	e.Helper()
	return e.post("/api/v1/kv", operationsOf(ops...))
}

// kv returns the results of a call.
func (e *env) kv(ops ...string) []node {
	e.Helper()
	results := e.kvCall(ops...).obj(http.StatusOK).onlyKeys("results").list("results")
	if len(results) != len(ops) {
		e.Fatalf("%d operations have %d results", len(ops), len(results))
	}
	for i, r := range results {
		r.is("index", i)
	}
	return results
}

// store writes a row that does not expire, and returns its version.
func (n namespace) store(key, value string) int64 {
	n.Helper()
	return n.kv(n.putOp(key, value))[0].is("applied", true).num("version")
}

func (n namespace) read(key string) node { n.Helper(); return n.kv(n.op("get", key))[0] }

func (n namespace) awaitExpiry(key string) {
	n.Helper()
	n.eventually("the row has expired", func() bool { return n.read(key).at("found").text() == "false" })
}

// fill stores rows whose values have the largest size, and returns their keys.
func (n namespace) fill(rows int) (keys []string) {
	n.Helper()
	var ops []string
	for i := range rows {
		keys = append(keys, fmt.Sprintf("big%03d", i))
		ops = append(ops, n.putOp(keys[i], quote(strings.Repeat("x", 65534))))
	}
	n.kv(ops...)
	return keys
}

// wantKeys checks the keys of the rows of a result.
func wantKeys(result node, keys string) node {
	result.t.Helper()
	var got []string
	for _, row := range result.list("rows") {
		got = append(got, row.str("key"))
	}
	if strings.Join(got, " ") != keys {
		result.t.Errorf("the keys are %q, want %s", got, keys)
	}
	return result
}

func wantJSON(n node, key, text string) {
	n.t.Helper()
	if got := n.at(key).text(); got != text {
		n.t.Errorf("%s is %s, want %s", key, clip(got), text)
	}
}

// wantRejection checks an error of the key-value, lock and timer routes.
func wantRejection(r reply, status int, code, reason string) {
	r.t.Helper()
	r.obj(status).onlyKeys("error reason detail").is("error", code, "reason", reason)
}

// concurrently sends n requests at once, and returns their responses.
func (e *env) concurrently(n int, path string, body func(i int) string) []node {
	e.Helper()
	var sent []*pending
	for i := range n {
		sent = append(sent, e.start("POST", path, body(i)))
	}
	var answers []node
	for _, p := range sent {
		answers = append(answers, p.wait(30*time.Second).obj(http.StatusOK))
	}
	return answers
}

// countTrue counts the responses whose first result has a member that is true.
func countTrue(answers []node, member string) (n int) {
	for _, a := range answers {
		if a.at("results", 0, member).text() == "true" {
			n++
		}
	}
	return n
}
