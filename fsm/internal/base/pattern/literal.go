package pattern

import (
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// literal is a pattern of the most common form: a text, which may be empty, with an optional ^ and
// .* before it and an optional .* and $ after it.
type literal struct {
	text           string
	atStart, atEnd bool
}

// asLiteral returns nil if the expression has another form.
func asLiteral(re *syntax.Regexp) *literal {
	parts := []*syntax.Regexp{re}
	if re.Op == syntax.OpConcat {
		parts = re.Sub
	}
	cut := func(op syntax.Op) bool {
		found := len(parts) > 0 && parts[0].Op == op && (op != syntax.OpStar || parts[0].Sub[0].Op == syntax.OpAnyCharNotNL)
		if found {
			parts = parts[1:]
		}
		return found
	}
	var l literal
	l.atStart = cut(syntax.OpBeginText)
	l.atStart = !cut(syntax.OpStar) && l.atStart
	if len(parts) > 0 {
		if l.text = exactText(parts[0]); l.text != "" {
			parts = parts[1:]
		}
	}
	open := cut(syntax.OpStar)
	l.atEnd = cut(syntax.OpEndText) && !open
	cut(syntax.OpEmptyMatch)
	if len(parts) > 0 {
		return nil
	}
	return &l
}

// exactText returns the only bytes that an expression matches if it is a literal, and otherwise "".
func exactText(re *syntax.Regexp) string {
	// U+FFFD also matches invalid bytes, and is what a surrogate would be encoded as.
	if re.Op != syntax.OpLiteral || re.Flags&syntax.FoldCase != 0 || slices.Contains([]rune(string(re.Rune)), utf8.RuneError) {
		return ""
	}
	return string(re.Rune)
}

// match matches a name that has no newline, which a dot would not match.
func (l *literal) match(name string) bool {
	switch {
	case l.atStart && l.atEnd:
		return name == l.text
	case l.atStart:
		return strings.HasPrefix(name, l.text)
	case l.atEnd:
		return strings.HasSuffix(name, l.text)
	}
	return strings.Contains(name, l.text)
}
