package api

import "encoding/json"

// The types in the files shapes*_test.go describe the bodies and responses that handlers read and write by hand,
// unless the client shares their type in package wire. The conformance suite validates real requests and responses
// against them. Their names become the names of schemas in openapi.json, so renaming one needs an entry in
// publishedNames.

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
