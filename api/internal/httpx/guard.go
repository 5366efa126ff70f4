package httpx

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/transport"
	"queend/internal/auth"
	"queend/internal/engine"
	"queend/internal/state"
)

// AuthPolicy has the fields of api.Auth, which converts to it.
type AuthPolicy struct {
	Tokens    *auth.Verifier
	SkipPaths []string
}

// allowedRoles lists, for each level, the roles of which a caller needs one (docs/rules/rules.md, S2).
var allowedRoles = [...]auth.Roles{
	ReadOnly:  auth.ReadOnly | auth.ReadWrite | auth.Admin,
	WriteOnly: auth.WriteOnly | auth.ReadWrite | auth.Admin,
	ReadWrite: auth.ReadWrite | auth.Admin,
	AdminOnly: auth.Admin,
	AnyRole:   auth.ReadOnly | auth.WriteOnly | auth.ReadWrite | auth.Admin,
}

// AcceptHead checks origin, size, route, token and encoding before the body is read, so that a
// rejected request uses no memory for it. length is the body's, and badPath is the result of
// FindRoute. It returns false if it has written the response or set MustWait.
func (r *Request) AcceptHead(length int, badPath error) bool {
	switch {
	case !r.browserAllowed():
	case length > r.Server.Bodies.MaxBytes:
		tooLarge(r)
	case badPath != nil:
		r.BadRequest(badPath.Error())
	case r.Route == nil:
		r.NoSuchRoute()
	default:
		return r.authorize(r.Route.Level) && (length == 0 || r.readCoding())
	}
	return false
}

// WithBroker wraps a handler so that its request has the broker and the tenant set, is kept to the
// token's queues, and is audited if its route says so. While the broker is booting, the response
// is 503 unless the route has the flag DuringBoot. On a member of a cluster, the leader runs the handler
// unless the route is local.
func WithBroker(handler func(*Request)) func(*Request) {
	return func(r *Request) {
		switch m := r.Server.Member.Load(); {
		case r.Batch != nil || r.LoopConn != nil: // the fast path has set the broker
		case m != nil && r.Route.Is(Local):
			r.Broker = m.Local()
		case m != nil:
			r.dispatch(m, handler)
			return
		default:
			r.Broker = r.Server.Broker.Load()
			if r.Broker == nil && !r.Route.Is(DuringBoot) {
				r.SetHeader("Retry-After", "1")
				r.fail(fasthttp.StatusServiceUnavailable, string(engine.CodeRetry), "starting: "+r.Server.Progress("the data directory is being read"))
				return
			}
		}
		r.serve(handler)
	}
}

// RestoreProgress returns "" unless the start is restoring the data directory from the bucket.
func (s *Server) RestoreProgress() string {
	progress, _ := s.Restoring.Load().(string)
	return progress
}

// Progress describes a start that has not ended. reading is the usual description.
func (s *Server) Progress(reading string) string {
	if progress := s.RestoreProgress(); progress != "" {
		return "restoring: " + progress
	}
	if what := s.Awaited.Load(); what != nil && s.Member.Load() == nil {
		return "waiting for " + *what
	}
	return reading
}

// serve runs a handler with the broker that the request has been given.
func (r *Request) serve(handler func(*Request)) {
	if !r.readTenant() || !r.withinScope() || !r.reserveForRoute() {
		return
	}
	if err := r.checkUnread(); err != nil {
		r.RefuseInShape(err)
		return
	}
	if r.Broker != nil && (r.Batch == nil || r.Route.Audit != Audit{}) { // a Dialect makes entries without that mark
		r.changeAt = r.Clock().Now() - 1
	}
	if r.Route.Audit.Action != "" && !r.Route.Is(Steers) {
		r.serveAudited(handler)
	} else {
		handler(r)
	}
}

// RefuseInShape is Refuse for a request that has not reached its handler, in the route's own shape of errors.
func (r *Request) RefuseInShape(err error) {
	if r.Route.Traits != nil {
		if refuse := r.Route.Traits(r).Refuse; refuse != nil {
			refuse(r, err)
			return
		}
	}
	r.Refuse(err, r.Route.Operation)
}

func (r *Request) needsToken(level Level) bool {
	a := r.Server.Auth
	return a != nil && level != Public && (!a.skips(cmp.Or(string(r.Ctx.URI().PathOriginal()), "/")) || r.IsForeign())
}

// authorize verifies the token. It returns false if it has written an error or set MustWait.
func (r *Request) authorize(level Level) bool {
	if !r.needsToken(level) {
		r.adoptToken()
		return true
	}
	a := r.Server.Auth
	verify := a.Tokens.Verify
	if r.Batch != nil || r.LoopConn != nil {
		verify = a.Tokens.VerifyNow
	}
	caller, err := verify(r.authorization())
	if r.MustWait = err == auth.ErrMustFetch; r.MustWait {
		return false
	}
	if err != nil {
		r.unauthorized(err)
		return false
	}
	if level != AnyToken && caller.Roles&allowedRoles[level] == 0 {
		r.forbidden(a.Tokens.Names(allowedRoles[level]))
		return false
	}
	r.Caller, r.Producer = caller, caller.Subject
	return true
}

// MaySeeAll reports whether the caller of a public route could also read what concerns all queues and tenants. It
// never waits for signing keys.
func (r *Request) MaySeeAll() bool {
	switch {
	case r.NamedTenant() != nil:
		return false
	case r.Server.Auth == nil:
		return true
	}
	caller, err := r.Server.Auth.Tokens.VerifyNow(r.authorization())
	return err == nil && caller.Roles&allowedRoles[ReadOnly] != 0 && !caller.Queues.Limited()
}

// tokenCheck returns what the leader is told about the token.
func (r *Request) tokenCheck() transport.TokenCheck {
	switch {
	case r.authorization() == "":
		return transport.TokenUntold
	case r.needsToken(r.Route.Level):
		return transport.TokenVerified
	}
	return transport.TokenUnread
}

// adoptToken applies the claims of a token that only the forwarding member has verified.
func (r *Request) adoptToken() {
	if r.Forwarded && r.origin.Token == transport.TokenVerified {
		claimed := auth.Unverified(r.authorization())
		r.Caller.Queues, r.Producer = claimed.Queues, claimed.Subject
	}
}

// forbidden responds 403. The required roles go in a separate member, because clients compare the
// error message.
func (r *Request) forbidden(roles []string) {
	r.SetHeader("WWW-Authenticate", `Bearer error="insufficient_scope"`)
	r.WriteJSON(fasthttp.StatusForbidden, func(dst []byte) []byte {
		dst = append(dst, `{"error":"Insufficient permissions"`...)
		return append(AppendTexts(dst, "requiredRoles", roles), '}')
	})
}

func (r *Request) unauthorized(err error) {
	if errors.Is(err, auth.ErrKeysUnavailable) { // the failed fetch has been logged
		r.SetHeader("Retry-After", "5")
		r.fail(fasthttp.StatusServiceUnavailable, string(engine.CodeRetry), err.Error())
		return
	}
	status := fasthttp.StatusUnauthorized
	refused, ok := errors.AsType[*auth.Error](err)
	if ok && refused.Ours {
		status = fasthttp.StatusInternalServerError
		r.Server.Log.Error("tokens cannot be checked", "request", r.ID(), "error", err)
	} else {
		r.SetHeader("WWW-Authenticate", "Bearer")
	}
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = AppendString(append(dst, `{"error":`...), err.Error())
		if ok && refused.Hint != "" { // a separate member, as in forbidden
			dst = AppendText(dst, "hint", refused.Hint)
		}
		return append(dst, '}')
	})
}

// skips reports whether a path, exactly as it was sent and as the router sees it, needs no token.
func (a *AuthPolicy) skips(path string) bool {
	return slices.ContainsFunc(a.SkipPaths, func(entry string) bool {
		return path == entry || len(entry) > 1 && strings.HasSuffix(entry, "/") && strings.HasPrefix(path, entry)
	})
}

// NoSuchRoute responds 404, but only to a caller who is authorized for that part of the API.
func (r *Request) NoSuchRoute() {
	if r.authorize(unroutedLevel(r.pathValues)) {
		r.fail(fasthttp.StatusNotFound, "no_such_route", "Not Found")
	}
}

// unroutedLevel returns the level of a path that has no route: the paths of a web page are public,
// and /internal is for administrators.
func unroutedLevel(segments [][]byte) Level {
	switch first := string(segments[0]); {
	case first == "" && len(segments) == 1, first == "assets", strings.HasPrefix(first, "favicon"):
		return Public
	case first == "internal":
		return AdminOnly
	}
	return ReadWrite
}

// tenantHeader returns the tenant as the request names it, or "".
func (r *Request) tenantHeader() string {
	if !r.Server.Tenancy {
		return ""
	}
	return r.header("X-Queen-Tenant")
}

// NamedTenant returns Tenant if the request names it, even if it is the default one. It returns nil
// for a request without the header, which may see what belongs to all tenants.
func (r *Request) NamedTenant() *queend.ID {
	if r.tenantHeader() == "" {
		return nil
	}
	return new(r.Tenant)
}

// readTenant sets Tenant. It returns false if it has written an error response.
func (r *Request) readTenant() bool {
	r.Tenant = state.DefaultTenant
	if r.Server.Tenancy && len(r.Ctx.Request.Header.PeekAll("X-Queen-Tenant")) > 1 {
		// A proxy that appends the header instead of replacing it would let the client choose.
		r.BadRequest("invalid x-queen-tenant header (sent more than once)")
		return false
	}
	text := r.tenantHeader()
	if text == "" {
		return true
	}
	if r.Route.Scoping == BrokerWide || r.Route.Scoping == OfCluster {
		const why = "this route concerns all tenants: send the request without x-queen-tenant"
		r.fail(fasthttp.StatusForbidden, "forbidden", why)
		return false
	}
	id, err := queend.ParseID(text)
	if err != nil {
		r.BadRequest("invalid x-queen-tenant header (must be a UUID)")
		return false
	}
	r.Tenant = id
	return true
}

// readCoding parses Content-Encoding. It returns false if it has written an error response.
func (r *Request) readCoding() bool {
	if r.header("Content-Encoding") == "" {
		return true
	}
	sent := string(bytes.Join(r.Ctx.Request.Header.PeekAll("Content-Encoding"), []byte(", ")))
	for name := range strings.SplitSeq(strings.ToLower(sent), ",") {
		name = strings.TrimSpace(name)
		switch {
		case name == "" || name == "identity":
		case r.coding == nil && (name == "gzip" || name == "x-gzip"):
			r.coding = transport.GzipCoding
		case r.coding == nil && name == "zstd":
			r.coding = transport.ZstdCoding
		default:
			r.SetHeader("Accept-Encoding", "gzip, zstd")
			r.fail(fasthttp.StatusUnsupportedMediaType, "unsupported_encoding",
				fmt.Sprintf("Content-Encoding %q is not supported: send the body as it is, or compressed once with gzip or zstd", sent))
			return false
		}
	}
	return true
}
