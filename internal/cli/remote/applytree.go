package remote

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"queend/internal/cli/command"
	"queend/internal/state"
)

// member is a key of a mapping with its value.
type member struct {
	name  string
	line  int
	value *yaml.Node

	plainKey bool // the name has no quotes
}

// treeReader turns the nodes of a file into values. It keeps the first mistake and returns zero values for what is
// wrong, so that its callers need only one check at the end.
type treeReader struct{ err error }

func (t *treeReader) fail(m member, format string, args ...any) {
	if t.err == nil {
		t.err = atLine(m.line, "%s: %s", m.name, fmt.Sprintf(format, args...))
	}
}

func (t *treeReader) check(m member, err error) {
	if err != nil {
		t.fail(m, "%v", err)
	}
}

// checkNamed is check for an error whose text begins with the key.
func (t *treeReader) checkNamed(m member, err error) {
	if err != nil && t.err == nil {
		t.err = atLine(m.line, "%w", err)
	}
}

func followAlias(n *yaml.Node) *yaml.Node {
	if n.Alias != nil {
		return n.Alias
	}
	return n
}

// members returns the members of a mapping, and then those that it inherits with <<. A null is an empty mapping.
func (t *treeReader) members(of member) (all []member) {
	if of.value.Kind != yaml.MappingNode {
		if !isNull(of.value) {
			t.fail(of, "expected lines of the form NAME: VALUE below it, or an object")
		}
		return nil
	}
	var inherited []member
	lines := map[string]int{}
	for pair := range slices.Chunk(of.value.Content, 2) {
		key := followAlias(pair[0])
		m := member{name: key.Value, line: pair[0].Line, value: followAlias(pair[1]), plainKey: isPlain(key)}
		t.checkKey(m, of)
		if first, repeated := lines[m.name]; repeated {
			t.fail(m, "this key is already at line %d", first)
		}
		lines[m.name] = m.line
		switch {
		case key.Kind != yaml.ScalarNode:
			t.fail(member{name: of.name, line: m.line}, "a key must be a text")
		case m.name != "<<" || !m.plainKey:
			all = append(all, m)
		case m.value.Kind == yaml.SequenceNode:
			for _, base := range t.elements(m) {
				inherited = append(inherited, t.members(base)...)
			}
		default:
			inherited = t.members(m)
		}
	}
	for _, m := range inherited {
		if _, overruled := lines[m.name]; !overruled {
			lines[m.name] = m.line
			all = append(all, m)
		}
	}
	return all
}

func (t *treeReader) elements(of member) (all []member) {
	if of.value.Kind != yaml.SequenceNode {
		t.fail(of, "expected a list")
	}
	for _, n := range of.value.Content {
		all = append(all, member{name: of.name, line: n.Line, value: followAlias(n)})
	}
	return all
}

// keys says where the value of each key goes: into a *string for a name or an *int64, or to a func(member).
type keys map[string]any

// read stores the members of a mapping, and refuses those that are not known.
func (t *treeReader) read(of member, known keys) {
	for _, m := range t.members(of) {
		switch into := known[m.name].(type) {
		case *string:
			*into = t.name(m, t.freeText(m))
		case *int64:
			*into = t.number(m)
		case func(member):
			into(m)
		default:
			t.unknown(m, slices.Sorted(maps.Keys(known)))
		}
	}
}

func (t *treeReader) unknown(m member, known []string) {
	hint := command.DidYouMean(m.name, known)
	if _, isOption := state.OptionNamed(m.name); isOption && hint == "" {
		hint = `an option of a queue belongs below "options"; `
	}
	t.fail(m, "unknown key; %sthe keys here are %s", hint, strings.Join(known, ", "))
}

// text returns a scalar as it was written, so that 007, no and 1.10 stay what they are.
func (t *treeReader) text(m member) string {
	switch {
	case isNull(m.value):
		t.fail(m, "the value is missing; give one, or leave the key out")
	case m.value.Kind != yaml.ScalarNode:
		t.fail(m, "expected a single value")
	}
	return m.value.Value
}

// name returns a text that the broker will take as a name.
func (t *treeReader) name(m member, text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' }) {
		t.fail(m, "%q has a control character", text)
	}
	return text
}

func (t *treeReader) oneOf(m member, words ...string) string {
	text := t.text(m)
	i := slices.IndexFunc(words, func(word string) bool { return strings.EqualFold(word, text) })
	if i < 0 {
		t.fail(m, "%q is not %s", text, strings.Join(words, " or "))
		return ""
	}
	return words[i]
}

func (t *treeReader) number(m member) int64 {
	n, err := parseAmount("", t.text(m))
	t.check(m, err)
	return n
}

var jsonNumber = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// appendJSON converts a value to JSON. Keys keep their order, and numbers their digits.
func (t *treeReader) appendJSON(out []byte, m member) []byte {
	n := m.value
	if isPlain(n) {
		t.checkPlainValue(m)
	}
	switch tag := n.ShortTag(); {
	case n.Kind == yaml.MappingNode:
		out = append(out, '{')
		for i, field := range t.members(m) {
			if i > 0 {
				out = append(out, ',')
			}
			out = t.appendJSON(append(append(out, jsonText(field.name)...), ':'), field)
		}
		return append(out, '}')
	case n.Kind == yaml.SequenceNode:
		out = append(out, '[')
		for i, element := range t.elements(m) {
			if i > 0 {
				out = append(out, ',')
			}
			out = t.appendJSON(out, element)
		}
		return append(out, ']')
	case n.Style != 0:
	case jsonNumber.MatchString(n.Value):
		return append(out, n.Value...)
	case tag == "!!bool":
		return append(out, strings.ToLower(n.Value)...)
	case tag == "!!null":
		return append(out, "null"...)
	case tag == "!!int" || tag == "!!float":
		t.fail(m, "%s is not a number of JSON; write it as one, or quote it to make it a text", n.Value)
	}
	return append(out, jsonText(n.Value)...)
}

// jsonText encodes a value that always has an encoding, and leaves <, > and & as they are.
func jsonText(v any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		panic(fmt.Sprintf("%T cannot be encoded: %v", v, err))
	}
	return strings.TrimSuffix(text.String(), "\n")
}
