package httpx

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/transport"
	"queend/auth"
	"queend/broker"
)

// AuthPolicy says who may do what. A nil *Auth lets everybody do everything.
type AuthPolicy struct {
	Tokens *auth.Verifier
	// Paths that need no token. One longer than a character that ends with /
	// stands for all below it.
	SkipPaths []string
}

// allowedRoles are the roles of which a caller needs one (docs/rules.md, S2).
var allowedRoles = [...]auth.Roles{
	ReadOnly:  auth.ReadOnly | auth.ReadWrite | auth.Admin,
	WriteOnly: auth.WriteOnly | auth.ReadWrite | auth.Admin,
	ReadWrite: auth.ReadWrite | auth.Admin,
	AdminOnly: auth.Admin,
}

// FindRoute sets the route of the request, nil when it has none, and the segments of
// its path. The error says that the path cannot be decoded.
func (r *Request) FindRoute() (err error) {
	if r.pathValues, err = SplitPath(r.Ctx.URI().PathOriginal(), r.segments[:0]); err == nil {
		r.Route = r.Server.routes.Find(string(r.Ctx.Method()), r.pathValues)
	}
	return err
}

// AcceptHead judges a request by its head, so that one that is refused takes no memory
// for its body. It returns false when it has answered. length is that of the body, and
// badPath the error of FindRoute.
func (r *Request) AcceptHead(length int, badPath error) bool {
	switch {
	case !r.browserAllowed():
	case length > r.Server.Bodies.MaxBytes:
		tooLarge(r)
	case badPath != nil:
		r.BadRequest(badPath.Error())
	case r.Route == nil:
		r.noSuchRoute(r.pathValues)
	default:
		return r.authorize(r.Route.Level) && (length == 0 || r.readCoding())
	}
	return false
}

// WithBroker wraps a handler so that its request has the broker and the tenant set. If the
// broker is required and still booting, the response is 503.
func WithBroker(handler func(*Request), required bool) func(*Request) {
	return func(r *Request) {
		r.Broker = r.Server.Broker.Load()
		if r.Broker == nil && required {
			r.SetHeader("Retry-After", "1")
			r.fail(fasthttp.StatusServiceUnavailable, string(broker.CodeRetry), "starting: the data directory is being read")
			return
		}
		if r.readTenant() {
			handler(r)
		}
	}
}

func (r *Request) needsToken(level Level) bool {
	a := r.Server.Auth
	return a != nil && level != Public && !a.skips(pathOf(r.Ctx))
}

// authorize checks the token; false when it has answered with a refusal.
func (r *Request) authorize(level Level) bool {
	if !r.needsToken(level) {
		return true
	}
	a := r.Server.Auth
	verify := a.Tokens.Verify
	if r.Turn != nil {
		verify = a.Tokens.VerifyNow
	}
	caller, err := verify(r.header("Authorization"))
	if r.MustWait = err == auth.ErrMustFetch; r.MustWait {
		return false
	}
	if err != nil {
		r.unauthorized(err)
		return false
	}
	if caller.Roles&allowedRoles[level] == 0 {
		r.forbidden(a.Tokens.Names(allowedRoles[level]))
		return false
	}
	r.Producer = caller.Subject
	return true
}

// forbidden names the roles of which the caller needs one. They have a member of their
// own, because clients compare the text of the error.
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
		r.fail(fasthttp.StatusServiceUnavailable, string(broker.CodeRetry), err.Error())
		return
	}
	status := fasthttp.StatusUnauthorized
	var refused *auth.Error
	if errors.As(err, &refused) && refused.Ours {
		status = fasthttp.StatusInternalServerError
		r.Server.Log.Error("tokens cannot be checked", "request", r.ID(), "error", err)
	} else {
		r.SetHeader("WWW-Authenticate", "Bearer")
	}
	r.fail(status, "", err.Error())
}

// pathOf is the path as it stood in the request, which is what routes are
// found by.
func pathOf(ctx *fasthttp.RequestCtx) string {
	path := string(ctx.URI().PathOriginal())
	if path == "" {
		return "/"
	}
	return path
}

func (a *AuthPolicy) skips(path string) bool {
	for _, entry := range a.SkipPaths {
		if path == entry || len(entry) > 1 && strings.HasSuffix(entry, "/") && strings.HasPrefix(path, entry) {
			return true
		}
	}
	return false
}

// noSuchRoute answers for a path that no route has, to those who may know.
func (r *Request) noSuchRoute(segments [][]byte) {
	if r.authorize(unroutedLevel(segments)) {
		r.fail(fasthttp.StatusNotFound, "no_such_route", "Not Found")
	}
}

// unroutedLevel is the level of paths that are not in the table: those of a
// web page are public, those inside the broker the administrator's.
func unroutedLevel(segments [][]byte) Level {
	switch first := string(segments[0]); {
	case first == "" && len(segments) == 1, first == "assets", strings.HasPrefix(first, "favicon"):
		return Public
	case first == "internal":
		return AdminOnly
	}
	return ReadWrite
}

// readTenant finds the tenant; false when it has answered with a refusal.
func (r *Request) readTenant() bool {
	r.Tenant = broker.DefaultTenant
	text := ""
	if r.Server.Tenancy {
		text = r.header("x-queen-tenant")
	}
	if text == "" {
		return true
	}
	id, err := queend.ParseID(text)
	if err != nil {
		r.BadRequest("invalid x-queen-tenant header (must be a UUID)")
		return false
	}
	r.Tenant = id
	return true
}

// readCoding finds the coding of the body; false when it has answered with a refusal.
func (r *Request) readCoding() bool {
	header := &r.Ctx.Request.Header
	if len(header.Peek("Content-Encoding")) == 0 {
		return true
	}
	sent := string(bytes.Join(header.PeekAll("Content-Encoding"), []byte(", ")))
	for name := range strings.SplitSeq(strings.ToLower(sent), ",") {
		switch name = strings.TrimSpace(name); {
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
