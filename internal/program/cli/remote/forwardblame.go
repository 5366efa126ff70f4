package remote

import (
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
	postponed                  // the endpoint has said when to come back
	unreachable                // the endpoint has not seen the message
)

func outcomeOf(status int, hasRetryAfter bool) outcome {
	isUnavailable := status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout
	// A wrong secret or a bad deployment gives 401 to 408 for every message.
	concernsAll := status >= http.StatusUnauthorized && status <= http.StatusRequestTimeout
	switch {
	case status/100 == 2:
		return accepted
	case hasRetryAfter && (isUnavailable || status == http.StatusTooManyRequests):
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
}

type suspect struct {
	first, last time.Time // the start of its first failed request, and the end of its last
	failures    int       // since any suspect has recovered
	strikes     int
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
func (b *blame) failed(a attempt, o outcome, now time.Time) suspect {
	b.forget(now)
	s := b.suspects[a.id]
	if s == nil {
		s = &suspect{first: a.began}
		b.suspects[a.id] = s
	}
	if b.recoveredAt.After(s.last) {
		s.failures = 0
	}
	s.failures++
	if a.calm {
		s.strikes++
	}
	s.last, b.calm = now, 0
	// Several bad messages that are left over after the good ones must not look like an outage.
	overtaken := b.witness.began.After(s.first) && b.witness.began.After(b.recoveredAt)
	if o == unclear && overtaken && s.failures > 1 {
		delete(b.streak, a.id)
	} else {
		b.streak[a.id] = true
	}
	return *s
}

func (b *blame) forget(now time.Time) {
	maps.DeleteFunc(b.suspects, func(_ string, s *suspect) bool {
		return now.Sub(s.last) > suspectMaxAge || len(b.suspects) > maxSuspects
	})
	maps.DeleteFunc(b.streak, func(id string, _ bool) bool { return b.suspects[id] == nil })
}

// singledOut reports whether a message alone keeps failing, although another has got through since it was first sent.
func (b *blame) singledOut(s suspect) bool {
	othersPass := b.witnessed.After(s.first) && b.witnessed.After(b.recoveredAt)
	return othersPass && s.failures >= loneFailures && len(b.streak) <= 1
}

// charges reports whether the last failure of a message counts against its retry budget.
func (b *blame) charges(s suspect, o outcome) bool {
	failingFor := s.last.Sub(s.first)
	switch {
	case o == unreachable || o == postponed:
		return false
	case s.strikes >= maxStrikes || failingFor >= maxPatience:
		return true
	case o == unavailable:
		return b.singledOut(s) || (len(b.streak) <= 1 && failingFor >= lonePatience)
	}
	return o == unclear && !b.endpointDown()
}
