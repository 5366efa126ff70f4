package api

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"gotest.tools/v3/golden"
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
		t.Error("openapi.json is not what the routes and types say; run make golden")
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
				"token": map[string]any{"type": "http", "scheme": "bearer", "bearerFormat": "JWT",
					"description": "Asked for when tokens are on."},
			},
		},
	}, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return append(document, '\n')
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
