package api

import (
	_ "embed" // for the document

	"queend/api/internal/httpx"
)

// openAPIDocument describes every route. "go test ./api -run OpenAPI -update" generates it
// from the route table, the response types and docs/api.md.
//
//go:embed openapi.json
var openAPIDocument []byte

// serveOpenAPI handles GET /openapi.json.
func serveOpenAPI(r *httpx.Request) {
	r.WriteJSON(200, func(dst []byte) []byte { return append(dst, openAPIDocument...) })
}
