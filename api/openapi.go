package api

import (
	_ "embed" // for the document
	"regexp"
	"sync"

	"queend/api/internal/httpx"
)

// openAPIDocument describes every route. "make golden" generates it
// from the routes, their types, routeCases in the tests and docs/reference/api.md.
//
//go:embed openapi.json
var openAPIDocument []byte

// vocabularies has the parameters and members of each route, so that the warnings about misspelled
// ones need no table of their own.
var vocabularies = sync.OnceValue(func() map[string]*httpx.Vocabulary {
	all, err := httpx.LoadVocabulary(openAPIDocument)
	if err != nil {
		panic(err) // the tests load the same document
	}
	return all
})

var pathParameter = regexp.MustCompile(`[:*](\w+)`)

// templateOf is a pattern as OpenAPI writes it.
func templateOf(pattern string) string { return pathParameter.ReplaceAllString(pattern, "{$1}") }

var _ = ownRoutes.Add("GET /openapi.json", httpx.Public, httpx.NoQueues, httpx.Plain(serveOpenAPI), httpx.Strict)

func serveOpenAPI(r *httpx.Request) {
	r.WriteJSON(200, func(dst []byte) []byte { return append(dst, openAPIDocument...) })
}
