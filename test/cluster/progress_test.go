package cluster

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

const (
	// resumeLimit is how long one sick member may disturb the others' clients.
	resumeLimit = 15 * time.Second
	// steadyTime is how long all pushes must succeed before writes count as resumed.
	steadyTime = 3 * time.Second
	// probeLimit is how long a push may take and still count as a success.
	probeLimit = 2 * time.Second
)

// progress judges the pushes that begin during a fault. Its times count from the start of that fault.
type progress struct {
	mu        sync.Mutex
	failedAt  time.Duration // the latest beginning of a push that has failed
	failure   error         // of that push
	succeeded time.Duration // the latest beginning of a push that has succeeded
}

func (p *progress) record(began time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.succeeded = max(p.succeeded, began)
	} else if began >= p.failedAt {
		p.failedAt, p.failure = began, err
	}
}

// steadySince reports whether pushes have succeeded for steadyTime after a moment and after the last
// failure. It fails if that failure was too late.
func (p *progress) steadySince(moment time.Duration) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failedAt > resumeLimit {
		return false, fmt.Errorf("no progress: a push that began %.1f s after the fault has failed: %w", p.failedAt.Seconds(), p.failure)
	}
	return p.succeeded >= max(moment, p.failedAt)+steadyTime, nil
}

func TestProgressTellsRightFromWrong(t *testing.T) {
	// pushes has a character for each second: + is a success, and - a failure.
	f := func(pushes, want string) {
		t.Helper()
		var p progress
		for second, outcome := range pushes {
			p.record(time.Duration(second)*time.Second, map[rune]error{'-': errors.New("refused")}[outcome])
		}
		steady, err := p.steadySince(2 * time.Second)
		got := map[bool]string{true: "steady", false: "open"}[steady]
		if err != nil {
			got = "violation"
		}
		assert.Check(t, got == want, "%s is %s", pushes, got)
	}
	f("", "open")
	f("+++++", "open")
	f("++++++", "steady")
	f("+++++-++", "open")
	f("----------------+++", "steady")
	f("-----------------+++", "violation")
	f("--++++++++++++++++-++++", "violation")
	f("-++-++-++-++-++-++-", "violation")
}
