package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"queend"
	"queend/api/internal/adminapi"
	"queend/api/internal/httpx"
	"queend/api/wire"
)

// schemas turns types into schemas. Named structs become components.
type schemas struct {
	t          *testing.T
	components map[string]any
	types      map[string]reflect.Type // of components
	inRequest  bool                    // the body of a request is being described
	byHand     bool                    // its handler reads it without httpx.Decode
}

// of returns the schema of a type as encoding/json marshals it.
func (s *schemas) of(t reflect.Type) map[string]any {
	switch t {
	case reflect.TypeFor[moment](), reflect.TypeFor[wire.Instant](), reflect.TypeFor[wire.ExactInstant](),
		reflect.TypeFor[adminapi.BucketTime]():
		return map[string]any{"type": "string", "format": "date-time"}
	case reflect.TypeFor[queend.ID]():
		return map[string]any{"type": "string", "format": "uuid"}
	case reflect.TypeFor[httpx.Time]():
		return map[string]any{"type": "string"} // a date alone is one too
	case reflect.TypeFor[wire.Rounded]():
		return map[string]any{"type": "number"}
	case reflect.TypeFor[allOptions](), reflect.TypeFor[someOptions]():
		return s.options(t == reflect.TypeFor[allOptions]())
	case reflect.TypeFor[anything](), reflect.TypeFor[any]():
		return map[string]any{"nullable": true}
	}
	if list, ok := reflect.Zero(t).Interface().(interface{ Element() any }); ok && t.Kind() == reflect.Slice {
		t = reflect.SliceOf(reflect.TypeOf(list.Element()))
	}
	switch t.Kind() {
	case reflect.String:
		return map[string]any{"type": "string"}
	case reflect.Bool:
		return map[string]any{"type": "boolean"}
	case reflect.Float64:
		return map[string]any{"type": "number"}
	case reflect.Int, reflect.Int64, reflect.Uint64:
		return map[string]any{"type": "integer", "format": "int64"}
	case reflect.Slice:
		return map[string]any{"type": "array", "items": s.of(t.Elem())}
	case reflect.Map:
		return map[string]any{"type": "object", "additionalProperties": s.of(t.Elem())}
	case reflect.Pointer:
		schema := s.of(t.Elem())
		if schema["$ref"] != nil {
			s.t.Fatalf("%v: OpenAPI 3.0 has no reference that may be null", t)
		}
		schema["nullable"] = true
		return schema
	case reflect.Struct:
		return s.structOf(t)
	}
	s.t.Fatalf("no schema for %v", t)
	return nil
}

// publishedNames are the components that are not named after their Go types. Generated
// clients use these names, so they must not change when a type is renamed.
var publishedNames = map[string]string{
	"NoDeadLetter":                    "NoLetter",
	"NoDeadLetterToDelete":            "NoLetterToDelete",
	"DeadLetterDeleted":               "LetterDeleted",
	"DeadLettersPurged":               "LettersPurged",
	"GoneDeadLetter":                  "GoneLetter",
	"KVListing":                       "KvListing",
	"KVNamespaces":                    "KvNamespaces",
	"SystemUsage":                     "SystemFigures",
	"Distribution":                    "Spread",
	"ByOperationqueendapiwireRounded": "ByOperationqueendapitwo",
}

var notInNames = regexp.MustCompile(`\W`)

func (s *schemas) structOf(t reflect.Type) map[string]any {
	if t.Name() == "" {
		return s.fields(t)
	}
	name := notInNames.ReplaceAllString(t.Name(), "")
	name = strings.ToUpper(name[:1]) + name[1:]
	name = cmp.Or(publishedNames[name], name)
	if other := s.types[name]; other != nil && other != t {
		s.t.Fatalf("%v and %v would both be %s", other, t, name)
	}
	if s.types[name] == nil {
		s.types[name] = t // set first, to stop the recursion of a type that contains itself
		s.components[name] = s.fields(t)
	}
	return map[string]any{"$ref": "#/components/schemas/" + name}
}

func (s *schemas) fields(t reflect.Type) map[string]any {
	properties, required := map[string]any{}, []string{}
	for _, f := range reflect.VisibleFields(t) {
		tag := f.Tag.Get("json")
		if f.Anonymous && tag == "" {
			continue
		}
		if tag == "" {
			s.t.Fatalf("%v.%s has no name", t, f.Name)
		}
		name, options, _ := strings.Cut(tag, ",")
		optional := strings.Contains(options, "omit")
		switch shown := f.Tag.Get("schema"); {
		case shown == "-":
			continue
		case s.inRequest && isDecoded(t), s.inRequest && isShared(t, f):
			f.Type = s.sentAs(f, optional)
		case shown != "" && isShared(t, f):
			f.Type = s.shownAs(f)
		}
		if optional && f.Type.Kind() == reflect.Pointer && s.of(f.Type.Elem())["$ref"] != nil {
			f.Type = f.Type.Elem() // nil is left out
		}
		schema := s.of(f.Type)
		words := f.Tag.Get("enum")
		if enum, ok := reflect.New(f.Type).Interface().(interface{ Enum() string }); ok {
			words = enum.Enum()
		}
		if words != "" {
			schema["enum"] = strings.Fields(words)
		}
		properties[name] = schema
		if !optional {
			required = append(required, name)
		}
	}
	slices.Sort(required)
	out := map[string]any{"type": "object", "properties": properties}
	if len(required) > 0 {
		out["required"] = required
	}
	return out
}

func TestSchemasMatchEncodingJSON(t *testing.T) {
	s := &schemas{t: t, components: map[string]any{}, types: map[string]reflect.Type{}}
	type inner struct {
		B *bool `json:"b"`
	}
	type outer struct {
		A int `json:"a,omitempty"`
		inner
	}
	ref := s.of(reflect.TypeFor[[]outer]())
	got, err := json.Marshal(map[string]any{"ref": ref, "components": s.components})
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"components":{"Outer":{"properties":{"a":{"format":"int64","type":"integer"},"b":{"nullable":true,"type":"boolean"}},` +
		`"required":["b"],"type":"object"}},"ref":{"items":{"$ref":"#/components/schemas/Outer"},"type":"array"}}`
	if string(got) != want {
		t.Errorf("%s, want %s", got, want)
	}
	if fmt.Sprint(s.of(reflect.TypeFor[wire.Rounded]())) != "map[type:number]" {
		t.Error("a rounded number is no number")
	}
}
