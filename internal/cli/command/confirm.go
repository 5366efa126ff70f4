package command

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"queend/internal/cli/exit"
)

// Confirm returns exit.OK if yes is set or the user agrees to plan. Otherwise it says why not.
func (cmd *Command) Confirm(yes bool, plan string) int {
	switch {
	case yes:
		return exit.OK
	case !cmd.Interactive:
		cmd.Note("this would %s", plan)
		cmd.Note("nothing was changed; add -yes to do it")
		return exit.Usage
	}
	fmt.Fprintf(cmd.Stderr, "This would %s.\nContinue? [y/N] ", Escape(plan))
	answer, err := bufio.NewReader(cmd.Stdin).ReadString('\n')
	if errors.Is(err, io.EOF) {
		answer = ""
		fmt.Fprintln(cmd.Stderr)
	} else if err != nil {
		cmd.Note("%v", err)
		return exit.Failure
	}
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "y" && answer != "yes" {
		cmd.Note("nothing was changed")
		return exit.Failure
	}
	return exit.OK
}
