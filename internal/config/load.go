// Package config turns environment variables into the configuration of a broker.
//
// Each variable is one entry in a table (settings.go, keyed.go, bucket.go, cluster.go and
// jwt.go) that drives parsing, the help, the manual page and docs/reference/configuration.md. To
// add a setting, add an entry there and run the tests of internal/cli and docs with -update.
//
// An invalid value is an error that names the variable, except a malformed encryption key (see setKey). So is a
// misspelled or lost setting without which data would be exposed or deleted (see unknown.go and protections.go).
// Errors and notices never contain a secret.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"queend/api"
	"queend/internal/engine"
)

// Config is the validated configuration of a broker process. Package server adds the
// logger, the clock and the failure callback to Broker before it opens it.
type Config struct {
	Broker        engine.Config
	Port          int64
	Bind          string
	inContainer   bool
	MaxBodyBytes  int64
	StatementMS   int64
	Tenancy       bool
	proxy         bool
	TLSCert       string
	TLSKey        string
	Origins       api.Origins
	Console       bool
	SQS           api.SQS
	LogLevel      string
	LogJSON       bool
	SlowRequestMS int64
	KeyWarning    string // why encryption is disabled although a key was given
	hotlist       bool
	dedupOn       bool
	cleanup       bool
	Fsync         string
	JWT           JWT
	member        memberSettings
	backupDays    string
	missingBucket error // see noteMissingBucket
	backupStopS   int64
	MemoryBytes   int64    // see MemoryLimit
	Notices       []string // warnings about settings that were ignored or replaced
	Values        []Value  // the value of each setting, in the order of Settings
}

// Parse builds a Config from variables in the form of os.Environ. An unset or blank
// variable has its default.
func Parse(environ []string) (*Config, error) {
	c := &Config{hotlist: true, dedupOn: true, cleanup: true}
	env := NewEnvironment(environ)
	c.Notices = env.unknownNotices()
	for _, s := range Settings() {
		v, err := c.read(env, s)
		if err != nil && !s.member {
			return nil, err
		}
		c.member.invalid = cmp.Or(c.member.invalid, err)
		c.Values = append(c.Values, v)
	}
	if err := c.resolveAccess(env); err != nil {
		return nil, err
	}
	if err := c.checkSecrets(); err != nil {
		return nil, err
	}
	c.member.tokenFile = env.Get("QUEEN_RAFT_TOKEN"+FileSuffix) != ""
	if c.KeyWarning != "" && env.Get("QUEEN_ENCRYPTION_KEY"+FileSuffix) != "" {
		return nil, errors.New("QUEEN_ENCRYPTION_KEY_FILE: the file does not hold a key of 64 hex characters")
	}
	if err := c.resolve(); err != nil {
		return c, err
	}
	return c, c.resolveBucket(env)
}

// read stores one setting in c.
func (c *Config) read(env Environment, s Setting) (Value, error) {
	text, source, err := c.lookup(env, s)
	if err != nil {
		return Value{s, "", FromEnvironment}, err
	}
	v, err := c.apply(s, text)
	if err != nil {
		return v, fmt.Errorf("%s: %w", s.Name, err)
	}
	if v.Source != FromDefault {
		v.Source = source
	}
	return v, nil
}

// Load is Parse for a real process. A data directory that is not empty overrides
// QUEEN_DATA_DIR, and the defaults are lowered to fit the memory limit.
func Load(environ []string, data string) (*Config, error) {
	if data != "" {
		environ = append(slices.Clone(environ), "QUEEN_DATA_DIR="+data)
	}
	c, err := Parse(environ)
	env := NewEnvironment(environ)
	if err != nil {
		for _, notice := range env.unknownNotices() { // one of them may be the cause
			err = fmt.Errorf("%w (%s)", err, notice)
		}
		return nil, err
	}
	if err := c.checkMisspellings(env); err != nil {
		return nil, err
	}
	limit, err := MemoryLimit()
	if err != nil {
		c.Notices = append(c.Notices, fmt.Sprintf("the cgroup's memory limit cannot be read: %v", err))
	}
	return c, c.fitMemory(limit)
}

// notYetError says that a file or directory is empty, which it may not stay.
type notYetError struct{ error }

// MayMend reports whether an error of Load or Member is about a file or directory that is missing, empty
// or unreadable. A mount that is late, or an agent that writes secrets, can end that with the same settings.
func MayMend(err error) bool {
	return errors.As(err, new(notYetError)) || errors.As(err, new(syscall.Errno))
}

// lookup returns the cleaned text of a setting and its source.
func (c *Config) lookup(env Environment, s Setting) (text, source string, err error) {
	v, text := env[s.Name], env.Get(s.Name)
	if v.strayName {
		c.Notices = append(c.Notices, s.Name+" is used although its name has a byte order mark or blanks around it")
	}
	if s.Name == "JWT_SECRET" {
		text = c.signingSecret(v.raw)
	}
	switch {
	case s.Secret:
		if secret, err := env.SecretFile(s.Name); secret != "" || err != nil {
			return secret, FromFile, err
		}
	case s.Path && strings.TrimSpace(v.raw) != "":
		literal, cleaned := v.raw, cmp.Or(text, s.Default)
		if v.strayName {
			literal = s.Default // earlier versions ignored the variable and kept their data here
		}
		if text, err = choosePath(literal, cleaned); err != nil {
			return "", "", fmt.Errorf("%s: %w", s.Name, err)
		}
		if text != cleaned {
			c.Notices = append(c.Notices, fmt.Sprintf("%s: %q exists and is used instead of %q", s.Name, text, cleaned))
		} else if env.Get(s.Name) != unquote(v.raw) {
			c.Notices = append(c.Notices, fmt.Sprintf("%s: %q ends in a comment; the path is %q", s.Name, v.raw, text))
		}
	}
	return text, FromEnvironment, nil
}

// signingSecret cleans JWT_SECRET. Any character may be part of that secret, and
// the issuer of tokens may or may not have stripped the same line end or quotes,
// so the literal value stays valid too. Nothing is taken for a comment, which
// would make a short prefix of the secret valid.
func (c *Config) signingSecret(raw string) string {
	secret := unquote(raw)
	if secret != raw && secret != "" {
		c.JWT.tokens.LiteralSecret = raw
		c.Notices = append(c.Notices, "JWT_SECRET has quotes, blanks or a line end around it; tokens signed with or without them are accepted")
	}
	return secret
}

// apply stores one setting in c. It uses the default if the text is empty.
func (c *Config) apply(s Setting, text string) (Value, error) {
	if text != "" {
		return Value{s, text, FromEnvironment}, s.set(c, text)
	}
	if s.Default == "" {
		return Value{s, "", FromDefault}, nil
	}
	return Value{s, s.Default, FromDefault}, s.set(c, s.Default)
}

// resolve validates combinations of settings and derives the values that depend on
// several of them.
func (c *Config) resolve() error {
	if c.Tenancy && !c.proxy {
		return fmt.Errorf("QUEEN_TENANCY_HEADER needs QUEEN_KV_TRUSTED_PROXY=true")
	}
	if (c.TLSCert == "") != (c.TLSKey == "") {
		return fmt.Errorf("QUEEN_TLS_CERT and QUEEN_TLS_KEY must be set together")
	}
	if c.Broker.EncryptionRequired && c.Broker.EncryptionKey == nil {
		return fmt.Errorf("QUEEN_ENCRYPTION_REQUIRED is set, but QUEEN_ENCRYPTION_KEY is missing or malformed")
	}
	if err := c.JWT.check(); err != nil {
		return err
	}
	// The broker's default disk thresholds also consider the free bytes, but it uses them
	// only if it gets no percentage.
	for _, v := range c.Values {
		switch {
		case v.Source != FromDefault:
		case v.Name == "QUEEN_DISK_HIGH_PCT":
			c.Broker.DiskHighPct = 0
		case v.Name == "QUEEN_DISK_LOW_PCT":
			c.Broker.DiskLowPct = 0
		}
	}
	c.Broker.PopMaxBytes = cmp.Or(c.Broker.PopMaxBytes, c.MaxBodyBytes)
	c.Broker.AdmitBytes = cmp.Or(c.Broker.AdmitBytes, -1)
	if !c.dedupOn {
		c.Broker.DedupCacheBytes = 1
	}
	c.Broker.QuietWindow = !c.hotlist
	c.Broker.CleanupOff = !c.cleanup
	return nil
}
