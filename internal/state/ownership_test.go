package state

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// entities are the types whose fields only apply may change, except for the listed fields,
// which are not logged. Cursor is missing because plans change copies of it.
var entities = map[string][]string{
	"State":       {"Observer", "FileObserver"},
	"Queue":       {"Local"},
	"Group":       {"Local"},
	"Label":       {"Local"},
	"Flow":        {"Local"},
	"DeadLetter":  {"Signature"},
	"ObjectTable": nil,
	"Partition":   {"AwaitsFlush", "RetentionDue", "RetentionBlocked", "RetentionAt", "Oldest"},
	"Tail":        nil,
}

// The fields are exported so that other packages can read them. A write from there would be
// in no log record, and so would be lost at the next restart.
func TestOnlyThisPackageAssignsToLoggedFields(t *testing.T) {
	const format = "{{.ImportPath}}\t{{.Export}}\t{{.Dir}}\t{{join .GoFiles \" \"}}\t{{join .Imports \" \"}}"
	out, err := exec.Command("go", "list", "-export", "-deps", "-f", format, "queend/internal/broker").Output()
	if err != nil {
		t.Fatal(err)
	}
	fset, exports, allowed := token.NewFileSet(), map[string]string{}, 0
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
	for line := range strings.Lines(string(out)) { // dependencies come first
		column := strings.Split(line, "\t")
		if exports[column[0]] = column[1]; !slices.Contains(strings.Fields(column[4]), "queend/internal/state") {
			continue
		}
		var files []*ast.File
		for name := range strings.FieldsSeq(column[3]) {
			file, err := parser.ParseFile(fset, filepath.Join(column[2], name), nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		info := &types.Info{Selections: map[*ast.SelectorExpr]*types.Selection{}}
		if _, err := config.Check(column[0], fset, files, info); err != nil {
			t.Fatal(err)
		}
		for _, target := range assignedIn(files) {
			switch entity, field := entityField(info, target); {
			case slices.Contains(entities[entity], field):
				allowed++
			case entity != "":
				t.Errorf("%v: only an event may change %s.%s", fset.Position(target.Pos()), entity, field)
			}
		}
	}
	if allowed == 0 {
		t.Error("the check found not even the assignments that are allowed")
	}
}

// assignedIn returns the expressions that are assigned to, counted up or down, or deleted from.
func assignedIn(files []*ast.File) (targets []ast.Expr) {
	for _, file := range files {
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.AssignStmt:
				targets = append(targets, node.Lhs...)
			case *ast.IncDecStmt:
				targets = append(targets, node.X)
			case *ast.CallExpr:
				if name, ok := node.Fun.(*ast.Ident); ok && (name.Name == "delete" || name.Name == "clear") {
					targets = append(targets, node.Args[0])
				}
			}
		}
	}
	return targets
}

// entityField returns the innermost field of an entity that an expression is part of.
func entityField(info *types.Info, target ast.Expr) (entity, field string) {
	switch target := target.(type) {
	case *ast.IndexExpr:
		return entityField(info, target.X)
	case *ast.SelectorExpr:
		selection := info.Selections[target]
		if selection == nil {
			return "", ""
		}
		name, ours := strings.CutPrefix(strings.TrimPrefix(selection.Recv().String(), "*"), "queend/internal/state.")
		if _, listed := entities[name]; ours && listed {
			return name, target.Sel.Name
		}
		return entityField(info, target.X)
	}
	return "", ""
}
