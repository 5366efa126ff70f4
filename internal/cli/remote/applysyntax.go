package remote

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"queend/internal/textfile"
)

// These bound a setup file, also after its aliases have been expanded.
const (
	maxSetupBytes = 64 << 20
	maxSetupDepth = 1000
)

// atLine is an error about one line of a setup file.
func atLine(line int, format string, args ...any) error {
	return fmt.Errorf("line %d: %w", line, fmt.Errorf(format, args...))
}

var (
	lineEnds    = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	startOfJSON = regexp.MustCompile(`^\s*(\{\s*["/]|/[/*])`) // jsonTree reports a comment
	jsonComment = regexp.MustCompile(`^/[/*]`)
)

// readTree reads YAML or JSON into a tree whose nodes know their lines.
func readTree(r io.Reader) (*yaml.Node, error) {
	decoded, err := textfile.Decode(r)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(decoded, maxSetupBytes+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxSetupBytes {
		return nil, errors.New("the file is larger than 64 MiB")
	}
	text := strings.TrimLeft(lineEnds.Replace(string(data)), textfile.ByteOrderMark)
	text = strings.TrimSuffix(text, "\x1a") // Ctrl-Z ends files from DOS tools
	for i, line := range strings.Split(text, "\n") {
		if !utf8.ValidString(line) {
			return nil, atLine(i+1, "this is not valid UTF-8; save the file as UTF-8 or UTF-16")
		}
		if strings.HasPrefix(strings.TrimLeft(line, " \t"), "\u00a0") { // YAML would make it part of a name
			return nil, atLine(i+1, "the indentation has a no-break space; replace it with a plain space")
		}
	}
	if startOfJSON.MatchString(text) {
		return jsonTree([]byte(text))
	}
	return yamlTree(text)
}

func yamlTree(text string) (root *yaml.Node, err error) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		syntax, located := errors.AsType[*yaml.LoadError](err)
		switch {
		case errors.Is(err, io.EOF) && root == nil:
			return nil, errors.New("the file is empty; queend apply -help shows an example")
		case errors.Is(err, io.EOF):
			if err := checkExpansion(root, 0, new(maxSetupBytes)); err != nil {
				return nil, err
			}
			return root, checkSource(root, text)
		case located && syntax.Mark.Line > 0:
			return nil, yamlMistake(syntax)
		case err != nil:
			return nil, err
		case len(document.Content) == 0 || isNull(document.Content[0]):
		case root != nil:
			return nil, atLine(document.Line, "a second document starts here, but a file has only one")
		default:
			root = document.Content[0]
		}
	}
}

func yamlMistake(e *yaml.LoadError) error {
	text := e.Message
	if start := e.ContextMark.Line; start > 0 && start != e.Mark.Line {
		text += fmt.Sprintf(" %s that starts at line %d", e.ContextMsg, start)
	}
	if strings.Contains(text, "cannot start any token") || strings.Contains(text, "alphabetic or numeric") {
		text += "; indent with spaces, and quote a value that starts with * or @"
	}
	return atLine(e.Mark.Line, "invalid YAML: %s", text)
}

// checkExpansion refuses aliases that form a cycle or multiply the file, so that the readers can follow them freely.
// It also refuses tags, which would be ignored.
func checkExpansion(n *yaml.Node, depth int, budget *int) error {
	const nodeBytes = 16
	*budget -= nodeBytes + len(n.Value)
	switch {
	case *budget < 0 || depth > maxSetupDepth:
		return atLine(n.Line, "the file is too large or nested too deeply once its aliases are expanded")
	case n.Style&yaml.TaggedStyle != 0 && n.ShortTag() != "!!str":
		return atLine(n.Line, "the tag %s is not supported; quote a value that starts with !", n.Tag)
	case n.Alias != nil:
		return checkExpansion(n.Alias, depth+1, budget)
	}
	for _, child := range n.Content {
		if err := checkExpansion(child, depth+1, budget); err != nil {
			return err
		}
	}
	return nil
}

// jsonTree reads JSON. The YAML parser would reject some, such as the surrogate pairs that Python writes for emoji.
func jsonTree(data []byte) (*yaml.Node, error) {
	newline := []byte("\n")
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(data, new(json.RawMessage))); ok {
		at := max(syntax.Offset-1, 0)
		line := 1 + bytes.Count(data[:at], newline)
		if jsonComment.Match(data[at:]) {
			return nil, atLine(line, "JSON and YAML have no comments with // or /*; remove this one")
		}
		return nil, atLine(line, "invalid JSON: %w", syntax)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	open := []*yaml.Node{{}} // the collections that have not ended, below a holder of the root
	for line := 1; ; {
		from := decoder.InputOffset()
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) {
			return open[0].Content[0], nil
		}
		if err != nil {
			return nil, err
		}
		line += bytes.Count(data[from:decoder.InputOffset()], newline)
		parent := open[len(open)-1]
		n := &yaml.Node{Kind: yaml.ScalarNode, Line: line}
		switch token {
		case json.Delim('}'), json.Delim(']'):
			open = open[:len(open)-1]
			continue
		case json.Delim('{'):
			n.Kind = yaml.MappingNode
			open = append(open, n)
		case json.Delim('['):
			n.Kind = yaml.SequenceNode
			open = append(open, n)
		case nil:
			n.Value, n.Tag = "null", "!!null"
		case true, false:
			n.Value, n.Tag = fmt.Sprint(token), "!!bool"
		default:
			n.Value = fmt.Sprint(token)
		}
		if _, isText := token.(string); isText {
			n.Style = yaml.DoubleQuotedStyle
		}
		parent.Content = append(parent.Content, n)
	}
}

func isNull(n *yaml.Node) bool {
	return isPlain(n) && n.ShortTag() == "!!null"
}

// isBlank reports whether a key has no value at all, which is more likely an unset variable of a template than a null.
func isBlank(n *yaml.Node) bool { return isNull(n) && n.Value == "" }
