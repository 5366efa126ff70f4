package where

import (
	"errors"
	"math"
	"slices"
	"strings"
)

// A filter is stored as a list of objects. Data format 5 has no !exists, and its numbers are floats, so its
// 1234567890123456800 stands for any id near it. Reading that exactly would make a group pass over the very messages
// that it has asked for. A filter with !exists or a largeInteger therefore has this mark, and needs format 6.
const extendedMark = "6:"

// extended reports whether storing the filter needs data format 6.
func (f *Filter) extended() bool {
	return slices.ContainsFunc(f.conditions, func(c condition) bool {
		return c.op == opAbsent || contains(c.value, func(largeInteger) bool { return true })
	})
}

// Stored returns the text that Load reads. It is part of the data format.
func (f *Filter) Stored() string {
	if f.extended() {
		return extendedMark + f.canonical
	}
	return listOf(f.conditions, toJSON)
}

var unlimited = Limits{Conditions: math.MaxInt, In: math.MaxInt}

// Load reads a stored filter, to which the present limits do not apply.
func Load(stored string) (*Filter, error) {
	list, extended := strings.CutPrefix(stored, extendedMark)
	conditions, err := parseList(list, unlimited)
	switch {
	case err != nil:
		return nil, err
	case len(conditions) == 0:
		return nil, errors.New("it has no conditions")
	case !extended:
		conditions = rounded(conditions)
	}
	return newFilter(conditions), nil
}

// AgreesWith reports whether f is the stored filter, or would be if its numbers were rounded as in format 5 (G2).
func (f *Filter) AgreesWith(stored *Filter) bool {
	return f.canonical == stored.canonical || newFilter(rounded(f.conditions)).canonical == stored.canonical
}

func rounded(conditions []condition) []condition {
	conditions = slices.Clone(conditions)
	for i := range conditions {
		conditions[i].value = replaceAll(conditions[i].value, func(n largeInteger) any { return n.nearest })
	}
	return conditions
}
