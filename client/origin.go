package client

import (
	"bytes"
	"errors"
	"net/http"
	"slices"
	"strings"
)

// This file tells a success of the broker from one of a proxy, such as a login page or a notice of maintenance. Only
// errors have a header for that, so the shape of the body decides.

var errNotTheBroker = errors.New("the response is not that of a broker")

// anArray stands in marks for a body that is an array.
const anArray = "["

// marks has members for the first segment of each route, of which every success has at least one. Where it can, it
// leaves out those that any server may send, such as success, status and id.
var marks = map[string][]string{
	"ack":             {anArray},
	"analytics":       {anArray, "timeRange", "signatures"},
	"audit":           {"entries"},
	"backlog":         {"queues", "points"},
	"configure":       {"queue"},
	"consumer-groups": {anArray, "consumerGroup", "partitions", "leased", "keys", "existed"},
	"dlq":             {"messages", "dlqId", "deleted", "replayed"},
	"ephemeral":       {"queue", "queues", "pushed", "results"},
	"export":          {"done", "outcomes", "runs"},
	"fetch":           {"entries"},
	"import":          {"success", "cursors", "stored"},
	"jobs":            {"queue", "jobs", "cancelled", "dlqId"},
	"kv":              {"index", "results", "failedIndex"},
	"lease":           {"renewed", "released"},
	"leases":          {"leases"},
	"locks":           {"results"},
	"messages":        {"messages", "transactionId", "dlqId"},
	"mux":             {}, // its only success is the upgrade
	"partitions":      {"entries"},
	"pop":             {"messages"},
	"push":            {anArray},
	"raft":            {"members", "clusterId", "digest"},
	"stats":           {"timestamp"},
	"status":          {"queues", "partitions", "dataPoints", "dbHealthy"},
	"test":            {"now", "empty"},
	"timers":          {"results", "timerKey", "rows", "count"},
	"traces":          {"traceId", "traces", "trace_names"},
	"transaction":     {"transactionId"},
	"whoami":          {"roles"},
	"workers":         {"workers"},
	"resources": {
		"queue", "queues", "partitions", "namespaces", "tasks", "rows", "count", "pending", "consumerGroups", "queries",
	},
	"system": {
		"maintenanceMode", "popMaintenanceMode", "ephemeralEnabled", "kvEnabled", "enabled", "released",
		"membership", "settings", "deleted", "records",
	},
}

// jobMarks replaces marks for some routes below a job, by their last segment.
var jobMarks = map[string][]string{
	"events": {"number"}, "journal": {"entries"}, "restart": {"state"}, "suspend": {"state"},
}

// checkOrigin returns a foreign [Error] for a success that the broker cannot have sent to a request for target.
func (r response) checkOrigin(method, target string) error {
	path, _, _ := strings.Cut(target, "?")
	route, isAPI := strings.CutPrefix(path, "/api/v1/")
	if !isAPI {
		route, isAPI = strings.CutPrefix(path, "/internal/")
	}
	if !isAPI || r.fits(method, route) {
		return nil
	}
	return &Error{Status: r.status, Text: errNotTheBroker.Error(), Foreign: true}
}

// fits reports whether the response has a shape that the broker sends for a route.
func (r response) fits(method, route string) bool {
	first, _, _ := strings.Cut(route, "/")
	members, isKnown := marks[first]
	if first == "jobs" && strings.Count(route, "/") == 3 {
		if own, ok := jobMarks[route[strings.LastIndexByte(route, '/')+1:]]; ok {
			members = own
		}
	}
	body := bytes.TrimSpace(r.body)
	switch {
	case !isKnown:
		return true
	case r.status == http.StatusNoContent:
		return first == "pop" || route == "ephemeral/pop"
	case isEnclosed(body, '[', ']'):
		return slices.Contains(members, anArray)
	case !isEnclosed(body, '{', '}'):
		return false
	case first == "consumer-groups" && string(body) == "{}": // a group without queues, or without a flow policy
		return method == http.MethodGet
	}
	return slices.ContainsFunc(members, func(name string) bool { return bytes.Contains(body, []byte(`"`+name+`":`)) })
}

func isEnclosed(text []byte, first, last byte) bool {
	return len(text) > 1 && text[0] == first && text[len(text)-1] == last
}
