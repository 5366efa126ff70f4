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

	"queend/internal/exit"
)

// fullDisk fails every write.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// printingCommands returns command lines, without their flags, that print what
// is in the queue q of s or in a backup of it.
func (s *served) printingCommands() [][2]string {
	dir := s.TempDir()
	file, data := filepath.Join(dir, "backup"), filepath.Join(dir, "data")
	s.says(exit.OK, "backup", s.url, file)
	s.says(exit.OK, "restore", file, data)
	segments, err := filepath.Glob(filepath.Join(data, "segments", "*.seg"))
	if err != nil || len(segments) == 0 {
		s.Fatal(segments, err)
	}
	return [][2]string{
		{"queues", ""}, {"queues", "q"}, {"groups", ""}, {"peek", "q"}, {"push", "q 1"}, {"pop -group g -mode all", "q"}, {"tail -once", "q"},
		{"top -n 1", ""}, {"dlq list", "q"}, {"dlq purge", "q"}, {"dlq replay -dry-run", "q"}, {"export", ""}, {"import -partial", ""}, {"config", ""},
		{"backup", s.url + " " + file + "2"}, {"restore -check", file}, {"repair", data}, {"dump", segments[0]},
	}
}

// hostileText gives s a queue q in which every text of a user has characters
// that a terminal acts on.
func (s *served) hostileText() {
	const text = "a\x1b[2J\u009b\u202e\x7f\nb"
	const name = "a\u202eb" // the broker refuses control characters in names
	s.deadLetter(text)
	s.says(exit.OK, "push", name, "1")
	s.calls("/api/v1/push", map[string]any{"items": []any{map[string]any{
		"queue": "q", "partition": name, "transactionId": name, "payload": text, "headers": map[string]string{"h": text},
	}}})
}

func TestEveryCommandEscapesControlCharacters(t *testing.T) {
	for _, flag := range []string{" ", " -json "} {
		s := newServed(t)
		s.hostileText()
		for _, c := range s.printingCommands() {
			out, said := s.run(exit.OK, "", strings.Fields(c[0]+flag+c[1])...)
			if c[0] != "export" && strings.ContainsFunc(out+said, func(r rune) bool { return r != '\n' && disturbs(r) }) {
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
		s.has(s.complains(exit.Failure, "push", "q", "\x1b[2J"), `\u001b[2J`)
	}
}

func TestEveryCommandReportsAFailedWrite(t *testing.T) {
	s := newServed(t)
	s.hostileText()
	endless := [][2]string{{"tail", "q"}, {"top"}, {"man"}, {"completion", "bash"}, {"-version"}, {"-help"}}
	for _, c := range append(s.printingCommands(), endless...) {
		var said bytes.Buffer
		terminal := &console{environ: []string{"QUEEND_URL=" + s.url}, stdout: fullDisk{}, stderr: &said, stdin: strings.NewReader("")}
		if code := terminal.run(strings.Fields(c[0] + " " + c[1])); code != exit.Failure || !strings.Contains(said.String(), "no space left") {
			t.Errorf("%s: exit %d, %q", c[0], code, &said)
		}
	}
}

func TestUnknownPausedAndEmptyAreToldApart(t *testing.T) {
	s := newServed(t)
	s.has(s.complains(exit.OK, "queues"), "no queues")
	s.has(s.complains(exit.OK, "groups", "-group", "g"), `no group "g"`)
	s.calls("/api/v1/configure", map[string]any{"queue": "idle"})
	for _, c := range []struct {
		line           string
		unknown, empty int
	}{
		{"groups -queue", exit.OK, exit.OK}, {"peek", exit.Empty, exit.Empty}, {"tail -once", exit.Failure, exit.OK}, {"queues", exit.Failure, exit.OK},
		{"tail -once -partition p", exit.OK, exit.OK}, {"dlq list", exit.Empty, exit.Empty}, {"dlq replay", exit.OK, exit.OK},
		{"dlq purge", exit.OK, exit.OK}, {"dlq purge -yes", exit.OK, exit.OK}, {"export -queue", exit.Failure, exit.OK},
	} {
		s.has(s.complains(c.unknown, strings.Fields(c.line+" typo")...), `queue "typo" does not exist`)
		if said := s.complains(c.empty, strings.Fields(c.line+" idle")...); said == "" || strings.Contains(said, "not exist") || strings.Contains(said, "paused") {
			t.Errorf("%s of an empty queue: %q", c.line, said)
		}
	}
	s.calls("/api/v1/system/maintenance", map[string]any{"enabled": true})
	s.has(s.complains(exit.OK, "push", "idle", "1"), "pushes are paused")
	s.has(s.complains(exit.Empty, "peek", "idle"), "1 buffered messages")
	s.has(s.complains(exit.OK, "export"), "1 buffered messages")
	s.calls("/api/v1/system/maintenance/pop", map[string]any{"enabled": true})
	s.has(s.complains(exit.Empty, "pop", "idle"), popsPaused)
	s.has(s.complains(exit.OK, "queues"), popsPaused)
	s.has(s.says(exit.OK, "top", "-n", "1"), popsPaused)
}

func TestAnEmptyFilterDoesNotPurgeEverything(t *testing.T) {
	s := newServed(t)
	s.deadLetter("kept")
	for _, filter := range []string{"-group", "-partition", "-contains", "-from", "-to"} {
		s.has(s.complains(exit.Usage, "dlq", "purge", "-yes", filter, "", "q"), filter+" is empty")
		s.has(s.complains(exit.Usage, "dlq", "replay", filter, "", "q"), filter+" is empty")
	}
	s.has(s.says(exit.OK, "dlq", "list", "q"), "kept")
}

func TestPopSaysThatItCreatedTheQueue(t *testing.T) {
	s := newServed(t)
	for i, flags := range []string{"", "-group g", "-partition p", "-group g -partition p -mode all"} {
		queue := fmt.Sprint("typo", i)
		line := strings.Fields("pop " + flags + " " + queue)
		said := s.complains(exit.Empty, line...)
		want := "did not exist; this pop has created it"
		if strings.Contains(s.complains(exit.Empty, "peek", queue), "does not exist") {
			want = "does not exist"
		}
		s.has(said, queue, want)
	}
	s.has(s.complains(exit.Empty, "pop", "typo0"), `no messages to claim in queue "typo0"`)
	s.calls("/api/v1/system/maintenance/pop", map[string]any{"enabled": true})
	s.has(s.complains(exit.Empty, "pop", "other"), `queue "other" does not exist`, popsPaused)
}

func TestFlagErrorsEscapeControlCharacters(t *testing.T) {
	lines := [][]string{nil, {"dlq", "list"}}
	for _, c := range new(console).commands().Commands {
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
	s := newServed(t)
	s.says(exit.OK, "push", "-text", "late", "hello", "-partition", "p")
	s.has(s.says(exit.OK, "push", "-text", "late", "--token=secret"), "nothing to push")
	s.has(s.says(exit.OK, "push", "late", "1", "-partition=p", "-json"), `"queued"`)
	if got := s.says(exit.OK, "tail", "late", "-once"); strings.Count(got, " p/") != 2 || strings.Count(got, "\n") != 2 {
		t.Error(got)
	}
	s.has(s.complains(exit.Failure, "restore", "file", "-check"), "no such file")
	s.says(exit.Usage, "backup", s.url, "-json")
	s.says(exit.OK, "push", "-text", "q", "-5", "-hello", "--", "-json")
	s.says(exit.OK, "push", "-text", "--", "q", "-id", "--")
	if got := s.payloads("q"); got != `"-5" "-hello" "-json" "-id" "--"` {
		t.Error(got)
	}
	if entries, err := os.ReadDir("."); err != nil || len(entries) > 0 {
		t.Error(entries, err)
	}
}
