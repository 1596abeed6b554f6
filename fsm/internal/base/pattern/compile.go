package pattern

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
)

// budget compiles the programs of one pattern and limits their total size.
type budget struct {
	text        string // the pattern, for errors
	limit, left int    // instructions
}

func newBudget(text string, limit int) *budget { return &budget{text: text, limit: limit, left: limit} }

var errTooComplex = errors.New("too complex")

func (b *budget) exceeded() error {
	return fmt.Errorf("pattern '%.1024s' is %w: it compiles to more than %d instructions; use fewer repetitions",
		b.text, errTooComplex, b.limit)
}

func (b *budget) compile(tree *syntax.Regexp) (*syntax.Prog, error) {
	tree = tree.Simplify()
	// Repetitions can expand to a million instructions, so the plainly large ones are not compiled.
	if leastSize(tree, b.left) <= b.left {
		compiled, err := syntax.Compile(tree)
		if err != nil {
			return nil, &SyntaxError{b.text, err}
		}
		b.left -= len(compiled.Inst)
		if b.left >= 0 {
			return compiled, nil
		}
	}
	return nil, b.exceeded()
}

// leastSize returns a lower bound on the instructions that a simplified tree compiles to. It stops
// counting above limit.
func leastSize(tree *syntax.Regexp, limit int) (size int) {
	switch tree.Op {
	case syntax.OpLiteral:
		return len(tree.Rune)
	case syntax.OpNoMatch, syntax.OpConcat, syntax.OpAlternate:
	default:
		size = 1
	}
	for _, sub := range tree.Sub {
		if size > limit {
			break
		}
		size += leastSize(sub, limit-size)
	}
	return size
}

// compiler turns the tree of a translated pattern into a matcher.
type compiler struct {
	groups     []group // by group number minus one
	budget     *budget
	large      bool
	assertions []assertion
}

func (c *compiler) compile(tree *syntax.Regexp) (*matcher, error) {
	main, err := c.program(tree, false)
	if err != nil {
		return nil, err
	}
	return &matcher{main: main, assertions: c.assertions}, nil
}

// program compiles tree, and before it the assertions that it contains.
func (c *compiler) program(tree *syntax.Regexp, backward bool) (program, error) {
	tree, err := c.rewrite(tree, backward)
	if err != nil {
		return program{}, err
	}
	compiled, err := c.budget.compile(tree)
	if err != nil {
		return program{}, err
	}
	return newProgram(compiled, backward), nil
}

// rewrite returns a copy of tree without ordinary groups, in which each assertion is an empty group
// numbered by its index in c.assertions. If backward is set, the copy matches from right to left.
func (c *compiler) rewrite(tree *syntax.Regexp, backward bool) (*syntax.Regexp, error) {
	if tree.Op == syntax.OpCapture {
		if g := c.groups[tree.Cap-1]; g.assertion {
			return c.extract(tree.Sub[0], g)
		}
		return c.rewrite(tree.Sub[0], backward)
	}
	out := *tree
	out.Sub = make([]*syntax.Regexp, len(tree.Sub))
	for i, sub := range tree.Sub {
		var err error
		if out.Sub[i], err = c.rewrite(sub, backward); err != nil {
			return nil, err
		}
	}
	switch {
	case c.large && out.Op == syntax.OpAlternate:
		return factor(&out), nil
	case backward && out.Op == syntax.OpConcat:
		slices.Reverse(out.Sub)
	case backward && out.Op == syntax.OpLiteral:
		out.Rune = slices.Clone(out.Rune)
		slices.Reverse(out.Rune)
	}
	return &out, nil
}

// extract compiles the body of an assertion and returns the empty group that stands for it. A
// look-ahead runs backward, so that its matches finish at the positions where it holds.
func (c *compiler) extract(body *syntax.Regexp, g group) (*syntax.Regexp, error) {
	p, err := c.program(body, !g.behind)
	if err != nil {
		return nil, err
	}
	index := len(c.assertions)
	if index == MaxAssertions {
		return nil, fmt.Errorf("pattern '%.1024s' has more than %d assertions: combine some, as in (?!a|b)",
			c.budget.text, MaxAssertions)
	}
	c.assertions = append(c.assertions, assertion{program: p, negated: g.negated})
	empty := &syntax.Regexp{Op: syntax.OpEmptyMatch}
	return &syntax.Regexp{Op: syntax.OpCapture, Cap: index, Sub: []*syntax.Regexp{empty}}, nil
}
