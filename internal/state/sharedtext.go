package state

import "unique"

// SharedText is a text that takes one word, and shares its bytes with all equal ones. In an outage, a million jobs
// fail with one error. The zero value is the empty text.
type SharedText struct{ handle unique.Handle[string] }

// Share returns text as a SharedText.
func Share(text string) SharedText {
	if text == "" {
		return SharedText{}
	}
	return SharedText{unique.Make(text)}
}

func (t SharedText) String() string {
	if t == (SharedText{}) {
		return ""
	}
	return t.handle.Value()
}
