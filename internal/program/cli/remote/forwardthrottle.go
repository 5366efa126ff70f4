package remote

import (
	"context"
	"sync"
	"time"
)

const (
	minProbePause = time.Second
	maxProbePause = 10 * time.Second
	verdictWait   = time.Second // how long an unclear failure waits for the outcomes of the other open requests
	windowGrowth  = 0.25        // with each answer
)

// throttle decides when forward may send a request (FL53). Messages wait for it under their leases, which keeps the
// worker from claiming more and costs them no delivery.
type throttle struct {
	concurrency float64

	mu         sync.Mutex
	blame      blame
	changed    chan struct{} // closed and replaced when a request ends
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
		changed: make(chan struct{}), blame: newBlame(),
	}
}

// begin waits until a message may be sent. Unless it returns an error, such as errDisplaced, the caller must call end.
func (t *throttle) begin(ctx context.Context, id string) (attempt, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.join(id)
	defer t.leave(w)
	for ctx.Err() == nil {
		switch pause := t.pause(); {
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
func (t *throttle) end(ctx context.Context, a attempt, r postResult) verdict {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.open--
	close(t.changed)
	t.changed = make(chan struct{})
	defer t.wakeNext()

	if r.outcome == abandoned {
		return verdict{}
	}
	if r.outcome == accepted || r.outcome == rejected {
		t.blame.answered(a, now)
		t.window, t.probePause = min(t.window+windowGrowth, t.concurrency), 0
		return verdict{charged: r.outcome == rejected}
	}
	s := t.blame.failed(a, r.outcome, now)
	if !t.blame.singledOut(s) { // one message must not keep holding up the others
		t.slowDown(a, r, now)
	}
	if r.outcome == unclear {
		t.wakeNext() // the line must not wait for the verdict
		t.awaitEvidence(ctx, a)
	}
	return t.blame.judge(a, s, r.outcome)
}

func (t *throttle) slowDown(a attempt, r postResult, now time.Time) {
	asksForPause := r.retryAfter > 0 && r.outcome != unclear
	if until := now.Add(r.retryAfter); asksForPause && until.After(t.askedUntil) {
		t.askedUntil, t.window = until, 1
	}
	isNews := !a.began.Before(t.slowedAt) // requests that were open together count once
	switch down := t.blame.endpointDown(); {
	// Unclear failures may be a run of bad messages, and longer pauses would keep the good ones behind it waiting.
	case down && (t.probePause == 0 || r.outcome == unclear):
		t.slowedAt, t.window, t.probePause = now, 1, minProbePause
	case down && isNews:
		t.slowedAt, t.probePause = now, min(2*t.probePause, maxProbePause)
	case !down && isNews && r.outcome != unclear:
		t.slowedAt, t.window = now, max(t.window/2, 1)
	}
}

// awaitEvidence keeps the first messages that meet an outage from being charged for it.
func (t *throttle) awaitEvidence(ctx context.Context, a attempt) {
	ctx, cancel := context.WithTimeout(ctx, verdictWait)
	defer cancel()
	for t.open > 0 && t.blame.streak[a.id] && !t.blame.endpointDown() && ctx.Err() == nil {
		t.await(ctx, t.changed, nil)
	}
}
