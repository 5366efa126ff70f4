package httpx

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/store"
)

// Query reads the query parameters of a request. Each getter returns its argument absent for a
// missing parameter, and the first value of a repeated one. Query remembers the first invalid
// parameter, so a handler reads them all and then checks Err once.
type Query struct {
	Args *fasthttp.Args
	bad  error
}

// Has reports whether the parameter is present, even if it is empty.
func (q *Query) Has(name string) bool { return q.Args.Has(name) }

// Text returns a string parameter. It rejects invalid UTF-8 and control characters.
func (q *Query) Text(name, absent string) string {
	if !q.Args.Has(name) {
		return absent
	}
	value := q.Args.Peek(name)
	switch {
	case !utf8.Valid(value):
		q.Reject(name, "invalid UTF-8")
	case hasControl(value):
		q.Reject(name, "control character")
	}
	return string(value)
}

// Int returns a 64-bit integer parameter.
func (q *Query) Int(name string, absent int64) int64 {
	if !q.Args.Has(name) {
		return absent
	}
	n, ok := ParseInteger(string(q.Args.Peek(name)))
	if !ok {
		q.Reject(name, "not an integer")
		return absent
	}
	return n
}

// Bool returns a parameter that must be "true" or "false".
func (q *Query) Bool(name string, absent bool) bool {
	if !q.Args.Has(name) {
		return absent
	}
	switch string(q.Args.Peek(name)) {
	case "true":
		return true
	case "false":
		return false
	}
	q.Reject(name, "not true or false")
	return absent
}

// Flag is like Bool, but also accepts 1, 0, yes and no, as management routes do.
func (q *Query) Flag(name string, absent bool) bool {
	switch string(q.Args.Peek(name)) {
	case "1", "yes":
		return true
	case "0", "no":
		return false
	}
	return q.Bool(name, absent)
}

// Err returns the error for the first invalid parameter, or nil.
func (q *Query) Err() error { return q.bad }

func (q *Query) Reject(name, reason string) {
	if q.bad == nil {
		q.bad = Invalid(fmt.Sprintf("query parameter %s: %s", name, reason))
	}
}

// AsksForJobs reads the parameter preset, which makes a new queue a job queue.
func (q *Query) AsksForJobs() bool {
	preset := q.Text("preset", "")
	if preset != "" && preset != state.PresetJobs {
		q.Reject("preset", "it "+NotAPreset)
	}
	return preset != ""
}

// Optional returns a string parameter, or nil if it is absent; "" is a valid queue name.
func (q *Query) Optional(name string) *string {
	if !q.Has(name) {
		return nil
	}
	return new(q.Text(name, ""))
}

// PageParams are the parameters that Page and OptionalPage read. The text can be appended to other Params.
const PageParams Params = " limit:integer offset:integer"

// Limit reads the size of a page, and clamps it to the range from 1 to most.
func (q *Query) Limit(absent, most int64) int { return int(min(max(q.Int("limit", absent), 1), most)) }

// Page reads limit and offset and clamps them.
func (q *Query) Page(absent, most int64) (int, int) {
	return q.Limit(absent, most), int(min(max(q.Int("offset", 0), 0), 1<<40))
}

// OptionalPage reads limit and offset for a listing that returns everything by default.
func (q *Query) OptionalPage() (page store.Page) {
	page.Limit, page.Offset = q.Page(math.MaxInt32, math.MaxInt32)
	return page
}

// LimitRanking rejects a page that ends beyond the rows that a ranking keeps.
func (q *Query) LimitRanking(end, rows int) {
	if end > rows {
		q.Reject("offset", fmt.Sprintf("only the first %d rows can be listed", rows))
	}
}

// QueueQuery reads the parameters that select queues.
func (r *Request) QueueQuery() inspect.QueueQuery {
	q := &r.Query
	return inspect.QueueQuery{Tenant: r.Tenant, Queue: q.Optional("queue"), Namespace: q.Text("namespace", ""), Task: q.Text("task", "")}
}

// Time returns a time parameter in microseconds; an empty one counts as absent. A time that was
// sent is never 0 (see TimeBound).
func (q *Query) Time(name string, absent int64) int64 {
	value := q.Text(name, "")
	if value == "" {
		return absent
	}
	at, ok := consume.ParseTime(value)
	if !ok {
		q.Reject(name, NotATime)
		return absent
	}
	return TimeBound(at)
}

// OneOf returns a parameter that must be one of words; an empty one counts as absent.
func (q *Query) OneOf(name, absent string, words ...string) string {
	value := q.Text(name, "")
	if value == "" {
		return absent
	}
	if !slices.Contains(words, value) {
		q.Reject(name, "not one of "+strings.Join(words, ", "))
		return absent
	}
	return value
}
