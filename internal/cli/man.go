package cli

import (
	"strings"

	docs "github.com/urfave/cli-docs/v3"
	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
	"queend/internal/server"
)

// manTemplate is the Markdown from which the library renders the manual page. It
// adds the environment, the exit codes and the files to the library's sections,
// and lowers the heading of each command to a subsection.
const manTemplate = `% QUEEND 1 "" "{{.Command.Version}}" "User Commands"

# NAME

queend - {{.Command.Usage}}

# SYNOPSIS

~~~
{{.Command.UsageText}}
~~~

# DESCRIPTION

{{.Command.Description}}

This is also what queend does without a command. A flag may be written with one dash or two.

# OPTIONS
{{range .GlobalArgs}}
{{.}}{{end}}
# COMMANDS
{{range .Commands}}
#{{.}}{{end}}
# ENVIRONMENT

Defaults are in brackets.
{{range .Command.Metadata.Settings}}
**{{.Name}}**
: {{.Effect}}{{with .Default}} [{{.}}]{{end}}
{{end}}
# EXIT STATUS
{{range .Command.Metadata.ExitCodes}}
**{{.Code}}**
: {{.Meaning}}
{{end}}
# FILES

**./queen-data**
: the data directory, unless QUEEN_DATA_DIR or -data names another
`

func init() { docs.MarkdownDocTemplate = manTemplate }

// markdownEscaper protects the characters that Markdown would read as markup.
var markdownEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, ">", `\>`)

func manCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "man", "", "print the manual page",
		"Prints the manual page of queend for man(1):\n\n  queend man > /usr/local/share/man/man1/queend.1")
	return cmd.Action(0, 0, func() int {
		page, err := manPage(commands(c))
		if err != nil {
			cmd.Note("%v", err)
			return exit.Failure
		}
		c.Printf("%s", page)
		return exit.OK
	})
}

// manPage renders a command tree as man(7) text. It modifies the tree.
func manPage(root *cli.Command) (string, error) {
	settings := config.Settings()
	for i := range settings {
		settings[i].Effect = markdownEscaper.Replace(settings[i].Effect)
	}
	root.Version, root.Metadata["Settings"] = "queend "+server.Version, settings
	var flat []*cli.Command
	for _, cmd := range root.Commands {
		flat = append(flat, cmd)
		for _, sub := range cmd.Commands {
			if sub.Description != cmd.Description { // otherwise the parent describes it
				sub.Name = cmd.Name + " " + sub.Name
				flat = append(flat, sub)
			}
		}
	}
	for _, cmd := range flat {
		// The library prints the usage text of a command but not its description.
		cmd.UsageText, cmd.Commands = "Usage: "+cmd.UsageText+"\n\n"+cmd.Description, nil
	}
	root.Commands = flat
	return docs.ToManWithSection(root, 1)
}
