package ephemeral

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"queend"
	"queend/internal/engine"
)

const (
	maxNameBytes = 512    // of a queue, partition or group
	maxItems     = 10_000 // messages of a push or pop, and acks of a request
)

func badRequest(format string, args ...any) error {
	return engine.Refuse(engine.CodeEphemeralBadRequest, fmt.Sprintf(format, args...))
}

func checkName(what, name string) error {
	switch {
	case name == "":
		return badRequest("%s is missing or empty", what)
	case len(name) > maxNameBytes:
		return badRequest("%s is longer than %d bytes", what, maxNameBytes)
	case !utf8.ValidString(name):
		return badRequest("%s is not valid UTF-8", what)
	case strings.ContainsFunc(name, func(c rune) bool { return c < ' ' }):
		return badRequest("%s has a control character", what)
	}
	return nil
}

func checkOptionalName(what, name string) error {
	if name == "" {
		return nil
	}
	return checkName(what, name)
}

func checkCount(what string, n int) error {
	if n > maxItems {
		return badRequest("a request may have at most %d %s", maxItems, what)
	}
	return nil
}

// queueKey sorts the queues by tenant and name.
func queueKey(tenant queend.ID, name string) string { return string(tenant[:]) + name }

// messageID returns "e:RUN:SEQ". No sequence number is used twice in a run, whatever happens to a queue (E9).
func (svc *Service) messageID(seq uint64) string {
	return "e:" + svc.run + ":" + strconv.FormatUint(seq, 10)
}

// parseID is the inverse of messageID. For any other text seq is 0, which no message has.
func (svc *Service) parseID(id string) (seq uint64, otherRun bool) {
	rest, prefixed := strings.CutPrefix(id, "e:")
	run, number, separated := strings.Cut(rest, ":")
	if _, err := strconv.ParseUint(run, 16, 64); err != nil || !prefixed || !separated {
		return 0, false
	}
	if run != svc.run {
		return 0, true
	}
	seq, err := strconv.ParseUint(number, 10, 64)
	if err != nil || number[0] == '0' {
		return 0, false
	}
	return seq, false
}
