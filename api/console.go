package api

import "queend/api/internal/httpx"

// consoleRoutes serve the files of the web console. They are not part of the API, so they are not
// among its routes or in /openapi.json, and they need neither a broker nor a tenant.
var consoleRoutes httpx.Table

var _ = consoleRoutes.Add("GET /", httpx.Public, httpx.NoQueues, httpx.Plain(serveConsole))
var _ = consoleRoutes.Add("GET /assets/*", httpx.Public, httpx.NoQueues, httpx.Plain(serveConsole))

func serveConsole(r *httpx.Request) {
	if !embeddedConsole().serve(r.Ctx) {
		r.NoSuchRoute()
	}
}
