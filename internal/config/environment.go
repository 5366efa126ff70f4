package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"queend/internal/textfile"
)

// Environment holds the variables of the process by name. Tools pass env files
// on with different amounts of parsing (docker --env-file keeps quotes and
// comments, a shell keeps the CR of a CRLF file), so every variable of the
// broker and the commands is cleaned up here before it is used.
type Environment map[string]variable

// variable is one entry of the environment.
type variable struct {
	raw       string // the value exactly as it was passed
	strayName bool   // its name had a byte order mark or blanks around it
}

// NewEnvironment parses pairs in the form of os.Environ. A variable with the exact
// name overrides one whose name had to be trimmed.
func NewEnvironment(pairs []string) Environment {
	env := Environment{}
	for _, pair := range pairs {
		rawName, raw, _ := strings.Cut(pair, "=")
		name := trimBlanks(rawName)
		if _, taken := env[name]; name == rawName || !taken {
			env[name] = variable{raw, name != rawName}
		}
	}
	return env
}

// Get returns the cleaned value of a variable, "" when it is unset or blank.
func (e Environment) Get(name string) string { return CleanValue(e[name].raw) }

// trimBlanks removes white space, line ends and byte order marks from both ends.
func trimBlanks(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' })
}

// unquote removes the blanks around a value and one pair of matching quotes.
func unquote(s string) string {
	s = trimBlanks(s)
	if n := len(s); n >= 2 && (s[0] == '"' || s[0] == '\'') && s[n-1] == s[0] {
		return trimBlanks(s[1 : n-1])
	}
	return s
}

// commented matches a value that is followed by a comment. The # needs a blank
// on both sides, so that "team #1" and URL fragments stay as they are.
var commented = regexp.MustCompile(`^("[^"]*"|'[^']*'|[^"'].*?)[ \t]+#([ \t].*)?$`)

// CleanValue removes the blanks and quotes around a value, and a trailing comment.
func CleanValue(s string) string {
	s = trimBlanks(s)
	if m := commented.FindStringSubmatch(s); m != nil {
		s = m[1]
	}
	return unquote(s)
}

// listItems splits a cleaned value at commas and removes the blanks and quotes
// around each item. Quotes need not match: of "a","b" the outer two are gone.
func listItems(text string) []string {
	items := strings.Split(text, ",")
	for i, item := range items {
		items[i] = trimBlanks(strings.Trim(trimBlanks(item), `"'`))
	}
	return items
}

var (
	// decimal matches a number and a comment after it, which here needs no blank
	// after the #. The exponent is short so that the exact value is cheap to compute.
	decimal = regexp.MustCompile(`^([+-]?\d+(?:_\d+)*(?:\.\d+)?(?:[eE][+-]?\d{1,2})?)(?:[ \t]+#.*)?$`)
	// thousands matches 1.000, which is one or a thousand depending on the writer.
	thousands = regexp.MustCompile(`^[+-]?\d{1,3}\.\d{3}$`)
)

// wholeNumber reads an integer, also as YAML tools write one: Helm turns
// 1048576 into 1.048576e+06. Nothing is rounded.
func wholeNumber(text string) (n int64, ok bool) {
	m := decimal.FindStringSubmatch(text)
	if m == nil || thousands.MatchString(m[1]) {
		return 0, false
	}
	exact, ok := new(big.Rat).SetString(strings.ReplaceAll(m[1], "_", ""))
	if !ok || !exact.IsInt() || !exact.Num().IsInt64() {
		return 0, false
	}
	return exact.Num().Int64(), true
}

// FileSuffix turns the name of a secret's variable into that of its file's variable.
const FileSuffix = "_FILE"

// maxSecretBytes bounds a secret file, in case the path names a device.
const maxSecretBytes = 1 << 20

// SecretFile returns the secret in the file that name_FILE names, "" when that
// variable is not set. name itself may be set to the same secret, because entry
// point scripts often export it from the file. Errors never contain the secret.
func (e Environment) SecretFile(name string) (string, error) {
	path := e.Get(name + FileSuffix)
	if path == "" {
		return "", nil
	}
	secret, err := ReadSecret(path)
	if err != nil {
		return "", fmt.Errorf("%s%s: %w", name, FileSuffix, err)
	}
	if direct := unquote(e[name].raw); direct != "" && direct != secret {
		return "", fmt.Errorf("%s and %[1]s%s are both set and differ: unset one", name, FileSuffix)
	}
	return secret, nil
}

// ReadSecret returns the text of a file without the blanks and quotes around it. Errors never contain it.
func ReadSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		// The path is left out: it may be the secret, put into the wrong variable.
		if mistake := pathMistake(path); mistake != "" {
			return "", fmt.Errorf("the file cannot be opened: %w; its path %s", errors.Unwrap(err), mistake)
		}
		return "", fmt.Errorf("the file cannot be opened: %w", errors.Unwrap(err))
	}
	defer f.Close() //nolint:errcheck // only read from
	decoded, err := textfile.Decode(f)
	if err != nil {
		return "", fmt.Errorf("%q: %w", path, err)
	}
	data, err := io.ReadAll(io.LimitReader(decoded, maxSecretBytes+1))
	secret := unquote(string(data))
	switch {
	case err != nil:
		return "", fmt.Errorf("%q: %w", path, err)
	case len(data) > maxSecretBytes:
		return "", fmt.Errorf("%q is larger than 1 MiB", path)
	case !utf8.Valid(data):
		return "", fmt.Errorf("%q is not UTF-8 or UTF-16 text", path)
	case secret == "":
		return "", notYetError{fmt.Errorf("%q is empty", path)}
	}
	return secret, nil
}

// LocalURL returns the URL at which this machine reaches a broker that was started
// with env.
func LocalURL(env Environment) string {
	host := cmp.Or(strings.Trim(env.Get("QUEEN_BIND_ADDR"), "[]"), "127.0.0.1")
	if addr, err := netip.ParseAddr(host); err == nil && addr.IsUnspecified() {
		host = "127.0.0.1" // Go listens on both families for either unspecified address
	}
	port := defaultPort
	if n, ok := wholeNumber(env.Get("PORT")); ok && n >= 0 && n <= math.MaxUint16 {
		port = strconv.FormatInt(n, 10)
	}
	scheme := "http://"
	if env.Get("QUEEN_TLS_CERT") != "" {
		scheme = "https://"
	}
	return scheme + net.JoinHostPort(host, port)
}
