package tidy

import (
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

func TestComponentsDoNotHoldTheBroker(t *testing.T) {
	for _, s := range sources(t) {
		if s.dir() != "broker" || s.test() {
			continue
		}
		for n := range ast.Preorder(s.file) {
			fields, ok := n.(*ast.StructType)
			if !ok {
				continue
			}
			for part := range ast.Preorder(fields) {
				if name, ok := part.(*ast.Ident); ok && name.Name == "Broker" {
					t.Errorf("%s: a struct holds the Broker; give it what it uses", s.set.Position(name.Pos()))
				}
			}
		}
	}
}

// New data gets a component that owns it, rather than more methods on these types.
func TestLargeTypesDoNotGrow(t *testing.T) {
	methods := map[string]int{}
	for _, s := range sources(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv != nil && !s.test() {
				methods[s.dir()+"."+strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")]++
			}
		}
	}
	for name, limit := range map[string]int{"fsm.state": 276, "broker.Session": 167} {
		if n := methods[name]; n == 0 || n > limit {
			t.Errorf("%s has %d methods, want 1 to %d", name, n, limit)
		}
	}
}
