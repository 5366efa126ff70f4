package httpx

import (
	"testing"

	"queend/internal/broker"
)

func TestSlowRequestLinesAreRateLimited(t *testing.T) {
	var l logLimiter
	const now = 1000 * broker.Second
	written := 0
	for range 25 {
		if ok, _ := l.take(now); ok {
			written++
		}
	}
	if ok, left := l.take(now + broker.Second); written != linesPerSecond || !ok || left != 15 {
		t.Errorf("%d lines in a second, then %v with %d left out", written, ok, left)
	}
}
