package client

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"
)

// ErrDeadLetter, returned or wrapped by a Handler, makes the message a dead letter
// without further retries.
var ErrDeadLetter = errors.New("permanent failure")

const maxRetryDelay = 90 * 24 * time.Hour // the broker rejects an ack with a longer delay

// RetryAfter returns an error with which a Handler has its message delivered again after delay,
// without charging the retry budget. The rest of the partition waits too, so the order is kept.
// The Handler may wrap the error. cause says why, and may be nil. A negative delay has passed
// already, and one above 90 days gives a plain error that names this limit.
func RetryAfter(delay time.Duration, cause error) error {
	delay = max(delay, 0)
	if cause == nil {
		return withDelay(fmt.Errorf("retry after %v", delay), AckRetry, delay)
	}
	return withDelay(fmt.Errorf("retry after %v: %w", delay, cause), AckRetry, delay)
}

// FailAfter is [RetryAfter] that charges the retry budget, so the message becomes a dead letter once
// that is spent. With a delay of 0, the queue's own retry delay applies.
func FailAfter(delay time.Duration, cause error) error {
	return withDelay(cmp.Or(cause, errors.New("failed")), AckFailed, max(delay, 0))
}

func withDelay(err error, status AckStatus, delay time.Duration) error {
	if delay > maxRetryDelay {
		return fmt.Errorf("the delay of %v exceeds the limit of 90 days: %w", delay, err)
	}
	return delayError{err, status, delay}
}

// delayError is an error with which a handler chooses the status and the delay of its ack.
type delayError struct {
	error
	status AckStatus
	delay  time.Duration
}

func (e delayError) Unwrap() error { return e.error }

// nackFor returns the ack for a message whose handler has returned err, and whether the handler has
// chosen a delay.
func nackFor(m Message, group string, retries *int, err error) (nack Ack, delayed bool) {
	nack = m.Ack(group, AckFailed)
	nack.Error = errorText(err)
	if errors.Is(err, ErrDeadLetter) {
		nack.Status = AckDeadLetter
		return nack, false
	}
	chosen, delayed := errors.AsType[delayError](err)
	if delayed {
		nack.Status, nack.DelayMs = chosen.status, (chosen.delay + time.Millisecond - 1).Milliseconds()
	}
	if nack.Status == AckFailed {
		nack.RetryLimit = retries
	}
	return nack, delayed
}

// usable returns the error of a handler, or a plain one in its place if package errors could not search its chain.
func usable(err error) (safe error) {
	if err == nil {
		return nil
	}
	if v := reflect.ValueOf(err); v.Kind() == reflect.Pointer && v.IsNil() {
		return fmt.Errorf("the handler has returned a nil %T as its error", err)
	}
	defer func() {
		if recover() != nil { // usually in a method of a nil pointer further down
			safe = errors.New(fmt.Sprint(err))
		}
	}()
	if !endsWithin(err, 10_000) { // its Error method may not end either
		return fmt.Errorf("the handler has returned a %T with a cycle of causes", err)
	}
	nackFor(Message{}, "", nil, err) // calls the Is and As methods of the chain
	return err
}

// endsWithin reports whether each branch of the chain of err has at most depth errors.
func endsWithin(err error, depth int) bool {
	return depth > 0 && !slices.ContainsFunc(causes(err), func(cause error) bool { return !endsWithin(cause, depth-1) })
}

// causes returns the errors that err wraps directly.
func causes(err error) []error {
	switch wrapper := err.(type) {
	case interface{ Unwrap() error }:
		return []error{wrapper.Unwrap()}
	case interface{ Unwrap() []error }:
		return wrapper.Unwrap()
	}
	return nil
}

// maxErrorBytes bounds the error of an ack, of which a message takes at most half.
const maxErrorBytes = 8 << 10

// errorText returns the message of err, followed by the types in its chain, one on a line.
func errorText(err error) string {
	text := shorten(fmt.Sprint(err), maxErrorBytes/2) // package fmt survives an Error method that panics
	if crash, ok := err.(*panicError); ok {
		text = shorten(crash.headline(), maxErrorBytes/2) + crash.stack
	}
	for i, name := range errorTypes(err) {
		if i == 0 {
			text += "\nType: " + name
		} else {
			text += "\nCaused by: " + name
		}
	}
	return shorten(text, maxErrorBytes)
}

// errorTypes lists the types in the chain of err, without those that only hold a text or other errors.
func errorTypes(err error) (names []string) {
	name := fmt.Sprintf("%T", err)
	switch name {
	case "<nil>", "*errors.errorString", "*errors.joinError", "*fmt.wrapError", "*fmt.wrapErrors",
		"client.delayError", "*client.panicError":
	default:
		names = append(names, name)
	}
	for _, cause := range causes(err) {
		names = append(names, errorTypes(cause)...)
	}
	return names
}

// shorten returns at most limit bytes of valid UTF-8.
func shorten(text string, limit int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// panicError is the panic of a handler.
type panicError struct {
	value any
	stack string // the handler's frames, the innermost first; unlike debug.Stack, without their arguments
}

// newPanicError must be called by the deferred function that has recovered value.
func newPanicError(value any) *panicError {
	if crash, ok := value.(*panicError); ok { // Concurrently has passed it on, with the stack of its goroutine
		return crash
	}
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers[:])])
	crash := &panicError{value: value}
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if !strings.HasPrefix(frame.Function, "runtime.") && !strings.HasPrefix(frame.Function, "queend/client.") {
			crash.stack += fmt.Sprintf("\n    at %s (%s:%d)", frame.Function, frame.File, frame.Line)
		}
	}
	return crash
}

func (e *panicError) headline() string { return fmt.Sprint("panic: ", e.value) }

func (e *panicError) Error() string { return e.headline() + e.stack }
