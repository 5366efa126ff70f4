package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"queend/api"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
	"queend/internal/engine"
	"queend/internal/textfile"
)

// savedForms returns text with line feeds in the forms in which programs save it.
func savedForms(t *testing.T, text string) map[string]string {
	t.Helper()
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"plain": text, "bom": textfile.ByteOrderMark + text, "crlf": crlf, "cr": strings.ReplaceAll(text, "\n", "\r"),
		"blank lines": "\r\n" + strings.ReplaceAll(text, "\n", "\n\r\n"), "no last line end": strings.TrimSuffix(text, "\n"),
		"concatenated": strings.ReplaceAll(text, "\n", "\n"+textfile.ByteOrderMark), "ctrl-z": crlf + "\x1a",
		"utf-16le":        inUTF16(t, crlf, unicode.LittleEndian, unicode.UseBOM),
		"utf-16be":        inUTF16(t, crlf, unicode.BigEndian, unicode.UseBOM),
		"utf-16le no bom": inUTF16(t, text, unicode.LittleEndian, unicode.IgnoreBOM),
		"utf-16be no bom": inUTF16(t, text, unicode.BigEndian, unicode.IgnoreBOM),
	}
}

// payloads returns the payloads of a queue, separated by spaces.
func (s *testBroker) payloads(queue string) string {
	s.Helper()
	var all []string
	for line := range strings.Lines(s.stdoutOf(exit.OK, "tail", "-once", "-n", "9999", "-json", queue)) {
		var m struct{ Payload json.RawMessage }
		if err := json.Unmarshal([]byte(line), &m); err != nil {
			s.Fatal(err)
		}
		all = append(all, string(m.Payload))
	}
	return strings.Join(all, " ")
}

func TestPushReadsFilesAsProgramsSaveThem(t *testing.T) {
	s := newTestBroker(t)
	const two = `{"a":"größe 😀` + "\ufffd" + `"} [1,2]`
	first, _ := strings.CutSuffix(two, " [1,2]")
	for i, c := range []struct{ flags, text, want string }{
		{"", first + "\n[1,2]\n", two},
		{"", "{\n  " + first[1:len(first)-1] + "\n}\n[1,2]\n", two},
		{"", "[\n  " + first + ",\n  [1,\n2]\n]\n", two},
		{"", "[1,2]\n", "[1,2]"},
		{"-arrays split", "[1,2]\n3\n[\n4]\n", "1 2 3 4"},
		{"-arrays keep", "[\n1,2]\n[\n3]\n", "[1,2] [3]"},
		{"-text", "one 😀\n  two\n", `"one 😀" "  two"`},
	} {
		for name, text := range savedForms(t, c.text) {
			queue := fmt.Sprint(i, name)
			s.stdoutWithInput(exit.OK, text, append(strings.Fields("push "+c.flags), queue)...)
			if got := s.payloads(queue); got != c.want {
				t.Errorf("%q as %s: %s, want %s", c.text, name, got, c.want)
			}
		}
	}
	_, said := s.run(exit.OK, "[1,2]", "push", "q")
	s.contains(said, "-arrays split")
}

func TestPushNamesTheCauseAndTheLineOfWhatItRefuses(t *testing.T) {
	s := newTestBroker(t)
	wide := inUTF16(t, "1\n\"😀", unicode.LittleEndian, unicode.UseBOM)
	for text, want := range map[string]string{
		"1\n\n\r\nnope\n":               "line 4: not JSON",
		"\n{\"a\":1\n{\"a\":2}\n":       "line 2: not JSON: the value that starts here breaks at line 3",
		"[\n1,\n2,\n]\n":                "breaks at line 4",
		"1\n{\n\"a\":":                  "line 2: not JSON: the input ends inside",
		"007\n":                         "line 1: not JSON: more text follows",
		"1\n\n\"gr\xf6\xdfe\"\n":        "line 3 is not valid UTF-8",
		"\"long enough\"\n1\x00\n":      "line 2 has a NUL byte",
		wide[:len(wide)-1]:              "line 2: the UTF-16 text has half a character",
		wide[:len(wide)-2] + "\"\x00":   "line 2: the UTF-16 text has half a character",
		"\xff\xfe\x00\x001\x00\x00\x00": "UTF-32",
		"\x1f\x8b\x08\x00":              "gzip",
		"[\n1]\n[\n2]\n":                "line 1: an array of several lines among other values",
		"1\n[\n2]\n":                    "line 2: an array of several lines among other values",
	} {
		_, said := s.run(exit.Failure, text, "push", "q")
		s.contains(said, want)
	}
	_, said := s.run(exit.Failure, "fine\ngr\xf6\xdfe\n", "push", "-text", "q")
	s.contains(said, "line 2 is not valid UTF-8")
	s.contains(s.stderrOf(exit.Failure, "push", "-text", "q", "gr\xf6\xdfe"), "payload 1 is not valid UTF-8")
	s.contains(s.stderrOf(exit.Usage, "push", "-partition", "\xf6", "q", "1"), "not valid UTF-8")
	s.stdoutOf(exit.Failure, "queues", "q")
}

func TestUTF16WithoutAMarkOrASCIIIsRefused(t *testing.T) {
	s := newTestBroker(t)
	for _, text := range []string{"Привет", "Да", "Привет\nмир\n", "м’яч", "Γειά", "مرحبا", "שלום", "สวัสดี"} {
		for _, order := range []unicode.Endianness{unicode.LittleEndian, unicode.BigEndian} {
			_, said := s.run(exit.Failure, inUTF16(t, text, order, unicode.IgnoreBOM), "push", "-text", "q")
			s.contains(said, "line 1", "UTF-16 without a byte order mark")
		}
	}
	s.stdoutOf(exit.Failure, "queues", "q")
	// Control characters also occur in real text, as separators and escape sequences.
	texts := []string{"Привет", "a\tb\tc\t", "1\x012\x013\x01", "a\x1fb\x1f", "\x1b[1mbold\x1b[m", "\x02text\x03", "end\x04", "a b c d\x04"}
	s.contains(s.stdoutWithInput(exit.OK, strings.Join(texts, "\n"), "push", "-text", "q"), fmt.Sprint(len(texts), " queued"))
}

func TestAFileWithAMistakeStoresNothing(t *testing.T) {
	s := newTestBroker(t)
	good := strings.Repeat("1\n", remote.MaxPushItems+1)
	for _, c := range []struct {
		text         string
		code, stored int
	}{{good + "nope\n", exit.Failure, 0}, {good, exit.OK, remote.MaxPushItems + 1}} {
		in, err := os.Open(fileWith(t, filepath.Join(t.TempDir(), "lines"), c.text))
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		code := run(&command.Console{Stdout: &out, Stderr: &out, Stdin: in}, []string{"push", "-url", s.url, "q"})
		stored := len(strings.Fields(s.stdoutOf(exit.OK, "tail", "-once", "-json", "-n", "9999", "-partition", "Default", "q")))
		if err := in.Close(); err != nil || code != c.code || stored != c.stored {
			t.Errorf("exit %d, %d stored, %v: %s", code, stored, err, &out)
		}
	}
}

func TestBatchesShrinkToTheBodyLimit(t *testing.T) {
	from, to := newTestBroker(t), newTestBrokerWith(t, engine.Config{Now: newClock()}, api.Config{MaxBodyBytes: 20_000})
	var lines, letters strings.Builder
	for i := range 600 {
		fmt.Fprintf(&lines, "\"%d%s\"\n", i, strings.Repeat("x", 3000))
		fmt.Fprintf(&letters, `{"kind":"deadLetter","queue":"q","partition":"p%d","transactionId":"t","payload":%[1]d}`+"\n", i)
	}
	want := strings.Join(strings.Fields(lines.String()), " ")
	to.contains(to.stdoutWithInput(exit.OK, lines.String(), "push", "pushed"), "600 queued")
	from.stdoutWithInput(exit.OK, lines.String(), "push", "q")
	to.stdoutWithInput(exit.OK, from.stdoutOf(exit.OK, "export"), "import")
	if to.payloads("pushed") != want || to.payloads("q") != want {
		t.Error("messages are missing or out of order")
	}
	to.contains(to.stdoutWithInput(exit.OK, letters.String(), "import"), "600 dead letters")
	cursors := strings.Repeat(`{"partition":"p1","next":0},`, 2000) + `{"partition":"p2","next":0}`
	to.contains(to.stdoutWithInput(exit.OK, `{"kind":"group","queue":"q","group":"g","cursors":[`+cursors+`]}`, "import"), "1 group,")

	large := `"` + strings.Repeat("x", 30_000) + `"`
	_, said := to.run(exit.Failure, "1\n\n"+large+"\n2\n", "push", "large")
	to.contains(said, "line 3: ", "413", "1 message was pushed before")
	_, said = to.run(exit.Failure, "\n"+`{"kind":"message","queue":"r","payload":`+large+"}\n"+`{"kind":"queue","queue":"s"}`, "import")
	to.contains(said, "import: line 2: ", "413")
}
