package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// words splits a command line at "|", so that words may be empty or hold spaces.
func words(line string) []string { return strings.Split(line, "|") }

func TestPushStoresWhatTheCommandLineSays(t *testing.T) {
	s := newTestBroker(t)
	for i, c := range []struct{ line, want string }{
		{"-text|Q|a", `Default "a"`},
		{"--text|--partition|p|Q|a", `p "a"`},
		{"-text=true|-partition=p=1|Q|a", `p=1 "a"`},
		{"-text=false|Q|1", `Default 1`},
		{"-text|-text=0|-partition|a|-partition|b|Q|1", `b 1`},
		{"-partition||Q|1", `Default 1`},
		{"-partition=|Q|1", `Default 1`},
		{"-partition|-json|Q|1", `-json 1`},
		{"-partition| p, q |Q|1", ` p, q  1`},
		{"-text|-partition|--|Q|-json", `-- "-json"`},
		{"Q|-5|-1.5e3|-partition|p", `p -5 p -1.5e3`},
		{"-text|Q||-| -json| --|-json |---json|-a b",
			`Default "" Default "-" Default " -json" Default " --" Default "-json " Default "---json" Default "-a b"`},
		{"-text|Q|help|h|push", `Default "help" Default "h" Default "push"`},
		{"-text|--|Q|-h|--", `Default "-h" Default "--"`},
		{"-text|Q|--|-json|--", `Default "-json" Default "--"`},
		{"Q|a|-text", `Default "a"`},
		{"-header|a=1,b=2|-header=c= =|-header|d=1|-header|d=2|Q|1", `Default 1{"a":"1,b=2","c":" =","d":"2"}`},
	} {
		queue := fmt.Sprint("q", i)
		s.stdoutOf(exit.OK, words("push|"+strings.Replace(c.line, "Q", queue, 1))...)
		var got []string
		for line := range strings.Lines(s.stdoutOf(exit.OK, "tail", "-once", "-json", queue)) {
			var m struct {
				Partition        string
				Payload, Headers json.RawMessage
			}
			if err := json.Unmarshal([]byte(line), &m); err != nil {
				t.Fatal(err)
			}
			got = append(got, m.Partition+" "+string(m.Payload)+string(m.Headers))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: stored %q, want %s", c.line, got, c.want)
		}
	}
}

func TestCommandLinesKeepTheirMeaning(t *testing.T) {
	t.Chdir(t.TempDir())
	s := newTestBroker(t)
	s.deadLetter("kept")
	for _, queue := range []string{"help", "h", "list", "-", "-json"} {
		s.stdoutOf(exit.OK, "push", "--", queue, `"in `+queue+`"`)
	}
	for _, c := range []struct {
		line string
		code int
		want string // in the standard output for exit.OK, else in the standard error
	}{
		{"peek|help", exit.OK, "in help"},
		{"peek|h", exit.OK, "in h"},
		{"peek|-", exit.OK, "in -"},
		{"peek|--|-json", exit.OK, "in -json"},
		{"peek|help|--json", exit.OK, `"data":"in help"`},
		{"dlq|list|help", exit.Empty, `queue "help"`},
		{"dlq|list|list", exit.Empty, `queue "list"`},
		{"dump|-", exit.Failure, "-"},
		{"peek|-n|0x3e9|q", exit.Usage, "1001 is not"},
		{"peek|-n|01751|q", exit.Usage, "1751 is not"},
		{"peek|-n=-0_099|q", exit.Usage, "-99 is not"},
		{"peek|-n|0o1751|q", exit.Usage, "1001 is not"},
		{"peek|-n=+1_001|q", exit.Usage, "1001 is not"},
		{"peek|-n|-1|q", exit.Usage, "-1 is not"},
		{"peek|-n|1e2|q", exit.Usage, "invalid value"},
		{"peek|-n| 1|q", exit.Usage, "invalid value"},
		{"peek|-n=|q", exit.Usage, "invalid value"},
		{"peek|-n|x|-h", exit.Usage, "invalid value"},
		{"peek|-timeout|5|q", exit.Usage, "invalid value"},
		{"peek|-json=yes|q", exit.Usage, "invalid value"},
		{"peek|q|-n", exit.Usage, "needs an argument"},
		{"peek|-5", exit.Usage, "not defined"},
		{"peek|-json|false|q", exit.Usage, "usage:"},
		{"peek|-data|d|q", exit.Usage, "not defined"},
		{"peek", exit.Usage, "usage:"},
		{"peek|q|-h", exit.OK, "Usage: queend peek"},
		{"push|-text|n4|hello|-dry-run", exit.Usage, "needs -- before it"},
		{"push|-text|n4|hello|--partiton=x", exit.Usage, `did you mean "-partition"?`},
		{"push|-text|n4|hello|-partiton|x", exit.Usage, `did you mean "-partition"?`},
		{"peek|n4", exit.Empty, "does not exist"},
		{"push|-header|a|q|1", exit.Usage, "name=value"},
		{"push|q|1|-partition|\xff", exit.Usage, "UTF-8"},
		{"dlq|purge|-yes=|q", exit.Usage, `invalid value "" for flag -yes`},
		{"dlq|purge|-yes=false|q", exit.OK, "1 would be deleted"},
		{"dlq|purge|-yess", exit.Usage, "not defined"},
		{"dlq|-group|g|purge|-yes|q", exit.Usage, "before its flags"},
		{"dlq|lsit|q", exit.Usage, `did you mean "list"?`},
		{"dlq|list|q", exit.OK, "kept"},
		{"completion", exit.Usage, "usage:"},
		{"completion|--|bash", exit.OK, "complete "},
		{"man|x", exit.Usage, "usage:"},
		{"--version", exit.OK, "queend dev"},
		{"version", exit.OK, "queend dev"},
		{"help|psuh", exit.Usage, `did you mean "push"?`},
	} {
		got, said := s.run(c.code, "", words(c.line)...)
		if c.code != exit.OK {
			got = said
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: no %q in %q", c.line, c.want, got)
		}
	}
}

// An invalid setting shows that a command line reached the start of the broker,
// and stops it there.
func TestOnlyServeAndNoCommandStartTheBroker(t *testing.T) {
	f := func(args []string, want string) {
		t.Helper()
		code, _, said := start(t, []string{"QUEEN_HOTLIST=maybe"}, args...)
		if code != exit.Usage || !strings.Contains(said, want) {
			t.Errorf("%q: exit %d, no %q in %q", args, code, want, said)
		}
	}
	f(nil, "QUEEN_HOTLIST")
	for _, line := range []string{"--", "-data|verify", "--data=d", "-version=false", "serve", "serve|-data|d"} {
		f(words(line), "QUEEN_HOTLIST")
	}
	for _, line := range []string{"", "-", " verify", "--|verify", "-data|d|serve", "-version|x", "psuh|-h"} {
		f(words(line), "unknown argument")
	}
	f(words("verfy|-json|d"), `did you mean "verify"?`)
	f(words("serve|d"), "usage:")
	f(words("-v"), "not defined")
}

func TestPaddedNumbersAreDecimal(t *testing.T) {
	s := newTestBroker(t)
	assert.Equal(t, s.stdoutOf(exit.OK, "kv", "incr", "n", "k", "010", "-max", "0010.5", "-forever"), "10\n")
	for text, want := range map[string]int{"0600": 600, "09": 9, "000": 0, "010s": 10, "0_10": 10, "1_000": 1000, "0x10": 16} {
		c := &command.Console{Stdout: io.Discard, Stderr: io.Discard}
		cmd, seconds := command.New(c, "test", "", "", ""), -1
		cmd.SecondsFlag(&seconds, "ttl", "")
		assert.NilError(t, cmd.Action(0, 0, func() int { return exit.OK }).Run(t.Context(), []string{"test", "--ttl=" + text}))
		assert.Equal(t, seconds, want, text)
	}
}
