package cli

import (
	"bytes"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api"
	"queend/internal/cli/exit"
	"queend/internal/engine"
)

// newKeyed serves a data directory with a key that repeats one byte.
func newKeyed(t *testing.T, dir string, key byte) *testBroker {
	t.Helper()
	return newTestBrokerWith(t, engine.Config{Dir: dir, Now: newClock(), EncryptionKey: bytes.Repeat([]byte{key}, 32)}, api.Config{})
}

// exportEncrypted stores a message of an encrypted queue in dir, stops the
// broker, and returns the export.
func exportEncrypted(t *testing.T, dir string) (export string) {
	t.Helper()
	t.Run("with the right key", func(t *testing.T) {
		s := newKeyed(t, dir, 1)
		s.post("/api/v1/configure", map[string]any{"queue": "q", "options": map[string]any{"encryptionEnabled": true}})
		s.stdoutOf(exit.OK, "push", "q", `"secret"`)
		var said string
		if export, said = s.run(exit.OK, "", "export"); said != "1 message exported\n" {
			t.Errorf("export says %q", said)
		}
	})
	return export
}

func TestCommandsReportAWrongKey(t *testing.T) {
	dir := t.TempDir()
	exportEncrypted(t, dir)
	s := newKeyed(t, dir, 2)
	s.contains(s.stderrOf(exit.Failure, "export"), "held back", "QUEEN_ENCRYPTION_KEY")
	out, said := s.run(exit.OK, "", "health")
	s.contains(out, "degraded")
	s.contains(said, "QUEEN_ENCRYPTION_KEY")
}

func TestCommandsDoNotTurnEncryptionOnWithoutAKey(t *testing.T) {
	export := exportEncrypted(t, t.TempDir())
	s := newTestBroker(t)
	for command, input := range map[string]string{
		"import":  export,
		"apply -": "queues: {q: {options: {encryptionEnabled: true}}}",
		"queue configure q -create encryptionEnabled=true": "",
	} {
		_, said := s.run(exit.Failure, input, strings.Fields(command)...)
		s.contains(said, "the broker has no key")
		assert.Assert(t, !strings.Contains(s.do("queues -json"), `"q"`), command)
	}
	if _, said := newKeyed(t, t.TempDir(), 2).run(exit.OK, export, "import"); said != "" {
		t.Errorf("with a key: %s", said)
	}
}

func TestReadsOfKeysAndTimersReportAWrongKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	t.Run("with the right key", func(t *testing.T) {
		s := newKeyed(t, dir, 1)
		s.do("queue configure q -create encryptionEnabled=true")
		s.do("timer schedule q k 1 -delay 1h")
		s.do("kv put n k 1 -forever")
		if said := s.stderrOf(exit.OK, "timer", "show", "q", "k") + s.stderrOf(exit.OK, "kv", "list", "n"); said != "" {
			t.Errorf("a warning: %s", said)
		}
	})
	s := newKeyed(t, dir, 2)
	s.contains(s.stderrOf(exit.OK, "timer", "show", "q", "k"), "ciphertext", "QUEEN_ENCRYPTION_KEY")
	s.contains(s.stderrOf(exit.Failure, "export", "-queue", "q"), "ciphertext", "QUEEN_ENCRYPTION_KEY")
	for _, args := range [][]string{{"kv", "get", "n", "k"}, {"kv", "list", "n"}} {
		s.contains(s.stderrOf(exit.Failure, args...), "held back", "QUEEN_ENCRYPTION_KEY")
	}
}

func TestTheTimersOfADeletedEncryptedQueueStayEncryptedThroughAnImport(t *testing.T) {
	t.Parallel()
	source := newKeyed(t, t.TempDir(), 1)
	for _, queue := range []string{"deleted", "kept"} {
		source.do("queue configure " + queue + " -create encryptionEnabled=true")
		source.do("timer schedule " + queue + " k 1 -delay 1h")
	}
	source.do("timer schedule plain k 1 -delay 1h")
	source.do("queue delete deleted -yes")
	for export, queues := range map[string]int{"export": 2, "export -queue deleted": 1} {
		lines, target := source.do(export), newKeyed(t, t.TempDir(), 2)
		target.do("queue configure deleted -create retryLimit=9")
		assert.Equal(t, strings.Count(lines, `"kind":"queue"`), queues, lines)
		target.importLines(lines)
		target.contains(target.do("timer list deleted -json"), `"encrypted":true`)
		target.do("timer fire deleted k -yes")
		target.contains(target.do("queue show deleted -json"), `"encryptionEnabled":true`)
		target.contains(target.do("queue show deleted -json"), `"retryLimit":9`)
		_, said := newTestBroker(t).run(exit.Failure, lines, "import")
		target.contains(said, "the broker has no key")
	}
}

func TestADeletedQueueStaysEncryptedThroughAnImportOfTimersFromBeforeItsEncryption(t *testing.T) {
	t.Parallel()
	source := newKeyed(t, t.TempDir(), 1)
	source.do("timer schedule q k 1 -delay 1h")
	source.do("queue configure q -create encryptionEnabled=true")
	source.contains(source.stderrOf(exit.OK, "queue", "delete", "q", "-yes"), "encrypted")
	for _, export := range []string{"export", "export -queue q"} {
		target := newKeyed(t, t.TempDir(), 2)
		target.importLines(source.do(export))
		target.do("timer fire q k -yes")
		target.contains(target.do("queue show q -json"), `"encryptionEnabled":true`)
	}
}
