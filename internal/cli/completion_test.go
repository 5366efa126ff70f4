package cli

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// TestMain lets the test binary act as queend when a completion script calls it.
func TestMain(m *testing.M) {
	if os.Getenv("QUEEND_TEST_AS_PROGRAM") != "" {
		os.Exit(Run(os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// completeInBash returns the candidates that the bash script offers for the last word.
func (s *testBroker) completeInBash(words ...string) string {
	s.Helper()
	self, err := os.Executable()
	if err != nil {
		s.Fatal(err)
	}
	script := s.stdoutOf(exit.OK, "completion", "bash") + `
queend() { "$SELF" "$@"; }
COMP_WORDS=(queend "$@"); COMP_CWORD=$#
__queend_bash_autocomplete; echo "${COMPREPLY[@]}"`
	bash := exec.Command("bash", append([]string{"--norc", "-c", script, "bash"}, words...)...)
	bash.Dir = s.TempDir()
	bash.Env = append(os.Environ(), "SELF="+self, "QUEEND_TEST_AS_PROGRAM=1", "QUEEND_URL="+s.url)
	out, err := bash.CombinedOutput()
	if err != nil {
		s.Fatalf("%q: %v: %s", words, err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestBashCompletesCommandsAndFlags(t *testing.T) {
	s := newTestBroker(t)
	for line, want := range map[string]string{
		"veri": "verify", "dlq re": "replay", "completion z": "zsh", "pop -lea": "-lease", "pop q --lea": "--lease",
		"-da": "-data", "help rest": "restore", "dlq purge -y": "-yes", "dump ": "", "-data ": "",
		"queue configure q lea": "leaseTime=", "queue configure q task = a over": "overflow=", "queue configure q overflow = re": "",
		"queue configure q -reset over": "overflow", "token create -role a": "admin", "audit -action queue.p": "queue.purge",
		"group seek g q -to b": "beginning", "dlq list q -to ": "1h 1d",
	} {
		if got := s.completeInBash(strings.Split(line, " ")...); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}

func TestCompletionNeverRunsTheCommand(t *testing.T) {
	s := newTestBroker(t)
	for _, line := range []string{"push q 1 ", "push q 1 > f", "push q 1 # x", "push -- q 1 ", "push q 1 -id "} {
		s.completeInBash(strings.Split(line, " ")...)
	}
	s.contains(s.stderrOf(exit.OK, "queues"), "no queues")
}

func TestCompletionIsOnlyForShellsItKnows(t *testing.T) {
	if code, _, stderr := start(t, nil, "completion", "fish"); code != exit.Usage || !strings.Contains(stderr, "fish") {
		t.Fatalf("exit %d, %q", code, stderr)
	}
	if _, script, _ := start(t, nil, "completion", "zsh"); !strings.Contains(script, "compdef _queend queend") {
		t.Fatal(script)
	}
	if _, candidates, _ := start(t, nil, command.CompletionRequest); !strings.Contains(candidates, "verify:") {
		t.Fatal(candidates)
	}
}

func TestBashCompletesTheNamesOfTheBroker(t *testing.T) {
	s := withBacklog(t)
	s.do("push orders 1")
	// The script would expand this name to "ordinary".
	s.stdoutOf(exit.OK, "push", "ord$(echo inary)", "1")
	for line, want := range map[string]string{
		"why or": "orders", "queue purge -yes or": "orders", "peek -n 3 or": "orders", "dlq list or": "orders", "groups -queue or": "orders",
		"group seek ": "g", "group seek g ": "orders q", "pop q -group ": "g", "pop q ": "", "pop -partition ": "", "queue co": "configure",
		"group seek -to 1h g -yes or": "orders", "why -url nonsense ": "",
	} {
		if got := s.completeInBash(strings.Split(line, " ")...); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}

func TestCompletionKnowsTheActionsOfTheBroker(t *testing.T) {
	newTestBroker(t).refused(exit.Failure, "audit -action x", "not one of "+strings.Join(command.AuditActions, ", ")+" (400")
}
