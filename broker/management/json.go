package management

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// malformedJSON is the error for a request body that is not a JSON object. The response's "reason"
// field must hold RabbitMQ's fixed text, so the actual cause goes in "detail".
type malformedJSON struct {
	errorBody
	Detail string `json:"detail"`
}

func (m *malformedJSON) Error() string { return m.Detail }

func notJSON(detail string) error {
	return &malformedJSON{errorBody{"bad_request", "not_json"}, detail}
}

// notJSONAt reports a syntax error at a byte offset of text. It quotes none of the text, which may
// hold a password.
func notJSONAt(text []byte, offset int, cause string) error {
	before := text[:offset]
	line := bytes.Count(before, []byte("\n")) + 1
	column := utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]) + 1
	return notJSON(fmt.Sprintf("line %d, column %d: %s", line, column, cause))
}

// syntaxContext matches the parts of encoding/json's error messages that do not depend on the text.
var syntaxContext = regexp.MustCompile(
	`(looking for beginning of|after) [a-z :-]+$|in string (literal|escape code)$|exceeded max depth$`)

// describeSyntaxError returns the cause of an error without the offending character.
func describeSyntaxError(err *json.SyntaxError) string {
	if strings.HasPrefix(err.Error(), "unexpected end") {
		return "unexpected end of JSON input"
	}
	return strings.TrimSpace("invalid character " + syntaxContext.FindString(err.Error()))
}

// parseBody decodes one JSON object, in UTF-8 or the encoding that a byte order mark names. It
// returns an empty object for blank text, and nil for the JSON value null.
// admit receives the number of values before they are built, and may wait or refuse.
func parseBody(text []byte, admit func(values int) error) (_ body, err error) {
	if len(text) > 0 && text[0] >= utf8.RuneSelf { // avoids a copy without a byte order mark
		if text, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), text); err != nil {
			return nil, notJSON(err.Error())
		}
	}
	r := valueReader{bytes.TrimSpace(text)}
	if len(r.rest) == 0 {
		return body{}, nil
	}
	values, ok := countValues(text)
	if !ok {
		return nil, badRequest("the body has more than %d JSON values, or %d arrays and objects; use fewer headers or arguments",
			maxValues, maxContainers)
	}
	if err := admit(values); err != nil {
		return nil, err
	}
	if err := checkSyntax(text); err != nil || string(r.rest) == "null" {
		return nil, err
	}
	if r.rest[0] != '{' {
		return nil, notJSON("the body must be a JSON object")
	}
	return r.object()
}

// checkSyntax returns an error unless text is valid JSON. Unlike a json.Decoder, it also rejects
// invalid UTF-8 and text after the value.
func checkSyntax(text []byte) error {
	if utf8.Valid(text) && json.Valid(text) {
		return nil
	}
	for offset := 0; offset < len(text); {
		r, size := utf8.DecodeRune(text[offset:])
		if r == utf8.RuneError && size == 1 {
			return notJSONAt(text, offset, "invalid UTF-8")
		}
		offset += size
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return notJSONAt(text, max(int(syntax.Offset)-1, 0), describeSyntaxError(syntax))
	}
	return nil
}
