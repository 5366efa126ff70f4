package httpx

import "fmt"

// Queen's routes ignore parameters and members that resemble none of theirs, so that newer SDKs keep working. Those
// that delete or skip messages cannot: an ignored filter would make them destroy more than the client asked for. They
// are Strict, or call TakesOnly. So are the routes that only queend has, which no SDK calls.

// onlyParameters rejects a parameter that the route does not declare, or that is sent twice.
func (r *Request) onlyParameters() {
	q := &r.Query
	for key := range q.Args.All() {
		switch name := string(key); {
		case !r.Route.Params.has(name):
			q.Reject(fmt.Sprintf("%.64s", name), "not known to this route")
		case len(q.Args.PeekMulti(name)) > 1:
			q.Reject(name, "sent more than once")
		}
		if q.bad != nil {
			return
		}
	}
}

// RequireValues rejects any of the named parameters that is sent empty.
func (q *Query) RequireValues(names ...string) {
	for _, name := range names {
		if q.Has(name) && len(q.Args.Peek(name)) == 0 {
			q.Reject(name, emptyFilter)
		}
	}
}

const emptyFilter = "empty; leave it out to choose all"

// TakesOnly returns an error unless the request has no body and only valid parameters of its route. A Strict route
// does that before its handler. A handler that calls it itself can read its parameters first, and check once.
func (r *Request) TakesOnly() error { return r.decode(&struct{}{}, Strict|OptionalBody|NullBody) }
