package httpx

import (
	"slices"
	"strings"
)

// habit is what users of other brokers send to some routes. Unlike a synonym, it is a mistake only there: attempts
// means nothing on a push, but an ack may repeat it from its message.
type habit struct {
	routes []string
	names  string // folded, and separated by spaces
	advice Warning
}

var (
	pushRoutes = []string{
		"POST /api/v1/push", "POST /api/v1/transaction", "POST /api/v1/ephemeral/push", "POST /streams/v1/cycle",
	}
	popRoutes = []string{
		"GET /api/v1/pop", "GET /api/v1/pop/queue/{queue}", "GET /api/v1/pop/queue/{queue}/partition/{partition}",
		"GET /api/v1/ephemeral/pop",
	}
)

var habits = []habit{
	{pushRoutes, "options opts joboptions", Warning{"options", "write each option as a member of the message itself"}},
	{pushRoutes, "encrypt encrypted encryption encryptionenabled",
		Warning{"encryptionEnabled", `only a durable queue with the option "encryptionEnabled" encrypts`}},
	{pushRoutes, "attempts maxattempts retries maxretries retrylimit",
		Warning{"retryLimit", `set the queue's option "retryLimit"`}},
	{pushRoutes, "group groupid groupkey",
		Warning{"partition", `every consumer group gets the message, and "partition" keeps messages in order`}},
	{popRoutes, "peek peekonly browse readonly nolease",
		Warning{"peek", "a pop takes its messages, and POST /api/v1/fetch reads a durable queue without that"}},
	{[]string{"POST /api/v1/fetch"}, "from start since after position cursor fromoffset startoffset",
		Warning{"offset", `each entry is read from its "offset"`}},
}

// habitsOf returns the advice of a route's habits, by their folded names.
func habitsOf(route string) map[string]Warning {
	advice := map[string]Warning{}
	for _, h := range habits {
		if !slices.Contains(h.routes, route) {
			continue
		}
		for name := range strings.FieldsSeq(h.names) {
			advice[name] = h.advice
		}
	}
	return advice
}
