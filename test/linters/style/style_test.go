package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestEachRuleFiresAndSparesTheIdioms(t *testing.T) {
	t.Chdir(t.TempDir())
	f := func(line, want string) {
		t.Helper()
		write(t, "a.go", "package a\nfunc _() {\n"+line+"\n}\n")
		findings, err := checkFile("a.go")
		got := ""
		for _, finding := range findings {
			got += finding.advice
		}
		if err != nil || got != want {
			t.Errorf("%s: got %q and %v, want %q", line, got, err, want)
		}
	}
	f("\t//"+strings.Repeat("ä", 114), "")
	f("\t//"+strings.Repeat("a", 115), tooLong)

	f("if a {}", "")
	f("if err := f(); err != nil {}", "")
	f("if n, err = f(); err != nil {}", "")
	f("if v, ok := m[k]; ok && a {}", "")
	f("if err = f(); a != nil {}", hidden)
	f("if n = f(); err != nil {}", hidden)
	f("if more = f(); more {}", hidden)
	f("if v := f(); a {}", hidden)
	f("if n++; n > 1 {}", hidden)
	f("if a {} else if f(); b {}", hidden)

	f("_ = a && b+1 > c && f(d || e)", "")
	f("_ = a || b && c", mixed)
	f("_ = (a || b) && c", mixed)
	f("_ = a && !(b || c)", mixed)
}

func TestOnlyNewLinesAreReported(t *testing.T) {
	t.Chdir(t.TempDir())
	run := func(command string) {
		t.Helper()
		if _, err := git(strings.Fields(command)...); err != nil {
			t.Fatal(err)
		}
	}
	const old, added = "package a\nvar _ = a || b && c\n", "var _ = d || e && f\n"
	write(t, "changed.go", old)
	write(t, "shortened.go", old+"// deleted\n")
	write(t, "moved.go", old+"// moved\n")
	write(t, "deleted.go", "package b\n")
	run("init --quiet")
	run("add .")
	run("-c user.name=a -c user.email=a@example.com commit --quiet --no-gpg-sign --message old")
	run("mv moved.go renamed.go")
	run("rm deleted.go")
	write(t, "changed.go", old+added)
	write(t, "shortened.go", old)
	write(t, "api/console/static/new.js", strings.Repeat("a", 121))

	got, err := checkSince("HEAD")
	want := []string{"changed.go:3: " + mixed, "api/console/static/new.js:1: " + tooLong}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
