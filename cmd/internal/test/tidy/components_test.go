package tidy

import (
	"go/ast"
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
