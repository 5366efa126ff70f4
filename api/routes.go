package api

import (
	"slices"

	"queend/api/internal/adminapi"
	"queend/api/internal/data"
	"queend/api/internal/ephemeralapi"
	"queend/api/internal/httpx"
	"queend/api/internal/jobapi"
	"queend/api/internal/kvapi"
	"queend/api/internal/mux"
	"queend/api/internal/streamapi"
	"queend/api/internal/timerapi"
)

// ownRoutes has the routes whose handlers are in this package.
var ownRoutes httpx.Table

// routes returns every route of the API. Each is declared beside its handler, and
// docs/reference/api.md describes it.
func routes() httpx.Table {
	return slices.Concat(data.Routes, adminapi.Routes, kvapi.Routes, timerapi.Routes, jobapi.Routes,
		streamapi.Routes, ephemeralapi.Routes, mux.Routes, ownRoutes)
}
