package httpx

import (
	"slices"
	"strings"

	"queend/internal/typo"
)

// word is a name in the forms in which it is compared.
type word struct {
	name     string
	folded   string   // in lower case, without separators
	stem     string   // folded, without a unit of time
	cores    []string // the stem without a qualifier
	required bool     // a request without this member is refused
}

var separators = strings.NewReplacer("_", "", "-", "", ".", "", " ", "", "[]", "")

// units end the names of times. A unit comes before those that are its own ending.
var units = strings.Fields("milliseconds microseconds nanoseconds seconds second millis micros nanos msecs msec " +
	"minutes hours days secs sec mins ms")

// qualifiers are words that begin or end a name without changing what it means, as in timeZoneId or isRequired.
var qualifiers = strings.Fields("id ids name names key value level count size limit number num list string str text " +
	"json expression expr pattern spec time timestamp date utc iso duration period interval enabled enable flag " +
	"is use with max initial default custom target message msg job queue timer cron schedule lock iana")

func newWord(name string) word {
	w := word{name: name, folded: separators.Replace(strings.ToLower(name))}
	w.stem = w.folded
	for _, unit := range units {
		if stem, found := strings.CutSuffix(w.folded, unit); found && stem != "" {
			w.stem = strings.TrimSuffix(stem, "in") // as in delayInSeconds
			break
		}
	}
	if w.folded == "leaseid" { // its core would be taken for the length of a lease
		return w
	}
	for _, qualifier := range qualifiers {
		for _, core := range []string{strings.TrimPrefix(w.stem, qualifier), strings.TrimSuffix(w.stem, qualifier)} {
			if core != w.stem && len(core) > 2 {
				w.cores = append(w.cores, core)
			}
		}
	}
	return w
}

func (known *word) isCalled(stem string) bool {
	return stem == known.stem || slices.Contains(synonyms[known.stem], stem)
}

// likeness says how a name that was sent relates to a known one. A lower one is more certain.
type likeness uint8

const (
	sameLetters likeness = iota // at most the case and the separators differ
	otherUnit
	synonym
	misspelled
	qualified // the known name or a synonym, with a word before or after it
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
	case typo.Of(sent.folded, known.folded), typo.Of(sent.stem, known.stem):
		return misspelled
	case slices.ContainsFunc(sent.cores, known.isCalled), slices.Contains(known.cores, sent.stem):
		return qualified
	}
	return unlike
}
