package pattern

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// Limits on a pattern. They bound the cost of compiling and matching it. See also MaxLargeSize.
const (
	MaxBytes        = 1024 // length of the text
	MaxInstructions = 1000 // size of the compiled pattern, including all of its assertions
	MaxAssertions   = 32   // look-ahead and look-behind assertions, and \Z
)

// Pattern is a compiled pattern. It is safe for concurrent use.
type Pattern struct {
	plain        *regexp.Regexp // nil if the pattern is extended or large
	extended     *matcher
	literal      *literal // nil unless a comparison of bytes can take the place of plain
	required     Pairs    // of the literal text that every match contains
	instructions int
	large        bool
}

// SyntaxError reports a pattern that is malformed or uses an unsupported construct.
type SyntaxError struct {
	Pattern string
	Cause   error
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("'%.1024s' is not a valid regular expression: %.1100v", e.Pattern, e.Cause)
}

// Compile compiles text. It returns a *SyntaxError, or an error that names the limit exceeded.
func Compile(text string) (*Pattern, error) {
	if len(text) <= MaxBytes {
		if p, err := compileSmall(text); !errors.Is(err, errTooComplex) {
			return p, err
		}
	}
	return compileLarge(text)
}

func compileSmall(text string) (*Pattern, error) {
	source := prefold(text)
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return compileExtended(text, false)
	}
	b := newBudget(text, MaxInstructions)
	if _, err := b.compile(tree); err != nil {
		return nil, err
	}
	plain, err := regexp.Compile(source)
	if err != nil {
		return nil, &SyntaxError{text, err}
	}
	return &Pattern{plain: plain, literal: asLiteral(tree), required: requiredPairs(tree, nil),
		instructions: MaxInstructions - b.left}, nil
}

func compileExtended(text string, large bool) (*Pattern, error) {
	translated, groups, err := translate(text, large)
	if err != nil {
		return nil, &SyntaxError{text, err}
	}
	limit := MaxLargeSize
	if !large {
		translated, limit = prefold(translated), MaxInstructions
	}
	tree, err := syntax.Parse(translated, syntax.Perl)
	if err != nil {
		return nil, &SyntaxError{text, explain(err, text)}
	}
	if tree.MaxCap() > len(groups) { // a disagreement with the parser must not stop a replica
		return nil, &SyntaxError{text, &syntax.Error{Code: syntax.ErrInternalError, Expr: text}}
	}
	c := compiler{groups: groups, budget: newBudget(text, limit), large: large}
	if large && repetitions(tree) > limit {
		return nil, c.budget.exceeded()
	}
	m, err := c.compile(tree)
	if err != nil {
		return nil, err
	}
	return &Pattern{extended: m, required: requiredPairs(tree, groups), instructions: limit - c.budget.left,
		large: large}, nil
}

// explain restates an error in the translated pattern in terms of the original text.
func explain(err error, text string) error {
	var e *syntax.Error
	switch {
	case !errors.As(err, &e):
		return err
	case e.Code == syntax.ErrInvalidRepeatOp && strings.HasSuffix(e.Expr, "+"):
		return unsupported("possessive quantifier", e.Expr, "remove the last +")
	case !strings.Contains(text, e.Expr):
		return &syntax.Error{Code: e.Code, Expr: text}
	}
	return err
}

// Extended reports whether the pattern is large or uses syntax that RE2 lacks.
func (p *Pattern) Extended() bool { return p.plain == nil }

// Instructions returns the size that MaxInstructions limits.
func (p *Pattern) Instructions() int { return p.instructions }

// Steps bounds the work of matching a name of the given bytes, in steps of about 15 ns.
func (p *Pattern) Steps(bytes int) int {
	if p.literal != nil {
		return 1 + bytes/32
	}
	return p.instructions * (bytes + 1)
}

// MatchString reports whether s contains a match of the pattern. As in package regexp, each byte of
// invalid UTF-8 counts as U+FFFD.
func (p *Pattern) MatchString(s string) bool {
	if p.literal != nil {
		if strings.IndexByte(s, '\n') < 0 {
			return p.literal.match(s)
		}
		if !strings.Contains(s, p.literal.text) {
			return false
		}
	}
	if p.plain != nil {
		return p.plain.MatchString(s)
	}
	return p.extended.match(s, 0)
}

// MatchBounded is MatchString, but a large pattern does not match if that takes more steps than any
// small one needs for a name of 255 bytes.
func (p *Pattern) MatchBounded(s string) bool {
	if p.large {
		return p.extended.match(s, MaxInstructions*256)
	}
	return p.MatchString(s)
}
