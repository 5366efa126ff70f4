package api

import (
	"slices"
	"testing"

	"queend/internal/queue/admin"
	"queend/internal/state"
)

// defaultOptions returns the options that a broker shows for a queue configured without any.
func defaultOptions(t *testing.T) []state.OptionValue {
	t.Helper()
	configured, err := served(t).server.core.Broker.Load().Admin.Configure(t.Context(), admin.Configure{Queue: "q"})
	if err != nil {
		t.Fatal(err)
	}
	return configured.Options
}

// options returns the schema of a queue's options. A response always has those that are shown at
// their defaults. The console builds its form from the descriptions in the schema of a response.
func (s *schemas) options(resp bool) map[string]any {
	properties := map[string]any{}
	for _, o := range append(state.OptionsIn(state.Sections...), state.OptionsIn(state.WithoutEffect)...) {
		properties[o.Name] = optionSchema(o, resp)
	}
	required := []string{"namespace", "task"}
	for _, o := range defaultOptions(s.t) {
		required = append(required, o.Name)
	}
	out := map[string]any{"type": "object", "properties": properties}
	if !resp {
		for _, schema := range properties {
			schema.(map[string]any)["nullable"] = true
		}
		return out // no component: the object itself may be null
	}
	slices.Sort(required)
	out["required"] = slices.Compact(required)
	var sections []any
	for _, title := range state.Sections {
		var names []string
		for _, o := range state.OptionsIn(title) {
			names = append(names, o.Name)
		}
		sections = append(sections, map[string]any{"title": title, "options": names})
	}
	out["x-sections"] = sections
	s.components["QueueOptions"] = out
	return map[string]any{"$ref": "#/components/schemas/QueueOptions"}
}

func optionSchema(o state.Option, resp bool) map[string]any {
	types := map[state.OptionKind]string{state.OptionInt: "integer", state.OptionBool: "boolean", state.OptionText: "string"}
	schema := map[string]any{"type": types[state.KindOf(o.Name)]}
	if !resp {
		if o.Words != nil {
			schema["enum"] = []any{o.Words[0], o.Words[1], nil}
		}
		return schema
	}
	schema["title"], schema["description"] = o.Title, o.Help
	if o.Section == state.WithoutEffect {
		schema["title"] = o.Section
	}
	if o.Words != nil {
		schema["enum"] = o.Words
	}
	if o.Unit != "" {
		schema["x-unit"] = o.Unit
	}
	return schema
}

// allOptions are the options of a queue in a response.
type allOptions struct{}

// someOptions are options of a queue, each of which may be left out or null.
type someOptions struct{}
