// Compat checks that the exported Go API of the working tree is compatible with that of
// earlier commits. It prints every incompatible change in a public package and exits with
// status 1 if there is one. Run it with `make api-check`, which is part of `make lint`, or:
//
//	go run -C test/compat . 9fb4cdf 68b3f63 79253ef9
//
// The comparison is done by golang.org/x/exp/apidiff. The stock apidiff command is not used
// because it matches a type from another package by import path and name only. When a type
// moves to an internal package and leaves an alias behind (type A = q.A), the command reports
// "changed from A to internal/q.A" although every program still compiles, and it no longer
// compares the fields and methods of that type. Filtering those messages would therefore hide
// real breakage. Instead, compat makes each such type look as if it were still declared in the
// public package, and then reports everything that apidiff finds. It does the same with internal
// types that a program reaches only through exported fields.
//
// Compat is a separate module so that its dependencies do not affect those of the broker.
package main

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: compat COMMIT...")
		os.Exit(2)
	}
	status := 0
	for _, commit := range os.Args[1:] {
		changes, err := changesSince(commit)
		switch {
		case err != nil:
			fmt.Fprintln(os.Stderr, "compat:", err)
			os.Exit(2)
		case len(changes) > 0:
			fmt.Printf("incompatible API changes since %s:\n%s\n", commit, strings.Join(changes, "\n"))
			status = 1
		default:
			fmt.Printf("the exported API is compatible with %s\n", commit)
		}
	}
	os.Exit(status)
}

// changesSince compares the module at the root of the current git repository with the same
// module at commit.
func changesSince(commit string) (changes []string, err error) {
	out, err := git(".", "rev-parse", "--show-toplevel")
	if err != nil {
		return nil, err
	}
	root := strings.TrimSpace(string(out))
	archive, err := git(root, "archive", "--format=zip", commit)
	if err != nil {
		return nil, err
	}
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		return nil, err
	}
	oldDir, err := os.MkdirTemp("", "queend-compat-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(oldDir)) }()
	if err := os.CopyFS(oldDir, files); err != nil {
		return nil, err
	}
	return incompatibleChanges(oldDir, root)
}

func git(dir string, args ...string) ([]byte, error) {
	cmd := exec.Command("git", args...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}

// incompatibleChanges compares two versions of a module and returns one line per change that
// can break a program written for the old version.
func incompatibleChanges(oldDir, newDir string) ([]string, error) {
	before, err := loadPublicAPI(oldDir)
	if err != nil {
		return nil, err
	}
	after, err := loadPublicAPI(newDir)
	if err != nil {
		return nil, err
	}
	var changes []string
	for _, change := range apidiff.ModuleChanges(before, after).Changes {
		if !change.Compatible {
			changes = append(changes, change.Message)
		}
	}
	return changes, nil
}

// loadPublicAPI returns the packages of the module in dir that another module can use: those
// that are neither commands nor internal and that export at least one name.
func loadPublicAPI(dir string) (*apidiff.Module, error) {
	// One call loads all packages, so they share the objects that adoptAliasedTypes modifies.
	// With NeedDeps it reads them from source, which is much faster than compiling them.
	loaded, err := packages.Load(&packages.Config{
		Dir:  dir,
		Mode: packages.NeedName | packages.NeedTypes | packages.NeedModule | packages.NeedImports | packages.NeedDeps,
	}, "./...")
	if err != nil {
		return nil, err
	}
	module := &apidiff.Module{}
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return nil, fmt.Errorf("loading %s: %w", p.PkgPath, p.Errors[0])
		}
		if p.Name == "main" || isInternal(p.Types) || !slices.ContainsFunc(p.Types.Scope().Names(), token.IsExported) {
			continue
		}
		adoptAliasedTypes(p.Types)
		module.Path = p.Module.Path
		module.Packages = append(module.Packages, p.Types)
	}
	for _, public := range module.Packages { // after all aliases, whose names take precedence
		for _, name := range public.Scope().Names() {
			if declared, ok := public.Scope().Lookup(name).(*types.TypeName); ok && declared.Exported() {
				adoptFieldTypes(public, declared.Type().Underlying())
			}
		}
	}
	if len(module.Packages) == 0 {
		return nil, fmt.Errorf("%s has no public packages", dir)
	}
	return module, nil
}

// adoptAliasedTypes redeclares in public, under the alias name, each internal type that public
// exports through an alias. Every use of a type points to the same TypeName, so overwriting
// that object also updates signatures and fields in other packages. If a type has several
// public aliases, the first one becomes its declaration.
func adoptAliasedTypes(public *types.Package) {
	for _, name := range public.Scope().Names() {
		alias, ok := public.Scope().Lookup(name).(*types.TypeName)
		if !ok || !alias.Exported() || !alias.IsAlias() {
			continue
		}
		// An instance of a generic type shares its TypeName with all other instances.
		named, ok := types.Unalias(alias.Type()).(*types.Named)
		if ok && named.TypeArgs().Len() == 0 && isInternal(named.Obj().Pkg()) {
			*named.Obj() = *types.NewTypeName(alias.Pos(), public, name, named)
		}
	}
}

// adoptFieldTypes redeclares in public the internal types that have no alias, and that a program
// reaches from t through exported fields. It can use their fields and methods, but not their import path.
func adoptFieldTypes(public *types.Package, t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if t.TypeArgs().Len() == 0 && isInternal(t.Obj().Pkg()) {
			*t.Obj() = *types.NewTypeName(t.Obj().Pos(), public, "_"+t.Obj().Name(), t) // an exported name must be in scope
			adoptFieldTypes(public, t.Underlying())
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() {
				adoptFieldTypes(public, field.Type())
			}
		}
	case interface{ Elem() types.Type }:
		adoptFieldTypes(public, t.Elem())
	}
}

func isInternal(p *types.Package) bool {
	return p != nil && slices.Contains(strings.Split(p.Path(), "/"), "internal")
}
