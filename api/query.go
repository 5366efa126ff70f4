package api

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"queend/broker"

	"github.com/valyala/fasthttp"
)

// query reads the parameters of a request. A parameter that is absent has the
// value the caller names. The first one that is not of its type is remembered;
// a handler reads them all and asks err once. Of a repeated parameter the first
// counts.
type query struct {
	args *fasthttp.Args
	bad  error
}

// has reports whether the parameter is there, be it empty.
func (q *query) has(name string) bool { return q.args.Has(name) }

// text returns a parameter that is a string. It refuses what no name may hold.
func (q *query) text(name, absent string) string {
	if !q.args.Has(name) {
		return absent
	}
	value := q.args.Peek(name)
	switch {
	case !utf8.Valid(value):
		q.reject(name, "invalid UTF-8")
	case hasControl(value):
		q.reject(name, "control character")
	}
	return string(value)
}

// int returns a parameter that is a whole number of 64 bits.
func (q *query) int(name string, absent int64) int64 {
	if !q.args.Has(name) {
		return absent
	}
	n, ok := parseInteger(string(q.args.Peek(name)))
	if !ok {
		q.reject(name, "not an integer")
		return absent
	}
	return n
}

// bool returns a parameter that is true or false, and nothing else.
func (q *query) bool(name string, absent bool) bool {
	if !q.args.Has(name) {
		return absent
	}
	switch string(q.args.Peek(name)) {
	case "true":
		return true
	case "false":
		return false
	}
	q.reject(name, "not true or false")
	return absent
}

// flag is the bool of management routes, where 1, 0, yes and no count too.
func (q *query) flag(name string, absent bool) bool {
	switch string(q.args.Peek(name)) {
	case "1", "yes":
		return true
	case "0", "no":
		return false
	}
	return q.bool(name, absent)
}

// err returns what is wrong with the first bad parameter, and names it.
func (q *query) err() error { return q.bad }

func (q *query) reject(name, reason string) {
	if q.bad == nil {
		q.bad = fmt.Errorf("query parameter %s: %s", name, reason)
	}
}

// optional returns a parameter, nil when it is absent. Unlike text it keeps
// "", which is the name of a queue.
func (q *query) optional(name string) *string {
	if !q.has(name) {
		return nil
	}
	value := q.text(name, "")
	return &value
}

// page reads limit and offset and brings them into their bounds.
func (q *query) page(absent, maxLimit int64) (int, int) {
	return int(min(max(q.int("limit", absent), 1), maxLimit)), int(min(max(q.int("offset", 0), 0), 1<<40))
}

// optionalPage reads limit and offset of a listing that is complete without them.
func (q *query) optionalPage() (page broker.Page) {
	page.Limit, page.Offset = q.page(math.MaxInt32, math.MaxInt32)
	return page
}

// limitRanking refuses a page of a ranking that ends after the last row that is kept.
func (q *query) limitRanking(end, rows int) {
	if end > rows {
		q.reject("offset", fmt.Sprintf("only the first %d rows can be listed", rows))
	}
}

// queueQuery reads the parameters that choose queues.
func (r *request) queueQuery() broker.QueueQuery {
	q := &r.query
	return broker.QueueQuery{Tenant: r.tenant, Queue: q.optional("queue"), Namespace: q.text("namespace", ""), Task: q.text("task", "")}
}

// time returns an instant in microseconds, absent when the parameter is empty too. An
// instant that was sent is never 0 (see timeBound).
func (q *query) time(name string, absent int64) int64 {
	value := q.text(name, "")
	if value == "" {
		return absent
	}
	at, ok := broker.ParseTime(value)
	if !ok {
		q.reject(name, notATime)
		return absent
	}
	return timeBound(at)
}

// oneOf returns a parameter that must be one of the words, absent when it is empty too.
func (q *query) oneOf(name, absent string, words ...string) string {
	value := q.text(name, "")
	if value == "" {
		return absent
	}
	if !slices.Contains(words, value) {
		q.reject(name, "not one of "+strings.Join(words, ", "))
		return absent
	}
	return value
}

// badQuery reports whether a parameter is not of its type, and answers then.
func (r *request) badQuery() bool {
	err := r.query.err()
	if err != nil {
		r.badRequest(err.Error())
	}
	return err != nil
}
