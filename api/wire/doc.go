// Package wire declares the JSON that the broker and its Go client exchange. The handlers encode these types, package
// client decodes them, and api/openapi.json is generated from them. Most types have the name of their schema there.
// The package depends only on the standard library, because the client does.
//
// A pointer is null unless its member is marked omitempty, and a member without that mark is required. Two more tags
// are read only by the generator of the document:
//
//	enum:"a b"     the values of a string
//	schema:"time"  what the document shows for a type that does not tell (schemaTypes in the tests of api)
//	schema:"-"     the document leaves the member out
//
// JSON that only one handler knows is declared beside that handler. So are the bodies of most requests, because their
// types validate what they decode.
package wire
