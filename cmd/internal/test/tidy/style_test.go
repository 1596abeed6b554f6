package tidy

import (
	"bytes"
	"go/ast"
	"go/token"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

const (
	maxLines = 500

	// maxCommentColumns allows some slack over the 100 columns at which comments wrap.
	maxCommentColumns = 110
)

func TestFileLength(t *testing.T) {
	for _, s := range sources(t) {
		n := bytes.Count(s.text, []byte("\n"))
		if n > maxLines && !ast.IsGenerated(s.file) {
			t.Errorf("%s has %d lines, more than %d; split it", s.name, n, maxLines)
		}
	}
}

// Directives and preformatted lines, which start with a tab, are exempt.
func TestCommentsAreWrapped(t *testing.T) {
	for _, s := range sources(t) {
		for i, line := range strings.Split(string(s.text), "\n") {
			n := utf8.RuneCountInString(line)
			if n > maxCommentColumns && strings.HasPrefix(strings.TrimSpace(line), "// ") && !ast.IsGenerated(s.file) {
				t.Errorf("%s:%d: comment has %d columns; wrap it at 100", s.name, i+1, n)
			}
		}
	}
}

// A statement in front of a condition is easy to overlook, unless it sets what the condition tests.
func TestOneStatementOnALine(t *testing.T) {
	for _, s := range sources(t) {
		for n := range ast.Preorder(s.file) {
			var first ast.Stmt
			switch n := n.(type) {
			case *ast.IfStmt:
				first = n.Init
			case *ast.SwitchStmt:
				first = n.Init
			case *ast.TypeSwitchStmt:
				first = n.Init
			}
			a, assigns := first.(*ast.AssignStmt)
			if first != nil && !(assigns && (a.Tok == token.DEFINE || a.Tok == token.ASSIGN)) {
				t.Errorf("%s: put the call or increment on a line of its own", s.set.Position(first.Pos()))
			}
		}
	}
}

func TestPackagesAreDocumented(t *testing.T) {
	documented := map[string]bool{}
	for _, s := range sources(t) {
		documented[s.dir()] = documented[s.dir()] || !s.test() && s.file.Doc != nil
	}
	for dir, ok := range documented {
		if !ok {
			t.Errorf("%s has no package comment", dir)
		}
	}
}

// Tests wait for conditions. Files that use synctest are exempt, because sleeping is how virtual
// time advances.
func TestTestsDoNotSleep(t *testing.T) {
	for _, s := range sources(t) {
		if !s.test() || slices.Contains(s.imports(), "testing/synctest") {
			continue
		}
		s.selectors(func(pkg, name string, at token.Position) {
			if pkg == "time" && name == "Sleep" {
				t.Errorf("%s: time.Sleep in a test", at)
			}
		})
	}
}
