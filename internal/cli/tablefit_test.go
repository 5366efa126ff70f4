package cli

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"github.com/rivo/uniseg"
	"gotest.tools/v3/assert"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

func widestLine(text string) (width int) {
	for line := range strings.Lines(text) {
		width = max(width, uniseg.StringWidth(line))
	}
	return width
}

// onScreen returns a console with a terminal of some width, and what that shows.
func onScreen(width int, environ ...string) (*command.Console, *bytes.Buffer) {
	screen := new(bytes.Buffer)
	return &command.Console{Environ: environ, Stdout: screen, Stderr: screen, Width: width, ErrWidth: width}, screen
}

func TestATableGivesWayStepByStep(t *testing.T) {
	const whole = `
ID          SIZE  NONE  TEXT
注文-1      1024  -     the quick brown fox jumps over it
order-1234  7     -     日本語のとても長いエラーの説明
`
	for width, want := range map[int]string{
		0: whole, 57: whole,
		46: `
ID          SIZE  NONE  TEXT
注文-1      1024  -     the quick brown fox j…
order-1234  7     -     日本語のとても長いエ…
`, 38: `
ID          SIZE  TEXT
注文-1      1024  the quick brown fox…
order-1234  7     日本語のとても長い…
`, 32: `
ID          TEXT
注文-1      the quick brown fox…
order-1234  日本語のとても長い…
Left out to fit the terminal:
SIZE. A pipe gets all.
`, 28: `
ID    注文-1
SIZE  1024
TEXT  the quick brown fox j…

ID    order-1234
SIZE  7
TEXT  日本語のとても長いエ…
`} {
		c, screen := onScreen(width)
		table := c.NewTable(command.Columns{{Name: "ID"}, {Name: "SIZE"}, {Name: "NONE"}, {Name: "TEXT"}})
		table.Row("注文-1", command.Detail(1024), "-", command.Excerpt("the quick brown fox jumps over it"))
		table.Row("order-1234", command.Detail(7), "-", command.Excerpt(command.Red.Cell("日本語のとても長いエラーの説明")))
		table.Flush()
		assert.Equal(t, "\n"+screen.String(), want, "width %d", width)
	}
}

func TestAValueIsWrappedButNeverCut(t *testing.T) {
	c, screen := onScreen(20)
	table := c.NewTable(nil)
	table.Row("error", "one two three four five")
	table.Row("id", "0123456789abcdef")
	table.Flush()
	assert.Equal(t, screen.String(), "error  one two three\n       four five\nid\n  0123456789abcdef\n")
}

func TestAWrappedCommandKeepsItsWords(t *testing.T) {
	names := []string{"a b c d e f", "it's  so", `back\ slash`, "tab\t and ' quote", "", "plain"}
	line := `printf '[%s]'`
	for _, name := range names {
		line += " " + command.ShellQuote(name)
	}
	wrapped := new(command.Console).Pasteable(10, "  ", line)
	got, err := exec.Command("bash", "-c", wrapped).Output()
	assert.NilError(t, err)
	assert.Assert(t, strings.Count(wrapped, "\n") > 3, wrapped)
	assert.Equal(t, string(got), "["+strings.Join(names, "][")+"]")
}

func TestListingsAndWhyFitTheTerminal(t *testing.T) {
	s := newTestBroker(t)
	const id = "0198c1de-7c3a-7d91-8187-e3af6bdd5bb5"
	long := strings.Repeat("支払いに失敗しました and so on ", 10)
	s.deadLetter(long)
	s.stdoutOf(exit.OK, "push", "-text", "-partition", "customer-1042", "-id", id, "orders", long)
	s.stdoutOf(exit.OK, "kv", "put", "-text", "-forever", "n", id, long)
	s.stdoutOf(exit.OK, "timer", "schedule", "-text", "-delay", "1h", "orders", id, long)
	s.stdoutOf(exit.OK, "lock", "acquire", "-ttl", "1h", "-owner", "worker-1", id)
	s.stdoutOf(exit.OK, "group", "seek", "-yes", "-to", "beginning", "__QUEUE_MODE__", "q")
	popped := s.stdoutOf(exit.OK, "pop", "-json", "-group", "fulfilment", "-mode", "all", "-lease", "1h", "orders")
	s.stdoutOf(exit.OK, "group", "pause", "fulfilment", "orders")
	lease := s.lines(popped)[0]["leaseId"].(string)
	for line, copied := range map[string]string{
		"queues": "orders", "queues orders": "customer-1042", "queue show orders": "fulfilment", "groups": "fulfilment",
		"group show fulfilment orders": "customer-1042", "leases": lease, "workers": "fulfilment", "peek orders": id,
		"dlq list q": "支払い", "kv list n": id, "lock list": id, "timer list orders": id, "timer show orders " + id: long[:30],
		"audit": "group.pause", "top -n 1": "orders", "why": "orders", "why orders": "queend group resume", "config": "PORT",
		"help settings": "QUEEN_DATA_DIR",
	} {
		for _, width := range []int{60, 80} {
			c, screen := onScreen(width, "QUEEND_URL="+s.url)
			code := run(c, strings.Fields(line))
			if shown := screen.String(); code != exit.OK || widestLine(shown) > width || !strings.Contains(shown, copied) {
				t.Errorf("%s at %d columns: exit %d, want %q in:\n%s", line, width, code, copied, shown)
			}
		}
	}
}
