package api

import (
	"queend/api/console"
	"queend/api/internal/httpx"
)

// consoleRoutes serve the files of the web console. They are not part of the API, so they are not
// in the route table or in /openapi.json, and they need neither a broker nor a tenant.
var consoleRoutes = []route{
	{"GET", "/", httpx.Public, serveConsole},
	{"GET", "/assets/*", httpx.Public, serveConsole},
}

func serveConsole(r *httpx.Request) {
	if !console.Serve(r.Ctx) {
		r.NoSuchRoute()
	}
}
