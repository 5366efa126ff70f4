package httpx

import (
	"bytes"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
)

// OriginList is the CORS allowlist. The zero value allows no origin.
type OriginList struct {
	all     bool
	origins []string // as browsers send them
	hosts   []string // their host names
}

// ParseOrigins implements api.ParseOrigins.
func ParseOrigins(list string) (OriginList, error) {
	var o OriginList
	for entry := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		if entry == "*" {
			o.all = true
			continue
		}
		text := strings.TrimSuffix(strings.ToLower(entry), "/")
		u, err := url.Parse(text)
		if err != nil || u.Hostname() == "" || text != u.Scheme+"://"+u.Host || strings.Contains(text, "*") {
			return OriginList{}, fmt.Errorf("%q is not an origin like https://app.example.com or http://localhost:3000, nor *", entry)
		}
		// Browsers leave out the default port.
		if u.Scheme == "http" && u.Port() == "80" || u.Scheme == "https" && u.Port() == "443" {
			text = strings.TrimSuffix(text, ":"+u.Port())
		}
		o.origins, o.hosts = append(o.origins, text), append(o.hosts, u.Hostname())
	}
	return o, nil
}

func (o *OriginList) allows(origin string) bool {
	return origin != "" && (o.all || slices.Contains(o.origins, strings.ToLower(origin)))
}

// browserAllowed stops pages of other sites from using the broker through a visitor's browser, and
// handles preflights. It returns false if it has written the response.
//
// Sec-Fetch-Mode does not identify a browser: fetch in Node.js sends it too.
func (r *Request) browserAllowed() bool {
	if !r.FromBrowser() {
		return true
	}
	header := &r.Ctx.Request.Header
	origin, site := r.header("Origin"), r.header("Sec-Fetch-Site")
	switch {
	case r.Server.Origins.allows(origin):
		r.Origin = origin
		if header.IsOptions() && r.header("Access-Control-Request-Method") != "" {
			r.preflight()
			return false
		}
		return true
	case r.hasCheckedToken():
		return true
	case r.crossSite(origin, site):
		r.fail(fasthttp.StatusForbidden, "cross_site",
			"a web page of another site may not use this broker; QUEEN_CORS_ORIGINS lists the origins that may")
		return false
	case r.Server.Auth == nil && !r.hostTrusted(origin, site):
		r.fail(fasthttp.StatusForbidden, "foreign_host", fmt.Sprintf("without tokens, a browser may not reach this broker "+
			"under the name %q; use its IP address or localhost, or list the origin in QUEEN_CORS_ORIGINS", header.Host()))
		return false
	}
	return true
}

// FromBrowser reports whether the request has any sign of a browser.
func (r *Request) FromBrowser() bool {
	return r.header("Origin") != "" || r.header("Sec-Fetch-Site") != "" || browserAgent(r.Ctx.Request.Header.UserAgent())
}

// browserAgent reports whether a User-Agent is a browser's. That is the only sign on
// a GET over plain HTTP, where browsers send neither Origin nor Sec-Fetch-Site.
// PowerShell and monitoring services begin theirs with Mozilla too.
func browserAgent(agent []byte) bool {
	return bytes.HasPrefix(agent, []byte("Mozilla/")) &&
		!bytes.Contains(agent, []byte("PowerShell")) && !bytes.Contains(agent, []byte("compatible;"))
}

// hasCheckedToken reports whether the request has a token that will be verified. Unlike a cookie, a
// browser does not add a token by itself, so the token alone decides access. This also keeps
// proxies working that handle preflights themselves.
func (r *Request) hasCheckedToken() bool {
	return r.Route != nil && r.needsToken(r.Route.Level) && r.authorization() != ""
}

// crossSite reports whether a browser's request may come from a page of another origin.
func (r *Request) crossSite(origin, site string) bool {
	public := r.Route == nil || r.Route.Level == Public
	reads, referer := public || r.Route.Level == AnyToken || r.Route.Level == ReadOnly, r.header("Referer")
	reads = reads || r.Route.Level == AdminOnly && r.Route.Method == "GET" // pops are the only GETs that change anything
	switch {
	case site == "same-origin":
		return false
	case site == "none":
		// The user has typed the address, or a page has had it prefetched by speculation rules.
		return !reads && (r.header("Sec-Purpose") != "" || referer != "" && !r.ownOrigin(referer))
	case site != "":
		// A link may lead to a public page; the page that links cannot read it.
		return !public || !r.Ctx.IsGet() || r.header("Sec-Fetch-Mode") != "navigate"
	case origin != "":
		return !r.ownOrigin(origin)
	case reads:
		return false // without Origin, a page of another site cannot read the response
	}
	// A pop is a GET, which <img> can send without any of the headers above, so a browser must send
	// a same-origin Referer. Programs that imitate a browser's User-Agent send no Accept-Language;
	// a page can make that header empty, but cannot remove it.
	if referer != "" {
		return !r.ownOrigin(referer)
	}
	return len(r.Ctx.Request.Header.PeekAll("Accept-Language")) > 0
}

// ownOrigin reports whether a page is at the address that the request was sent to. A
// page of another site cannot set X-Forwarded-Host without a preflight.
func (r *Request) ownOrigin(page string) bool {
	u, err := url.Parse(page)
	if err != nil || u.Host == "" {
		return false
	}
	forwarded, _, _ := strings.Cut(r.header("X-Forwarded-Host"), ",")
	return bytes.EqualFold(r.Ctx.Request.Header.Host(), []byte(u.Host)) || strings.EqualFold(strings.TrimSpace(forwarded), u.Host)
}

// hostTrusted guards against DNS rebinding. It reports whether Host cannot be a name that another
// site has pointed at this broker to become same-origin with it.
func (r *Request) hostTrusted(origin, site string) bool {
	address := url.URL{Host: strings.ToLower(string(r.Ctx.Request.Header.Host()))}
	name := strings.TrimSuffix(address.Hostname(), ".")
	o := &r.Server.Origins
	if _, err := netip.ParseAddr(name); err == nil || name == "localhost" || strings.HasSuffix(name, ".localhost") ||
		strings.EqualFold(name, r.Server.Hostname) || o.all || slices.Contains(o.hosts, name) {
		return true
	}
	// A page that came over HTTPS has checked a certificate for the name, of the broker
	// or of a proxy; browsers send Sec-Fetch-Site to a name only then. X-Forwarded-For
	// proves nothing by itself, since a page can set it on its own origin. It cannot set Via.
	if r.header("Via") != "" || strings.HasPrefix(origin, "https://") {
		return true
	}
	proxied := r.header("X-Forwarded-For")+r.header("X-Forwarded-Proto")+r.header("X-Forwarded-Host")+r.header("Forwarded") != ""
	return origin == "" && site != "" && proxied || r.overTLS()
}

// preflight grants the preflight request of an allowed origin.
func (r *Request) preflight() {
	r.NoContent("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, DELETE", "Access-Control-Max-Age", "600")
	if names := r.header("Access-Control-Request-Headers"); names != "" {
		r.SetHeader("Access-Control-Allow-Headers", names)
	}
	if r.header("Access-Control-Request-Private-Network") == "true" {
		r.SetHeader("Access-Control-Allow-Private-Network", "true")
	}
}

// setBrowserHeaders adds the CORS and cache headers that every response needs, including errors.
func (r *Request) setBrowserHeaders() {
	if r.Route != nil && r.Route.Is(Claims) && r.Route.Method == "GET" {
		r.SetHeader("Cache-Control", "no-store") // a pop is a GET, but must never be served from a cache
	}
	if o := &r.Server.Origins; o.all || len(o.origins) > 0 {
		r.Ctx.Response.Header.Add("Vary", "Origin")
	}
	if r.Origin != "" {
		r.SetHeader("Access-Control-Allow-Origin", r.Origin)
		r.SetHeader("Access-Control-Expose-Headers", "*")
	}
}
