package clienttest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/client"
	"queend/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(1, m.Run)) }

// failing records why a test would have failed.
type failing struct {
	testing.TB
	reason string
}

func (f *failing) Fatal(args ...any) { f.Fatalf("%s", fmt.Sprint(args...)) }

func (f *failing) Fatalf(format string, args ...any) {
	f.reason = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestDrainSaysWhyTheQueuesAreNotEmpty(t *testing.T) {
	program, err := harness.Binary()
	assert.NilError(t, err)
	t.Setenv("QUEEND_BINARY", program)
	test := &failing{TB: t}
	b := Start(test)
	b.DrainTimeout = 500 * time.Millisecond
	_, err = b.Enqueue(t.Context(), client.Task[int]{Queue: "q"}.Item(1))
	assert.NilError(t, err)
	for want, worker := range map[string]func(context.Context, *client.Client) error{
		"empty: no database": func(context.Context, *client.Client) error { return errors.New("no database") },
		`["q"] still have jobs`: func(ctx context.Context, _ *client.Client) error {
			<-ctx.Done()
			return nil
		},
	} {
		var draining sync.WaitGroup
		draining.Go(func() { b.Drain(worker, client.Subscription{Queue: "q"}) })
		draining.Wait()
		assert.Assert(t, cmp.Contains(test.reason, want))
	}
}
