// Package wire declares the JSON that the broker and its Go client exchange. The handlers and package client encode and
// decode these types, and api/openapi.json is generated from them. Most types have the name of their schema there.
// The package depends only on the standard library, because the client does.
//
// A pointer is null unless its member is marked omitempty, and a member without that mark is required. In a request,
// null counts as absent unless the tag body says otherwise (api/internal/httpx/decode.go). Two more tags are read only
// by the generator of the document:
//
//	enum:"a b"     the values of a string
//	schema:"time"  what the document shows for a type that does not tell (schemaTypes in the tests of api)
//	schema:"-"     the document leaves the member out
//
// JSON that only one handler knows is declared beside that handler. So is a body whose types validate what they
// decode. The client keeps a type of its own if that has private state or methods, serves several routes, or is what a
// command prints as JSON. api/clienttypes_test.go compares those with the document.
package wire
