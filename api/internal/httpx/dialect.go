package httpx

// Dialect is another product's API on the same port. Its requests pass through the same checks, and to the leader in
// the same way, but they name their operation and their token differently, and expect another shape of errors.
type Dialect interface {
	// Route returns the route of a request that the dialect serves, or nil. It sees only the head, and only
	// if no route of the API matches.
	Route(r *Request) *Route
	// Token returns what the Authorization header would be on any other route.
	Token(r *Request) string
	// Forwarded returns the header lines that the leader needs in addition, each after a CRLF.
	Forwarded(r *Request) string
	// Finish completes any response, on the member that the client has called.
	Finish(r *Request)
	// Target returns the queue to which a queue with these annotations moves messages, or "".
	Target(annotations map[string]string) string
}

// DialectRoute returns a route of the Dialect. Its handler must check the queues with MayUse. No entry of
// AuthPolicy.SkipPaths applies to it, because its path says nothing about what it does.
func DialectRoute(operation string, level Level, serve func(*Request), options ...Option) Route {
	c := Route{Method: "POST", Level: level, Scoping: ByHandler, Handler: Plain(serve), Operation: operation, Flags: foreign}
	for _, o := range options {
		o.applyTo(&c)
	}
	return c
}

// IsForeign reports whether the request is one of the Dialect.
func (r *Request) IsForeign() bool { return r.Route != nil && r.Route.Is(foreign) }

// Reroute gives a request the route that its body has named, and makes the checks of that route. It returns false
// if it has written an error response.
func (r *Request) Reroute(to *Route) bool {
	r.Route = to
	return r.browserAllowed() && r.authorize(to.Level)
}

// Scheme returns the scheme of the client's connection. It cannot tell that of a forwarded request.
func (r *Request) Scheme() string {
	if r.overTLS() {
		return "https"
	}
	return "http"
}
