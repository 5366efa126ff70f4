package remote

import (
	"context"
	"sync"
	"time"
)

const (
	minProbePause  = time.Second
	maxProbePause  = 10 * time.Second
	outageMessages = 3    // different messages that fail in a row, from which on the endpoint counts as down
	windowGrowth   = 0.25 // with each answer
)

// throttle decides when forward may send a request (FL53). Messages wait for it under their leases, which keeps the
// worker from claiming more and costs them no delivery.
type throttle struct {
	concurrency float64

	mu         sync.Mutex
	blame      blame
	streak     map[string]bool // the messages that have failed since the last answer, up to outageMessages
	open       int
	window     float64 // how many requests may be open
	slowedAt   time.Time
	probePause time.Duration // after slowedAt; 0 unless the endpoint is down
	askedUntil time.Time     // by Retry-After

	line []*waiter // in the order of arrival
}

func newThrottle(concurrency int) *throttle {
	return &throttle{
		concurrency: float64(concurrency), window: float64(concurrency),
		streak: map[string]bool{}, blame: newBlame(),
	}
}

// begin waits until a message may be sent. Unless it returns an error, such as errDisplaced, the caller must call end.
func (t *throttle) begin(ctx context.Context, id string) (attempt, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.join(id)
	defer t.leave(w)
	for ctx.Err() == nil {
		switch pause := max(t.pause(), t.blame.rest(id, time.Now())); {
		case w.displaced:
			return attempt{}, errDisplaced
		case t.next() != w || t.open >= int(t.window):
			t.await(ctx, w.wake, nil)
		case pause > 0:
			t.await(ctx, w.wake, time.After(pause))
		default:
			t.open++
			return t.blame.begin(id, time.Now()), nil
		}
	}
	return attempt{}, ctx.Err()
}

// pause returns how long no request may begin.
func (t *throttle) pause() time.Duration {
	return max(time.Until(t.askedUntil), time.Until(t.slowedAt.Add(t.probePause)))
}

// await releases the lock until a change is signalled, or ctx ends, or the alarm rings.
func (t *throttle) await(ctx context.Context, changed <-chan struct{}, alarm <-chan time.Time) {
	t.mu.Unlock()
	defer t.mu.Lock()
	select {
	case <-changed:
	case <-alarm:
	case <-ctx.Done():
	}
}

// end takes the result of a request, and returns what it means for the message.
func (t *throttle) end(a attempt, r postResult) verdict {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.open--
	defer t.wakeNext()

	if r.outcome == abandoned {
		return verdict{}
	}
	if r.outcome == accepted || r.outcome == rejected {
		t.blame.answered(a, r.outcome, now)
		clear(t.streak)
		t.window, t.probePause = min(t.window+windowGrowth, t.concurrency), 0
		return verdict{charged: r.outcome == rejected}
	}
	v := t.blame.failed(a, r, now)
	if !v.singledOut {
		t.slowDown(a, r, now)
	}
	return v
}

func (t *throttle) slowDown(a attempt, r postResult, now time.Time) {
	if len(t.streak) < outageMessages {
		t.streak[a.id] = true
	}
	asksForPause := r.retryAfter > 0 && r.outcome != unclear
	if until := now.Add(r.retryAfter); asksForPause && until.After(t.askedUntil) {
		t.askedUntil, t.window = until, 1
	}
	isNews := !a.began.Before(t.slowedAt) // requests that were open together count once
	switch down := len(t.streak) == outageMessages; {
	// Unclear failures may be a run of bad messages, and longer pauses would keep the good ones behind it waiting.
	case down && (t.probePause == 0 || r.outcome == unclear):
		t.slowedAt, t.window, t.probePause = now, 1, minProbePause
	case down && isNews:
		t.slowedAt, t.probePause = now, min(2*t.probePause, maxProbePause)
	case !down && isNews && r.outcome != unclear:
		t.slowedAt, t.window = now, max(t.window/2, 1)
	}
}
