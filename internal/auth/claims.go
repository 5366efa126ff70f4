package auth

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"queend"
)

// validity is the time claims of a token, in seconds since 1970 (RFC 7519, 4.1.4 to 4.1.6). They
// are the raw numbers, because the library's dates treat 0 as an absent claim, drop fractions of a
// second, and overflow for very large values.
type validity struct{ expires, notBefore, issued float64 }

// validityOf gives an absent claim a value that always passes its check, and one that is not a
// number a value that never does.
func validityOf(claims jwt.MapClaims) validity {
	at := func(name string, absent float64) float64 {
		value, present := claims[name]
		if number, ok := value.(float64); ok {
			return number
		}
		if present {
			return -absent
		}
		return absent
	}
	return validity{at("exp", math.Inf(1)), at("nbf", math.Inf(-1)), at("iat", math.Inf(-1))}
}

// lastSecond is the end of the year 9999. Later times have no ISO 8601 form.
const lastSecond = 253402300799

// end returns the expiry, or the zero time if there is none.
func (t validity) end() time.Time {
	if math.IsInf(t.expires, 0) {
		return time.Time{}
	}
	return time.UnixMilli(int64(min(max(t.expires, 0), lastSecond) * 1e3))
}

// checkTimes rejects a token that has expired or is not valid yet.
func (v *Verifier) checkTimes(t validity) error {
	now, skew := float64(v.c.Now().UnixMicro())/1e6, v.c.ClockSkew.Seconds()
	switch {
	case t.expires <= now-skew:
		return errExpired
	case t.notBefore > now+skew:
		return errNotYet
	case t.issued > now+skew:
		return errFuture
	}
	return nil
}

func (v *Verifier) checkIssuerAndAudience(claims jwt.MapClaims) error {
	if v.c.Issuer != "" {
		if issuer, err := claims.GetIssuer(); err != nil || issuer != v.c.Issuer {
			return errIssuer
		}
	}
	if !v.isForThisBroker(claims) {
		return &Error{Text: "Invalid token audience", Hint: v.expectedAudience()}
	}
	return nil
}

func (v *Verifier) expectedAudience() string {
	if v.c.Audience == "" {
		return "aud must be " + defaultAudience + " or absent, because the broker has no JWT_AUDIENCE"
	}
	return "aud, or else client_id, must be in the broker's JWT_AUDIENCE, which is " + v.c.Audience
}

// defaultAudience is the name of a broker whose Config gives it none.
const defaultAudience = "queend"

// isForThisBroker rejects a token that was issued for another application (RFC 7519, 4.1.3). One that names no
// audience passes unless an audience is configured. Then its client_id must be that, since the access tokens of
// Amazon Cognito name their application only there.
func (v *Verifier) isForThisBroker(claims jwt.MapClaims) bool {
	audience, err := claims.GetAudience()
	hasAudience := claims["aud"] != nil
	switch {
	case err != nil:
		return false
	case v.c.Audience == "":
		return !hasAudience || slices.Contains(audience, defaultAudience)
	case hasAudience:
		return slices.ContainsFunc(audience, v.isAudience)
	}
	client, ok := claims["client_id"].(string)
	return ok && v.isAudience(client)
}

// isAudience reports whether name is the configured audience or one of its
// comma-separated parts. The whole value counts because a name may contain commas.
func (v *Verifier) isAudience(name string) bool {
	for part := range strings.SplitSeq(v.c.Audience, ",") {
		if name != "" && name == strings.Trim(part, " \t\"'") {
			return true
		}
	}
	return name == v.c.Audience
}

// Unverified returns the subject and the queues that the token in an Authorization header claims, and
// checks nothing. Use it only to restrict a request, or for a token that somebody else has verified. A
// text that is no token claims nothing, and a malformed claim allows no queue.
func Unverified(authorization string) (c Caller) {
	words, claims := strings.Fields(authorization), jwt.MapClaims{}
	if len(words) == 0 {
		return c
	}
	if _, _, err := jwt.NewParser().ParseUnverified(words[len(words)-1], claims); err != nil {
		return c
	}
	if subject, ok := claims["sub"].(string); ok {
		c.Subject = &subject
	}
	var err error
	if c.Queues, err = scopeOf(claims); err != nil {
		c.Queues, _ = queend.NewScope(nil) //nolint:errcheck // no pattern can be invalid
	}
	return c
}

// scopeOf reads the claim queues. A malformed one rejects the token, because ignoring it would
// grant every queue.
func scopeOf(claims jwt.MapClaims) (queend.Scope, error) {
	value, present := claims["queues"]
	if !present {
		return "", nil
	}
	list, ok := value.([]any)
	patterns := make([]string, len(list))
	for i := 0; ok && i < len(list); i++ {
		patterns[i], ok = list[i].(string)
	}
	if !ok {
		return "", &Error{Text: "Invalid queues claim: it must be an array of strings"}
	}
	scope, err := queend.NewScope(patterns)
	if err != nil {
		return "", &Error{Text: "Invalid queues claim: " + err.Error()}
	}
	return scope, nil
}

// rolesOf collects the roles of both claims; each may be one name or many.
func (v *Verifier) rolesOf(claims jwt.MapClaims) (roles Roles) {
	for _, path := range []string{v.c.RolesClaim, v.c.RolesArrayClaim} {
		switch value := claimAt(claims, path).(type) {
		case string:
			roles |= v.role(value)
			if isScope(path) {
				for name := range strings.SplitSeq(value, " ") {
					roles |= v.role(name)
				}
			}
		case []any:
			for _, element := range value {
				if name, ok := element.(string); ok {
					roles |= v.role(name)
				}
			}
		}
	}
	return roles
}

// claimAt returns the claim with the given name or path, such as realm_access.roles, or nil. Names
// may contain dots, as URLs and client ids do, so it tries the whole path as a name first, and then
// each dot as a separator.
func claimAt(object map[string]any, path string) any {
	if value, present := object[path]; present {
		return value
	}
	for i := range len(path) {
		if path[i] != '.' {
			continue
		}
		if inner, ok := object[path[:i]].(map[string]any); ok {
			if value := claimAt(inner, path[i+1:]); value != nil {
				return value
			}
		}
	}
	return nil
}

// isScope reports whether a claim is a list of names separated by spaces (RFC 8693, 4.2).
// Other claims are not split: the role "billing admin" must not grant "admin".
func isScope(path string) bool {
	name := path[strings.LastIndexAny(path, "./")+1:]
	return name == "scope" || name == "scopes" || name == "scp"
}

func (v *Verifier) role(name string) Roles {
	switch name {
	case v.c.AdminName:
		return Admin
	case v.c.ReadWriteName:
		return ReadWrite
	case v.c.ReadOnlyName:
		return ReadOnly
	case v.c.WriteOnlyName:
		return WriteOnly
	}
	return 0
}

// Names returns the configured names of roles, weakest first.
func (v *Verifier) Names(roles Roles) (names []string) {
	for i, name := range []string{v.c.ReadOnlyName, v.c.WriteOnlyName, v.c.ReadWriteName, v.c.AdminName} {
		if roles&(ReadOnly<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}
