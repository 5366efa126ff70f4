package state

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestEveryOptionIsDescribed(t *testing.T) {
	assert.Equal(t, len(OptionTable), reflect.TypeFor[Options]().NumField(), "rows and fields")
	for _, o := range slices.Concat(OptionTable, labelTable) {
		if o.Replacement != "" {
			continue
		}
		assert.Check(t, strings.HasSuffix(o.Help, "."), "%s needs a sentence of help", o.Name)
		if o.Section != WithoutEffect {
			assert.Check(t, slices.Contains(Sections, o.Section), "%s needs a section", o.Name)
			assert.Check(t, o.Title != "", "%s needs a title", o.Name)
			assert.Check(t, (o.Unit != "") == (o.Number != nil), "%s needs a unit if it is a number", o.Name)
		}
	}
}

// A released version ignores the options that it does not know. It must refuse their format instead.
func TestNoOptionIsAddedToAReleasedFormat(t *testing.T) {
	released := map[int]int{1: 21, 2: 5, 3: 0, 4: 0}
	count := map[int]int{}
	for _, o := range OptionTable {
		assert.Check(t, o.Format > 0, "%s names no format", o.Name)
		count[o.Format]++
	}
	for format, want := range released {
		assert.Check(t, count[format] == want, "format %d was released with %d options, not %d", format, want, count[format])
	}
	assert.Check(t, slices.IsSortedFunc(OptionTable, func(a, b Option) int { return a.Format - b.Format }))
}
