package remote

import (
	"cmp"
	"maps"
	"net/http"
	"time"
)

// outcome is what the end of a request says about the message and the endpoint (FL50).
type outcome uint8

const (
	abandoned   outcome = iota // the lease is lost, or the endpoint is gone for good
	accepted                   // 2xx
	rejected                   // the endpoint works, and does not take this message
	unclear                    // either of the two may be at fault
	unavailable                // the endpoint is probably down, but a proxy says the same if one message crashes it
	limited                    // the endpoint wants fewer requests
	unreachable                // the endpoint has not seen the message
)

func outcomeOf(status int) outcome {
	// A wrong secret or a bad deployment gives 401 to 408 for every message.
	concernsAll := status >= http.StatusUnauthorized && status <= http.StatusRequestTimeout
	switch {
	case status/100 == 2:
		return accepted
	case status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout:
		return unavailable
	case status == http.StatusTooManyRequests:
		return limited
	case status/100 == 4 && !concernsAll:
		return rejected
	}
	return unclear
}

// The thresholds of FL51.
const (
	healthyRun      = 5                // new messages that are accepted in a row, which show that the endpoint works
	maxStrikes      = 5                // failures of a message while the endpoint works
	gracePeriod     = 25 * time.Second // for unclear failures, which may be a short outage
	stallPerSuspect = time.Hour        // the more messages fail, the less likely it is that all of them are bad
	delayPerSuspect = 4 * time.Second  // few suspects are retried soon, and many leave room for new messages

	// A suspect may become a dead letter, or be delivered by another process, without blame hearing of it.
	suspectMaxAge = 5 * maxBackoff
	maxSuspects   = 1000
)

// blame decides whether a failure is the fault of its message or of the endpoint. A response alone rarely tells, so it
// compares what happens to different messages. A "suspect" is a message whose last request failed, and any other is
// "new". A suspect that is accepted has "recovered", which shows that the endpoint fails good messages too.
type blame struct {
	suspects map[string]*suspect // by id
	passes   int                 // the new messages that were accepted

	// run has the starts of the last requests for new messages that were accepted, at most healthyRun of them.
	// It is cleared when a new message fails or a suspect recovers.
	run []time.Time

	acceptedAt, recoveredAt time.Time
	stalledAt               time.Time // the last acceptance, start of a grace period, or choice of a scapegoat
}

type suspect struct {
	failedAt  time.Time // the end of its first failed request
	staleAt   time.Time // by when it would have been tried again
	isLimited bool      // by its last response
	strikes   int
	charges   int64

	// unclear is its first request with an unclear failure since any suspect has recovered.
	unclear   attempt
	unclearAt time.Time // the end of that request

	chargedAt   time.Time
	isOvertaken bool // its last charge rested on other messages that were accepted
	isScapegoat bool
}

func (s *suspect) isOnLastStrike(now time.Time) bool {
	return s.strikes >= maxStrikes-1 && now.Sub(s.failedAt) >= gracePeriod && !s.isLimited
}

// verdict is what a failure means for its message.
type verdict struct {
	charged    bool          // against its retry budget
	singledOut bool          // other messages get through, so it must not slow them down
	stalled    bool          // several messages keep failing, and no other tells whether they are at fault
	maxDelay   time.Duration // limits the backoff, unless it is 0
}

// delay returns how long the message waits after the given delivery attempt.
func (v verdict) delay(attempt int64) time.Duration {
	return min(backoff(attempt), cmp.Or(v.maxDelay, maxBackoff))
}

// attempt is one request for a message, with what was known at its start.
type attempt struct {
	id      string
	began   time.Time
	passes  int
	healthy bool // the endpoint has been seen to work since the message first failed
}

func newBlame() blame { return blame{suspects: map[string]*suspect{}} }

func (b *blame) begin(id string, now time.Time) attempt {
	s := b.suspects[id]
	return attempt{id, now, b.passes, s != nil && b.passedSince(s.failedAt, healthyRun)}
}

// rest returns how much longer the endpoint must be left alone before a message gets its last strike. New messages
// may be using up all that a rate limit allows, so the rest is as long as two of the gaps between them.
func (b *blame) rest(id string, now time.Time) time.Duration {
	s := b.suspects[id]
	isDecisive := s != nil && s.charges == 0 && s.isOnLastStrike(now) && b.passedSince(s.failedAt, healthyRun)
	if !isDecisive {
		return 0
	}
	gap := b.run[healthyRun-1].Sub(b.run[0]) / (healthyRun - 1)
	return min(2*gap, maxBackoff) - now.Sub(b.acceptedAt)
}

// passedSince reports whether the last n new messages were sent after t, and accepted.
func (b *blame) passedSince(t time.Time, n int) bool {
	return len(b.run) >= n && !b.run[len(b.run)-n].Before(t)
}

// answered notes that a message was accepted or rejected.
func (b *blame) answered(a attempt, o outcome, now time.Time) {
	wasSuspect := b.suspects[a.id] != nil
	delete(b.suspects, a.id)
	if o == rejected { // an endpoint can still validate while its database is down
		return
	}
	b.acceptedAt, b.stalledAt = now, now
	if wasSuspect {
		b.recoveredAt, b.run = now, nil
		return
	}
	b.passes++
	b.run = append(b.run, a.began)
	b.run = b.run[max(len(b.run)-healthyRun, 0):]
}

// failed notes any other result, and judges it.
func (b *blame) failed(a attempt, r postResult, now time.Time) (v verdict) {
	s := b.suspect(a.id, now)
	s.staleAt, s.isLimited = now.Add(r.retryAfter+suspectMaxAge), r.outcome == limited
	if r.outcome == unclear {
		v = b.judgeUnclear(a, s, now)
	}
	if a.healthy && r.outcome != unreachable {
		v.charged = v.charged || s.isOnLastStrike(a.began)
		v.singledOut = v.singledOut || s.strikes > 0
		s.strikes++
	}
	if v.charged {
		s.charges++
		s.chargedAt, s.isOvertaken = now, v.singledOut
		v.maxDelay = backoff(s.charges)
	}
	return v
}

// suspect returns the record of a message that has just failed. Records do not go stale during an outage, because
// their number is the evidence for it.
func (b *blame) suspect(id string, now time.Time) *suspect {
	maps.DeleteFunc(b.suspects, func(other string, s *suspect) bool {
		return other != id && (s.staleAt.Before(b.acceptedAt) || len(b.suspects) > maxSuspects)
	})
	if b.suspects[id] == nil {
		b.suspects[id], b.run = &suspect{failedAt: now}, nil
	}
	return b.suspects[id]
}

func (b *blame) judgeUnclear(a attempt, s *suspect, now time.Time) verdict {
	failing := b.failingWith(s)
	v := verdict{maxDelay: time.Duration(failing) * delayPerSuspect}
	if !s.unclearAt.After(b.recoveredAt) {
		s.unclear, s.unclearAt, s.isScapegoat = a, now, false
		b.stalledAt = now
		return v
	}
	// The requests that are open as an outage begins may still succeed, but then more partitions fail than that.
	v.singledOut = b.passes-s.unclear.passes >= failing && failing < maxSuspects
	graceIsOver := a.began.Sub(s.unclear.began) >= gracePeriod

	// Bad messages at the head of every partition look like an outage, and only giving one up brings a new message.
	if now.Sub(b.stalledAt) >= time.Duration(failing)*stallPerSuspect {
		s.isScapegoat, b.stalledAt = true, now
	}
	if failing == 1 {
		v.charged = graceIsOver || b.passedSince(s.unclearAt, 1)
	} else {
		v.charged = graceIsOver && (v.singledOut || s.isScapegoat)
		v.stalled = graceIsOver && !v.charged
	}
	return v
}

// failingWith counts s and the other suspects that may be victims of an outage. One that was charged still counts
// until another message gets through, or else an outage would take the messages of a partition one by one.
func (b *blame) failingWith(s *suspect) int {
	failing := 1
	for _, other := range b.suspects {
		isBad := other.charges > 0 && (other.isOvertaken || b.acceptedAt.After(other.chargedAt))
		if other != s && !isBad {
			failing++
		}
	}
	return failing
}
