package pattern

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// wideRange is the number of characters from which prefold folds a range itself.
const wideRange = 1024

var (
	// re2Token matches a leading token of RE2 syntax other than a class. Its group holds any flags.
	re2Token = regexp.MustCompile(`^(?s)(?:\(\?([imsU-]*)[:)]|\(\?P?<\w+>|\\Q.*?(?:\\E|$)|` +
		`\\[pPx]\{[^}]*\}?|\\x..?|\\[pP]?.|.)`)
	// leadingItem matches the next item of a class. Its group holds the end of a range.
	leadingItem = regexp.MustCompile(`^(?s)(?:\[:.*?:\]|\\[pP](?:\{[^}]*\}|.)|\\[dDsSwW]|` +
		`(?:` + classChar + `|\])(?:-(` + classChar + `))?)`)
)

// prefold returns a text that regexp/syntax parses to the same tree or error, but in milliseconds.
// The parser folds the case of a range one character at a time, which can take seconds for one
// pattern, so prefold writes out the case-insensitive classes that have wide ranges.
func prefold(text string) string {
	if !strings.Contains(text, "(?") {
		return text
	}
	var out strings.Builder
	folding := []bool{false} // for each open group
	for text != "" {
		match, top := re2Token.FindStringSubmatch(text), len(folding)-1
		token, replacement := match[0], match[0]
		set, cleared, _ := strings.Cut(match[1], "-")
		folds := (folding[top] || strings.Contains(set, "i")) && !strings.Contains(cleared, "i")
		switch {
		case !utf8.ValidString(token), token == "(" && strings.HasPrefix(text, "(?"), token == ")" && top == 0:
			return out.String() + text // the parser stops here
		case token == "[":
			c, ok := readClass(text)
			if !ok {
				return out.String() + "(?-i)" + text // the parser stops in this class
			}
			if token, replacement = c.text, c.text; folds && len(c.wide) > 0 {
				replacement = c.folded()
			}
		case token == ")":
			folding = folding[:top]
		case token[0] == '(' && strings.HasSuffix(token, ")"):
			folding[top] = folds
		case token[0] == '(':
			folding = append(folding, folds)
		}
		out.WriteString(replacement)
		text = text[len(token):]
	}
	return out.String()
}

// class is a valid character class.
type class struct {
	text   string
	opener string     // [ or [^
	narrow string     // the items, with each wide range reduced to its last character
	wide   []interval // the wide ranges
}

type interval struct{ lo, hi rune }

func (r interval) String() string { return fmt.Sprintf(`\x{%x}-\x{%x}`, r.lo, r.hi) }

// readClass reads the class at the start of text. ok is false if it is malformed.
func readClass(text string) (c class, ok bool) {
	c.opener = "["
	if strings.HasPrefix(text, "[^") {
		c.opener = "[^"
	}
	rest := text[len(c.opener):]
	for c.narrow == "" || !strings.HasPrefix(rest, "]") {
		match := leadingItem.FindStringSubmatch(rest)
		if match == nil {
			return c, false
		}
		item := match[0]
		rest = rest[len(item):]
		if item[0] == ']' || item[0] == '^' {
			item = `\` + item
		}
		if match[1] != "" {
			if r := rangesOf("[" + item + "]"); len(r) == 2 && r[1]-r[0] >= wideRange {
				c.wide, item = append(c.wide, interval{r[0], r[1]}), interval{r[1], r[1]}.String()
			}
		}
		c.narrow += item
	}
	c.text = text[:len(text)-len(rest)+1]
	_, err := syntax.Parse(c.text, syntax.Perl)
	return c, err == nil
}

// rangesOf returns the first and last character of each range in a class of three or more
// characters, or nil if it is malformed.
func rangesOf(class string) []rune {
	tree, err := syntax.Parse(class+"*", syntax.Perl) // a class on its own may become a dot
	if err != nil || tree.Op != syntax.OpStar {
		return nil
	}
	return tree.Sub[0].Rune
}

// folded returns an expression for the class, for use where case is ignored.
func (c class) folded() string {
	var list strings.Builder
	list.WriteString(c.opener)
	first := c.wide[0]
	for r := range slices.Chunk(rangesOf("(?i)["+interval{first.hi - 2, first.hi}.String()+c.narrow+"]"), 2) {
		list.WriteString(interval{r[0], r[1]}.String())
	}
	for _, r := range c.wide {
		list.WriteString(r.String())
	}
	covered := func(char rune) bool {
		return slices.ContainsFunc(c.wide, func(r interval) bool { return r.lo <= char && char <= r.hi })
	}
	for _, cases := range caseSets() {
		if slices.ContainsFunc(cases, covered) {
			for _, char := range cases {
				if !covered(char) {
					fmt.Fprintf(&list, `\x{%x}`, char)
				}
			}
		}
	}
	list.WriteString("]")
	// The parser shares equal classes between alternatives, which changes the number of instructions.
	// The result must therefore remain a class, and have the flag for folding. The empty class has it.
	switch r := rangesOf(list.String()); {
	case slices.Equal(r, []rune{0, unicode.MaxRune}):
		return `[\x00-\x{10FFFF}]`
	case slices.Equal(r, []rune{0, '\n' - 1, '\n' + 1, unicode.MaxRune}):
		return `[^\n]`
	}
	return `(?:[^\x00-\x{10FFFF}]|(?-i:` + list.String() + `))`
}

// caseSets returns the sets of characters that differ only in case.
var caseSets = sync.OnceValue(func() (sets [][]rune) {
	for char := range rune(unicode.CaseRanges[len(unicode.CaseRanges)-1].Hi + 1) {
		if unicode.SimpleFold(char) < char { // the last of its set
			set := []rune{char}
			for other := unicode.SimpleFold(char); other != char; other = unicode.SimpleFold(other) {
				set = append(set, other)
			}
			sets = append(sets, set)
		}
	}
	return sets
})
