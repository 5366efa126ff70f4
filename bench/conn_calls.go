package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// statusError is a response with an unexpected status.
type statusError struct {
	request string
	status  int
	body    string
}

func (e *statusError) Error() string {
	return fmt.Sprintf("%s answered %d: %.300s", e.request, e.status, e.body)
}

// uncertain reports whether a request that failed with err may still have been executed.
func uncertain(err error) bool {
	var s *statusError
	if errors.As(err, &s) {
		return s.status == 503
	}
	return errors.Is(err, errLost)
}

// ask sends a request, checks that the status is want, and decodes the response into answer.
func (c *caller) ask(ctx context.Context, method, path string, body []byte, want int, answer any) error {
	status, text, err := c.call(ctx, method, path, body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	if status != want {
		return &statusError{method + " " + path, status, string(text)}
	}
	if err := json.Unmarshal(text, answer); err != nil {
		return fmt.Errorf("%s %s: the answer is no JSON of the expected shape: %w: %.300s", method, path, err, text)
	}
	return nil
}

// appendQuoted appends text as a JSON string.
func appendQuoted(dst []byte, text string) []byte {
	quoted, err := json.Marshal(text)
	if err != nil {
		panic(err) // a string always has a JSON form
	}
	return append(dst, quoted...)
}

// configure sets options of a queue, written as a JSON object.
func (c *caller) configure(ctx context.Context, queue, options string) error {
	body := append(appendQuoted([]byte(`{"queue":`), queue), `,"options":`+options+`}`...)
	var answer struct{ Configured bool }
	err := c.ask(ctx, "POST", "/api/v1/configure", body, 200, &answer)
	if err == nil && !answer.Configured {
		err = fmt.Errorf("configure of %s: not configured", queue)
	}
	return err
}
