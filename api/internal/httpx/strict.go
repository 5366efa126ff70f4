package httpx

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"queend/api/jsonscan"
)

// Most routes ignore parameters and members that they do not know, so that newer SDKs
// keep working. Routes that delete or skip messages cannot: an ignored filter or dryRun
// would make them destroy more than the client asked for. They use the functions here.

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
			q.Reject(name, EmptyFilter)
		}
	}
}

const EmptyFilter = "empty; leave it out to choose all"

func (r *Request) refuseMember(key string, v jsonscan.Value) error {
	r.Top().Ignore(key, v.Kind) // for a warning with the right spelling
	return fmt.Errorf("%.64s is not known to this route", key)
}

// ReadExactBody is ReadBody for a route that takes no parameters and only the named members; field
// also sees null members. It returns false if it has written an error response.
func (r *Request) ReadExactBody(emptyAllowed bool, names []string, field func(key string, v jsonscan.Value) error) bool {
	r.onlyParameters()
	if r.BadQuery() {
		return false
	}
	err := r.eachMember(emptyAllowed, func(key string, v jsonscan.Value) error {
		if !slices.Contains(names, key) {
			return r.refuseMember(key, v)
		}
		return field(key, v)
	})
	if err != nil {
		r.BadBody(err)
	}
	return err == nil
}

// ExactRequest reads a request with only the parameters of its route, and an optional body with only the
// named members, of which field sees those that are not null. It writes no response.
func (r *Request) ExactRequest(names []string, field func(key string, v jsonscan.Value) error) error {
	r.onlyParameters()
	if r.Query.bad != nil || r.SaysNoBody() {
		return r.Query.bad
	}
	err := r.eachMember(true, func(key string, v jsonscan.Value) error {
		switch {
		case !slices.Contains(names, key):
			return r.refuseMember(key, v)
		case v.Kind == jsonscan.Null:
			return nil
		}
		return field(key, v)
	})
	if err != nil {
		return errors.New(r.BodyErrorText(err))
	}
	return nil
}

// TakesOnly checks that the request has no body and only the parameters of its route. It returns
// false if it has written an error response.
func (r *Request) TakesOnly() bool {
	r.onlyParameters()
	if r.BadQuery() {
		return false
	}
	if r.SaysNoBody() {
		return true
	}
	err := r.eachMember(true, r.refuseMember)
	if err != nil {
		r.BadBody(err)
	}
	return err == nil
}

// SaysNoBody reports whether the body is what some HTTP clients and PHP write for "no body".
func (r *Request) SaysNoBody() bool {
	body := string(bytes.TrimSpace(r.JSONBody()))
	return body == "null" || body == "[]"
}
