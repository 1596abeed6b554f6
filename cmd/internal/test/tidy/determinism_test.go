package tidy

import (
	"go/ast"
	"slices"
	"testing"
)

var nondeterministicPackages = []string{"time", "math/rand", "math/rand/v2", "crypto/rand", "hash/maphash", "net", "os"}

// goroutineFiles lists the state machine's files that may start goroutines, each with the reason.
// None does so during apply.
var goroutineFiles = map[string]string{
	"fsm/internal/msgstore/files.go":        "fsyncs message files for a snapshot",
	"fsm/internal/msgstore/restore_link.go": "links files and reads indexes for a restore",
}

// startsGoroutine reports whether n is a go statement or a use of a Go method, as of sync.WaitGroup.
func startsGoroutine(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		return true
	case *ast.SelectorExpr:
		return n.Sel.Name == "Go"
	}
	return false
}

// The state machine uses no clock, randomness or goroutine. The check covers fsm and all its
// subpackages except fsm/store, which does the file I/O.
func TestStateMachineIsDeterministic(t *testing.T) {
	for _, s := range sources(t) {
		if !within(s.name, "fsm") || within(s.name, "fsm/store") || s.test() {
			continue
		}
		for _, p := range s.imports() {
			if slices.Contains(nondeterministicPackages, p) {
				t.Errorf("%s imports %s", s.name, p)
			}
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if startsGoroutine(n) && goroutineFiles[s.name] == "" {
				t.Errorf("%s: goroutine in the state machine", s.set.Position(n.Pos()))
			}
			return true
		})
	}
}
