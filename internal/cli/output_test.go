package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
)

// fullDisk fails every write.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// printingCommands returns command lines, without their flags, that print what
// is in the queue q of s or in a backup of it.
func (s *testBroker) printingCommands() [][2]string {
	dir := s.TempDir()
	file, data := filepath.Join(dir, "backup"), filepath.Join(dir, "data")
	s.stdoutOf(exit.OK, "backup", s.url, file)
	s.stdoutOf(exit.OK, "restore", file, data)
	segments, err := filepath.Glob(filepath.Join(data, "segments", "*.seg"))
	if err != nil || len(segments) == 0 {
		s.Fatal(segments, err)
	}
	return [][2]string{
		{"queues", ""}, {"queues", "q"}, {"groups", ""}, {"peek", "q"}, {"push", "q 1"}, {"pop -group g -mode all", "q"}, {"tail -once", "q"},
		{"top -n 1", ""}, {"dlq list", "q"}, {"dlq purge", "q"}, {"dlq replay -dry-run", "q"}, {"export", ""}, {"import -partial", ""}, {"config", ""},
		{"queue show", "q"}, {"queue delete -dry-run", "q"}, {"group show", "g q"}, {"why", "q"}, {"leases", ""}, {"workers", ""}, {"audit", ""}, {"search", "q"},
		{"backup", s.url + " " + file + "2"}, {"restore -check", file}, {"repair", data}, {"dump", segments[0]},
	}
}

// hostileText gives s a queue q in which every text of a user has characters
// that a terminal acts on.
func (s *testBroker) hostileText() {
	const text = "a\x1b[2J\u009b\u202e\x7f\nb"
	const name = "a\u202eb" // the broker refuses control characters in names
	s.deadLetter(text)
	s.stdoutOf(exit.OK, "push", name, "1")
	s.post("/api/v1/push", map[string]any{"items": []any{map[string]any{
		"queue": "q", "partition": name, "transactionId": name, "payload": text, "headers": map[string]string{"h": text},
	}}})
}

func TestEveryCommandEscapesControlCharacters(t *testing.T) {
	for _, flag := range []string{" ", " -json "} {
		s := newTestBroker(t)
		s.hostileText()
		for _, c := range s.printingCommands() {
			out, said := s.run(exit.OK, "", strings.Fields(c[0]+flag+c[1])...)
			if c[0] != "export" && strings.ContainsFunc(out+said, func(r rune) bool { return r != '\n' && command.UnsafeForTerminal(r) }) {
				t.Errorf("%s%s: %q", c[0], flag, out+said)
			}
			for line := range strings.Lines(out) {
				if flag != " " && !json.Valid([]byte(line)) || strings.HasPrefix(line, "b") {
					t.Errorf("%s%s: a line is %q", c[0], flag, line)
				}
			}
			if out == "" {
				t.Errorf("%s%s prints nothing", c[0], flag)
			}
		}
		s.contains(s.stderrOf(exit.Failure, "push", "q", "\x1b[2J"), `\u001b[2J`)
	}
}

func TestEveryCommandReportsAFailedWrite(t *testing.T) {
	s := newTestBroker(t)
	s.hostileText()
	endless := [][2]string{{"tail", "q"}, {"top"}, {"man"}, {"completion", "bash"}, {"-version"}, {"-help"}}
	for _, c := range append(s.printingCommands(), endless...) {
		var said bytes.Buffer
		terminal := &command.Console{Environ: []string{"QUEEND_URL=" + s.url}, Stdout: fullDisk{}, Stderr: &said, Stdin: strings.NewReader("")}
		if code := run(terminal, strings.Fields(c[0]+" "+c[1])); code != exit.Failure || !strings.Contains(said.String(), "no space left") {
			t.Errorf("%s: exit %d, %q", c[0], code, &said)
		}
	}
}

func TestUnknownPausedAndEmptyAreToldApart(t *testing.T) {
	s := newTestBroker(t)
	s.contains(s.stderrOf(exit.OK, "queues"), "no queues")
	s.contains(s.stderrOf(exit.OK, "groups", "-group", "g"), `no group "g"`)
	s.post("/api/v1/configure", map[string]any{"queue": "idle"})
	for _, c := range []struct {
		line           string
		unknown, empty int
	}{
		{"groups -queue", exit.OK, exit.OK}, {"peek", exit.Empty, exit.Empty}, {"tail -once", exit.Failure, exit.OK}, {"queues", exit.Failure, exit.OK},
		{"tail -once -partition p", exit.OK, exit.OK}, {"dlq list", exit.Empty, exit.Empty}, {"dlq replay", exit.OK, exit.OK},
		{"dlq purge", exit.OK, exit.OK}, {"dlq purge -yes", exit.OK, exit.OK}, {"export -queue", exit.Failure, exit.OK},
	} {
		s.contains(s.stderrOf(c.unknown, strings.Fields(c.line+" typo")...), `queue "typo" does not exist`)
		if said := s.stderrOf(c.empty, strings.Fields(c.line+" idle")...); said == "" || strings.Contains(said, "not exist") || strings.Contains(said, "paused") {
			t.Errorf("%s of an empty queue: %q", c.line, said)
		}
	}
	s.post("/api/v1/system/maintenance", map[string]any{"enabled": true})
	s.contains(s.stderrOf(exit.OK, "push", "idle", "1"), "pushes are paused")
	s.contains(s.stderrOf(exit.Empty, "peek", "idle"), "1 buffered messages")
	s.contains(s.stderrOf(exit.OK, "export"), "1 buffered messages")
	s.post("/api/v1/system/maintenance/pop", map[string]any{"enabled": true})
	s.contains(s.stderrOf(exit.Empty, "pop", "idle"), remote.PopsPaused)
	s.contains(s.stderrOf(exit.OK, "queues"), remote.PopsPaused)
	s.contains(s.stdoutOf(exit.OK, "top", "-n", "1"), remote.PopsPaused)
}

func TestAnEmptyFilterDoesNotPurgeEverything(t *testing.T) {
	s := newTestBroker(t)
	s.deadLetter("kept")
	for _, filter := range []string{"-group", "-partition", "-contains", "-from", "-to"} {
		s.contains(s.stderrOf(exit.Usage, "dlq", "purge", "-yes", filter, "", "q"), filter+" is empty")
		s.contains(s.stderrOf(exit.Usage, "dlq", "replay", filter, "", "q"), filter+" is empty")
	}
	s.contains(s.stdoutOf(exit.OK, "dlq", "list", "q"), "kept")
}

func TestPopSaysThatItCreatedTheQueue(t *testing.T) {
	s := newTestBroker(t)
	for i, flags := range []string{"", "-group g", "-partition p", "-group g -partition p -mode all"} {
		queue := fmt.Sprint("typo", i)
		line := strings.Fields("pop " + flags + " " + queue)
		said := s.stderrOf(exit.Empty, line...)
		want := "did not exist; this pop has created it"
		if strings.Contains(s.stderrOf(exit.Empty, "peek", queue), "does not exist") {
			want = "does not exist"
		}
		s.contains(said, queue, want)
	}
	s.contains(s.stderrOf(exit.Empty, "pop", "typo0"), `no messages to claim in queue "typo0"`)
	s.post("/api/v1/system/maintenance/pop", map[string]any{"enabled": true})
	s.contains(s.stderrOf(exit.Empty, "pop", "other"), `queue "other" does not exist`, remote.PopsPaused)
}

func TestFlagErrorsEscapeControlCharacters(t *testing.T) {
	lines := [][]string{nil, {"dlq", "list"}}
	for _, c := range commands(new(command.Console)).Commands {
		lines = append(lines, []string{c.Name})
	}
	for _, line := range lines {
		for _, flag := range []string{"-a\x1b[2J\nb", "---a\x1b[2J\nb"} {
			code, _, said := start(t, nil, append(line, flag)...)
			if code != exit.Usage || said == "" || strings.Contains(said, "\x1b") || strings.Contains(said, "\nb") {
				t.Errorf("%q %q: exit %d, %q", line, flag, code, said)
			}
		}
	}
}

func TestFlagsAfterArgumentsAreNotTakenForData(t *testing.T) {
	t.Chdir(t.TempDir())
	s := newTestBroker(t)
	s.stdoutOf(exit.OK, "push", "-text", "late", "hello", "-partition", "p")
	s.contains(s.stdoutOf(exit.OK, "push", "-text", "late", "--token=secret"), "nothing to push")
	s.contains(s.stdoutOf(exit.OK, "push", "late", "1", "-partition=p", "-json"), `"queued"`)
	if got := s.stdoutOf(exit.OK, "tail", "late", "-once"); strings.Count(got, " p/") != 2 || strings.Count(got, "\n") != 2 {
		t.Error(got)
	}
	s.contains(s.stderrOf(exit.Failure, "restore", "file", "-check"), "no such file")
	s.stdoutOf(exit.Usage, "backup", s.url, "-json")
	s.stdoutOf(exit.OK, "push", "-text", "q", "-5", "--", "-hello", "-json")
	s.stdoutOf(exit.OK, "push", "-text", "--", "q", "-id", "--")
	if got := s.payloads("q"); got != `"-5" "-hello" "-json" "-id" "--"` {
		t.Error(got)
	}
	if entries, err := os.ReadDir("."); err != nil || len(entries) > 0 {
		t.Error(entries, err)
	}
}
