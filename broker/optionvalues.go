package broker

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

// KindOf says what type an option takes, OptionNone for an unknown name.
func KindOf(name string) OptionKind {
	if name == "namespace" || name == "task" {
		return OptionText
	}
	for _, o := range optionTable {
		if o.name == name && o.number != nil {
			return OptionInt
		}
		if o.name == name {
			return OptionBool
		}
	}
	return OptionNone
}

// Setting is one option as sent. Null stands for its default.
type Setting struct {
	Name string
	Null bool
	Int  int64
	Bool bool
	Text string
}

// OptionValue is one resolved option of an answer.
type OptionValue struct {
	Name string
	Kind OptionKind
	Int  int64
	Bool bool
	Text string
}

// values lists the options, the additions only when they were sent or are not
// at their default (docs/rules.md, S19).
func (v *queueSet) values(sent []Setting) []OptionValue {
	o, defaults := &v.options, DefaultOptions()
	out := []OptionValue{
		{Name: "namespace", Kind: OptionText, Text: v.namespace}, {Name: "task", Kind: OptionText, Text: v.task},
	}
	for _, d := range optionTable {
		v := OptionValue{Name: d.name, Kind: OptionInt}
		atDefault := false
		if d.toggle != nil {
			v.Kind, v.Bool = OptionBool, *d.toggle(o)
			atDefault = v.Bool == *d.toggle(&defaults)
		} else {
			v.Int = *d.number(o)
			atDefault = v.Int == *d.number(&defaults)
		}
		wasSent := slices.ContainsFunc(sent, func(s Setting) bool { return s.Name == d.name })
		if !d.hidden || !atDefault || wasSent {
			out = append(out, v)
		}
	}
	return out
}

// changedOptions names the options whose values differ.
func changedOptions(a, b *Options) []string {
	changed := []string{}
	for _, d := range optionTable {
		if d.toggle != nil && *d.toggle(a) != *d.toggle(b) || d.number != nil && *d.number(a) != *d.number(b) {
			changed = append(changed, d.name)
		}
	}
	return changed
}
