package tidy

import (
	"go/ast"
	"go/token"
	"slices"
	"testing"
)

// In these files, a field named Protocol describes a listener or a shovel's setting, not a client.
var otherProtocolFields = []string{"broker/management/nodes.go", "broker/internal/format/spec/spec.go"}

// A comparison would treat a new protocol like an existing one without anyone deciding that.
func TestProtocolNamesAreNotCompared(t *testing.T) {
	for _, s := range sources(t) {
		if !within(s.name, "broker") || s.test() || slices.Contains(otherProtocolFields, s.name) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if slices.ContainsFunc(comparedIn(n), namesProtocol) {
				t.Errorf("%s compares a protocol; add a column to broker/internal/format/protocols", s.set.Position(n.Pos()))
			}
			return true
		})
	}
}

func comparedIn(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		if n.Op == token.EQL || n.Op == token.NEQ {
			return []ast.Expr{n.X, n.Y}
		}
	case *ast.SwitchStmt:
		return []ast.Expr{n.Tag}
	case *ast.CaseClause:
		return n.List
	}
	return nil
}

// namesProtocol matches x.Protocol, protocols.X and protocols.X.Name().
func namesProtocol(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.CallExpr:
		method, ok := e.Fun.(*ast.SelectorExpr)
		return ok && method.Sel.Name == "Name" && namesProtocol(method.X)
	case *ast.SelectorExpr:
		pkg, ok := e.X.(*ast.Ident)
		return e.Sel.Name == "Protocol" || ok && pkg.Name == "protocols"
	}
	return false
}
