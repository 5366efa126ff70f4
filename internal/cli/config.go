package cli

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cluster"
	"queend/internal/config"
)

var settingColumns = command.Columns{
	{"SETTING", "the environment variable"},
	{"VALUE", "the value that the broker would use"},
	{"FROM", "where that value comes from"},
}

func configCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "config", "", "print the value and source of every setting",
		`Prints the value that every setting has in this environment, and its source:
default, environment, file, flag, tokens or memory limit. Secrets are masked.
Exits with 2 if the broker would not start with these settings.`+settingColumns.Help("Columns"))
	var data string
	var asJSON, changed bool
	cmd.StringFlag(&data, "data", "the data directory `DIR`, as for serve")
	cmd.BoolFlag(&asJSON, "json", "print one JSON object per line")
	cmd.BoolFlag(&changed, "changed", "omit the settings that have their default")
	return cmd.Action(0, 0, func() int {
		loaded, err := config.Load(c.Environ, data)
		if err == nil {
			err = loaded.CheckServing()
		}
		if err != nil {
			fmt.Fprintf(c.Stderr, "queend: %v\n", err)
			return exit.Usage
		}
		if _, err := loaded.Member(); errors.Is(err, cluster.ErrSetup) {
			fmt.Fprintf(c.Stderr, "queend: %v\n", err)
			return exit.Usage
		}
		for _, note := range loaded.Notices {
			fmt.Fprintf(c.Stderr, "queend config: %s\n", note)
		}
		if loaded.KeyWarning != "" {
			fmt.Fprintf(c.Stderr, "queend config: %s\n", loaded.KeyWarning)
		}
		t := c.NewTable(settingColumns)
		for _, v := range loaded.Effective(data) {
			switch {
			case changed && v.Source == config.FromDefault:
			case asJSON:
				command.PrintJSON(c.Stdout, map[string]string{"name": v.Name, "value": v.Redacted(), "from": v.Source})
			default:
				t.Row(v.Name, v.Redacted(), v.Source)
			}
		}
		if !asJSON {
			t.Flush()
		}
		return exit.OK
	})
}
