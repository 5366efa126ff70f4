package config

import (
	"log/slog"
	"time"

	"queend/api"
	"queend/auth"
)

// JWT is what the JWT_* variables say.
type JWT struct {
	Enabled  bool
	tokens   auth.Config
	skip     []string
	refreshS int64
	timeout  int64 // ms
	skewS    int64
}

var jwtSettings = []Setting{
	{Name: "JWT_ENABLED", Default: "false", Effect: "ask for a token",
		set: toggle(func(c *Config) *bool { return &c.JWT.Enabled })},
	{Name: "JWT_ALGORITHM", Default: "HS256", Effect: "HS256/384/512, RS256 (all RS), RS384, RS512, PS256/384/512, ES256/384/512, EdDSA or auto (all)",
		set: text(func(c *Config) *string { return &c.JWT.tokens.Algorithm })},
	{Name: "JWT_SECRET", Default: "", Effect: "secret of HS*", Secret: true,
		set: text(func(c *Config) *string { return &c.JWT.tokens.Secret })},
	{Name: "JWT_PUBLIC_KEY", Default: "", Effect: "public key of RS*, PS*, ES* or EdDSA, PEM; wins over the JWKS", Secret: true,
		set: text(func(c *Config) *string { return &c.JWT.tokens.PublicKey })},
	{Name: "JWT_JWKS_URL", Default: "", Effect: "where the public keys are published",
		set: text(func(c *Config) *string { return &c.JWT.tokens.JWKSURL })},
	{Name: "JWT_JWKS_REFRESH_INTERVAL", Default: "3600", Effect: "age at which they are fetched again, s",
		set: number(1, func(c *Config) *int64 { return &c.JWT.refreshS })},
	{Name: "JWT_JWKS_TIMEOUT_MS", Default: "5000", Effect: "time-out of that, ms",
		set: number(1, func(c *Config) *int64 { return &c.JWT.timeout })},
	{Name: "JWT_ISSUER", Default: "", Effect: "the iss a token must have",
		set: text(func(c *Config) *string { return &c.JWT.tokens.Issuer })},
	{Name: "JWT_AUDIENCE", Default: "", Effect: "the aud a token must have, or several separated by commas",
		set: text(func(c *Config) *string { return &c.JWT.tokens.Audience })},
	{Name: "JWT_CLOCK_SKEW", Default: "30", Effect: "clocks may differ by this much, s",
		set: number(0, func(c *Config) *int64 { return &c.JWT.skewS })},
	{Name: "JWT_ROLES_CLAIM", Default: "role", Effect: "claim with one role, or scope; a nested one as a.b",
		set: text(func(c *Config) *string { return &c.JWT.tokens.RolesClaim })},
	{Name: "JWT_ROLES_ARRAY_CLAIM", Default: "roles", Effect: "claim with several, such as realm_access.roles",
		set: text(func(c *Config) *string { return &c.JWT.tokens.RolesArrayClaim })},
	{Name: "JWT_ROLE_ADMIN", Default: "admin", Effect: "name of the role that may do everything",
		set: text(func(c *Config) *string { return &c.JWT.tokens.AdminName })},
	{Name: "JWT_ROLE_READ_WRITE", Default: "read-write", Effect: "name of the role of workers",
		set: text(func(c *Config) *string { return &c.JWT.tokens.ReadWriteName })},
	{Name: "JWT_ROLE_READ_ONLY", Default: "read-only", Effect: "name of the role that only looks",
		set: text(func(c *Config) *string { return &c.JWT.tokens.ReadOnlyName })},
	{Name: "JWT_ROLE_WRITE_ONLY", Default: "write-only", Effect: "name of the role that only pushes",
		set: text(func(c *Config) *string { return &c.JWT.tokens.WriteOnlyName })},
	{Name: "JWT_SKIP_PATHS", Default: "/health,/metrics/prometheus,/metrics,/", blank: true,
		Effect: "paths without a token; set but empty: none", set: setSkipPaths},
}

func setSkipPaths(c *Config, text string) error {
	c.JWT.skip = nil
	for _, path := range listItems(text) {
		if path != "" {
			c.JWT.skip = append(c.JWT.skip, path)
		}
	}
	return nil
}

// check makes the verifier: a configuration without a usable key is fatal.
func (j *JWT) check() error {
	if !j.Enabled {
		return nil
	}
	_, err := j.verifier(slog.New(slog.DiscardHandler))
	return err
}

func (j *JWT) verifier(logger *slog.Logger) (*auth.Verifier, error) {
	c := j.tokens
	c.JWKSRefresh, c.JWKSTimeout = time.Duration(j.refreshS)*time.Second, time.Duration(j.timeout)*time.Millisecond
	c.ClockSkew = time.Duration(j.skewS) * time.Second
	c.Log, c.Now = logger, time.Now
	return auth.New(c)
}

// Auth returns what the API asks for tokens, nil when it asks for none.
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
