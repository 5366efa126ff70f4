package api

import (
	"encoding/json"
	"reflect"
	"regexp"
	"strings"

	"queend/api/internal/adminapi"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
)

// isDecoded reports whether httpx decodes the struct of a request. The structs of these tests only describe
// bodies that are decoded by hand, and encoding/json decodes that of a backup.
func isDecoded(t reflect.Type) bool {
	return strings.HasPrefix(t.PkgPath(), "queend/api/internal/") && t != reflect.TypeFor[adminapi.BackupRequest]()
}

// schemaTypes has the type that each value of the tag schema stands for.
var schemaTypes = map[string]any{
	"any": anything{}, "boolean": false, "headers": object{}, "integer or null": new(int64), "number": 0.0,
	"string": "", "strings": []string{},
}

// sentAs returns the type that describes a field of a struct that httpx decodes. A pointer there only tells the
// handler whether the member was sent. The member may be null if it is optional and null counts as absent.
func (s *schemas) sentAs(f reflect.StructField, optional bool) reflect.Type {
	t := f.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	s.mustDecode(f, t)
	if name := f.Tag.Get("schema"); name != "" {
		t = reflect.TypeOf(schemaTypes[name])
	}
	if optional && !strings.Contains(f.Tag.Get("body"), "null") {
		return reflect.PointerTo(t)
	}
	return t
}

// mustDecode checks what the compiler cannot: that the decoder knows the type and the tags of a field.
func (s *schemas) mustDecode(f reflect.StructField, t reflect.Type) {
	switch reflect.New(t).Interface().(type) {
	case *string, *bool, *int64, *json.RawMessage, *jsonscan.Value, httpx.Decoder:
	default:
		s.t.Errorf("%s: httpx cannot decode a %v", f.Name, t)
	}
	known := regexp.MustCompile(`^((required|null|filter) ?)*/\d*$`)
	if !known.MatchString(f.Tag.Get("body") + "/" + f.Tag.Get("max")) {
		s.t.Errorf("%s: httpx does not know the tag %s", f.Name, f.Tag)
	}
	if name := f.Tag.Get("schema"); name != "" && schemaTypes[name] == nil {
		s.t.Fatalf("%s: %q is not in schemaTypes", f.Name, name)
	}
}
