package docs

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"queend/internal/state"
)

// codeInHelp matches the names of options, parameters and variables, and quoted values.
var codeInHelp = regexp.MustCompile(`\b[a-z]+[A-Z]\w*|QUEEN_[\w=]+|"\w+"`)

func TestOptionsListsEveryOption(t *testing.T) {
	for _, section := range append(slices.Clone(state.Sections), state.WithoutEffect) {
		table := "| Option | Type | Default | Effect |\n|---|---|---|---|\n"
		for _, o := range state.OptionsIn(section) {
			kind, standard := typeAndDefault(o)
			table += fmt.Sprintf("| `%s` | %s | %v | %s |\n", o.Name, kind, standard, codeInHelp.ReplaceAllString(o.Help, "`$0`"))
		}
		generated(t, "reference/options.md", strings.ToLower(section), table)
	}
}

func typeAndDefault(o state.Option) (kind string, standard any) {
	defaults := state.DefaultOptions()
	switch {
	case o.Max > 0:
		return fmt.Sprintf("%s, up to %d", o.Unit, o.Max), *o.Number(&defaults)
	case o.Number != nil:
		return cmp.Or(o.Unit, "number"), *o.Number(&defaults)
	case o.Words != nil:
		return "string", fmt.Sprintf("`%q`", o.Words[0])
	case o.Toggle != nil:
		return "boolean", *o.Toggle(&defaults)
	}
	return "string", "`\"\"`"
}
