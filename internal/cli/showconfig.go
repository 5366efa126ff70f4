package cli

import (
	"fmt"

	"queend/internal/config"
	"queend/internal/exit"
)

// showConfig prints what every setting comes to in this environment.
func showConfig(args []string, c *console) int {
	f := newFlags(c, "config", "", "Prints what every setting comes to in this environment, and where that is from:\n"+
		"default, environment, file, flag or memory limit. Secrets are masked. Exit code 2:\n"+
		"the broker would not start with them.")
	data := f.String("data", "", "data directory, as when serving")
	asJSON := f.Bool("json", false, "print one JSON object per line")
	changed := f.Bool("changed", false, "only those that are not at their default")
	if code, ok := f.parse(args, 0, 0); !ok {
		return code
	}
	loaded, err := config.Load(c.environ, *data)
	if err != nil {
		fmt.Fprintf(c.stderr, "queend: %v\n", err)
		return exit.Usage
	}
	for _, note := range loaded.Notices {
		if note != "" {
			fmt.Fprintf(c.stderr, "queend config: %s\n", note)
		}
	}
	if loaded.KeyWarning != "" {
		fmt.Fprintf(c.stderr, "queend config: %s\n", loaded.KeyWarning)
	}
	t := newTable(c.stdout, "SETTING", "VALUE", "FROM")
	for _, v := range loaded.Effective(*data) {
		switch {
		case *changed && v.Source == config.FromDefault:
		case *asJSON:
			printJSON(c.stdout, map[string]string{"name": v.Name, "value": v.Redacted(), "from": v.Source})
		default:
			t.row(v.Name, v.Redacted(), v.Source)
		}
	}
	if !*asJSON {
		t.flush()
	}
	return exit.OK
}
