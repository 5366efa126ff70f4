package cli

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

func TestEphemeralQueuesAreManagedWithConsent(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.refused(exit.Empty, "ephemeral list", "no ephemeral queues")
	s.refused(exit.Failure, "ephemeral show q", `no ephemeral queue "q"`)
	s.refused(exit.Usage, "ephemeral configure q -policy never", "dropOldest")
	s.refused(exit.Usage, "ephemeral configure q -retry-limit 0", "-retry-limit")
	s.refused(exit.Failure, "ephemeral configure q -max-length -1", "maxLength")
	s.do("ephemeral configure q -max-length 2 -policy dropOldest -ttl 1h -lease 2m -retry-limit 3 -window-ms 4 -window-count 5 -max-bytes 99")
	s.refused(exit.Empty, "ephemeral pop q -group g", "no messages")
	s.refused(exit.Failure, "ephemeral push q 1 word", "payload 2", "-text")
	s.contains(s.stdoutOf(exit.OK, "ephemeral", "push", "-text", "-partition", "\u009b", "q", "a", "b", "c"), "pushed 3 messages")
	s.contains(s.do("ephemeral list -json"), `"depth":2`, `"bounds":1`,
		`{"maxBytes":99,"maxLength":2,"policy":"dropOldest","ttlSeconds":3600,"leaseSeconds":120,"retryLimit":3,"windowBuffer":{"ms":4,"count":5}}`)
	s.contains(s.do("ephemeral list"), "declared", "DROPPED")
	s.contains(s.do("ephemeral pop q -group g -ack"), `\u009b`, `"b"`)
	s.contains(s.do("ephemeral show q"), "1 pending message", "SKIPPED")
	s.refused(exit.Usage, "ephemeral reset q", "holds 1 message", "add -yes")
	s.contains(s.do("ephemeral delete q -dry-run"), `would delete ephemeral queue "q"`)
	s.contains(s.do("ephemeral reset q -yes"), "dropped 1 message")
	s.do("ephemeral delete q -yes")
	s.refused(exit.Failure, "ephemeral delete q -yes", "no ephemeral queue")
}

func TestCommandsForDurableQueuesPointToAnEphemeralOneOfThatName(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("ephemeral push q 1")
	const hint = "an ephemeral queue has that name"
	for _, command := range []string{"why", "queue show", "search", "tail -once"} {
		s.refused(exit.Failure, command+" q", `queue "q" does not exist`, hint)
		_, notes := s.run(exit.Failure, "", strings.Fields(command+" other")...)
		assert.Assert(t, !strings.Contains(notes, hint), notes)
	}
	s.refused(exit.Empty, "pop q", "this pop has created it", hint)
}

func TestEphemeralCommandsPrintTheOptionsInForce(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.refused(exit.Usage, "ephemeral configure q -max-bytes 1MB", "such as 512MiB")
	s.contains(s.do("ephemeral configure q -max-bytes 1MiB -max-length 99999 -ttl 1m"), "-max-bytes 1048576 -max-length 10000 -policy reject -ttl 60")
	s.contains(s.do("ephemeral configure q -window-ms 4"), "-max-bytes 16777216", "-ttl 0")
	s.contains(s.do("ephemeral show q"), "-lease 30 -retry-limit 5 -window-ms 4 -window-count 0")
	s.contains(s.do("ephemeral configure q -max-length 99999 -json"), `"maxLength":10000`)
}

func TestMaintenanceSwitchesEphemeralQueues(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.refused(exit.Usage, "maintenance -ephemeral off", "enabled or disabled")
	s.do("maintenance -ephemeral disabled")
	s.contains(s.do("maintenance"), "ephemeral queues   disabled", "key-value store    enabled")
	s.refused(exit.Failure, "ephemeral push q 1", "ephemeral_disabled")
	s.contains(s.do("maintenance -ephemeral enabled"), "ephemeral queues   enabled")
	s.do("ephemeral push q 1")
}
