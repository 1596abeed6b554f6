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
func parseBody(text []byte) (body, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), text)
	if err != nil {
		return nil, notJSON(err.Error())
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return body{}, nil
	}
	if err := checkSyntax(text); err != nil {
		return nil, err
	}
	var b body
	if newDecoder(text).Decode(&b) != nil {
		return nil, notJSON("the body must be a JSON object")
	}
	return b, checkUniqueKeys(newDecoder(text))
}

func newDecoder(text []byte) *json.Decoder {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d
}

// checkSyntax returns an error unless text is valid JSON. Unlike a json.Decoder, it also rejects
// invalid UTF-8 and text after the value.
func checkSyntax(text []byte) error {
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

// checkUniqueKeys reads one value and refuses it if an object in it repeats a key. The value must
// have passed checkSyntax, which bounds its depth.
func checkUniqueKeys(d *json.Decoder) error {
	token, err := d.Token()
	open, nested := token.(json.Delim)
	if !nested {
		return err
	}
	seen := map[json.Token]bool{}
	for d.More() {
		if open == '{' {
			key, err := d.Token()
			if err != nil {
				return err
			}
			if seen[key] {
				return badRequest("key %.60q is given more than once", key)
			}
			seen[key] = true
		}
		if err := checkUniqueKeys(d); err != nil {
			return err
		}
	}
	_, err = d.Token()
	return err
}
