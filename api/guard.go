package api

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/auth"
	"queend/broker"
)

// authPolicy says who may do what. A nil *Auth lets everybody do everything.
type authPolicy struct {
	Tokens *auth.Verifier
	// Paths that need no token. One longer than a character that ends with /
	// stands for all below it.
	SkipPaths []string
}

// allowedRoles are the roles of which a caller needs one (docs/rules.md, S2).
var allowedRoles = [...]auth.Roles{
	readOnly:  auth.ReadOnly | auth.ReadWrite | auth.Admin,
	writeOnly: auth.WriteOnly | auth.ReadWrite | auth.Admin,
	readWrite: auth.ReadWrite | auth.Admin,
	adminOnly: auth.Admin,
}

// findRoute sets the route of the request, nil when it has none, and the segments of
// its path. The error says that the path cannot be decoded.
func (r *request) findRoute() (err error) {
	if r.pathValues, err = splitPath(r.ctx.URI().PathOriginal(), r.segments[:0]); err == nil {
		r.route = r.server.routes.find(string(r.ctx.Method()), r.pathValues)
	}
	return err
}

// acceptHead judges a request by its head, so that one that is refused takes no memory
// for its body. It returns false when it has answered. length is that of the body, and
// badPath the error of findRoute.
func (r *request) acceptHead(length int, badPath error) bool {
	switch {
	case !r.browserAllowed():
	case length > r.server.bodies.maxBytes:
		tooLarge(r)
	case badPath != nil:
		r.badRequest(badPath.Error())
	case r.route == nil:
		r.noSuchRoute(r.pathValues)
	default:
		return r.authorize(r.route.level) && (length == 0 || r.readCoding())
	}
	return false
}

// withBroker wraps a handler so that its request has the broker and the tenant set. If the
// broker is required and still booting, the response is 503.
func withBroker(handler func(*request), required bool) func(*request) {
	return func(r *request) {
		r.broker = r.server.broker.Load()
		if r.broker == nil && required {
			r.setHeader("Retry-After", "1")
			r.fail(fasthttp.StatusServiceUnavailable, string(broker.CodeRetry), "starting: the data directory is being read")
			return
		}
		if r.readTenant() {
			handler(r)
		}
	}
}

func (r *request) needsToken(level level) bool {
	a := r.server.auth
	return a != nil && level != public && !a.skips(pathOf(r.ctx))
}

// authorize checks the token; false when it has answered with a refusal.
func (r *request) authorize(level level) bool {
	if !r.needsToken(level) {
		return true
	}
	a := r.server.auth
	verify := a.Tokens.Verify
	if r.turn != nil {
		verify = a.Tokens.VerifyNow
	}
	caller, err := verify(r.header("Authorization"))
	if r.mustWait = err == auth.ErrMustFetch; r.mustWait {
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
	r.producer = caller.Subject
	return true
}

// forbidden names the roles of which the caller needs one. They have a member of their
// own, because clients compare the text of the error.
func (r *request) forbidden(roles []string) {
	r.setHeader("WWW-Authenticate", `Bearer error="insufficient_scope"`)
	r.writeJSON(fasthttp.StatusForbidden, func(dst []byte) []byte {
		dst = append(dst, `{"error":"Insufficient permissions"`...)
		return append(appendTexts(dst, "requiredRoles", roles), '}')
	})
}

func (r *request) unauthorized(err error) {
	if errors.Is(err, auth.ErrKeysUnavailable) { // the failed fetch has been logged
		r.setHeader("Retry-After", "5")
		r.fail(fasthttp.StatusServiceUnavailable, string(broker.CodeRetry), err.Error())
		return
	}
	status := fasthttp.StatusUnauthorized
	var refused *auth.Error
	if errors.As(err, &refused) && refused.Ours {
		status = fasthttp.StatusInternalServerError
		r.server.log.Error("tokens cannot be checked", "request", r.id(), "error", err)
	} else {
		r.setHeader("WWW-Authenticate", "Bearer")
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

func (a *authPolicy) skips(path string) bool {
	for _, entry := range a.SkipPaths {
		if path == entry || len(entry) > 1 && strings.HasSuffix(entry, "/") && strings.HasPrefix(path, entry) {
			return true
		}
	}
	return false
}

// noSuchRoute answers for a path that no route has, to those who may know.
func (r *request) noSuchRoute(segments [][]byte) {
	if r.authorize(unroutedLevel(segments)) {
		r.fail(fasthttp.StatusNotFound, "no_such_route", "Not Found")
	}
}

// unroutedLevel is the level of paths that are not in the table: those of a
// web page are public, those inside the broker the administrator's.
func unroutedLevel(segments [][]byte) level {
	switch first := string(segments[0]); {
	case first == "" && len(segments) == 1, first == "assets", strings.HasPrefix(first, "favicon"):
		return public
	case first == "internal":
		return adminOnly
	}
	return readWrite
}

// readTenant finds the tenant; false when it has answered with a refusal.
func (r *request) readTenant() bool {
	r.tenant = broker.DefaultTenant
	text := ""
	if r.server.tenancy {
		text = r.header("x-queen-tenant")
	}
	if text == "" {
		return true
	}
	id, err := queend.ParseID(text)
	if err != nil {
		r.badRequest("invalid x-queen-tenant header (must be a UUID)")
		return false
	}
	r.tenant = id
	return true
}

// readCoding finds the coding of the body; false when it has answered with a refusal.
func (r *request) readCoding() bool {
	header := &r.ctx.Request.Header
	if len(header.Peek("Content-Encoding")) == 0 {
		return true
	}
	sent := string(bytes.Join(header.PeekAll("Content-Encoding"), []byte(", ")))
	for name := range strings.SplitSeq(strings.ToLower(sent), ",") {
		switch name = strings.TrimSpace(name); {
		case name == "" || name == "identity":
		case r.coding == nil && (name == "gzip" || name == "x-gzip"):
			r.coding = gzipCoding
		case r.coding == nil && name == "zstd":
			r.coding = zstdCoding
		default:
			r.setHeader("Accept-Encoding", "gzip, zstd")
			r.fail(fasthttp.StatusUnsupportedMediaType, "unsupported_encoding",
				fmt.Sprintf("Content-Encoding %q is not supported: send the body as it is, or compressed once with gzip or zstd", sent))
			return false
		}
	}
	return true
}
