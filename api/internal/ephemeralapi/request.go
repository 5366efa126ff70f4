// Package ephemeralapi has the routes of ephemeral queues (docs/rules/ephemeral-rules.md).
package ephemeralapi

import (
	"cmp"
	"errors"

	"queend/api/internal/httpx"
	"queend/internal/engine"
)

// Routes has the routes of this package.
var Routes httpx.Table

// traffic has the flags of push, pop and ack.
const traffic = httpx.FastPath | httpx.InMemory | httpx.Awaits

// invalid gives the error of a body or a parameter the code that these routes have for it.
func invalid(err error) error {
	if err == nil {
		return nil
	}
	return &engine.Refusal{Code: engine.CodeEphemeralBadRequest, Text: err.Error()}
}

// decode decodes a body, and checks that the token allows the queue that it names.
func decode(r *httpx.Request, body any, queue *string) error {
	if err := r.Decode(body); err != nil {
		return invalid(err)
	}
	if !r.MayUse(*queue) {
		return httpx.ErrResponded
	}
	return nil
}

// optionalName is the name of a partition or group. It may be left out, but not be empty.
type optionalName string

func (n *optionalName) Decode(f httpx.Field) error {
	err := httpx.ReadText(f.Key, f.Value, (*string)(n))
	if *n == "" {
		return cmp.Or(err, errors.New(f.Key+" is empty"))
	}
	return err
}

// optionalParam is optionalName for a parameter.
func optionalParam(q *httpx.Query, name string) string {
	value := q.Text(name, "")
	if value == "" && q.Has(name) {
		q.Reject(name, "empty")
	}
	return value
}
