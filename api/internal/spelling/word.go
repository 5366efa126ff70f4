package spelling

import (
	"slices"
	"strings"
)

// word is a name in the forms in which it is compared.
type word struct {
	name     string
	folded   string // in lower case, without separators
	stem     string // folded, without a unit of time
	required bool   // a request without this member is refused
}

var separators = strings.NewReplacer("_", "", "-", "", ".", "", " ", "", "[]", "")

// units end the names of times. A unit comes before those that are its own ending.
var units = strings.Fields("milliseconds microseconds nanoseconds seconds second millis micros nanos msecs msec " +
	"minutes hours days secs sec mins ms")

func newWord(name string) word {
	w := word{name: name, folded: separators.Replace(strings.ToLower(name))}
	w.stem = w.folded
	for _, unit := range units {
		if stem, found := strings.CutSuffix(w.folded, unit); found && stem != "" {
			w.stem = strings.TrimSuffix(stem, "in") // as in delayInSeconds
			break
		}
	}
	return w
}

// likeness says how a name that was sent relates to a known one. A lower one is more certain.
type likeness uint8

const (
	sameLetters likeness = iota // at most the case and the separators differ
	otherUnit
	synonym
	typo
	unlike
)

func (known *word) likenessOf(sent *word) likeness {
	switch {
	case sent.folded == known.folded:
		return sameLetters
	case sent.stem == known.stem:
		return otherUnit
	case slices.Contains(synonyms[known.stem], sent.stem), sent.folded+"id" == known.folded:
		return synonym
	case isTypo(sent.folded, known.folded), isTypo(sent.stem, known.stem):
		return typo
	}
	return unlike
}

// isTypo allows the more slips the longer the known name is. A short name is one slip away from
// many other words, such as mode from code, so it must keep its first letter.
func isTypo(sent, known string) bool {
	switch {
	case len(known) >= 10:
		return withinEdits(sent, known, 2)
	case len(known) >= 6:
		return withinEdits(sent, known, 1)
	case len(known) >= 4:
		return withinEdits(sent, known, 1) && sent[0] == known[0]
	}
	return sent == known+"s"
}

// withinEdits reports whether at most n insertions, deletions, replacements or swaps of neighbours
// turn a into b.
func withinEdits(a, b string, n int) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	if a == "" || b == "" || n == 0 {
		return len(a)+len(b) <= n
	}
	swapped := len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0]
	return swapped && withinEdits(a[2:], b[2:], n-1) ||
		withinEdits(a[1:], b[1:], n-1) || withinEdits(a[1:], b, n-1) || withinEdits(a, b[1:], n-1)
}
