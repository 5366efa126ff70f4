// Package timers handles the routes of timers, and reads and writes the timer rider of a transaction.
package timers

import (
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

var errMissing = &broker.Refusal{Code: broker.CodeNotFound, Text: "no such route"}

// Batch handles POST /api/v1/timers.
func Batch(r *httpx.Request) { r.Reject(errMissing) }

// Cancel handles DELETE /api/v1/timers/:queue/*timerKey. Request.Rest returns the key.
func Cancel(r *httpx.Request) { r.Reject(errMissing) }

// Peek handles GET /api/v1/timers/:queue/*timerKey.
func Peek(r *httpx.Request) { r.Reject(errMissing) }

// List handles GET /api/v1/timers/:queue.
func List(r *httpx.Request) { r.Reject(errMissing) }

// Queues handles GET /api/v1/resources/timers.
func Queues(r *httpx.Request) { r.Reject(errMissing) }

// ReadOperations consumes the array at the scanner, which is the rider of a transaction. The error is
// a *broker.Rejection, or one of the scanner. data.rejectRider turns a rejection into the answer of X9.
func ReadOperations(s *jsonscan.Scanner, b *broker.Broker) (ops []broker.TimerOp, err error) {
	err = s.Array(func(int) error {
		ops = append(ops, broker.TimerOp{})
		return nil
	})
	return ops, err
}

// AppendResult appends the members of a result to an object that has others already. It may run after
// the request's body has been reused.
func AppendResult(dst []byte, res *broker.TimerResult) []byte { return dst }
