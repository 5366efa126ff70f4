// Package streams handles the routes of stream processors.
package streams

import (
	"queend/api/internal/httpx"
	"queend/broker"
)

var errMissing = &broker.Refusal{Code: broker.CodeNotFound, Text: "no such route"}

// Register handles POST /streams/v1/queries.
func Register(r *httpx.Request) { r.Refuse(errMissing, "streams") }

// State handles POST /streams/v1/state/get.
func State(r *httpx.Request) { r.Refuse(errMissing, "streams") }

// Cycle handles POST /streams/v1/cycle.
func Cycle(r *httpx.Request) { r.Refuse(errMissing, "streams") }

// List handles GET /api/v1/resources/streams.
func List(r *httpx.Request) { r.Refuse(errMissing, "streams") }
