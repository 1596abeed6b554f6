package definitions

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// source is the text of one file: valid JSON in UTF-8, once decode has accepted it.
type source struct {
	name  string // "" for a request body
	order int    // position among the files of a document
	text  []byte
}

// value is a JSON value, identified by its place in a source. Nothing is decoded until it is asked
// for, so a large file needs little more memory than its text. The zero value is an absent value.
type value struct {
	source     *source
	start, end int
}

// decode converts data to UTF-8 and checks its syntax. It returns the top value or, with a cause,
// the place of the error. A cause never quotes the text, which may hold passwords.
func (s *source) decode(data []byte) (at value, cause string) {
	at.source = s
	s.text, _, _ = transform.Bytes(unicode.BOMOverride(fallbackEncoding(data)), data) // always a copy
	if !utf8.Valid(s.text) {
		for r, size := utf8.DecodeRune(s.text); r != utf8.RuneError || size != 1; {
			at.start += size
			r, size = utf8.DecodeRune(s.text[at.start:])
		}
		return at, "the text is not UTF-8; save the file in that encoding"
	}
	if at.start = s.skipSpace(0); at.start == len(s.text) {
		return at, "the file is empty; it must hold a JSON object"
	}
	s.blankTrailingCommas()
	if json.Valid(s.text) {
		return s.valueAt(at.start), ""
	}
	syntax, _ := errors.AsType[*json.SyntaxError](json.Unmarshal(s.text, new(json.RawMessage)))
	if syntax.Error() == "unexpected end of JSON input" {
		return value{source: s, start: len(s.text)}, "not JSON: the text ends early; the file may be truncated"
	}
	at.start = int(syntax.Offset) - 1
	if strings.HasSuffix(syntax.Error(), "exceeded max depth") {
		return at, "lists and objects are nested too deeply; it is not a definitions file"
	}
	if c := s.text[at.start]; c == '/' || c == '#' {
		return at, "not JSON: comments are not allowed"
	}
	return at, "not JSON: unexpected character; check the commas, colons, double quotes and brackets before it"
}

// fallbackEncoding recognizes UTF-16 without a byte order mark by its first, ASCII character.
func fallbackEncoding(data []byte) transform.Transformer {
	switch {
	case len(data) < 2:
	case data[0] == 0:
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewDecoder()
	case data[1] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewDecoder()
	}
	return transform.Nop
}

// blankTrailingCommas replaces each comma between a last item and its closing bracket with a space,
// which keeps all positions. RabbitMQ 3 accepts such commas.
func (s *source) blankTrailingCommas() {
	for i := 0; i < len(s.text); i++ {
		switch s.text[i] {
		case '"':
			i = s.skipString(i) - 1
		case ',':
			if next := s.skipSpace(i + 1); next < len(s.text) && (s.text[next] == ']' || s.text[next] == '}') {
				s.text[i] = ' '
			}
		}
	}
}

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\r' || c == '\t' }

func (s *source) skipSpace(i int) int {
	for i < len(s.text) && isSpace(s.text[i]) {
		i++
	}
	return i
}

// skipString returns the offset after the string whose opening quote is at i.
func (s *source) skipString(i int) int {
	for i++; i < len(s.text) && s.text[i] != '"'; i++ {
		if s.text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

// valueAt returns the value that starts at an offset of valid JSON.
func (s *source) valueAt(start int) value {
	i, depth := start, 0
	for ; i < len(s.text); i++ {
		switch c := s.text[i]; {
		case c == '"':
			i = s.skipString(i) - 1
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c == ',' || c == ':' || c == '}' || c == ']' || isSpace(c)):
			return value{s, start, i}
		case c == '}' || c == ']':
			depth--
		}
	}
	return value{s, start, i}
}

func (v value) raw() []byte { return v.source.text[v.start:v.end] }

// compactLen returns the length of the value without white space between its tokens.
func (v value) compactLen() (n int) {
	for i := v.start; i < v.end; {
		next := i + 1
		if v.source.text[i] == '"' {
			next = v.source.skipString(i)
		}
		n, i = n+next-i, v.source.skipSpace(next)
	}
	return n
}

// first returns the value's first byte, which tells its type. An absent value counts as null.
func (v value) first() byte {
	if v.source == nil {
		return 'n'
	}
	return v.source.text[v.start]
}

func (v value) isNull() bool   { return v.first() == 'n' }
func (v value) isText() bool   { return v.first() == '"' }
func (v value) isList() bool   { return v.first() == '[' }
func (v value) isObject() bool { return v.first() == '{' }

// isEmpty reports whether v is null, "", [] or {}.
func (v value) isEmpty() bool {
	if v.isList() || v.isObject() {
		return v.source.skipSpace(v.start+1) == v.end-1
	}
	return v.isNull() || v.isText() && v.end-v.start == 2
}

// text returns the content of a string, and the spelling of any other value.
func (v value) text() (text string) {
	raw := v.raw()
	switch {
	case !v.isText():
		return string(raw)
	case bytes.IndexByte(raw, '\\') < 0:
		return string(raw[1 : len(raw)-1])
	}
	_ = json.Unmarshal(raw, &text) // the syntax is valid
	return text
}

// children yields the items of a list, or the keys and values of an object in turn.
func (v value) children(yield func(value) bool) {
	s := v.source
	for i := s.skipSpace(v.start + 1); i < v.end-1; {
		child := s.valueAt(i)
		if !yield(child) {
			return
		}
		if i = s.skipSpace(child.end); i < v.end-1 {
			i = s.skipSpace(i + 1) // past the comma or colon
		}
	}
}

// members yields the keys and values of an object.
func (v value) members() iter.Seq2[string, value] {
	return func(yield func(string, value) bool) {
		var key value
		for child := range v.children {
			if key.source == nil {
				key = child
				continue
			}
			if !yield(key.text(), child) {
				return
			}
			key = value{}
		}
	}
}

// decodeJSON decodes valid JSON and keeps the spelling of numbers.
func decodeJSON[T any](text []byte) (decoded T) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	_ = d.Decode(&decoded) // a mismatched type leaves the zero value
	return decoded
}
