package peer

import (
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
)

// Strangers can cause failures, so what is remembered of them is bounded. Failures beyond
// maxCauses of one subject are not logged, and at maxSubjects the log starts afresh.
const (
	maxSubjects = 1024
	maxCauses   = 8
)

// subject is whom a failure is about.
type subject struct {
	member  uint64 // 0 if not known
	address string // host:port of a member that was dialed, or the host that a connection came from
}

func (s subject) attributes() (attributes []any) {
	if s.member != 0 {
		attributes = append(attributes, "member", s.member)
	}
	if s.address != "" {
		attributes = append(attributes, "address", s.address)
	}
	return attributes
}

// failureLog logs each cause of failure once until its subject recovers, however often the
// attempt is repeated.
type failureLog struct {
	log *slog.Logger

	mu     sync.Mutex
	causes map[subject][]string
}

func (f *failureLog) failed(s subject, message string, err error) {
	if f.remember(s, causeOf(err)) {
		f.log.Warn(message, append(s.attributes(), "error", Printable(err.Error()))...)
	}
}

// remember reports whether the cause is new.
func (f *failureLog) remember(s subject, cause string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.causes[s]) >= maxCauses || slices.Contains(f.causes[s], cause) {
		return false
	}
	if f.causes == nil || len(f.causes) >= maxSubjects {
		f.causes = map[subject][]string{}
	}
	f.causes[s] = append(f.causes[s], cause)
	return true
}

// recovered logs message if a failure of s was logged before.
func (f *failureLog) recovered(s subject, message string) {
	f.mu.Lock()
	_, failed := f.causes[s]
	delete(f.causes, s)
	f.mu.Unlock()
	if failed {
		f.log.Info(message, s.attributes()...)
	}
}

// causeOf returns the text of err without the port numbers that differ between attempts.
func causeOf(err error) string {
	var op *net.OpError
	for errors.As(err, &op) {
		err = op.Err
	}
	return err.Error()
}
