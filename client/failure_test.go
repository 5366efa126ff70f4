package client

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

type unprintable struct{}

func (unprintable) Error() string { panic("bug") }

func TestAnErrorIsStoredWithItsTypes(t *testing.T) {
	f := func(err error, want string) {
		t.Helper()
		assert.Equal(t, errorText(err), want)
	}
	missing := &fs.PathError{Op: "open", Path: "a.csv", Err: syscall.ENOENT}
	const types = "\nType: *fs.PathError\nCaused by: syscall.Errno"
	f(errors.New("declined \xff"), "declined \uFFFD")
	f(FailAfter(0, fmt.Errorf("%w: %w", ErrDeadLetter, missing)), "permanent failure: "+missing.Error()+types)
	f(fmt.Errorf("x%s%w", strings.Repeat("é", 9000), missing), "x"+strings.Repeat("é", 2047)+types)
	f(unprintable{}, "%!v(PANIC=Error method: bug)\nType: client.unprintable")
}

func TestADelayBeyondTheLimitIsAFailureThatSaysSo(t *testing.T) {
	nack, _ := nackFor(Message{}, "", nil, RetryAfter(maxRetryDelay+time.Hour, nil))
	assert.Equal(t, nack.Status, AckFailed)
	assert.Assert(t, strings.Contains(nack.Error, "limit of 90 days"), nack.Error)
}
