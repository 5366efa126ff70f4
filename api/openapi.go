package api

import (
	_ "embed" // for the document

	"queend/api/internal/httpx"
)

// openAPIDocument describes every route. It is written from the table of
// routes and the types of the answers by go test ./api -run OpenAPI -update.
//
//go:embed openapi.json
var openAPIDocument []byte

// serveOpenAPI answers GET /openapi.json.
func serveOpenAPI(r *httpx.Request) {
	r.WriteJSON(200, func(dst []byte) []byte { return append(dst, openAPIDocument...) })
}
