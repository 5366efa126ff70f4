package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

const (
	queriesPath     = "/streams/v1/queries"
	streamStatePath = "/streams/v1/state/get"
	cyclePath       = "/streams/v1/cycle"

	// runnerGroup is the consumer group of a runner.
	runnerGroup = "streams.test"
	// absentID is a UUID that names nothing.
	absentID = "7c0e0000-0000-4000-8000-000000000001"

	lostLease = "Invalid or expired lease"
	keepLease = `"release_lease":false`
)

// runner plays the stream runner of an SDK on one source partition.
type runner struct {
	*env
	queryName, source, sink string
	queryID, partitionID    string
}

// newRunner registers a query. It pushes the messages with these ids, if any, to partition p of the
// source.
func newRunner(e *env, ids ...string) *runner {
	e.Helper()
	r := &runner{env: e, queryName: e.name("query"), source: e.queue(), sink: e.queue(), partitionID: absentID}
	r.queryID = r.register("h1").obj(http.StatusOK).str("query_id")
	if len(ids) > 0 {
		e.push(r.source, "p", ids...)
		r.partitionID = e.pop(r.source, all("probe"), "autoAck=true").pid()
	}
	return r
}

// on returns the runner with another broker or other headers.
func (r *runner) on(e *env) *runner {
	other := *r
	other.env = e
	return &other
}

func withMembers(first string, more []string) string {
	return "{" + strings.Join(append([]string{first}, more...), ",") + "}"
}

func (r *runner) register(hash string, more ...string) reply {
	r.Helper()
	return r.post(queriesPath, withMembers(fmt.Sprintf(`"name":%q,"source_queue":%q,"sink_queue":%q,"config_hash":%q`, r.queryName, r.source, r.sink, hash), more))
}

// listed returns the runner's query as the listing shows it.
func (r *runner) listed() node {
	r.Helper()
	before := r.queryName[:len(r.queryName)-1] + string(r.queryName[len(r.queryName)-1]-1) + "~"
	return r.get("/api/v1/resources/streams?limit=1&after="+arg(before)).obj(http.StatusOK).at("queries", 0).is("name", r.queryName)
}

// take leases the next messages of the source.
func (r *runner) take(params ...string) batch {
	r.Helper()
	return r.popSoon(r.source, append(params, all(runnerGroup))...)
}

func (r *runner) takeNone() { r.Helper(); r.popNone(r.source, all(runnerGroup)) }

// output takes what the sink holds. The sink must have something.
func (r *runner) output() batch { r.Helper(); return r.pop(r.sink, "batch=1000", "autoAck=true") }

func (r *runner) body(members ...string) string {
	return withMembers(fmt.Sprintf(`"query_id":%q,"partition_id":%q,"consumer_group":%q`, r.queryID, r.partitionID, runnerGroup), members)
}

// commit sends a cycle that must succeed.
func (r *runner) commit(members ...string) node {
	r.Helper()
	return r.post(cyclePath, r.body(members...)).obj(http.StatusOK).is("success", true).lacks("error")
}

// refuse sends a cycle that must be refused with this error.
func (r *runner) refuse(text string, members ...string) node {
	r.Helper()
	return noEffect(r.postAnything(cyclePath, r.body(members...)).is("success", false, "error", text, "ack_result", nil))
}

// noEffect checks that the response to a cycle reports no work.
func noEffect(n node) node {
	n.t.Helper()
	if results := n.is("state_ops_applied", 0).list("push_results"); len(results) != 0 {
		n.t.Errorf("%d push results, want none", len(results))
	}
	return n
}

// postAnything sends a body that the OpenAPI document need not allow, and expects status 200.
func (e *env) postAnything(path, body string) node {
	e.Helper()
	return e.with("Content-Type", "application/json").undocumented("POST", path, body).obj(http.StatusOK)
}

// rows reads the state.
func (r *runner) rows(filters ...string) []node {
	r.Helper()
	return r.post(streamStatePath, r.body(filters...)).obj(http.StatusOK).is("success", true).list("rows")
}

// holdsRows checks the rows that pass the filters, each given as key=value and separated by blanks.
func (r *runner) holdsRows(want string, filters ...string) {
	r.Helper()
	var got []string
	for _, row := range r.rows(filters...) {
		got = append(got, row.str("key")+"="+row.at("value").text())
	}
	if !slices.Equal(got, strings.Fields(want)) {
		r.Errorf("rows with %v: %q, want %q", filters, got, want)
	}
}

func stateOps(ops ...string) string { return `"state_ops":[` + strings.Join(ops, ",") + `]` }

func upsertOp(key, value string) string {
	return `{"type":"upsert","key":` + quote(key) + `,"value":` + value + `}`
}

func deleteOp(key string) string { return `{"type":"delete","key":` + quote(key) + `}` }

func cyclePushes(items ...string) string { return `"push_items":[` + strings.Join(items, ",") + `]` }

// emit pushes a message to the sink for each id, which may be empty.
func (r *runner) emit(ids ...string) string {
	items := make([]string, len(ids))
	for i, id := range ids {
		items[i] = item(r.sink, "p", id, payloadOf(id))
	}
	return cyclePushes(items...)
}

func cycleAck(id, lease string, more ...string) string {
	return `"ack":` + withMembers(fmt.Sprintf(`"transactionId":%q,"leaseId":%q`, id, lease), more)
}
