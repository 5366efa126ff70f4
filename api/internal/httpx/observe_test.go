package httpx

import (
	"testing"

	"queend/internal/state"
)

func TestSlowRequestLinesAreRateLimited(t *testing.T) {
	var l logLimiter
	const now = 1000 * state.Second
	written := 0
	for range 25 {
		if ok, _ := l.take(now); ok {
			written++
		}
	}
	if ok, left := l.take(now + state.Second); written != linesPerSecond || !ok || left != 15 {
		t.Errorf("%d lines in a second, then %v with %d left out", written, ok, left)
	}
}
