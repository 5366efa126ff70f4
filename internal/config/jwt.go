package config

import (
	"log/slog"
	"slices"
	"time"

	"queend/api"
	"queend/internal/auth"
)

// JWT holds the JWT_* settings.
type JWT struct {
	Enabled   bool
	tokens    auth.Config
	skip      []string
	refreshS  int64
	timeoutMS int64 // ms
	skewS     int64
}

var jwtSettings = []Setting{
	{Name: "JWT_ENABLED", Default: "false", Effect: "require a bearer token; with a key for tokens the default is true",
		set: toggle(func(c *Config) *bool { return &c.JWT.Enabled })},
	{Name: "JWT_ALGORITHM", Default: "HS256", Effect: "HS256/384/512, RS256 (all RS), RS384, RS512, PS256/384/512, ES256/384/512, EdDSA or auto (all)",
		set: text(func(c *Config) *string { return &c.JWT.tokens.Algorithm })},
	{Name: "JWT_SECRET", Default: "", Effect: "shared secret for the HS algorithms", Secret: true,
		set: text(func(c *Config) *string { return &c.JWT.tokens.Secret })},
	{Name: "JWT_PUBLIC_KEY", Default: "", Effect: "PEM public key for RS, PS, ES or EdDSA; overrides JWT_JWKS_URL", Secret: true,
		set: text(func(c *Config) *string { return &c.JWT.tokens.PublicKey })},
	{Name: "JWT_JWKS_URL", Default: "", Effect: "URL of the public keys (JWKS)",
		set: text(func(c *Config) *string { return &c.JWT.tokens.JWKSURL })},
	{Name: "JWT_JWKS_REFRESH_INTERVAL", Default: "3600", Effect: "age at which the JWKS is fetched again, in s",
		set: number(1, func(c *Config) *int64 { return &c.JWT.refreshS })},
	{Name: "JWT_JWKS_TIMEOUT_MS", Default: "5000", Effect: "timeout for fetching the JWKS, in ms",
		set: number(1, func(c *Config) *int64 { return &c.JWT.timeoutMS })},
	{Name: "JWT_ISSUER", Default: "", Effect: "required iss claim",
		set: text(func(c *Config) *string { return &c.JWT.tokens.Issuer })},
	{Name: "JWT_AUDIENCE", Default: "",
		Effect: "required aud claim, or several separated by commas; if unset, aud must be queend or absent",
		set:    text(func(c *Config) *string { return &c.JWT.tokens.Audience })},
	{Name: "JWT_CLOCK_SKEW", Default: "30", Effect: "tolerated clock difference, in s",
		set: number(0, func(c *Config) *int64 { return &c.JWT.skewS })},
	{Name: "JWT_ROLES_CLAIM", Default: "role", Effect: "claim that holds one role, or scope; write a nested claim as a.b",
		set: text(func(c *Config) *string { return &c.JWT.tokens.RolesClaim })},
	{Name: "JWT_ROLES_ARRAY_CLAIM", Default: "roles", Effect: "claim that holds a list of roles, such as realm_access.roles",
		set: text(func(c *Config) *string { return &c.JWT.tokens.RolesArrayClaim })},
	{Name: "JWT_ROLE_ADMIN", Default: "admin", Effect: "name of the role that may do everything",
		set: text(func(c *Config) *string { return &c.JWT.tokens.AdminName })},
	{Name: "JWT_ROLE_READ_WRITE", Default: "read-write", Effect: "name of the role for workers",
		set: text(func(c *Config) *string { return &c.JWT.tokens.ReadWriteName })},
	{Name: "JWT_ROLE_READ_ONLY", Default: "read-only", Effect: "name of the role that may only read",
		set: text(func(c *Config) *string { return &c.JWT.tokens.ReadOnlyName })},
	{Name: "JWT_ROLE_WRITE_ONLY", Default: "write-only", Effect: "name of the role that may only push",
		set: text(func(c *Config) *string { return &c.JWT.tokens.WriteOnlyName })},
	{Name: "JWT_SKIP_PATHS", Default: "", Effect: "further paths that need no token", set: setSkipPaths},
}

func setSkipPaths(c *Config, text string) error {
	c.JWT.skip = slices.DeleteFunc(listItems(text), func(path string) bool { return path == "" })
	return nil
}

// check builds a verifier once, so that a missing or unusable key stops the start.
func (j *JWT) check() error {
	if !j.Enabled {
		return nil
	}
	_, err := j.verifier(slog.New(slog.DiscardHandler))
	return err
}

func (j *JWT) verifier(logger *slog.Logger) (*auth.Verifier, error) {
	c := j.tokens
	c.JWKSRefresh, c.JWKSTimeout = time.Duration(j.refreshS)*time.Second, time.Duration(j.timeoutMS)*time.Millisecond
	c.ClockSkew = time.Duration(j.skewS) * time.Second
	c.Log, c.Now = logger, time.Now
	return auth.New(c)
}

// Auth returns the authentication for the API, or nil if tokens are not required. It
// starts fetching the public keys in the background.
func (j *JWT) Auth(logger *slog.Logger) (*api.Auth, error) {
	if !j.Enabled {
		return nil, nil
	}
	tokens, err := j.verifier(logger)
	if err != nil {
		return nil, err
	}
	go tokens.Warm()
	return &api.Auth{Tokens: tokens, SkipPaths: j.skip}, nil
}

// Sign returns a token that a broker with these settings accepts.
func (j *JWT) Sign(g auth.Grant) (string, error) { return auth.Sign(j.tokens, g) }
