package management

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

// body is the JSON object in a request.
type body map[string]any

// rawBody reads the request body, up to the route's limit.
func (c *call) rawBody() ([]byte, error) { return c.read(c.r.Body) }

// read reads all of r, which reads from the request body.
func (c *call) read(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(r)
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, bodyTooLarge(large.Limit)
	}
	if refusal, ok := errors.AsType[*httpError](err); ok {
		return nil, refusal
	}
	if errors.Is(err, fairshare.ErrEvicted) {
		c.w.Header().Set("Connection", "close") // the rest of the body is not read
		return nil, unavailable(err.Error() + "; the request had no effect, and a message in it was not enqueued")
	}
	if err != nil {
		return nil, badRequest("cannot read the request body")
	}
	return text, nil
}

func bodyTooLarge(limit int64) error {
	return &httpError{http.StatusRequestEntityTooLarge,
		errorBody{"bad_request", fmt.Sprintf("the request body exceeds %d MiB", limit>>20)}}
}

// body reads and parses the request body. An empty body is treated as an empty object.
func (c *call) body() (body, error) {
	if c.parsed != nil {
		return c.parsed, nil
	}
	text, err := c.admittedBody()
	if err != nil {
		return nil, err
	}
	b, err := parseBody(text, c.admitValues)
	if err != nil {
		return nil, err
	}
	if b == nil && c.r.Method != http.MethodDelete { // some clients encode an absent body as null
		return nil, notJSON("the body must be a JSON object")
	}
	c.parsed = b
	return b, nil
}

// flag returns a boolean field, or false if it is absent. It also accepts strings, which some tools
// send.
func (b body) flag(name string) (bool, error) {
	switch v := b[name].(type) {
	case nil:
		return false, nil
	case bool:
		return v, nil
	case string:
		if value, ok := parseBool(v); ok || v == "" {
			return value, nil
		}
	}
	return false, badRequest("%s must be true or false, not %.60v", name, b[name])
}

// text returns a string field, or fallback if it is absent.
func (b body) text(name, fallback string) (string, error) {
	switch v := b[name].(type) {
	case nil:
		return fallback, nil
	case string:
		return v, nil
	}
	return "", badRequest("%s must be a string, not %.60v", name, b[name])
}

// keyword is like text, but trims the value and converts it to lower case.
func (b body) keyword(name, fallback string) (string, error) {
	text, err := b.text(name, fallback)
	return strings.ToLower(strings.TrimSpace(text)), err
}

// arguments returns the "arguments" field as an encoded AMQP field table.
func (b body) arguments() ([]byte, error) { return b.table("arguments") }

// table returns an object field as an encoded AMQP field table, or nil if it is absent.
func (b body) table(name string) ([]byte, error) {
	fields, err := b.nested(name)
	if err != nil {
		return nil, err
	}
	table, err := jsontable.Encode(fields)
	if err != nil {
		return nil, badRequest("%s: %v", name, err)
	}
	return table, nil
}

// nested returns an object field, or nil if it is absent.
func (b body) nested(name string) (body, error) {
	switch v := b[name].(type) {
	case nil:
		return nil, nil
	case map[string]any:
		return v, nil
	case []any:
		if len(v) == 0 { // some languages encode an empty object as []
			return nil, nil
		}
	}
	return nil, badRequest("%s must be an object, not %.60v", name, b[name])
}

// fromTable converts an encoded AMQP field table to a JSON object.
func fromTable(table []byte) object { return jsontable.DecodeCompact(table) }
