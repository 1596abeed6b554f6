package pattern

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// A large pattern exceeds MaxBytes or MaxInstructions, as a generated list of names does. It may not
// use the constructs that are slow to compile at that size.
const (
	MaxLargeSize  = 40_000 // bytes, and instructions
	maxLargeDepth = 16     // of groups
)

var (
	foldFlag = regexp.MustCompile(`\(\?[msU]*i`)
	// wideRangeEnd matches the end of a range that may lie outside ASCII.
	wideRangeEnd = regexp.MustCompile(`-(?:\\[x0-7]|[^\x00-\x7f])`)
)

// Large reports whether the pattern exceeds MaxBytes or MaxInstructions.
func (p *Pattern) Large() bool { return p.large }

func compileLarge(text string) (*Pattern, error) {
	if len(text) > MaxLargeSize {
		return nil, fmt.Errorf("a pattern of %d bytes is longer than %d", len(text), MaxLargeSize)
	}
	if construct := slowConstruct(text); construct != "" {
		return nil, fmt.Errorf("a pattern of more than %d bytes or %d instructions cannot have %s",
			MaxBytes, MaxInstructions, construct)
	}
	return compileExtended(text, true)
}

// slowConstruct names the first construct that a large pattern may not have, or returns "".
func slowConstruct(text string) string {
	folds := foldFlag.MatchString(text)
	for depth := 0; text != ""; {
		length, _, _ := nextToken(text)
		token := text[:length]
		text = text[length:]
		switch unescaped := strings.ReplaceAll(token, `\\`, "_"); {
		case strings.HasPrefix(token, `\Q`), strings.HasPrefix(token, "(?#"):
		case strings.Contains(unescaped, `\p`), strings.Contains(unescaped, `\P`):
			return `Unicode classes such as \pL`
		case token[0] == '[' && folds && wideRangeEnd.MatchString(token):
			return "both (?i) and ranges outside ASCII"
		case token[0] == '[' && strings.Count(token[1:], "[:") > strings.Count(token, ":]"):
			return "an unclosed [: in a class"
		case token == ")":
			depth--
		case token[0] == '(':
			depth++
			if depth > maxLargeDepth {
				return fmt.Sprintf("more than %d levels of groups", maxLargeDepth)
			}
		}
	}
	return ""
}

// repetitions returns how many copies the counted repetitions in tree stand for, without nesting.
// Simplifying the tree allocates that many nodes.
func repetitions(tree *syntax.Regexp) (n int) {
	if tree.Op == syntax.OpRepeat {
		n = max(tree.Min, tree.Max)
	}
	for _, sub := range tree.Sub {
		n += repetitions(sub)
	}
	return n
}
