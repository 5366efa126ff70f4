// Package where is the language in which consumer groups and searches select messages (docs/rules/filter-rules.md).
// A filter is a list of conditions that must all hold. It is written as text or as a JSON list.
package where

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Filter has at least one condition. It is never modified, and so is safe for concurrent use.
type Filter struct {
	conditions []condition
	canonical  string
}

// Limits bound a filter (W10).
type Limits struct {
	Conditions int
	In         int // the values of one "in"
}

// MaxBytes bounds a filter, both as it is sent and in its canonical form.
const MaxBytes = 16 << 10

// Parse reads either form. It returns nil if there are no conditions (W3). An error says where the mistake is.
func Parse(text string, limits Limits) (*Filter, error) {
	var conditions []condition
	var err error
	switch trimmed := strings.TrimSpace(text); {
	case len(text) > MaxBytes:
		return nil, errTooLong
	case !utf8.ValidString(text):
		return nil, errors.New("it is not UTF-8")
	case trimmed == "" || trimmed == "null":
	case trimmed[0] == '[':
		conditions, err = parseList(text, limits)
	default:
		conditions, err = parseText(text, limits)
	}
	if err != nil || len(conditions) == 0 {
		return nil, err
	}
	f := newFilter(conditions)
	if len(f.canonical) > MaxBytes {
		return nil, errTooLong
	}
	return f, nil
}

var errTooLong = fmt.Errorf("it is longer than %d bytes, as it was sent or as a list of objects", MaxBytes)

func newFilter(conditions []condition) *Filter {
	return &Filter{conditions, listOf(conditions, toCanonicalJSON)}
}

// Canonical returns the JSON by which two filters are the same or not (W11). It is part of the data format.
func (f *Filter) Canonical() string { return f.canonical }

func listOf(conditions []condition, encode func(value any) string) string {
	objects := make([]string, len(conditions))
	for i := range conditions {
		c, value := &conditions[i], ""
		if c.op.takesValue() {
			value = `,"value":` + encode(c.value)
		}
		objects[i] = `{"field":` + toJSON(c.field.name) + `,"op":"` + string(c.op) + `"` + value + `}`
	}
	return "[" + strings.Join(objects, ",") + "]"
}

// String returns the filter for display (W12), or "" for nil. Parse cannot read it back if a field or a value needs
// the list form.
func (f *Filter) String() string {
	if f == nil {
		return ""
	}
	parts := make([]string, len(f.conditions))
	for i := range f.conditions {
		parts[i] = f.conditions[i].String()
	}
	return strings.Join(parts, " and ")
}

func (c *condition) String() string {
	text := c.field.name + " " + string(c.op)
	if !c.op.takesValue() {
		return text
	}
	values, isList := c.value.([]any)
	if !isList || c.op != opIn {
		return text + " " + display(c.value)
	}
	shown := make([]string, len(values))
	for i, v := range values {
		shown[i] = display(v)
	}
	return text + " (" + strings.Join(shown, ", ") + ")"
}

var quoter = strings.NewReplacer(`'`, `''`, `\`, `\\`)

func display(value any) string {
	if s, ok := value.(string); ok {
		return "'" + quoter.Replace(s) + "'"
	}
	return toCanonicalJSON(value)
}

// toCanonicalJSON writes a large float with an exponent, so that it is not read back as an exact number.
func toCanonicalJSON(value any) string {
	return toJSON(replaceAll(value, func(n float64) any {
		if isLarge(n) {
			return json.Number(strconv.FormatFloat(n, 'e', -1, 64))
		}
		return n
	}))
}

// toJSON writes the members of an object in the order of their names.
func toJSON(value any) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.Encode(value) //nolint:errcheck // the value was decoded from JSON, and a buffer does not fail
	return strings.TrimSuffix(b.String(), "\n")
}
