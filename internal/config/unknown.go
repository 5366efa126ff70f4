package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"queend/internal/typo"
)

// otherVariables are no settings of the broker, but are read by the commands, by Queen's clients or for a bucket.
var otherVariables = strings.Fields(`QUEEND_URL QUEEND_TOKEN QUEEND_TOKEN_FILE QUEEN_SERVER QUEEN_TOKEN
	AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN AWS_SHARED_CREDENTIALS_FILE AWS_PROFILE
	AWS_REGION AWS_DEFAULT_REGION`)

// subjects maps the first word of a name to the vital setting without which nothing else on that subject has a purpose.
// Other names with our prefix are not refused, because Queen has many that have no meaning here.
var subjects = map[string]string{
	"JWT": "JWT_ENABLED", "AUTH": "JWT_ENABLED",
	"DATA":   "QUEEN_DATA_DIR",
	"OBJECT": "QUEEN_OBJECT_URL", "BACKUP": "QUEEN_OBJECT_URL", "BUCKET": "QUEEN_OBJECT_URL",
	"ENCRYPTION": "QUEEN_ENCRYPTION_KEY", "ENCRYPT": "QUEEN_ENCRYPTION_KEY",
	"TLS": "QUEEN_TLS_CERT", "SSL": "QUEEN_TLS_CERT",
	"TENANCY": "QUEEN_TENANCY_HEADER",
}

var (
	// ownPrefix matches the names that are meant for the broker, or for Queen's, whatever follows.
	ownPrefix = regexp.MustCompile(`(?i)^(QUEEN|JWT|POP|RETENTION|RETAINED|STATS)[_.-]`)
	// vital matches the settings whose default may expose, lose or keep data against the operator's wish.
	vital = regexp.MustCompile(`^JWT_(ENABLED|SECRET|PUBLIC_KEY|JWKS_URL|ISSUER|AUDIENCE|ROLE_.*)$|` +
		`^QUEEN_(BIND_ADDR|DATA_DIR|TENANCY_HEADER|API_DEFAULTS|RAFT_TOKEN|OBJECT_(URL|SSE)|TLS_.*|ENCRYPTION_.*)$|` +
		`^DEFAULT_SUBSCRIPTION_MODE$|_DAYS$|_RETENTION_S$|_CLEANUP_ENABLED$`)
	// serviceLink matches the variables, with their values, that Kubernetes sets for a service, which may be "queen".
	serviceLink = regexp.MustCompile(`^\w+_(SERVICE_HOST=|SERVICE_PORT|PORT_\d+_[A-Z]|PORT=[a-z]+://)`)
	// leadingName leaves out the rest of a malformed line such as "JWT_SECRET: c2VjcmV0=", which has the value.
	leadingName = regexp.MustCompile(`^(?:export +)?([\w.-]*)`)
)

// unknownVariable is a variable that seems meant for the broker, but has no effect.
type unknownVariable struct {
	name  string
	meant string // the known variable that it resembles, or ""
}

func (u unknownVariable) String() string {
	switch u.meant {
	case "":
		return u.name + " is ignored: there is no such setting"
	case u.name:
		return u.name + " is ignored: its line does not have the form NAME=VALUE"
	}
	return fmt.Sprintf("%s is ignored; did you mean %s?", u.name, u.meant)
}

func (e Environment) unknownVariables() (unknown []unknownVariable) {
	known := knownVariables()
	for _, key := range slices.Sorted(maps.Keys(e)) {
		if slices.Contains(known, key) || serviceLink.MatchString(key+"="+e[key].raw) {
			continue
		}
		name := leadingName.FindStringSubmatch(key)[1]
		meant := name
		if !slices.Contains(known, name) {
			meant = nearest(name, known)
		}
		if meant != "" || ownPrefix.MatchString(name) {
			unknown = append(unknown, unknownVariable{name, meant})
		}
	}
	return unknown
}

func (e Environment) unknownNotices() (notices []string) {
	for _, u := range e.unknownVariables() {
		notices = append(notices, u.String())
	}
	return notices
}

// Misspellings returns a notice for each variable that seems to be an attempt at one that is not set.
func (e Environment) Misspellings(meant string) (notices []string) {
	for _, u := range e.unknownVariables() {
		if u.meant == meant && e.Get(meant) == "" {
			notices = append(notices, u.String())
		}
	}
	return notices
}

// checkMisspellings fails if a variable resembles a vital setting that has its default, or is on its subject.
func (c *Config) checkMisspellings(env Environment) error {
	for _, u := range env.unknownVariables() {
		if setting := strings.TrimSuffix(u.meant, FileSuffix); vital.MatchString(setting) && c.lacks(env, setting) {
			return fmt.Errorf("%v (correct it, or %s)", u, c.defaultHint(setting))
		}
		switch setting := u.subject(); {
		case setting == "" || !c.lacks(env, setting):
		case setting == "JWT_ENABLED":
			return fmt.Errorf("%v (%s, or %s)", u, tokensOnHint, tokensOffHint)
		default:
			return fmt.Errorf("%v (set %s, or %s)", u, setting, c.defaultHint(setting))
		}
	}
	return nil
}

// subject returns the setting in subjects that the variable belongs to, or "".
func (u unknownVariable) subject() string {
	if !ownPrefix.MatchString(u.name) {
		return ""
	}
	return subjects[splitName(u.name).words[0]]
}

// lacks reports whether a setting has a default that matters and that the operator has not confirmed. An unknown
// variable may belong to another program, so an empty value under the right name is such a confirmation.
func (c *Config) lacks(env Environment, setting string) bool {
	_, confirmed := env[setting]
	followsFromKey := setting == "JWT_ENABLED" && c.JWT.Enabled
	turnedOff := strings.HasPrefix(setting, "JWT_") && !c.JWT.Enabled && c.value("JWT_ENABLED").isSet()
	return !confirmed && !followsFromKey && !turnedOff && !c.value(setting).isSet()
}

// defaultHint says how to confirm the default of a setting.
func (c *Config) defaultHint(setting string) string {
	if strings.HasPrefix(setting, "JWT_") && !c.JWT.Enabled {
		return tokensOffHint
	}
	return "set " + setting + " to an empty value to keep its default"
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
	case isForAWS, common < max(len(n.words), len(known.words))-1:
	case common >= 2, common == 1 && n.abbreviates(known):
		return otherEnding
	}
	return unlike
}

// abbreviates reports whether one of two names of two words is the beginning of the other, like JWT_AUD.
func (n nameParts) abbreviates(known nameParts) bool {
	if len(n.words) != 2 || len(known.words) != 2 {
		return false
	}
	return strings.HasPrefix(n.words[1], known.words[1]) || strings.HasPrefix(known.words[1], n.words[1])
}
