// Package auth verifies JSON Web Tokens and returns the caller's subject, roles and queues
// (docs/rules/rules.md, S2). Keys come from a shared secret, a PEM public key or a JWKS URL. The package
// knows no routes: package api decides which roles each route needs. [Sign] makes tokens with the shared secret.
package auth

import (
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"queend"
	"queend/dedup"
)

// Roles is a set of roles.
type Roles uint8

// The roles a token may carry.
const (
	ReadOnly Roles = 1 << iota
	WriteOnly
	ReadWrite
	Admin
)

// Config determines which tokens are accepted. Empty claim and role names take the defaults of S2.
type Config struct {
	Algorithm   string // one algorithm, RS256 for all RS*, or auto for all
	Secret      string // for HS*
	PublicKey   string // PEM for RS*, PS*, ES* and EdDSA; overrides the JWKS
	JWKSURL     string
	JWKSRefresh time.Duration // 0: an hour
	JWKSTimeout time.Duration // 0: 5 s
	Issuer      string        // "": not checked
	Audience    string        // one, or several separated by commas; "": queend, or none
	ClockSkew   time.Duration // allowed for exp, nbf and iat

	RolesClaim, RolesArrayClaim string // names, or paths like realm_access.roles
	AdminName, ReadWriteName    string
	ReadOnlyName, WriteOnlyName string

	Log *slog.Logger     // nil: slog.Default()
	Now func() time.Time // nil: time.Now

	// LiteralSecret is Secret before the line end or quotes around it were
	// removed, "" if it had none. Tokens signed with either are accepted.
	LiteralSecret string
}

// Caller is the identity in a verified token.
type Caller struct {
	Subject *string // nil when the token names none
	Roles   Roles
	Expires time.Time    // zero if the token does not expire
	Queues  queend.Scope // from the claim queues
}

// Error is the reason for rejecting a token. Ours is set if the fault is the broker's, such as a
// missing key, and not the token's.
type Error struct {
	Text string
	Hint string // what the broker expects, only for a token with a valid signature
	Ours bool
}

// Error returns the message for the client.
func (e *Error) Error() string { return e.Text }

// ErrKeysUnavailable means that a token cannot be verified because its key is not cached and the
// JWKS cannot be fetched. The same token may be accepted later.
var ErrKeysUnavailable = &Error{Text: "The keys of the identity provider cannot be fetched", Ours: true}

// Reasons to reject a token. Clients compare these messages.
var (
	errMissing   = &Error{Text: "Authentication required"}
	errHeader    = &Error{Text: "Bad token header"}
	errAlgorithm = &Error{Text: "Unsupported token algorithm"}
	errSignature = &Error{Text: "Invalid token signature"}
	errExpired   = &Error{Text: "Token has expired"}
	errNotYet    = &Error{Text: "Token not yet valid"}
	errFuture    = &Error{Text: "Token issued in the future"}
	errIssuer    = &Error{Text: "Invalid token issuer"}
	errKeyID     = &Error{Text: "Unknown key ID"}

	errNoSecret = &Error{Text: "HS secret not configured", Ours: true}
	errRSAKey   = &Error{Text: "invalid RSA public key PEM", Ours: true}
	errEdKey    = &Error{Text: "invalid Ed public key PEM", Ours: true}
)

// accepted lists the algorithms that each value of Config.Algorithm allows.
var accepted = map[string][]string{
	"auto":  {"HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"},
	"RS256": {"RS256", "RS384", "RS512"},
	"HS256": {"HS256"}, "HS384": {"HS384"}, "HS512": {"HS512"},
	"RS384": {"RS384"}, "RS512": {"RS512"}, "EdDSA": {"EdDSA"},
	"PS256": {"PS256"}, "PS384": {"PS384"}, "PS512": {"PS512"},
	"ES256": {"ES256"}, "ES384": {"ES384"}, "ES512": {"ES512"},
}

// Verifier verifies tokens against one fixed Config. Only its caches, of the JWKS and of accepted
// tokens, change after New. It is safe for concurrent use.
type Verifier struct {
	c          Config
	algorithms []string
	parser     *jwt.Parser
	pem        *publicKey // nil if none is configured, or the algorithm needs none
	keys       *keySet    // nil without a JWKS
	verdicts   *dedup.Cache[string, verdict]
}

// New returns a Verifier. It fails if the configuration could accept no token, because the
// algorithm is unknown or no key fits it.
func New(c Config) (*Verifier, error) {
	c.setDefaults()
	algorithms := accepted[c.Algorithm]
	if algorithms == nil {
		return nil, fmt.Errorf("JWT_ALGORITHM: %q is not known; it is auto or one of %s", c.Algorithm, strings.Join(accepted["auto"], ", "))
	}
	onlySecret := strings.HasPrefix(c.Algorithm, "HS")
	bySecret := c.Secret != "" && (onlySecret || c.Algorithm == "auto")
	byPublicKey := c.PublicKey != "" || c.JWKSURL != ""
	switch {
	case !bySecret && !byPublicKey:
		return nil, fmt.Errorf("JWT_ALGORITHM=%s needs a key: set JWT_SECRET (HS), JWT_PUBLIC_KEY or JWT_JWKS_URL", c.Algorithm)
	case !bySecret && onlySecret:
		return nil, fmt.Errorf("JWT_ALGORITHM=%s needs JWT_SECRET; for JWT_PUBLIC_KEY or JWT_JWKS_URL set it to auto "+
			"or to the algorithm of the tokens, such as RS256", c.Algorithm)
	case byPublicKey && onlySecret:
		c.Log.Warn("JWT_PUBLIC_KEY and JWT_JWKS_URL have no effect: JWT_ALGORITHM accepts only tokens signed with JWT_SECRET", "algorithm", c.Algorithm)
	case c.PublicKey != "" && c.JWKSURL != "":
		c.Log.Warn("JWT_JWKS_URL has no effect: JWT_PUBLIC_KEY is set, and is used instead")
	}
	v := &Verifier{c: c, algorithms: algorithms, parser: jwt.NewParser(jwt.WithoutClaimsValidation())}
	v.verdicts = dedup.NewCache[string, verdict](cacheBytes)
	if c.PublicKey != "" && !onlySecret {
		var err error
		if v.pem, err = parsePEM(c.PublicKey); err == nil {
			err = v.pem.checkFits(algorithms)
		}
		if err != nil {
			return nil, fmt.Errorf("JWT_PUBLIC_KEY can check no token of JWT_ALGORITHM=%s: %w", c.Algorithm, err)
		}
	}
	if c.JWKSURL != "" {
		u, err := url.Parse(c.JWKSURL)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, errors.New("JWT_JWKS_URL is not an http or https URL")
		}
		if c.PublicKey == "" && !onlySecret {
			v.keys = newKeySet(&c, u, algorithms)
		}
	}
	return v, nil
}

func (c *Config) setDefaults() {
	for _, d := range []struct {
		field *string
		value string
	}{
		{&c.Algorithm, "HS256"}, {&c.RolesClaim, "role"}, {&c.RolesArrayClaim, "roles"}, {&c.AdminName, "admin"},
		{&c.ReadWriteName, "read-write"}, {&c.ReadOnlyName, "read-only"}, {&c.WriteOnlyName, "write-only"},
	} {
		if *d.field == "" {
			*d.field = d.value
		}
	}
	for known := range accepted {
		if strings.EqualFold(known, strings.TrimSpace(c.Algorithm)) {
			c.Algorithm = known
		}
	}
	if c.JWKSRefresh <= 0 {
		c.JWKSRefresh = time.Hour
	}
	if c.JWKSTimeout <= 0 {
		c.JWKSTimeout = 5 * time.Second
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.Now == nil {
		c.Now = time.Now
	}
}

// Warm fetches the JWKS, if one is configured, so that the first request need not wait for it. A
// failure is logged, and a later request tries again.
func (v *Verifier) Warm() {
	if v.keys != nil {
		v.keys.update()
	}
}

// ErrMustFetch is returned by VerifyNow if the token's key is not cached.
var ErrMustFetch = errors.New("auth: the keys must be fetched")

// Verify verifies the value of an Authorization header: a token, optionally after "Bearer". It may
// block to fetch the JWKS. The error is an *Error.
func (v *Verifier) Verify(authorization string) (Caller, error) {
	return v.verify(authorization, (*keySet).find)
}

// VerifyNow is Verify for callers that must not block. It returns ErrMustFetch instead of fetching
// a key.
func (v *Verifier) VerifyNow(authorization string) (Caller, error) {
	return v.verify(authorization, (*keySet).findNow)
}

func (v *Verifier) verify(authorization string, find keyLookup) (Caller, error) {
	text := strings.TrimSpace(authorization)
	if scheme, rest, found := strings.Cut(text, " "); found && strings.EqualFold(scheme, "Bearer") {
		text = strings.TrimSpace(rest)
	} else if strings.EqualFold(text, "Bearer") {
		text = ""
	}
	if text == "" {
		return Caller{}, errMissing
	}
	token, known := v.recall(text)
	var err error
	if known {
		err = v.checkTimes(token.validity)
	} else if token, err = v.examine(text, find); err == nil {
		v.remember(text, token)
	}
	if err != nil {
		return Caller{}, err
	}
	if token.caller.Subject != nil {
		token.caller.Subject = new(*token.caller.Subject) // the caller may change its copy
	}
	return token.caller, nil
}

// examine checks the signature and the claims of a token.
func (v *Verifier) examine(text string, find keyLookup) (verdict, error) {
	token, claims := verdict{keys: v.keys.currentVersion()}, jwt.MapClaims{}
	if _, err := v.parser.ParseWithClaims(text, claims, func(t *jwt.Token) (any, error) { return v.keyOf(t, find) }); err != nil {
		if errors.Is(err, ErrMustFetch) {
			return token, ErrMustFetch
		}
		return token, tokenError(err)
	}
	token.validity, token.caller.Roles = validityOf(claims), v.rolesOf(claims)
	token.caller.Expires = token.validity.end()
	if subject, ok := claims["sub"].(string); ok {
		token.caller.Subject = &subject
	}
	if err := v.checkTimes(token.validity); err != nil {
		return token, err
	}
	err := v.checkIssuerAndAudience(claims)
	if err == nil {
		token.caller.Queues, err = scopeOf(claims)
	}
	return token, err
}

// tokenError maps the parser's errors to the messages of S2.
func tokenError(err error) *Error {
	var own *Error
	switch {
	case errors.As(err, &own):
		return own
	case errors.Is(err, jwt.ErrTokenMalformed):
		return errHeader
	case errors.Is(err, jwt.ErrTokenUnverifiable):
		return errAlgorithm // the parser does not know the algorithm
	}
	return errSignature
}

// keyOf selects the key by the token's algorithm, which must be an accepted one. It never uses a
// public key as an HMAC secret.
func (v *Verifier) keyOf(t *jwt.Token, find keyLookup) (any, error) {
	name := t.Method.Alg()
	if !slices.Contains(v.algorithms, name) {
		return nil, errAlgorithm
	}
	if _, critical := t.Header["crit"]; critical {
		return nil, errHeader // "crit" lists mandatory extensions, and none is supported
	}
	switch {
	case strings.HasPrefix(name, "HS"):
		if v.c.Secret == "" {
			return nil, errNoSecret
		}
		if v.c.LiteralSecret != "" {
			return jwt.VerificationKeySet{Keys: []jwt.VerificationKey{[]byte(v.c.Secret), []byte(v.c.LiteralSecret)}}, nil
		}
		return []byte(v.c.Secret), nil
	case v.c.PublicKey != "":
		return v.pemKey(name)
	case v.keys == nil:
		return nil, errKeyID
	}
	kid := ""
	if value, present := t.Header["kid"]; present && value != nil {
		text, ok := value.(string)
		if !ok {
			return nil, errHeader
		}
		kid = text
	}
	return find(v.keys, kid, name)
}

func (v *Verifier) pemKey(name string) (any, error) {
	switch {
	case v.pem != nil && v.pem.fits(name):
		return v.pem.key, nil
	case name == "EdDSA":
		return nil, errEdKey
	case strings.HasPrefix(name, "RS"):
		return nil, errRSAKey
	}
	return nil, errAlgorithm
}
