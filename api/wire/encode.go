package wire

import (
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"io"
)

var plainText = json.JoinOptions(jsonv1.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false))

// Encode writes a value as encoding/json does, but without a line end and without escapes that JSON does not need.
// The strings of a raw value, such as a payload, thus keep their text.
func Encode(w io.Writer, v any) error { return json.MarshalWrite(w, v, plainText) }

// Marshal returns the text that [Encode] writes.
func Marshal(v any) ([]byte, error) { return json.Marshal(v, plainText) }
