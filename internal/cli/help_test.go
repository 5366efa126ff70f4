package cli

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"queend/internal/exit"
)

var update = flag.Bool("update", false, "rewrite testdata/help.txt")

func TestHelpMatchesTheGoldenFile(t *testing.T) {
	topics := []string{""}
	for _, cmd := range new(console).commands().Commands {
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
	const path = "testdata/help.txt"
	if *update {
		fileWith(t, path, all.String())
	}
	if golden, err := os.ReadFile(path); err != nil || string(golden) != all.String() {
		t.Errorf("the help differs from %s (%v); run go test ./internal/cli -run Golden -update and review the diff", path, err)
	}
}
