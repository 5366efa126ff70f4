package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"gotest.tools/v3/golden"

	"queend"
	"queend/api/internal/admin"
	"queend/api/internal/httpx"
	"queend/api/internal/reports"
	"queend/broker"
	"queend/internal/core/state"
)

func TestOpenAPIDocumentMatchesTheRoutes(t *testing.T) {
	want := describe(t)
	if golden.FlagUpdate() {
		if err := os.WriteFile("openapi.json", want, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if !bytes.Equal(openAPIDocument, want) {
		t.Error("openapi.json is not what the routes and types say; run go test ./api -run OpenAPI -update")
	}
}

func TestOpenAPIDocumentIsValidAndServed(t *testing.T) {
	h := serveWithout(t)
	got := h.do("GET", "/openapi.json", "")
	if got.status != 200 || got.header.Get("Content-Type") != "application/json" {
		t.Fatalf("%d %v", got.status, got.header)
	}
	doc, err := openapi3.NewLoader().LoadFromData([]byte(got.body))
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(context.Background()); err != nil {
		t.Error(err)
	}
	served := map[string]bool{}
	for path, item := range doc.Paths.Map() {
		for method := range item.Operations() {
			served[method+" "+path] = true
		}
	}
	for _, r := range routes() {
		if name := r.Method + " " + templateOf(r.Pattern); !served[name] {
			t.Errorf("%s is not in the document", name)
		} else {
			delete(served, name)
		}
	}
	for name := range served {
		t.Errorf("%s is in the document and no route", name)
	}
}

// describe generates the document from the routes, routeCases and docs/reference/api.md.
func describe(t *testing.T) []byte {
	t.Helper()
	s := &schemas{t: t, components: map[string]any{}, types: map[string]reflect.Type{}}
	texts := routeTexts(t)
	paths := map[string]any{}
	for _, r := range routes() {
		name, o := r.Name(), routeCases[r.Name()].doc
		text, ok := texts[name]
		if !ok {
			t.Fatalf("%s has no text in docs/reference/api.md", name)
		}
		path := templateOf(r.Pattern)
		item, _ := paths[path].(map[string]any)
		if item == nil {
			item = map[string]any{}
			paths[path] = item
		}
		item[strings.ToLower(r.Method)] = s.operation(&r, &o, text)
	}
	document, err := json.MarshalIndent(map[string]any{
		"openapi": "3.0.3",
		"info":    map[string]any{"title": "queend", "version": "1", "description": "A partitioned message broker over HTTP."},
		"paths":   paths,
		"components": map[string]any{
			"schemas": s.components,
			"securitySchemes": map[string]any{
				"token": map[string]any{"type": "http", "scheme": "bearer", "bearerFormat": "JWT", "description": "Asked for when JWT_ENABLED is set."},
			},
		},
	}, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return append(document, '\n')
}

// roleWords are the roles that reach a level, and the word that docs/reference/api.md
// has for it.
var roleWords = map[httpx.Level]struct {
	word  string
	roles []string
}{
	httpx.Public:    {"public", nil},
	httpx.AnyToken:  {"any", []string{}},
	httpx.ReadOnly:  {"read", []string{"read-only", "read-write", "admin"}},
	httpx.WriteOnly: {"write", []string{"write-only", "read-write", "admin"}},
	httpx.ReadWrite: {"work", []string{"read-write", "admin"}},
	httpx.AdminOnly: {"admin", []string{"admin"}},
}

// operation describes one route.
func (s *schemas) operation(r *httpx.Route, o *operation, text routeText) map[string]any {
	s.t.Helper()
	roles := roleWords[r.Level]
	if text.role != roles.word {
		s.t.Errorf("%s %s: docs/reference/api.md says [%s], the table of routes means [%s]", r.Method, r.Pattern, text.role, roles.word)
	}
	out := map[string]any{"operationId": o.id, "description": text.about, "tags": []string{text.section}}
	if r.Level == httpx.Public {
		out["security"] = []any{}
	} else {
		out["security"] = []any{map[string]any{"token": []any{}}}
		out["x-roles"] = roles.roles
	}
	parameters := []any{}
	for _, m := range pathParameter.FindAllStringSubmatch(r.Pattern, -1) {
		parameters = append(parameters, map[string]any{"name": m[1], "in": "path", "required": true, "schema": map[string]any{"type": "string"}})
	}
	for _, field := range strings.Fields(string(r.Params)) {
		name, kind, _ := strings.Cut(field, ":")
		schema := map[string]any{"type": cmp.Or(kind, "string")}
		if kind == "time" {
			schema = map[string]any{"type": "string"} // a date alone is one too
		}
		parameters = append(parameters, map[string]any{"name": name, "in": "query", "schema": schema})
	}
	if len(parameters) > 0 {
		out["parameters"] = parameters
	}
	if o.body != nil {
		out["requestBody"] = map[string]any{"required": !o.loose, "content": s.content("", o.body)}
	}
	if r.Family != "" {
		o.failed = rejection{}
	}
	out["responses"] = s.responses(o)
	return out
}

type forbidden struct {
	Error string   `json:"error"`
	Code  string   `json:"code,omitempty" enum:"cross_site foreign_host forbidden forbidden_queue timer_horizon_exceeded"`
	Roles []string `json:"requiredRoles,omitempty"`
	// Of a limit on the key-value store or on timers.
	Reason string `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"`
}

func (s *schemas) responses(o *operation) map[string]any {
	status := max(o.status, 200)
	if o.failed == nil {
		o.failed = refusal{}
	}
	out := map[string]any{
		strconv.Itoa(status): s.response("As asked.", o.media, o.ok),
		"default":            s.response("Refused: see the table of errors.", "", o.failed),
		"403":                s.response("The token lacks the role or the queue, or a web page may not ask.", "", forbidden{}),
	}
	for status, resp := range o.also {
		text := "Not now."
		switch status {
		case 204, 404:
			text = "There is none."
		case 304:
			text = "It has not changed."
		}
		out[strconv.Itoa(status)] = s.response(text, "", resp)
	}
	return out
}

func (s *schemas) response(text string, media mediaOf, resp any) map[string]any {
	if resp == nil {
		return map[string]any{"description": text}
	}
	return map[string]any{"description": text, "content": s.content(media, resp)}
}

func (s *schemas) content(media mediaOf, value any) map[string]any {
	if media == "" {
		return map[string]any{"application/json": map[string]any{"schema": s.of(reflect.TypeOf(value))}}
	}
	schema := map[string]any{"type": "string"}
	if media != "text/plain" {
		schema["format"] = "binary"
	}
	return map[string]any{string(media): map[string]any{"schema": schema}}
}

// routeText is the part of docs/reference/api.md that the document quotes for a route. A route starts at a
// heading "### `METHOD /pattern`". Its tag is the preceding "## " heading. The first later line
// that starts with "[role]" gives the role, and the rest of that line is the description.
type routeText struct{ section, role, about string }

var (
	routeHeading = regexp.MustCompile("^### `([A-Z]+ /[^`]*)`$")
	roleMark     = regexp.MustCompile(`^\[(\w+)\] ?`)
	docLink      = regexp.MustCompile(`\[([^\]]+)\]\([^)]+\)`)
)

func routeTexts(t *testing.T) map[string]routeText {
	t.Helper()
	page, err := os.ReadFile("../docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]routeText{}
	section, name := "", ""
	for line := range strings.Lines(string(page)) {
		line = strings.TrimSpace(line)
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			section = heading
		}
		if m := routeHeading.FindStringSubmatch(line); m != nil {
			name = m[1]
		} else if m := roleMark.FindStringSubmatch(line); m != nil && name != "" {
			texts[name] = routeText{section, m[1], docLink.ReplaceAllString(line[len(m[0]):], "$1")}
			name = ""
		}
	}
	return texts
}

// schemas turns types into schemas. Named structs become components.
type schemas struct {
	t          *testing.T
	components map[string]any
	types      map[string]reflect.Type // of components
}

// of returns the schema of a type as encoding/json marshals it.
func (s *schemas) of(t reflect.Type) map[string]any {
	switch t {
	case reflect.TypeFor[moment](), reflect.TypeFor[httpx.Instant](), reflect.TypeFor[reports.BucketTime]():
		return map[string]any{"type": "string", "format": "date-time"}
	case reflect.TypeFor[queend.ID]():
		return map[string]any{"type": "string", "format": "uuid"}
	case reflect.TypeFor[httpx.Rounded]():
		return map[string]any{"type": "number"}
	case reflect.TypeFor[admin.Options](), reflect.TypeFor[someOptions]():
		return s.options(t == reflect.TypeFor[admin.Options]())
	case reflect.TypeFor[anything](), reflect.TypeFor[any]():
		return map[string]any{"nullable": true}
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
var publishedNames = map[reflect.Type]string{
	reflect.TypeFor[admin.NoDeadLetter]():                  "NoLetter",
	reflect.TypeFor[admin.NoDeadLetterToDelete]():          "NoLetterToDelete",
	reflect.TypeFor[admin.DeadLetterDeleted]():             "LetterDeleted",
	reflect.TypeFor[admin.DeadLettersPurged]():             "LettersPurged",
	reflect.TypeFor[admin.DeadLettersReplayed]():           "LettersReplayed",
	reflect.TypeFor[admin.GoneDeadLetter]():                "GoneLetter",
	reflect.TypeFor[reports.SystemUsage]():                 "SystemFigures",
	reflect.TypeFor[admin.Distribution]():                  "Spread",
	reflect.TypeFor[reports.ByOperation[*httpx.Rounded]](): "ByOperationqueendapitwo",
}

var notInNames = regexp.MustCompile(`\W`)

func (s *schemas) structOf(t reflect.Type) map[string]any {
	if t.Name() == "" {
		return s.fields(t)
	}
	name := cmp.Or(publishedNames[t], notInNames.ReplaceAllString(t.Name(), ""))
	name = strings.ToUpper(name[:1]) + name[1:]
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
		schema := s.of(f.Type)
		if words := f.Tag.Get("enum"); words != "" {
			schema["enum"] = strings.Fields(words)
		}
		properties[name] = schema
		if !strings.Contains(options, "omit") {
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

// defaultOptions returns the options that a broker shows for a queue configured without any.
func defaultOptions(t *testing.T) []broker.OptionValue {
	t.Helper()
	configured, err := served(t).server.core.Broker.Load().Configure(t.Context(), broker.Configure{Queue: "q"})
	if err != nil {
		t.Fatal(err)
	}
	return configured.Options
}

// options returns the schema of a queue's options. A response always has those that are shown at
// their defaults. The console builds its form from the descriptions in the schema of a response.
func (s *schemas) options(resp bool) map[string]any {
	properties := map[string]any{}
	for _, o := range append(state.OptionsIn(state.Sections...), state.OptionsIn(state.WithoutEffect)...) {
		properties[o.Name] = optionSchema(o, resp)
	}
	required := []string{"namespace", "task"}
	for _, o := range defaultOptions(s.t) {
		required = append(required, o.Name)
	}
	out := map[string]any{"type": "object", "properties": properties}
	if !resp {
		for _, schema := range properties {
			schema.(map[string]any)["nullable"] = true
		}
		return out // no component: the object itself may be null
	}
	slices.Sort(required)
	out["required"] = slices.Compact(required)
	var sections []any
	for _, title := range state.Sections {
		var names []string
		for _, o := range state.OptionsIn(title) {
			names = append(names, o.Name)
		}
		sections = append(sections, map[string]any{"title": title, "options": names})
	}
	out["x-sections"] = sections
	s.components["QueueOptions"] = out
	return map[string]any{"$ref": "#/components/schemas/QueueOptions"}
}

func optionSchema(o state.Option, resp bool) map[string]any {
	types := map[state.OptionKind]string{state.OptionInt: "integer", state.OptionBool: "boolean", state.OptionText: "string"}
	schema := map[string]any{"type": types[state.KindOf(o.Name)]}
	if !resp {
		if o.Words != nil {
			schema["enum"] = []any{o.Words[0], o.Words[1], nil}
		}
		return schema
	}
	schema["title"], schema["description"] = o.Title, o.Help
	if o.Section == state.WithoutEffect {
		schema["title"] = o.Section
	}
	if o.Words != nil {
		schema["enum"] = o.Words
	}
	if o.Unit != "" {
		schema["x-unit"] = o.Unit
	}
	return schema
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
	if fmt.Sprint(s.of(reflect.TypeFor[httpx.Rounded]())) != "map[type:number]" {
		t.Error("a rounded number is no number")
	}
}
