package where

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// parseList reads the list form (W1).
func parseList(text string, limits Limits) ([]condition, error) {
	var elements []json.RawMessage
	if err := json.Unmarshal([]byte(text), &elements); err != nil {
		at := len(text)
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			at = max(int(syntax.Offset)-1, 0)
		}
		return nil, mistakeAt(text, at, fmt.Errorf("the list is not JSON: %w", err))
	}
	if len(elements) > limits.Conditions {
		return nil, tooMany(limits)
	}
	conditions := make([]condition, len(elements))
	for i, raw := range elements {
		if err := conditions[i].decode(raw, limits); err != nil {
			return nil, fmt.Errorf("in condition %d: %w", i+1, err)
		}
	}
	return conditions, nil
}

func (c *condition) decode(raw json.RawMessage, limits Limits) error {
	element, err := decodeValue(raw)
	if err != nil {
		return err
	}
	parts, err := partsOf(element)
	if err != nil {
		return err
	}
	name, hasName := parts[0].(string)
	word, hasWord := parts[1].(string)
	if !hasName || !hasWord {
		return errors.New("field and op must be strings")
	}
	if c.field, err = parseField(name); err != nil {
		return err
	}
	if c.op, err = parseOperator(word); err != nil {
		return err
	}
	switch value := parts[2]; {
	case c.op.takesValue():
		c.value = value
	case value == false && c.op == opExists:
		c.op = opAbsent
	case value == false:
		c.op = opExists
	case value != nil && value != true:
		c.misread = "ignores its value, which is neither true nor false"
	}
	return c.checkValue(limits)
}

// decodeValue decodes JSON into the types of a condition's value.
func decodeValue(raw json.RawMessage) (value any, err error) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	err = d.Decode(&value)
	value = replaceAll(value, func(text json.Number) any {
		n, invalid := parseNumber(string(text))
		err = cmp.Or(err, invalid)
		return n
	})
	return value, err
}

// partsOf returns the field, the operator and the value of an element.
func partsOf(element any) (parts [3]any, err error) {
	switch e := element.(type) {
	case []any:
		if copy(parts[:], e) == len(e) {
			return parts, nil
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(e)) {
			at := slices.Index([]string{"field", "op", "value"}, key)
			if at < 0 {
				return parts, fmt.Errorf("the member %.40q is not known: use field, op and value", key)
			}
			parts[at] = e[key]
		}
		return parts, nil
	}
	return parts, errors.New(`it must be {"field","op","value"} or [field, op, value]`)
}
