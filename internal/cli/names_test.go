package cli

import (
	"net/http"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

var awkwardNames = []string{"a/b", "/", ".", "..", "%", "%2F", "a?b", "#", "-x", "--", " a", "a ", "a+b", "lagging"}

// with runs a command whose flags are in line, with arguments that may look like flags.
func (s *testBroker) with(code int, line string, args ...string) string {
	s.Helper()
	return s.stdoutOf(code, append(strings.Fields(line+" --"), args...)...)
}

// A redirect is in the way, because following one resolves the dots of a path.
func TestWhateverIsStoredCanBeReadAndDeleted(t *testing.T) {
	s := newTestBroker(t).behind(http.StatusTemporaryRedirect)
	for _, name := range awkwardNames {
		s.with(exit.OK, "kv put -forever", "n", name, "7")
		assert.Equal(t, s.with(exit.OK, "kv get", "n", name), "7\n")
		s.with(exit.OK, "kv delete -yes", "n", name)

		s.with(exit.OK, "timer schedule -delay 1h", name, name, "7")
		s.with(exit.OK, "timer show", name, name)
		s.with(exit.OK, "timer cancel -yes", name, name)

		if name != "#" { // it separates the name of a lock from the slot
			s.with(exit.OK, "lock acquire -ttl 1h", name)
			s.with(exit.OK, "lock show", name)
			s.with(exit.OK, "lock release -force -yes", name)
		}

		s.stdoutOf(exit.OK, "push", "-partition", name, "--", name, "1", "2", "3")
		s.stdoutOf(exit.OK, "pop", "-ack", "-mode", "all", "-partition", name, "-group", name, "--", name)
		s.with(exit.OK, "group skip -yes", name, name, name)
		s.contains(s.stdoutOf(exit.OK, "export"), `"next":2`)
		s.with(exit.OK, "group delete -yes", name, name)
		s.with(exit.OK, "queue delete -yes", name)
	}
	for _, line := range []string{"kv list", "timer list", "lock list"} {
		s.with(exit.Empty, line)
	}
	assert.Equal(t, s.stdoutOf(exit.OK, "queue", "list", "-json"), "")
}

func TestAKeyMayHaveControlCharacters(t *testing.T) {
	s := newTestBroker(t)
	for _, key := range []string{"user-7\r", "eu\talice", "\n"} {
		s.with(exit.OK, "kv put -forever", "n", key, "2")
		assert.Equal(t, s.with(exit.OK, "kv get", "n", key), "2\n")
		s.with(exit.OK, "kv delete -yes", "n", key)
		s.with(exit.Empty, "kv get", "n", key)
	}
}

func TestListIsAlsoASubcommandOfQueueAndGroup(t *testing.T) {
	s := newTestBroker(t)
	s.deadLetter("x")
	s.contains(s.with(exit.OK, "queue list"), "QUEUE", "\nq ")
	s.contains(s.with(exit.OK, "queue list", "q"), "PARTITION ")
	s.contains(s.with(exit.OK, "group list -queue q"), "GROUP", "__QUEUE_MODE__")
}
