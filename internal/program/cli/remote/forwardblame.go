package remote

import (
	"cmp"
	"maps"
	"math"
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
	postponed                  // the endpoint is unavailable, and has said when to come back
	unreachable                // the endpoint has not seen the message
)

func outcomeOf(status int, hasRetryAfter bool) outcome {
	isUnavailable := status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout
	// A wrong secret or a bad deployment gives 401 to 408 for every message.
	concernsAll := status >= http.StatusUnauthorized && status <= http.StatusRequestTimeout
	switch {
	case status/100 == 2:
		return accepted
	case hasRetryAfter && isUnavailable:
		return postponed
	case isUnavailable:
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
	outageMessages = 3 // different messages that fail in a row, from which on the endpoint counts as down
	loneFailures   = 3 // failures that single out a message, if others get through
	calmAnswers    = 5 // answers in a row after which a failure is a strike
	maxStrikes     = 5

	gracePeriod     = 25 * time.Second // an outage that is shorter charges no message
	gracePerMessage = 10 * time.Second // the more messages fail, the less likely it is that all of them are bad
	graceGrowth     = 3                // with each scapegoat
	delayPerSuspect = 4 * time.Second  // few suspects are retried soon, and many leave room for fresh messages

	lonePatience = time.Hour      // with the only message that finds the endpoint unavailable
	maxPatience  = 72 * time.Hour // with any message; Standard Webhooks suggests retrying for about as long

	// A failing message may become a dead letter, or be delivered by another process, without blame hearing of it.
	suspectMaxAge = maxRetryAfter + 10*time.Minute
	maxSuspects   = 1000
)

// blame decides whether a failure is the fault of its message or of the endpoint. A response alone rarely tells, so it
// compares what happens to different messages. An "answer" is a response that accepts or rejects a message.
type blame struct {
	suspects map[string]*suspect // the messages whose last request failed, by id
	streak   map[string]bool     // those that have failed since the last answer, unless that is their own fault
	calm     int                 // the answers since the last failure

	witness                attempt   // of the messages that were answered at their first try, the one that began last
	witnessed, recoveredAt time.Time // when such a message, and when a suspect, was last answered

	stalledAt  time.Time // the last answer, first unclear failure of a message, or choice of a scapegoat
	scapegoats int       // since the streak began
}

type suspect struct {
	first, last time.Time // the start of its first failed request, and the end of its last
	failures    int       // since any suspect has recovered
	strikes     int
	charges     int64
	wasUnclear  bool // one of its failures was
	isScapegoat bool
}

// verdict is what a failure means for its message.
type verdict struct {
	charged  bool          // against its retry budget
	maxDelay time.Duration // limits the backoff, unless it is 0
}

// delay returns how long the message waits after the given delivery attempt.
func (v verdict) delay(attempt int64) time.Duration {
	return min(backoff(attempt), cmp.Or(v.maxDelay, maxBackoff))
}

// attempt is one request for a message.
type attempt struct {
	id    string
	began time.Time
	calm  bool // the endpoint seemed well then
}

func newBlame() blame { return blame{suspects: map[string]*suspect{}, streak: map[string]bool{}} }

func (b *blame) begin(id string, now time.Time) attempt {
	return attempt{id, now, b.calm >= calmAnswers}
}

func (b *blame) endpointDown() bool { return len(b.streak) >= outageMessages }

func (b *blame) answered(a attempt, now time.Time) {
	b.calm++
	clear(b.streak)
	b.stalledAt = now
	if b.suspects[a.id] != nil {
		// Its failures were the endpoint's fault, so those of the other suspects may have been too.
		delete(b.suspects, a.id)
		b.recoveredAt = now
		return
	}
	b.witnessed = now
	if a.began.After(b.witness.began) {
		b.witness = a
	}
}

// failed notes a failure, and returns what is known of its message.
func (b *blame) failed(a attempt, o outcome, now time.Time) *suspect {
	b.forget(now)
	if len(b.streak) == 0 {
		b.scapegoats = 0
	}
	s := b.suspects[a.id]
	if s == nil {
		s = &suspect{first: a.began}
		b.suspects[a.id] = s
	}
	if b.recoveredAt.After(s.last) {
		s.failures, s.isScapegoat = 0, false
	}
	if o == unclear && !s.wasUnclear {
		s.wasUnclear = true
		if a.began.After(b.stalledAt) {
			b.stalledAt = a.began
		}
	}
	s.failures++
	if a.calm {
		s.strikes++
	}
	s.last, b.calm = now, 0
	// Several bad messages that are left over after the good ones must not look like an outage.
	if o == unclear && b.overtaken(s) && s.failures > 1 {
		delete(b.streak, a.id)
	} else {
		b.streak[a.id] = true
	}
	return s
}

func (b *blame) forget(now time.Time) {
	maps.DeleteFunc(b.suspects, func(_ string, s *suspect) bool {
		return now.Sub(s.last) > suspectMaxAge || len(b.suspects) > maxSuspects
	})
	maps.DeleteFunc(b.streak, func(id string, _ bool) bool { return b.suspects[id] == nil })
}

// singledOut reports whether a message alone keeps failing, although another has got through since it was first sent.
func (b *blame) singledOut(s *suspect) bool {
	othersPass := b.witnessed.After(s.first) && b.witnessed.After(b.recoveredAt)
	return othersPass && s.failures >= loneFailures && len(b.streak) <= 1
}

// overtaken reports whether a message that was sent later has got through, and no suspect has recovered since.
func (b *blame) overtaken(s *suspect) bool {
	return b.witness.began.After(s.first) && b.witness.began.After(b.recoveredAt)
}

// judge gives the verdict on a failure that has been noted.
func (b *blame) judge(a attempt, s *suspect, o outcome) verdict {
	if !b.atFault(a, s, o) {
		if o != unclear {
			return verdict{}
		}
		if a.began.Sub(b.stalledAt) < b.stallPatience() {
			return verdict{maxDelay: time.Duration(len(b.suspects)) * delayPerSuspect}
		}
		s.isScapegoat, b.stalledAt = true, s.last
		b.scapegoats++
	}
	s.charges++
	return verdict{charged: true, maxDelay: backoff(s.charges)}
}

// stallPatience returns how long the same messages may fail before one becomes a scapegoat. Bad messages at the head of
// every partition look like an outage, and only giving one up brings a fresh message that can tell the two apart.
func (b *blame) stallPatience() time.Duration {
	grace := max(gracePeriod, time.Duration(len(b.streak))*gracePerMessage)
	return grace * time.Duration(math.Pow(graceGrowth, float64(b.scapegoats)))
}

func (b *blame) atFault(a attempt, s *suspect, o outcome) bool {
	failingFor := a.began.Sub(s.first)
	graceIsOver := failingFor >= gracePeriod
	failsAlone := len(b.streak) == 0 || len(b.streak) == 1 && b.streak[a.id]
	switch {
	case o == unreachable:
		return false
	case s.strikes >= maxStrikes || failingFor >= maxPatience:
		return true
	case o == limited:
		return false
	case o == postponed:
		return b.singledOut(s) && graceIsOver
	case o == unavailable:
		return b.singledOut(s) || failsAlone && failingFor >= lonePatience
	case s.isScapegoat:
		return true
	}
	return b.overtaken(s) && !b.endpointDown() && (failsAlone || graceIsOver)
}
