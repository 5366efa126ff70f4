package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/golden"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

func TestHelpMatchesTheGoldenFile(t *testing.T) {
	topics := []string{""}
	for _, cmd := range commands(new(command.Console)).Commands {
		topics = append(topics, cmd.Name)
		for _, sub := range cmd.Commands {
			topics = append(topics, cmd.Name+" "+sub.Name)
		}
	}
	var all strings.Builder
	for _, topic := range topics {
		_, want, _ := start(t, nil, strings.Fields(topic+" -help")...)
		fmt.Fprintf(&all, "$ queend %s\n%s\n", strings.TrimSpace(topic+" -help"), want)
		for _, line := range []string{"help " + topic, topic + " -h", topic + " --help", topic + " -h=false", topic + " -help x"} {
			if code, got, said := start(t, nil, strings.Fields(line)...); code != exit.OK || got != want || said != "" {
				t.Errorf("%s: exit %d, %q, %q", line, code, got, said)
			}
		}
	}
	_, commands, _ := start(t, nil, "help", "commands")
	fmt.Fprintf(&all, "$ queend help commands\n%s", commands)
	golden.Assert(t, all.String(), "help.txt")
}

func TestHelpFitsOneScreenAndNamesEveryCommand(t *testing.T) {
	_, help, _ := start(t, nil, "help")
	if lines := strings.Count(help, "\n"); lines >= 24 || widestLine(help) >= 80 {
		t.Errorf("%d lines of up to %d columns:\n%s", lines, widestLine(help), help)
	}
	if _, commands, _ := start(t, nil, "help", "commands"); widestLine(commands) >= 80 {
		t.Errorf("help commands has %d columns:\n%s", widestLine(commands), commands)
	}
	for _, cmd := range commands(new(command.Console)).VisibleCommands() {
		if !slices.Contains(strings.Fields(help), cmd.Name) {
			t.Errorf("%s is not in the help", cmd.Name)
		}
	}
}
