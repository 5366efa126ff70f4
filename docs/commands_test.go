package docs

import (
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"queend/test/harness"
)

const commandsPage = "reference/commands.md"

// helpTexts returns what "queend help" says about each command, such as "dlq" and "dlq list". The text of
// "queend help commands" has the empty name.
var helpTexts = sync.OnceValues(func() (map[string]string, error) {
	path, err := harness.Binary()
	if err != nil {
		return nil, err
	}
	texts := map[string]string{}
	for todo := []string{""}; len(todo) > 0; todo = todo[1:] {
		name, topic := todo[0], todo[0]
		if name == "" {
			topic = "commands"
		}
		cmd := exec.Command(path, strings.Fields("help "+topic)...)
		cmd.Env = []string{noRaceDelay}
		out, err := cmd.Output()
		if err != nil {
			return nil, err
		}
		texts[name] = string(out)
		for _, sub := range submatches(`(?m)^  ([\w-]+)  `, helpSection(texts[name], "Commands")) {
			todo = append(todo, strings.TrimSpace(name+" "+sub))
		}
	}
	texts["help"] = "" // The list of commands leaves it out.
	return texts, nil
})

func readHelp(t *testing.T) map[string]string {
	t.Helper()
	texts, err := helpTexts()
	if err != nil {
		t.Fatal(err)
	}
	return texts
}

// helpSection returns the indented lines under the titles of a help text that begin with title.
func helpSection(text, title string) string {
	return strings.Join(submatches(`(?m)^`+title+`.*:\n((?:  .*\n)+)`, text), "")
}

// commandsOf returns the commands that a code span begins with. In a table, `dlq list\|purge` names two.
func commandsOf(help map[string]string, span string) (names []string) {
	words := strings.Fields(strings.TrimPrefix(span, "queend "))
	if strings.HasPrefix(words[0], "-") {
		return []string{""}
	}
	hasSubcommands := helpSection(help[words[0]], "Commands") != ""
	if !hasSubcommands || len(words) == 1 || words[1][0] < 'a' {
		return words[:1]
	}
	for sub := range strings.SplitSeq(words[1], `\|`) {
		names = append(names, words[0]+" "+sub)
	}
	return names
}

// flagsOf returns the flags of the commands and of their subcommands.
func flagsOf(help map[string]string, commands ...string) map[string]bool {
	flags := map[string]bool{}
	for name, text := range help {
		parent, _, _ := strings.Cut(name, " ")
		if slices.Contains(commands, name) || slices.Contains(commands, parent) {
			maps.Copy(flags, setOf(submatches(`(?m)^  (-[\w-]+)`, helpSection(text, "Flags"))))
		}
	}
	return flags
}

// flagsIn returns the flags in code spans, up to a pipe or the argument "--".
func flagsIn(spans ...string) map[string]bool {
	flags := map[string]bool{}
	for _, span := range spans {
		span, _, _ = strings.Cut(strings.ReplaceAll(span, ` \| `, " | "), " | ")
		span, _, _ = strings.Cut(span, " -- ")
		maps.Copy(flags, setOf(submatches(`(?:^| )(-[a-z][\w-]*)`, span)))
	}
	return flags
}

func TestCommandsNamesEveryCommand(t *testing.T) {
	help, page := readHelp(t), map[string]bool{}
	for _, span := range codeSpans(read(t, commandsPage)) {
		maps.Copy(page, setOf(commandsOf(help, span)))
	}
	for name, text := range help {
		if !page[name] && helpSection(text, "Commands") == "" {
			t.Errorf("commands.md does not name the command %q", name)
		}
	}
}

func TestTheTablesOfCommandsNameTheirRealFlags(t *testing.T) {
	help := readHelp(t)
	for _, row := range rows(read(t, commandsPage), "Command | Effect") {
		var commands []string
		for _, span := range codeSpans(row[0]) {
			commands = append(commands, commandsOf(help, span)...)
		}
		checkCommands(t, help, commandsPage, commands, flagsIn(codeSpans(row[0]+row[1])...))
	}
	page := read(t, commandsPage)
	all := flagsOf(help, slices.Collect(maps.Keys(help))...)
	for _, span := range codeSpans(page) {
		if strings.HasPrefix(span, "-") {
			reportMissing(t, commandsPage, flagsIn(span), "the help", all)
		}
	}
}

// TestSessions runs the commands in console blocks, and this test checks those in the text.
func TestTheCommandLinesOfEveryPageExist(t *testing.T) {
	help := readHelp(t)
	for _, path := range pages(t) {
		for _, span := range codeSpans(read(t, path)) {
			if strings.HasPrefix(span, "queend ") && span != "queend COMMAND -help" {
				checkCommands(t, help, path, commandsOf(help, span), flagsIn(span))
			}
		}
	}
}

// checkCommands checks that the commands exist, and that one of them has each flag.
func checkCommands(t *testing.T, help map[string]string, path string, commands []string, flags map[string]bool) {
	t.Helper()
	for _, name := range commands {
		if _, ok := help[name]; !ok {
			t.Errorf("%s names the command %q, which does not exist", path, name)
		}
	}
	reportMissing(t, path, flags, "queend "+strings.Join(commands, ", "), flagsOf(help, commands...))
}

func TestCommandsListsEveryExitCode(t *testing.T) {
	page := strings.Fields(column(read(t, commandsPage), 0, "Exit code"))
	code := submatches(`(?m)^  (\d+)`, helpSection(readHelp(t)[""], "Exit codes"))
	compare(t, "commands.md", setOf(page), "the help", setOf(code))
}
