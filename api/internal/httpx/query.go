package httpx

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"queend/broker"

	"github.com/valyala/fasthttp"
)

// Query reads the parameters of a request. A parameter that is absent has the
// value the caller names. The first one that is not of its type is remembered;
// a handler reads them all and asks err once. Of a repeated parameter the first
// counts.
type Query struct {
	Args *fasthttp.Args
	bad  error
}

// Has reports whether the parameter is there, be it empty.
func (q *Query) Has(name string) bool { return q.Args.Has(name) }

// Text returns a parameter that is a string. It refuses what no name may hold.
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

// Int returns a parameter that is a whole number of 64 bits.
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

// Bool returns a parameter that is true or false, and nothing else.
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

// Flag is the bool of management routes, where 1, 0, yes and no count too.
func (q *Query) Flag(name string, absent bool) bool {
	switch string(q.Args.Peek(name)) {
	case "1", "yes":
		return true
	case "0", "no":
		return false
	}
	return q.Bool(name, absent)
}

// Err returns what is wrong with the first bad parameter, and names it.
func (q *Query) Err() error { return q.bad }

func (q *Query) Reject(name, reason string) {
	if q.bad == nil {
		q.bad = fmt.Errorf("query parameter %s: %s", name, reason)
	}
}

// Optional returns a parameter, nil when it is absent. Unlike text it keeps
// "", which is the name of a queue.
func (q *Query) Optional(name string) *string {
	if !q.Has(name) {
		return nil
	}
	value := q.Text(name, "")
	return &value
}

// Page reads limit and offset and brings them into their bounds.
func (q *Query) Page(absent, maxLimit int64) (int, int) {
	return int(min(max(q.Int("limit", absent), 1), maxLimit)), int(min(max(q.Int("offset", 0), 0), 1<<40))
}

// OptionalPage reads limit and offset of a listing that is complete without them.
func (q *Query) OptionalPage() (page broker.Page) {
	page.Limit, page.Offset = q.Page(math.MaxInt32, math.MaxInt32)
	return page
}

// LimitRanking refuses a page of a ranking that ends after the last row that is kept.
func (q *Query) LimitRanking(end, rows int) {
	if end > rows {
		q.Reject("offset", fmt.Sprintf("only the first %d rows can be listed", rows))
	}
}

// QueueQuery reads the parameters that choose queues.
func (r *Request) QueueQuery() broker.QueueQuery {
	q := &r.Query
	return broker.QueueQuery{Tenant: r.Tenant, Queue: q.Optional("queue"), Namespace: q.Text("namespace", ""), Task: q.Text("task", "")}
}

// Time returns an instant in microseconds, absent when the parameter is empty too. An
// instant that was sent is never 0 (see TimeBound).
func (q *Query) Time(name string, absent int64) int64 {
	value := q.Text(name, "")
	if value == "" {
		return absent
	}
	at, ok := broker.ParseTime(value)
	if !ok {
		q.Reject(name, NotATime)
		return absent
	}
	return TimeBound(at)
}

// OneOf returns a parameter that must be one of the words, absent when it is empty too.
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

// BadQuery reports whether a parameter is not of its type, and answers then.
func (r *Request) BadQuery() bool {
	err := r.Query.Err()
	if err != nil {
		r.BadRequest(err.Error())
	}
	return err != nil
}
