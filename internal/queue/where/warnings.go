package where

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// maxCompared bounds the conditions and values that are searched for contradictions, which compares them in pairs.
const maxCompared = 128

// Warnings explains each condition of a filter that can never hold, or that is not read as it looks (W15). queue is
// the only queue to which the filter applies, or "". The texts are printable ASCII. An invalid filter has none.
func Warnings(text, queue string) (warnings []string) {
	f, err := Parse(text, unlimited)
	if err != nil || f == nil {
		return nil
	}
	compared := 0
	for i := range f.conditions {
		c := &f.conditions[i]
		doubt := c.doubt(queue)
		compared += 1 + len(c.values())
		if doubt == "" && compared <= maxCompared && c.contradicts(f.conditions[:i]) {
			doubt = `can never hold together with those before it; all must hold, so use "in" for alternatives`
		}
		if doubt != "" {
			warnings = append(warnings, fmt.Sprintf("the condition %+.80q %s", c, doubt))
		}
	}
	return warnings
}

// doubt says what is wrong with the condition on its own, or returns "".
func (c *condition) doubt(queue string) string {
	text, _ := c.value.(string)
	isNoString := func(value any) bool {
		_, ok := value.(string)
		return !ok
	}
	asksForPresence := c.op == opNotEqual && c.value == nil
	switch {
	case c.field.source != inPayload && !asksForPresence && slices.ContainsFunc(c.values(), isNoString):
		return "compares a field that is always a string with another type; put the value in quotes"
	case c.neverHolds():
		return "can never hold"
	case c.field.source == inQueue && queue != "" && !c.holds(stringValue(queue)):
		return "can never hold on this queue"
	case contains(c.value, isLarge):
		return "has a rounded number, which also equals its neighbours; write a whole number in digits alone"
	case c.field.source == inPayload && strings.ContainsAny(c.field.name, "[*"):
		return "takes [ and * as part of a name; write an element of an array as data.items.0"
	case (c.op == opPrefix || c.op == opNotPrefix) && strings.TrimRight(text, "*%") != text:
		return "takes * and % literally; a prefix needs no wildcard"
	}
	return c.misread
}

// values returns what the field is compared with.
func (c *condition) values() []any {
	switch list, _ := c.value.([]any); {
	case c.op == opIn:
		return list
	case c.op.takesValue():
		return []any{c.value}
	}
	return nil
}

func (c *condition) neverHolds() bool {
	switch c.op {
	case opIn:
		return len(c.values()) == 0
	case opAbsent:
		return len(c.field.path) == 0
	case opLess, opNotPrefix:
		return c.value == ""
	default:
		return false
	}
}

// contradicts reports whether no message can satisfy both c and the others. It finds the usual cases, but not all.
func (c *condition) contradicts(others []condition) bool {
	for i := range others {
		if c.excludes(&others[i]) || others[i].excludes(c) {
			return true
		}
	}
	return false
}

// excludes reports whether other must fail wherever c holds.
func (c *condition) excludes(other *condition) bool {
	depth := len(c.field.path)
	within := c.field.source == other.field.source && len(other.field.path) >= depth &&
		slices.Equal(c.field.path, other.field.path[:depth])
	switch {
	case !within:
		return false
	case c.op == opAbsent:
		return other.op != opAbsent
	case c.op == opEqual || c.op == opIn:
		return !slices.ContainsFunc(c.values(), func(value any) bool {
			return other.holds(follow(resultOf(value), other.field.path[depth:]))
		})
	}
	return len(other.field.path) == depth && c.isRange() && other.isRange() && c.excludesRange(other)
}

// isRange reports whether the condition holds for a range of numbers or of strings, or for the strings outside one.
func (c *condition) isRange() bool {
	return slices.Contains([]operator{opLess, opAtMost, opGreater, opAtLeast, opPrefix, opNotPrefix}, c.op)
}

// excludesRange is excludes for two ranges of one field.
func (c *condition) excludesRange(other *condition) bool {
	bound, otherBound := resultOf(c.value), resultOf(other.value)
	hasLowerBound := c.op == opGreater || c.op == opAtLeast || c.op == opPrefix
	switch {
	case bound.Type != otherBound.Type:
		return true
	case c.op == opPrefix && other.op == opPrefix:
		return !other.holds(bound) && !c.holds(otherBound)
	case c.op == opGreater && other.op == opAtMost:
		return !c.holds(otherBound)
	case c.op == opPrefix && other.op == opNotPrefix, hasLowerBound && (other.op == opLess || other.op == opAtMost):
		return !other.holds(bound)
	}
	return false
}

// resultOf returns a value of a condition as if a message had it.
func resultOf(value any) gjson.Result { return gjson.Parse(toJSON(value)) }
