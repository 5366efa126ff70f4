package api

import (
	"encoding/json"
	"reflect"
	"regexp"
	"strings"

	"queend"
	"queend/api/internal/adminapi"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
)

// isDecoded reports whether httpx decodes the struct of a request. The structs of these tests only describe
// bodies that are decoded by hand, and encoding/json decodes that of a backup.
func isDecoded(t reflect.Type) bool {
	return strings.HasPrefix(t.PkgPath(), "queend/api/internal/") && t != reflect.TypeFor[adminapi.BackupRequest]()
}

// isShared reports whether package wire declares a field of t, which may have it by embedding.
func isShared(t reflect.Type, f reflect.StructField) bool {
	if last := len(f.Index) - 1; last > 0 {
		t = t.FieldByIndex(f.Index[:last]).Type
	}
	return t.PkgPath() == "queend/api/wire"
}

// schemaTypes has the type that each value of the tag schema stands for.
var schemaTypes = map[string]any{
	"any": anything{}, "boolean": false, "headers": object{}, "integer": 0, "integer or null": new(int64),
	"number": 0.0, "string": "", "string or null": new(string), "strings": []string{}, "time": moment{},
	"time or null": &moment{}, "uuid": queend.ID{}, "uuid or null": &queend.ID{},
	"options": allOptions{}, "some options": someOptions{},
}

// shownAs returns the type that the tag schema of a field stands for.
func (s *schemas) shownAs(f reflect.StructField) reflect.Type {
	name := f.Tag.Get("schema")
	if schemaTypes[name] == nil {
		s.t.Fatalf("%s: %q is not in schemaTypes", f.Name, name)
	}
	return reflect.TypeOf(schemaTypes[name])
}

// sentAs returns the type that describes a field of a request. A pointer there only tells whether the member is
// sent. The member may be null if it is optional and null counts as absent.
func (s *schemas) sentAs(f reflect.StructField, optional bool) reflect.Type {
	t := f.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if !s.byHand {
		s.mustDecode(f, t)
	}
	if f.Tag.Get("schema") != "" {
		t = s.shownAs(f)
	}
	if optional && !strings.Contains(f.Tag.Get("body"), "null") {
		return reflect.PointerTo(t)
	}
	return t
}

// mustDecode checks what the compiler cannot: that the decoder knows the type and the tags of a field.
func (s *schemas) mustDecode(f reflect.StructField, t reflect.Type) {
	switch reflect.New(t).Interface().(type) {
	case *string, *bool, *int64, *json.RawMessage, *jsonscan.Value, *wire.Instant, *wire.ExactInstant, httpx.Decoder:
	default:
		s.t.Errorf("%s: httpx cannot decode a %v", f.Name, t)
	}
	known := regexp.MustCompile(`^((required|null|filter) ?)*/\d*$`)
	if !known.MatchString(f.Tag.Get("body") + "/" + f.Tag.Get("max")) {
		s.t.Errorf("%s: httpx does not know the tag %s", f.Name, f.Tag)
	}
}
