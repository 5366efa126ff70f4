package state

import (
	"cmp"
	"fmt"
	"slices"
)

// maxOptionSeconds keeps a timestamp plus an option from overflowing.
const maxOptionSeconds = 1 << 40

// Set sets one option, or refuses its value (S20).
func (v *QueueSet) Set(s *Setting) error {
	switch s.Name {
	case "namespace":
		v.Namespace = s.Text
		return nil
	case "task":
		v.Task = s.Text
		return nil
	}
	defaults := DefaultOptions()
	switch o, known := OptionNamed(s.Name); {
	case !known, o.Replacement != "" && s.Int == 0:
	case o.Replacement != "":
		return fmt.Errorf("%s no longer exists; use %s", s.Name, o.Replacement)
	case o.Text != nil:
		*o.Text(&v.Options) = s.Text
	case o.Toggle != nil && s.Null:
		*o.Toggle(&v.Options) = *o.Toggle(&defaults)
	case o.Words != nil && !slices.Contains(o.Words, s.Text):
		return fmt.Errorf("%s must be %q or %q", s.Name, o.Words[0], o.Words[1])
	case o.Words != nil:
		*o.Toggle(&v.Options) = s.Text == o.Words[1]
	case o.Toggle != nil:
		*o.Toggle(&v.Options) = s.Bool
	case s.Null:
		*o.Number(&v.Options) = *o.Number(&defaults)
	case s.Int < 0 && !o.Clamped:
		return fmt.Errorf("%s must not be negative", s.Name)
	case o.Max > 0 && s.Int > o.Max && !o.Clamped:
		return fmt.Errorf("%s must be between 0 and %d", s.Name, o.Max)
	default:
		*o.Number(&v.Options) = min(max(s.Int, 0), cmp.Or(o.Max, maxOptionSeconds))
	}
	return nil
}
