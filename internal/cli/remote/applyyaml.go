package remote

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// YAML gives a meaning to much that people type as text, and reads some slips as text. Where both readings are likely,
// apply refuses the file and says how to write each, because a wrong filter or payload goes unnoticed for a long time.

// yamlSource finds the mistakes of which a tree keeps too little to judge a value by itself.
type yamlSource struct {
	lines   [][]rune // a column counts characters
	aliased map[*yaml.Node]bool
}

var (
	yamlLineEnd = regexp.MustCompile(`[\n\x{85}\x{2028}\x{2029}]`)
	loneTag     = regexp.MustCompile(`^(&\S+\s+)?!`)
	// slippedEntry is a line that was meant as a member or an element, but lacks a space or is indented too far.
	slippedEntry = regexp.MustCompile(`^\s*(- |[\w-]+:[^\s/\d])`)
)

// checkSource checks the tree that was made from a text.
func checkSource(root *yaml.Node, text string) error {
	s := yamlSource{aliased: map[*yaml.Node]bool{}}
	for _, line := range yamlLineEnd.Split(text, -1) {
		s.lines = append(s.lines, []rune(line))
	}
	s.noteAliases(root)
	for pair := range slices.Chunk(root.Content, 2) {
		for _, n := range pair {
			if err := s.check(n, strings.HasPrefix(pair[0].Value, anchorsPrefix)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *yamlSource) noteAliases(n *yaml.Node) {
	s.aliased[n.Alias] = true
	for _, child := range n.Content {
		s.noteAliases(child)
	}
}

// at returns up to n characters from a position on, within its line.
func (s *yamlSource) at(line, column, n int) string {
	if line < 1 || line > len(s.lines) {
		return ""
	}
	text := s.lines[line-1]
	text = text[min(column-1, len(text)):]
	return string(text[:min(n, len(text))])
}

func (s *yamlSource) check(n *yaml.Node, holdsAnchors bool) error {
	const longestPrefix = 200 // of an anchor with a tag, or of an indented key
	isScalar := n.Kind == yaml.ScalarNode
	hasProperty := n.Anchor != "" || n.Style&yaml.TaggedStyle != 0
	wraps := isPlain(n) && !hasProperty && !strings.HasPrefix(s.at(n.Line, n.Column, len(n.Value)), n.Value)
	mayBeTagged := n.Kind != yaml.MappingNode || n.Style&yaml.FlowStyle != 0 // a block begins where its first key does
	switch {
	case mayBeTagged && n.Style&yaml.TaggedStyle == 0 && loneTag.MatchString(s.at(n.Line, n.Column, longestPrefix)):
		return atLine(n.Line, "YAML drops a ! before a value; quote a value that starts with !")
	case isScalar && n.Anchor != "" && !s.aliased[n] && !holdsAnchors:
		return atLine(n.Line, "YAML takes &%s for an anchor, which nothing uses; quote a value that starts with &",
			n.Anchor)
	case isScalar && n.Value == "" && n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		return atLine(n.Line, "YAML takes > and | for the start of a block of text, but none follows; quote the value")
	case wraps && slippedEntry.MatchString(s.at(n.Line+1, 1, longestPrefix)):
		return atLine(n.Line+1, "YAML joins this line to the text above it; "+
			"correct its indentation, put a space after its colon, or quote the text")
	}
	for _, child := range n.Content {
		if err := s.check(child, holdsAnchors); err != nil {
			return err
		}
	}
	return nil
}

// isPlain reports whether a node is a scalar without quotes or a tag.
func isPlain(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Style == 0 }

// checkKey refuses a key such as that of {kind:paper}, which has swallowed its value.
func (t *treeReader) checkKey(m, of member) {
	inBraces := of.value.Style&yaml.FlowStyle != 0
	switch {
	case !m.plainKey:
	case inBraces && isBlank(m.value) && strings.ContainsAny(m.name, ":="):
		t.fail(m, "YAML takes all of this for a key; write KEY: VALUE with a space after the colon, or quote the key")
	case hasCurlyQuote(m.name):
		t.fail(m, curlyQuotes)
	}
}

const curlyQuotes = `curly quotes are no quotes to YAML; replace them with ", or put " around them`

func hasCurlyQuote(text string) bool { return strings.IndexAny(text, "“”‘’„") == 0 }

// freeText is text for a value that no later check would show to be cut or mistyped.
func (t *treeReader) freeText(m member) string {
	text := t.text(m)
	comment := m.value.LineComment
	switch {
	case !isPlain(m.value):
	case len(comment) > 1 && !strings.ContainsAny(comment[1:2], " \t#"):
		t.fail(m, "YAML takes %q for a comment; quote the value, or put a space after the #", comment)
	case strings.HasSuffix(text, ","), strings.Contains(text, " // "):
		t.fail(m, "YAML takes all of %q for the text; remove the comma or the // comment, or quote the value", text)
	case hasCurlyQuote(text):
		t.fail(m, curlyQuotes)
	}
	return text
}

var (
	versionKey   = regexp.MustCompile(`(?i)(version|release)$`)
	trailingZero = regexp.MustCompile(`^\d+\.\d*0$`)
	oldBoolean   = regexp.MustCompile(`^(?i:yes|no|on|off)$`) // of YAML 1.1, which most other tools read
	mistypedPair = regexp.MustCompile(`^[\w-]+(:[^\s/\d]| ?=)`)
)

// checkPlainValue checks a value without quotes that becomes JSON.
func (t *treeReader) checkPlainValue(m member) {
	switch text := m.value.Value; {
	case isBlank(m.value):
		t.fail(m, "the value is missing; write null if that is meant, "+
			"and quote a text that starts with # or has a comma between braces")
	case oldBoolean.MatchString(text):
		t.fail(m, "%s may be a text or a truth value; quote it, or write true or false", text)
	case m.plainKey && versionKey.MatchString(m.name) && trailingZero.MatchString(text):
		t.fail(m, "%s would be a number, whose last zero most readers drop; quote it, or for a number quote its key",
			text)
	case m.value.ShortTag() == "!!str":
		t.freeText(m)
	}
}

// payload returns the JSON of a payload, unless it is a text that was meant to be an object or a list.
func (t *treeReader) payload(m member) []byte {
	text := strings.TrimSpace(m.value.Value)
	switch {
	case isBlank(m.value):
		t.fail(m, "it is empty; write {} or null for a message without content")
	case strings.IndexAny(text, "{[") == 0 && json.Valid([]byte(text)):
		t.fail(m, "this is JSON within a text, so consumers would get a string; "+
			"write it without the quotes or the |, or use payloadBase64 for the string")
	case isPlain(m.value) && m.value.Line > m.line && mistypedPair.MatchString(text):
		t.fail(m, "YAML takes %q for a text; write KEY: VALUE with a space after the colon, or quote it", text)
	}
	return t.appendJSON(nil, m)
}
