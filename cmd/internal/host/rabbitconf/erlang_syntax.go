package rabbitconf

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Limits on one file.
const (
	maxNesting = 32 // lists, tuples and maps within each other
	maxTerms   = 20_000
)

type termKind uint8

const (
	wordTerm termKind = iota // an atom or a number
	textTerm                 // a string or a binary
	listTerm                 // also a map, whose items are pairs
	tupleTerm
)

// term is a value in Erlang's syntax.
type term struct {
	kind  termKind
	text  string
	items []term
	line  int
}

func (v term) isScalar() bool { return v.kind <= textTerm }

// pair returns the parts of {Name, Value}.
func (v term) pair() (name string, value term, ok bool) {
	if v.kind != tupleTerm || len(v.items) != 2 || !v.items[0].isScalar() {
		return "", term{}, false
	}
	return v.items[0].text, v.items[1], true
}

// termReader parses terms. Its errors never quote the input, which may hold passwords.
type termReader struct {
	rest        string
	line, terms int
}

// parseTerm reads a file that has one term and a dot. A blank file is an empty list.
func parseTerm(file, text string) (term, error) {
	r := &termReader{rest: text, line: 1}
	if r.atEnd() {
		return term{kind: listTerm}, nil
	}
	v, err := r.term(0)
	if last := r.line; err == nil && !r.accept(".") {
		r.line, err = last, errors.New("the settings must end with a dot")
	} else if err == nil && !r.atEnd() {
		err = errors.New("text follows the final dot")
	}
	if err != nil {
		return v, fmt.Errorf("%s:%d: %w", file, r.line, err)
	}
	return v, nil
}

func (r *termReader) advance(to string) {
	r.line += strings.Count(r.rest[:len(r.rest)-len(to)], "\n")
	r.rest = to
}

// atEnd skips white space and comments, and reports whether nothing follows.
func (r *termReader) atEnd() bool {
	for {
		r.advance(strings.TrimLeft(r.rest, blanks+"\n\f"))
		if !strings.HasPrefix(r.rest, "%") {
			return r.rest == ""
		}
		_, after, _ := strings.Cut(r.rest, "\n")
		r.advance(after)
	}
}

// accept consumes a token if it is next.
func (r *termReader) accept(token string) (found bool) {
	r.atEnd()
	r.rest, found = strings.CutPrefix(r.rest, token)
	return found
}

var erlangWord = regexp.MustCompile(`^(?:[a-zA-Z][\w@]*|[+-]?\d[\d_]*(?:#\w+|\.\d+(?:[eE][+-]?\d+)?)?)`)

func (r *termReader) term(depth int) (v term, err error) {
	if r.atEnd() {
		return v, errors.New("a value is missing at the end of the file")
	}
	r.terms++
	switch v.line = r.line; {
	case r.terms > maxTerms:
		err = fmt.Errorf("the file has more than %d values", maxTerms)
	case depth > maxNesting:
		err = fmt.Errorf("values are nested more than %d levels deep", maxNesting)
	case r.accept("["):
		v.kind = listTerm
		v.items, err = r.items("]", depth, r.term)
	case r.accept("{"):
		v.kind = tupleTerm
		v.items, err = r.items("}", depth, r.term)
	case r.accept("#{"):
		v.kind = listTerm
		v.items, err = r.items("}", depth, r.association)
	case r.accept("<<"):
		v.kind = textTerm
		v.text, err = r.quoted(`"`)
		r.accept("/utf8")
		if err == nil && !r.accept(">>") {
			err = errors.New(`a binary must have the form <<"text">>`)
		}
	case r.rest[0] == '"':
		v.kind = textTerm
		v.text, err = r.quoted(`"`)
	case r.rest[0] == '\'':
		v.text, err = r.quoted("'")
	default:
		word := erlangWord.FindString(r.rest[:min(len(r.rest), 255)]) // Erlang's limit for atoms
		if word == "" {
			err = errors.New("a value is missing; check for a comma before a closing bracket")
		}
		v.text, r.rest = decimal(word), r.rest[len(word):]
	}
	return v, err
}

// decimal rewrites an integer such as 1_000 or 16#ff, and returns any other word as it is.
func decimal(word string) string {
	base, number := 10, strings.ReplaceAll(word, "_", "")
	if before, after, found := strings.Cut(number, "#"); found {
		base, _ = strconv.Atoi(before)
		number = after
	}
	if n, err := strconv.ParseInt(number, base, 64); err == nil {
		return strconv.FormatInt(n, 10)
	}
	return word
}

func (r *termReader) items(end string, depth int, read func(depth int) (term, error)) (items []term, _ error) {
	for opened := r.line; !r.accept(end); {
		if items != nil && !r.accept(",") {
			return nil, fmt.Errorf("a comma is missing, or the %s for line %d", end, opened)
		}
		item, err := read(depth + 1)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	return items, nil
}

func (r *termReader) association(depth int) (term, error) {
	key, err := r.term(depth)
	if err != nil {
		return key, err
	} else if !r.accept("=>") {
		return key, errors.New("=> is missing after the key of a map")
	}
	value, err := r.term(depth)
	return term{kind: tupleTerm, items: []term{key, value}, line: key.line}, err
}

// quoted reads and joins adjacent texts in the given quotes.
func (r *termReader) quoted(quote string) (string, error) {
	const escapes, meanings = "bdefnrstv", "\b\x7f\x1b\f\n\r \t\v"
	var text []byte
	for r.accept(quote) {
		n := 0
		for ; n < len(r.rest) && r.rest[n] != quote[0]; n++ {
			c := r.rest[n]
			if c == '\\' && n+1 < len(r.rest) {
				n++
				if c = r.rest[n]; strings.IndexByte("01234567x^", c) >= 0 {
					return "", errors.New("write the character itself in place of its numeric escape")
				} else if at := strings.IndexByte(escapes, c); at >= 0 {
					c = meanings[at]
				}
			}
			text = append(text, c)
		}
		if n == len(r.rest) {
			return "", errors.New("a closing quote is missing")
		} else if !utf8.ValidString(r.rest[:n]) || strings.Contains(r.rest[:n], "\x00") {
			return "", errors.New("the value is not UTF-8 text")
		}
		r.advance(r.rest[n+1:])
	}
	return string(text), nil
}
