package where

import (
	"maps"
	"slices"

	"github.com/tidwall/gjson"
)

// isOneOf reports whether a value equals one of some others (W9). An array or an object may be large, so it is read once
// for all of them, and only as far as one of them could still be equal.
func isOneOf(v gjson.Result, values ...any) bool {
	if v.Type != gjson.JSON {
		return slices.ContainsFunc(values, func(want any) bool { return equalsScalar(v, want) })
	}
	d := decoder{parts: partsIn(values)}
	got := d.decode(v, depthOf(values)-1)
	return d.parts >= 0 && slices.ContainsFunc(values, func(want any) bool { return equals(got, want) })
}

// equals compares a result of decode with the value of a condition.
func equals(got, want any) bool {
	switch got := got.(type) {
	case gjson.Result:
		return equalsScalar(got, want)
	case []any:
		elements, ok := want.([]any)
		return ok && slices.EqualFunc(got, elements, equals)
	case map[string]any:
		members, ok := want.(map[string]any)
		return ok && maps.EqualFunc(got, members, equals)
	}
	return false
}

func equalsScalar(v gjson.Result, want any) bool {
	switch want := want.(type) {
	case nil:
		return v.Type == gjson.Null
	case bool:
		return v.IsBool() && v.Bool() == want
	}
	order, ordered := compare(v, want)
	return ordered && order == 0
}

// decoder decodes a value of at most a number of elements and members. That number is negative once it has given up.
type decoder struct{ parts int }

func (d *decoder) decode(v gjson.Result, depth int) any {
	switch {
	case v.Type != gjson.JSON:
		return v // v.Value would round a number
	case depth < 0:
		d.parts = -1
		return nil
	case v.IsArray():
		elements := []any{}
		v.ForEach(func(_, element gjson.Result) bool {
			d.parts--
			elements = append(elements, d.decode(element, depth-1))
			return d.parts >= 0
		})
		return elements
	}
	last := map[string]gjson.Result{} // of the members with the same name
	v.ForEach(func(name, member gjson.Result) bool {
		last[name.Str] = member
		return len(last) <= d.parts
	})
	d.parts -= len(last)
	members := make(map[string]any, len(last))
	for name, member := range last {
		if d.parts >= 0 {
			members[name] = d.decode(member, depth-1)
		}
	}
	return members
}

// partsIn counts the elements and members of a value, at all levels.
func partsIn(value any) (parts int) {
	switch v := value.(type) {
	case []any:
		for _, inner := range v {
			parts += 1 + partsIn(inner)
		}
	case map[string]any:
		for _, inner := range v {
			parts += 1 + partsIn(inner)
		}
	}
	return parts
}
