package api

import "encoding/json"

// operation has the details of a route that are neither in the route table nor in docs/reference/api.md. The
// types in the files operations*_test.go describe the responses that handlers write without
// encoding/json; the conformance suite validates real responses against them. Type names become the
// names of schemas in openapi.json, so renaming one needs an entry in publishedNames.
type operation struct {
	id     string      // operationId, which generated clients use as a method name
	body   any         // value of the type of the body; nil: none is read
	loose  bool        // the body may be left out
	ok     any         // value of the type of the response with the first status
	status int         // status of ok; 0 means 200
	also   map[int]any // other responses by status; a nil one has no body
	failed any         // shape of error responses; nil means refusal
	media  mediaOf     // of the response
}

// mediaOf is a media type; "" is JSON.
type mediaOf string

// moment is a time as text.
type moment struct{}

// momentSent is a time in a request, where a date alone is valid too.
type momentSent = string

// anything is any JSON value.
type anything = json.RawMessage

type refusal struct {
	Error string `json:"error"`
	Code  string `json:"code,omitempty"`
}

type object map[string]string
