package httpx

import (
	"context"
	"errors"
)

// Handler serves the requests of a route. Plain, Answer and AnswerBody make one.
type Handler struct {
	Serve func(r *Request)

	// Values of the types of the body and of the response, for openapi.json. The tests supply the type where
	// the handler reads or writes JSON by hand.
	Body, Response any
}

// Plain returns a Handler for a function that reads the request and writes every response itself. The hot
// paths use it, because it costs nothing.
func Plain(serve func(r *Request)) Handler { return Handler{Serve: serve} }

// A function that Answer calls returns a pointer to a struct for encoding/json, or one of these. They are
// for responses that have payloads, which must be returned byte for byte, or that have no size limit.
type (
	// Appended appends a response to dst.
	Appended func(dst []byte) []byte
	// Streamed writes a response in chunks, under the rules of Request.Stream.
	Streamed func(ctx context.Context, o *Output) error
)

// ErrResponded is returned by a handler that has written an error response itself.
var ErrResponded = errors.New("the response has been written")

// Answer returns a Handler for a function that returns its response or an error. The function's context ends
// after StatementTimeout. operation names what has failed in the message of an internal error.
func Answer[T any](operation string, answer func(context.Context, *Request) (T, error)) Handler {
	return Handler{Response: *new(T), Serve: func(r *Request) {
		respond(r, operation, answer)
	}}
}

// AnswerBody is Answer for a function that takes the decoded body (see Request.Decode). The time for decoding does
// not count against the timeout.
func AnswerBody[B, T any](operation string, answer func(context.Context, *Request, *B) (T, error)) Handler {
	return Handler{Body: *new(B), Response: *new(T), Serve: func(r *Request) {
		body := new(B)
		if err := r.Decode(body); err != nil {
			r.Refuse(err, operation)
			return
		}
		respond(r, operation, func(ctx context.Context, r *Request) (T, error) { return answer(ctx, r, body) })
	}}
}

func respond[T any](r *Request, operation string, answer func(context.Context, *Request) (T, error)) {
	ctx, cancel := r.StatementContext()
	defer cancel()
	response, err := answer(ctx, r)
	if err != nil {
		r.Refuse(err, operation)
		return
	}
	status := r.Ctx.Response.StatusCode() // 200 unless the function has set another
	switch write := any(response).(type) {
	case Appended:
		r.WriteJSON(status, write)
	case Streamed:
		r.Stream(operation, write)
	default:
		r.Respond(status, response)
	}
}

// Reading declares the type of the body for a handler that decodes it itself.
func (h Handler) Reading(body any) Handler {
	h.Body = body
	return h
}

// reserving makes a handler wait for the memory of the items in its body.
func reserving(serve func(*Request)) func(*Request) {
	return func(r *Request) {
		reserved, ok := r.Server.Bodies.ReserveItems(r.JSONBody())
		defer reserved.Release()
		if !ok {
			overBudget(r)
			return
		}
		serve(r)
	}
}
