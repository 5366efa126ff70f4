package state

import "slices"

// OptionKind is the JSON type an option takes.
type OptionKind uint8

// The kinds of options.
const (
	OptionNone OptionKind = iota // no such option
	OptionInt                    // a whole number
	OptionBool
	OptionText
)

// OptionNamed returns the option or label with a name.
func OptionNamed(name string) (Option, bool) {
	for _, table := range [][]Option{OptionTable, labelTable} {
		if i := slices.IndexFunc(table, func(o Option) bool { return o.Name == name }); i >= 0 {
			return table[i], true
		}
	}
	return Option{}, false
}

// KindOf returns the type of an option, or OptionNone for an unknown name.
func KindOf(name string) OptionKind {
	switch o, known := OptionNamed(name); {
	case !known:
		return OptionNone
	case o.Number != nil:
		return OptionInt
	case o.Toggle != nil && o.Words == nil:
		return OptionBool
	}
	return OptionText
}

// Setting is one option of a configure request. Null resets it to its default.
type Setting struct {
	Name string
	Null bool
	Int  int64
	Bool bool
	Text string
}

// OptionValue is one option of a response.
type OptionValue struct {
	Name string
	Kind OptionKind
	Int  int64
	Bool bool
	Text string
}

// Values lists the options for a response. It includes the hidden ones only if they were sent or
// differ from their default (docs/rules/rules.md, S19).
func (v *QueueSet) Values(sent []Setting) []OptionValue {
	o, defaults := &v.Options, DefaultOptions()
	out := []OptionValue{
		{Name: "namespace", Kind: OptionText, Text: v.Namespace}, {Name: "task", Kind: OptionText, Text: v.Task},
	}
	for _, d := range OptionTable {
		v := OptionValue{Name: d.Name, Kind: OptionInt}
		switch {
		case d.Toggle != nil:
			v.Kind, v.Bool = OptionBool, *d.Toggle(o)
		case d.Text != nil:
			v.Kind, v.Text = OptionText, *d.Text(o)
		default:
			v.Int = *d.Number(o)
		}
		if d.Words != nil {
			v = OptionValue{Name: d.Name, Kind: OptionText, Text: d.Words[0]}
			if *d.Toggle(o) {
				v.Text = d.Words[1]
			}
		}
		wasSent := slices.ContainsFunc(sent, func(s Setting) bool { return s.Name == d.Name })
		isShown := !d.hidden || d.Of(o) != d.Of(&defaults) || wasSent
		if isShown && d.Replacement == "" {
			out = append(out, v)
		}
	}
	return out
}

// ChangedOptions names the options whose values differ.
func ChangedOptions(a, b *Options) []string {
	changed := []string{}
	for _, d := range OptionTable {
		if d.Replacement == "" && d.Of(a) != d.Of(b) {
			changed = append(changed, d.Name)
		}
	}
	return changed
}
