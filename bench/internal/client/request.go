package client

import (
	"context"
	"encoding/json"
	"fmt"
)

// StatusError is a response with an unexpected status.
type StatusError struct {
	Request string
	Status  int
	Body    string
}

func (e *StatusError) Error() string {
	return fmt.Sprintf("%s answered %d: %.300s", e.Request, e.Status, e.Body)
}

// Ask sends a request, checks that the status is want, and decodes the response into answer.
func (c *Caller) Ask(ctx context.Context, method, path string, body []byte, want int, answer any) error {
	status, text, err := c.Call(ctx, method, path, body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	if status != want {
		return &StatusError{method + " " + path, status, string(text)}
	}
	if err := json.Unmarshal(text, answer); err != nil {
		return fmt.Errorf("%s %s: the answer is no JSON of the expected shape: %w: %.300s", method, path, err, text)
	}
	return nil
}

// AppendQuoted appends text as a JSON string.
func AppendQuoted(dst []byte, text string) []byte {
	quoted, err := json.Marshal(text)
	if err != nil {
		panic(err) // a string always has a JSON form
	}
	return append(dst, quoted...)
}

// Configure sets options of a queue, written as a JSON object.
func (c *Caller) Configure(ctx context.Context, queue, options string) error {
	body := append(AppendQuoted([]byte(`{"queue":`), queue), `,"options":`+options+`}`...)
	var answer struct{ Configured bool }
	err := c.Ask(ctx, "POST", "/api/v1/configure", body, 200, &answer)
	if err == nil && !answer.Configured {
		err = fmt.Errorf("configure of %s: not configured", queue)
	}
	return err
}
