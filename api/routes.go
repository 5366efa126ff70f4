package api

import (
	"slices"

	"queend/api/internal/admin"
	"queend/api/internal/data"
	"queend/api/internal/ephemeral"
	"queend/api/internal/httpx"
	"queend/api/internal/jobs"
	"queend/api/internal/kv"
	"queend/api/internal/reports"
	"queend/api/internal/streams"
	"queend/api/internal/timers"
)

// ownRoutes has the routes whose handlers are in this package.
var ownRoutes httpx.Table

// routes returns every route of the API. Each is declared beside its handler, and
// docs/reference/api.md describes it.
func routes() httpx.Table {
	return slices.Concat(data.Routes, admin.Routes, reports.Routes, kv.Routes, timers.Routes, jobs.Routes,
		streams.Routes, ephemeral.Routes, ownRoutes)
}
