package pattern

import (
	"fmt"
	"regexp"
	"strings"
)

// group describes a capturing group of a translated pattern. The zero value is an ordinary group.
type group struct{ assertion, behind, negated bool }

var assertionOpeners = []struct {
	text  string
	group group
}{
	{"(?=", group{assertion: true}},
	{"(?!", group{assertion: true, negated: true}},
	{"(?<=", group{assertion: true, behind: true}},
	{"(?<!", group{assertion: true, behind: true, negated: true}},
}

// The parts of a character class, in the order in which regexp/syntax tries them.
const (
	classChar = `(?:\\x\{[^}]*\}|\\x..|\\[0-7]{1,3}|\\.|[^\]])`
	classItem = `(?:\[:\^?[a-z]+:\]|\\[pP](?:\{[^}]*\}|.)|\\[dDsSwW]|` +
		classChar + `(?:-` + classChar + `)?)`
)

var (
	// characterClass matches a leading character class, in which a first ] is a literal.
	characterClass = regexp.MustCompile(
		`^(?s)\[\^?(?:\](?:-` + classChar + `)?|` + classItem + `)` + classItem + `*\]`)
	// namedGroup matches the opening of a named group in any of its three spellings.
	namedGroup = regexp.MustCompile(`^\(\?(?:P?<\w+>|'\w+')`)
	// octalEscape matches the escapes that start like a back-reference but denote a character.
	octalEscape = regexp.MustCompile(`^\\[1-7][0-7]`)
)

// unsupportedConstructs lists the PCRE constructs that are refused by name. The first match counts.
var unsupportedConstructs = []struct {
	opener       *regexp.Regexp
	name, remedy string
}{
	{regexp.MustCompile(`^(\(\?(R|[+-]?\d+|&|P>)|\\g[<'])`), "recursion", "write the group out"},
	{regexp.MustCompile(`^(\\[1-9gk]|\(\?P=)`), "back-reference", "list the alternatives with |"},
	{regexp.MustCompile(`^\(\?>`), "atomic group", "use (?:...)"},
	{regexp.MustCompile(`^\(\?\(`), "conditional", "use alternatives that start with assertions"},
	{regexp.MustCompile(`^\(\*[A-Za-z:]\w*`), "control verb", "remove it"},
	{regexp.MustCompile(`^\(\?[imsU-]*x`), "free-spacing flag", "remove it and the white space"},
	{regexp.MustCompile(`^\(\?#[^)]*\)[+?]`), "quantifier after a comment", "move the comment"},
}

func unsupported(name, text, remedy string) error {
	return fmt.Errorf("%s `%s` is not supported: %s", name, text, remedy)
}

// translate rewrites text in RE2 syntax, with a capturing group in place of each assertion. It
// returns all capturing groups in the order of their numbers. Malformed text is left for the parser
// to report. In a large pattern, alternatives begin with an empty group: otherwise the parser
// extracts their common prefixes, which takes quadratic time.
func translate(text string, large bool) (string, []group, error) {
	var out strings.Builder
	var groups []group
	for text != "" {
		if err := checkSupported(text); err != nil {
			return "", nil, err
		}
		length, replacement, opens := nextToken(text)
		if opens != nil {
			groups = append(groups, *opens)
		}
		out.WriteString(replacement)
		text = text[length:]
		if large && replacement == "|" && text != "" && !strings.ContainsAny(text[:1], "*+?") {
			out.WriteString("(?:)")
		}
	}
	return out.String(), groups, nil
}

// checkSupported returns an error if text starts with an unsupported construct.
func checkSupported(text string) error {
	if text[0] != '(' && text[0] != '\\' || octalEscape.MatchString(text) {
		return nil
	}
	for _, c := range unsupportedConstructs {
		if found := c.opener.FindString(text); found != "" {
			return unsupported(c.name, found, c.remedy)
		}
	}
	return nil
}

// nextToken returns the length of the first token of text, its RE2 spelling, and the capturing
// group that it opens, if any.
func nextToken(text string) (length int, replacement string, opens *group) {
	length = 1
	switch {
	case text[0] == '(':
		return openingToken(text)
	case text[0] == '[':
		if length = len(characterClass.FindString(text)); length == 0 {
			length = len(text)
		}
	case strings.HasPrefix(text, `\Z`): // the end, or before a final newline
		return len(`\Z`), `(\n?\z)`, &group{assertion: true}
	case strings.HasPrefix(text, `\Q`):
		_, rest, _ := strings.Cut(text[len(`\Q`):], `\E`)
		length = len(text) - len(rest)
	case text[0] == '\\':
		length = min(2, len(text))
	}
	return length, text[:length], nil
}

// openingToken is nextToken for a text that starts with a parenthesis.
func openingToken(text string) (length int, replacement string, opens *group) {
	if !strings.HasPrefix(text, "(?") {
		return 1, "(", &group{}
	}
	// The empty quotation keeps the tokens on either side apart: (?=?i) must not become (?i).
	const separator = `\Q\E`
	for _, o := range assertionOpeners {
		if strings.HasPrefix(text, o.text) {
			return len(o.text), "(" + separator, &o.group
		}
	}
	if opener := namedGroup.FindString(text); opener != "" {
		return len(opener), "(?:", nil
	}
	if strings.HasPrefix(text, "(?|") { // a branch reset affects only the numbers of groups
		return len("(?|"), "(?:", nil
	}
	if end := strings.IndexByte(text, ')'); end >= 0 && strings.HasPrefix(text, "(?#") {
		return end + 1, separator, nil
	}
	return len("(?"), "(?", nil
}
