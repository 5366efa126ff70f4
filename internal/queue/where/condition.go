package where

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// condition compares one field with a value, which is nil, a bool, a float64, a largeInteger, a string, a []any or
// a map[string]any.
type condition struct {
	field field
	op    operator
	value any

	misread string // a warning about its spelling, which the canonical form does not keep
}

// operator is an operator in its canonical spelling.
type operator string

const (
	opEqual     operator = "="
	opNotEqual  operator = "!="
	opLess      operator = "<"
	opAtMost    operator = "<="
	opGreater   operator = ">"
	opAtLeast   operator = ">="
	opIn        operator = "in"
	opExists    operator = "exists"
	opAbsent    operator = "!exists"
	opPrefix    operator = "prefix"
	opNotPrefix operator = "!prefix"
)

func (op operator) takesValue() bool { return op != opExists && op != opAbsent }

func parseOperator(word string) (operator, error) {
	switch op := operator(strings.ToLower(word)); op {
	case "==":
		return opEqual, nil
	case "<>":
		return opNotEqual, nil
	case opEqual, opNotEqual, opLess, opAtMost, opGreater, opAtLeast, opIn, opExists, opAbsent, opPrefix, opNotPrefix:
		return op, nil
	}
	return "", fmt.Errorf("%.40q is no operator: use =, !=, <, <=, >, >=, in, exists, !exists, prefix or !prefix", word)
}

// field is a part of a message.
type field struct {
	name   string // as it was written
	source source
	path   []step // within the payload or the headers
}

type source uint8

const (
	inQueue source = iota
	inPartition
	inTxnID
	inPayload
	inHeaders
)

// step names a member of an object, and if it is a number also an element of an array.
type step struct {
	member string
	index  int // -1 if it is no number
}

// maxDepth bounds the parts of a path and the nesting of a value, because each level reads the payload again.
const maxDepth = 16

func parseField(name string) (field, error) {
	f := field{name: name}
	switch first, rest, dotted := strings.Cut(name, "."); {
	case name == "queue":
		f.source = inQueue
	case name == "partition":
		f.source = inPartition
	case name == "transactionId":
		f.source = inTxnID
	case name == "data":
		f.source = inPayload
	case first == "data":
		parts := strings.Split(rest, ".")
		if len(parts) > maxDepth || slices.Contains(parts, "") {
			return f, fmt.Errorf("the path %.80q must have 1 to %d parts after data, of which none is empty", name, maxDepth)
		}
		f.source = inPayload
		for _, part := range parts {
			f.path = append(f.path, step{part, indexOf(part)})
		}
	case first == "headers" && dotted && rest != "":
		f.source, f.path = inHeaders, []step{{rest, -1}}
	default:
		return f, fmt.Errorf("%.80q is no field: use data, data.NAME, headers.NAME, queue, partition or transactionId", name)
	}
	return f, nil
}

func indexOf(part string) int {
	if n, err := strconv.ParseUint(part, 10, 31); err == nil {
		return int(n)
	}
	return -1
}

// checkValue refuses a value with which the operator could never hold.
func (c *condition) checkValue(limits Limits) error {
	_, isString := c.value.(string)
	_, isFloat := c.value.(float64)
	_, isInteger := c.value.(largeInteger)
	values, isList := c.value.([]any)
	switch c.op {
	case opLess, opAtMost, opGreater, opAtLeast:
		if !isString && !isFloat && !isInteger {
			return fmt.Errorf("%s needs a number or a string", c.op)
		}
	case opPrefix, opNotPrefix:
		if !isString {
			return fmt.Errorf("%s needs a string", c.op)
		}
	case opIn:
		if !isList {
			return fmt.Errorf("%s needs a list", c.op)
		} else if len(values) > limits.In {
			return fmt.Errorf("%s has more than %d values (QUEEN_WHERE_MAX_IN)", c.op, limits.In)
		}
	case opEqual, opNotEqual, opExists, opAbsent:
	}
	if depthOf(c.value) > maxDepth {
		return fmt.Errorf("the value is nested more than %d levels deep", maxDepth)
	}
	return nil
}

func depthOf(value any) (depth int) {
	switch v := value.(type) {
	case []any:
		for _, inner := range v {
			depth = max(depth, 1+depthOf(inner))
		}
	case map[string]any:
		for _, inner := range v {
			depth = max(depth, 1+depthOf(inner))
		}
	}
	return depth
}

func tooMany(limits Limits) error {
	return fmt.Errorf("there are more than %d conditions (QUEEN_WHERE_MAX_CONDITIONS)", limits.Conditions)
}
