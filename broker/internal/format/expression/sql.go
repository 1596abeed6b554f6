package expression

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	maxCharacters = 4096
	maxTokens     = 200 // also bounds the parser's recursion
	likePasses    = 8   // the cost of a short LIKE; see Filter.Passes
)

var (
	token = regexp.MustCompile(`'(?:[^']|'')*'|"(?:[^"]|"")*"|\[(?:[^\[\]]|\[\[|\]\])*\]|0[xX][[:xdigit:]]+|` +
		`\d+(?:\.\d+)?(?:[eE][-+]?\d+)?|[A-Za-z]\w*(?:\.[A-Za-z]\w*)?|<>|[<>!]=|\S`)
	keywords = strings.Fields("AND OR NOT LIKE IN IS NULL ESCAPE")
)

// parser is a recursive-descent parser of a WHERE clause. After an error it sees no more tokens.
type parser struct {
	filter *Filter
	tokens []string
	err    error
}

func (f *Filter) addSQL(source string) error {
	if utf8.RuneCountInString(source) > maxCharacters || !utf8.ValidString(source) {
		return fmt.Errorf("SQL must be at most %d characters of UTF-8", maxCharacters)
	}
	p := parser{filter: f, tokens: token.FindAllString(strings.TrimPrefix(source, "\ufeff"), maxTokens+1)}
	if len(p.tokens) > maxTokens {
		return fmt.Errorf("SQL may have at most %d tokens", maxTokens)
	}
	f.conditions = append(f.conditions, p.disjunction())
	if len(p.tokens) > 0 {
		p.expected("an operator or the end")
	}
	return p.err
}

func (p *parser) fail(err error) { p.err, p.tokens = cmp.Or(p.err, err), nil }

func (p *parser) expected(what string) {
	found := "the end"
	if len(p.tokens) > 0 {
		found = fmt.Sprintf("%.40q", p.tokens[0])
	}
	p.fail(fmt.Errorf("SQL: expected %s, found %s", what, found))
}

// accept consumes the next token if it is one of the choices, in any case. It returns the choice or "".
func (p *parser) accept(choices ...string) string {
	for _, choice := range choices {
		if len(p.tokens) > 0 && strings.EqualFold(p.tokens[0], choice) {
			p.tokens = p.tokens[1:]
			return choice
		}
	}
	return ""
}

func (p *parser) require(token string) {
	if p.accept(token) == "" {
		p.expected(token)
	}
}

func binary(apply func(string, value, value) value, op string, left, right term) term {
	return func(m *message) value { return apply(op, left(m), right(m)) }
}

func constant(v value) term { return func(*message) value { return v } }

// chain parses operands that are joined by left-associative operators.
func (p *parser) chain(operand func() term, apply func(string, value, value) value, operators ...string) term {
	t := operand()
	for op := p.accept(operators...); op != ""; op = p.accept(operators...) {
		t = binary(apply, op, t, operand())
	}
	return t
}

func (p *parser) disjunction() term { return p.chain(p.conjunction, connect, "OR") }
func (p *parser) conjunction() term { return p.chain(p.predicate, connect, "AND") }
func (p *parser) sum() term         { return p.chain(p.product, calculate, "+", "-") }
func (p *parser) product() term     { return p.chain(p.factor, calculate, "*", "/", "%") }

func (p *parser) predicate() term {
	if p.accept("NOT") != "" {
		return negate(p.predicate())
	}
	left := p.sum()
	if op := p.accept("=", "<>", "!=", "<", "<=", ">", ">="); op != "" {
		return binary(compare, strings.Replace(op, "!=", "<>", 1), left, p.sum())
	}
	t, is, not := left, p.accept("IS") != "", p.accept("NOT") != ""
	switch {
	case is:
		p.require("NULL")
		t = func(m *message) value { return truth(left(m).kind == null) }
	case p.accept("LIKE") != "":
		t = p.like(left)
	case p.accept("IN") != "":
		t = p.in(left)
	case not:
		p.expected("LIKE or IN")
	}
	if not {
		return negate(t)
	}
	return t
}

func (p *parser) in(left term) term {
	p.require("(")
	list := []term{p.sum()}
	for p.accept(",") != "" {
		list = append(list, p.sum())
	}
	p.require(")")
	return func(m *message) value {
		v := left(m)
		if v.kind == null {
			return v
		}
		return truth(slices.ContainsFunc(list, func(t term) bool { return compare("=", v, t(m)) == truth(true) }))
	}
}

func (p *parser) like(left term) term {
	source, escape := p.quoted(), []rune{-1}
	if p.accept("ESCAPE") != "" {
		escape = []rune(p.quoted())
	}
	if len(escape) != 1 {
		p.fail(fmt.Errorf("SQL: ESCAPE needs one character, found %d", len(escape)))
		return nil
	}
	pattern, err := compileLike(source, escape[0])
	if err != nil {
		p.fail(err)
		return nil
	}
	p.filter.Passes += likePasses + len(pattern.loops)
	return func(m *message) value {
		if v := left(m); v.kind == text {
			return truth(pattern.matches(v.text))
		}
		return value{}
	}
}

func (p *parser) startsWith(delimiters string) bool {
	return len(p.tokens) > 0 && strings.IndexByte(delimiters, p.tokens[0][0]) >= 0
}

func (p *parser) quoted() string {
	if !p.startsWith(`'"`) || len(p.tokens[0]) < 2 {
		p.expected("a string with a closing quote")
		return ""
	}
	s := p.accept(p.tokens[0])
	return strings.ReplaceAll(s[1:len(s)-1], s[:1]+s[:1], s[:1])
}

func (p *parser) factor() (t term) {
	switch word := p.accept("+", "-", "(", "TRUE", "FALSE", "UTC"); {
	case word == "+" || word == "-":
		return binary(calculate, word, constant(whole(0)), p.factor())
	case word == "(":
		defer p.require(")")
		return p.disjunction()
	case word == "UTC":
		p.require("(")
		p.require(")")
		return func(*message) value { return whole(time.Now().UnixMilli()) }
	case word != "":
		return constant(truth(word == "TRUE"))
	case p.startsWith(`'"`):
		return constant(value{kind: text, text: p.quoted()})
	case p.startsWith("0123456789"):
		t = number(p.tokens[0])
	case len(p.tokens) > 0:
		t = p.field(p.tokens[0])
	}
	if t == nil {
		p.expected("a value or a known field")
		return nil
	}
	p.tokens = p.tokens[1:]
	return t
}

// number parses a numeric or binary constant. It returns nil for an invalid one.
func number(s string) term {
	digits, isHex := strings.CutPrefix(strings.ToLower(s), "0x")
	if b, err := hex.DecodeString(digits); isHex && err == nil {
		return constant(value{kind: text, text: string(b)})
	}
	if n, err := strconv.ParseUint(s, 10, 64); err == nil {
		return constant(unsigned(n))
	}
	if f, err := strconv.ParseFloat(s, 64); err == nil {
		return constant(approximate(f))
	}
	return nil
}

// field returns nil if a token does not name a field.
func (p *parser) field(s string) term {
	section, name, qualified := strings.Cut(s, ".")
	switch section = strings.ToUpper(section); {
	case s[0] == '[' && len(s) > 1:
		return p.filter.applicationProperty(strings.NewReplacer("[[", "[", "]]", "]").Replace(s[1 : len(s)-1]))
	case section < "A" || section >= "[" || slices.Contains(keywords, section):
	case !qualified:
		return p.filter.applicationProperty(s)
	case section == "A" || section == "APPLICATION_PROPERTIES":
		return p.filter.applicationProperty(name)
	case section == "P" || section == "PROPERTIES":
		p.filter.Passes++
		return property(name)
	case (section == "H" || section == "HEADER") && strings.EqualFold(name, "priority"):
		return priority
	}
	return nil
}
