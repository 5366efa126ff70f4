package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// declarations are in the public package p of the old module, and in internal/q of the new one.
const declarations = `
type Kind int

const Fast Kind = 1

type Request struct {
	Queue string
	Count int
	Kind  Kind
	id    int
}

func (r *Request) Validate(strict bool) error { return nil }
`

// aliases replace the declarations in p. Kind has a different name in internal/q.
const aliases = `
import "sample/internal/q"

type (
	Request = q.Request
	Kind    = q.Mode
)

const Fast = q.Fast
`

const (
	function = "\nfunc Send(r Request) Kind { return Fast }\n"
	// A second public package has the moved type in a signature.
	user = "package user\n\nimport \"sample/p\"\n\nfunc Handle(r *p.Request) {}\n"
)

func writeModule(t *testing.T, files map[string]string) string {
	t.Helper()
	tree := fstest.MapFS{"go.mod": {Data: []byte("module sample\n\ngo 1.26\n")}}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestMovedTypesAreComparedInFull(t *testing.T) {
	oldDir := writeModule(t, map[string]string{
		"p/p.go": "package p\n" + declarations + function, "user/user.go": user,
	})
	moved := strings.NewReplacer("type Kind", "type Mode", "Fast Kind", "Fast Mode", "Kind  Kind", "Kind Mode").Replace(declarations)

	// Each case moves the types and then replaces from with to in the new module.
	for _, c := range []struct{ name, from, to, want string }{
		{name: "pure move"},
		{"added field", "Count int", "Count int; Extra bool", ""},
		{"removed field", "Count int", "", "Request.Count: removed"},
		{"retyped field", "Count int", "Count int64", "Request.Count: changed from int to int64"},
		{"removed method", "Validate(", "validate(", "(*Request).Validate: removed"},
		{"changed method signature", "strict bool", "strict int", "Validate: changed from func(bool) error to func(int) error"},
		{"changed function signature", "Send(r Request)", "Send(r *Request)", "Send: changed from func(Request) Kind to func(*Request) Kind"},
		{"changed signature in another package", "r *p.Request", "r p.Request", "Handle: changed from"},
		{"changed constant", "Mode = 1", "Mode = 2", "Fast: value changed from 1 to 2"},
		{"changed underlying type", "type Mode int", "type Mode float64", "Kind: changed from int to float64"},
		{"lost comparability", "id    int", "id []int", "Request: old is comparable, new is not"},
		{"package without its exports", "func Handle", "func handle", "package sample/user: removed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			files := map[string]string{
				"p/p.go": "package p\n" + aliases + function, "internal/q/q.go": "package q\n" + moved, "user/user.go": user,
			}
			edited := c.from == ""
			for name, text := range files {
				edited = edited || strings.Contains(text, c.from)
				files[name] = strings.Replace(text, c.from, c.to, 1)
			}
			if !edited {
				t.Fatalf("the sample module does not contain %q", c.from)
			}
			changes, err := incompatibleChanges(oldDir, writeModule(t, files))
			if err != nil {
				t.Fatal(err)
			}
			if c.want == "" && len(changes) > 0 {
				t.Errorf("got %q, want no incompatible change", changes)
			}
			if c.want != "" && !slices.ContainsFunc(changes, func(s string) bool { return strings.Contains(s, c.want) }) {
				t.Errorf("got %q, want a change with %q", changes, c.want)
			}
		})
	}
}

func TestModuleThatDoesNotCompileIsAnError(t *testing.T) {
	dir := writeModule(t, map[string]string{"p/p.go": "package p\n\nvar X undefined\n"})
	if _, err := incompatibleChanges(dir, dir); err == nil {
		t.Fatal("got no error")
	}
}

// A program can use the fields and methods of such a type, but cannot name it or its package.
func TestMovedTypesOfFieldsAreComparedInFull(t *testing.T) {
	module := func(dir, text string) string {
		return writeModule(t, map[string]string{
			"p/p.go":      "package p\n\nimport \"sample/" + dir + "\"\n\ntype Row struct{ Last *q.Request }\n",
			dir + "/q.go": "package q\n" + text,
		})
	}
	oldDir := module("internal/q", declarations)
	f := func(from, to, want string) {
		t.Helper()
		changes, err := incompatibleChanges(oldDir, module("internal/layer/q", strings.Replace(declarations, from, to, 1)))
		if got := strings.Join(changes, "\n"); err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q to %q: got %q and %v, want %q", from, to, got, err, want)
		}
	}
	f("", "", "")
	f("Count int", "", "Count: removed")
	f("Validate(", "validate(", "Validate: removed")
	f("type Kind int", "type Kind float64", "changed from int to float64")
}
