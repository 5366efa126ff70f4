package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"queend/internal/base/typo"
)

// otherVariables are no settings of the broker, but are read by the commands, by Queen's clients or for a bucket.
var otherVariables = strings.Fields(`QUEEND_URL QUEEND_TOKEN QUEEND_TOKEN_FILE QUEEN_SERVER QUEEN_TOKEN
	AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN AWS_SHARED_CREDENTIALS_FILE AWS_PROFILE
	AWS_REGION AWS_DEFAULT_REGION`)

var (
	// ownPrefix matches the names that are meant for the broker, whatever follows.
	ownPrefix = regexp.MustCompile(`(?i)^(QUEEN|JWT)[_.-]`)
	// serviceLink matches the variables, with their values, that Kubernetes sets for a service, which may be "queen".
	serviceLink = regexp.MustCompile(`^\w+_(SERVICE_HOST=|SERVICE_PORT|PORT_\d+_[A-Z]|PORT=[a-z]+://)`)
	// leadingName leaves out the rest of a malformed line such as "JWT_SECRET: c2VjcmV0=", which has the value.
	leadingName = regexp.MustCompile(`^(?:export +)?([\w.-]*)`)
)

// unknownVariables returns a notice for each variable that seems meant for the broker, but has no effect.
func (e Environment) unknownVariables() (notices []string) {
	known := knownVariables()
	for _, key := range slices.Sorted(maps.Keys(e)) {
		if slices.Contains(known, key) || serviceLink.MatchString(key+"="+e[key].raw) {
			continue
		}
		name := leadingName.FindStringSubmatch(key)[1]
		switch meant := nearest(name, known); {
		case strings.HasPrefix(name, pollPrefix):
			notices = append(notices, name+" is ignored: parked pops are woken, never polled")
		case slices.Contains(known, name):
			notices = append(notices, name+" is ignored: its line does not have the form NAME=VALUE")
		case meant != "":
			notices = append(notices, didYouMean(name, meant))
		case ownPrefix.MatchString(name):
			notices = append(notices, name+" is ignored: there is no such setting")
		}
	}
	return notices
}

// Misspellings returns a notice for each variable that seems to be an attempt at one that is not set.
func (e Environment) Misspellings(meant string) []string {
	if e.Get(meant) != "" {
		return nil
	}
	return slices.DeleteFunc(e.unknownVariables(), func(notice string) bool {
		return !strings.HasSuffix(notice, didYouMean("", meant))
	})
}

func didYouMean(name, meant string) string {
	return fmt.Sprintf("%s is ignored; did you mean %s?", name, meant)
}

func knownVariables() (names []string) {
	for _, s := range Settings() {
		names = append(names, s.Name)
		if s.Secret {
			names = append(names, s.Name+FileSuffix)
		}
	}
	return append(names, otherVariables...)
}

// nearest returns the known name that a name is most likely an attempt at, or "".
func nearest(name string, known []string) (meant string) {
	given, best := splitName(name), unlike
	for _, candidate := range known {
		if l := given.likenessTo(splitName(candidate)); l < best {
			meant, best = candidate, l
		}
	}
	return meant
}

// nameParts is the name of a variable in upper case and without separators.
type nameParts struct {
	prefix string // QUEEN, QUEEND or ""
	words  []string
}

func splitName(name string) nameParts {
	words := strings.FieldsFunc(strings.ToUpper(name), func(r rune) bool { return r == '_' || r == '.' || r == '-' })
	if len(words) > 1 && (words[0] == "QUEEN" || words[0] == "QUEEND") {
		return nameParts{words[0], words[1:]}
	}
	return nameParts{"", words}
}

func (n nameParts) sortedWords() string {
	return strings.Join(slices.Sorted(slices.Values(n.words)), "")
}

// likeness says how a name relates to a known one. A lower one is more certain.
type likeness uint8

const (
	sameWords likeness = iota // in any order, and with any prefix
	misspelled
	otherEnding // such as another unit, or _FILE
	unlike
)

func (n nameParts) likenessTo(known nameParts) likeness {
	letters, knownLetters := strings.Join(n.words, ""), strings.Join(known.words, "")
	common := 0
	for common < min(len(n.words), len(known.words)) && n.words[common] == known.words[common] {
		common++
	}
	isGeneric := n.prefix == "" && len(n.words) < 2 // such as TOKEN, which is probably for another program
	sorted, knownSorted := n.sortedWords(), known.sortedWords()
	hasTypo := typo.Of(letters, knownLetters) || typo.Of(sorted, knownSorted)
	isForAWS := common > 0 && n.words[0] == "AWS" // whose tools read many more variables
	switch {
	case !isGeneric && sorted == knownSorted:
		return sameWords
	case !isGeneric && hasTypo, typo.Of(n.prefix+letters, known.prefix+knownLetters):
		return misspelled
	case !isForAWS && common >= 2 && common >= max(len(n.words), len(known.words))-1:
		return otherEnding
	}
	return unlike
}
