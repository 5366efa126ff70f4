package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"strings"
	"unicode/utf8"
)

const (
	maxColumns = 120

	tooLong = "the line is longer than 120 columns, with four for a tab"
	hidden  = "the if hides a statement: give it a line of its own"
	mixed   = "the expression mixes && with ||: name its parts"
)

type finding struct {
	line   int
	advice string
}

// checkFile checks the length of all lines of a file, and the syntax tree if the file is Go.
func checkFile(path string) (findings []finding, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(string(text), "\n") {
		if utf8.RuneCountInString(strings.ReplaceAll(line, "\t", "    ")) > maxColumns {
			findings = append(findings, finding{i + 1, tooLong})
		}
	}
	if !strings.HasSuffix(path, ".go") {
		return findings, nil
	}
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for node := range ast.Preorder(file) {
		if s, ok := node.(*ast.IfStmt); ok && hidesStatement(s) {
			findings = append(findings, finding{positions.Position(s.If).Line, hidden})
		}
		if e, ok := node.(*ast.BinaryExpr); ok && mixesOperators(e) {
			findings = append(findings, finding{positions.Position(e.OpPos).Line, mixed})
		}
	}
	return findings, nil
}

// hidesStatement allows two statements before a condition: the declaration of a variable that the
// condition tests, and the assignment in `if err = f(); err != nil`.
func hidesStatement(s *ast.IfStmt) bool {
	assignment, ok := s.Init.(*ast.AssignStmt)
	if !ok {
		return s.Init != nil
	}
	if assignment.Tok != token.DEFINE && types.ExprString(s.Cond) != "err != nil" {
		return true
	}
	for _, variable := range assignment.Lhs {
		for node := range ast.Preorder(s.Cond) {
			if name, ok := node.(*ast.Ident); ok && name.Name == types.ExprString(variable) {
				return false
			}
		}
	}
	return true
}

var otherOperator = map[token.Token]token.Token{token.LAND: token.LOR, token.LOR: token.LAND}

func mixesOperators(e *ast.BinaryExpr) bool {
	for _, operand := range []ast.Expr{e.X, e.Y} {
		if negation, ok := operand.(*ast.UnaryExpr); ok {
			operand = negation.X
		}
		if inner, ok := ast.Unparen(operand).(*ast.BinaryExpr); ok && inner.Op == otherOperator[e.Op] {
			return true
		}
	}
	return false
}
