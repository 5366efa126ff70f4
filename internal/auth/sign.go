package auth

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Grant describes a token to sign.
type Grant struct {
	Subject string    // empty: none
	Roles   []string  // by their configured names
	Queues  []string  // names and * patterns; empty: every queue
	Expires time.Time // zero: never
}

// Sign returns a token that a Verifier with the same Config accepts. It signs with the shared
// secret, because the broker has no private key for the other algorithms.
func Sign(c Config, g Grant) (string, error) {
	c.setDefaults()
	if c.Algorithm == "auto" {
		c.Algorithm = "HS256"
	}
	if !strings.HasPrefix(c.Algorithm, "HS") {
		return "", fmt.Errorf("JWT_ALGORITHM=%s accepts no token that is signed with JWT_SECRET; get one from your identity provider", c.Algorithm)
	}
	if c.Secret == "" {
		return "", errors.New("JWT_SECRET or JWT_SECRET_FILE must be set as it is for the broker")
	}
	c.PublicKey, c.JWKSURL, c.Log = "", "", slog.New(slog.DiscardHandler)
	v, err := New(c)
	if err != nil {
		return "", err
	}
	for _, name := range g.Roles {
		if v.role(name) == 0 {
			return "", fmt.Errorf("the role %q is not one of %s", name, strings.Join(v.Names(ReadOnly|WriteOnly|ReadWrite|Admin), ", "))
		}
	}
	token, err := jwt.NewWithClaims(jwt.GetSigningMethod(c.Algorithm), g.claims(&c)).SignedString([]byte(c.Secret))
	if err != nil {
		return "", err
	}
	if _, err := v.Verify(token); err != nil {
		return "", fmt.Errorf("the broker would reject this token: %w", err)
	}
	return token, nil
}

// claims leaves out iat, so that a clock that is ahead of the broker's does no harm.
func (g Grant) claims(c *Config) jwt.MapClaims {
	// A nested claim is also found under its whole path as a name.
	claims := jwt.MapClaims{c.RolesArrayClaim: g.Roles}
	for name, value := range map[string]string{"sub": g.Subject, "iss": c.Issuer, "aud": c.Audience} {
		if value != "" {
			claims[name] = value
		}
	}
	if len(g.Queues) > 0 {
		claims["queues"] = g.Queues
	}
	if !g.Expires.IsZero() {
		claims["exp"] = g.Expires.Unix()
	}
	return claims
}
