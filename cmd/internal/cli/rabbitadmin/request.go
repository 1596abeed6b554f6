package rabbitadmin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// object is a JSON object whose values stay encoded.
type object map[string]json.RawMessage

func encode[T string | bool | object](value T) json.RawMessage {
	text, _ := json.Marshal(value) // an object's values have been checked
	return text
}

// take removes a field, so that it is not part of the request's body.
func (c *call) take(key string) string {
	value := c.fields[key]
	delete(c.fields, key)
	return value
}

// route returns the command's method and path, and takes the fields that the path has.
func (c *call) route() (method, path string, err error) {
	method, template, _ := strings.Cut(c.command.request, " ")
	var segments []string
	for segment := range strings.SplitSeq(template, "/") {
		key := strings.Trim(segment, "{}")
		switch _, isField := c.fields[key]; {
		case segment == givenVhost && c.options["vhost"] == "":
			continue
		case segment == givenVhost, segment == "{vhost}" && !isField:
			segment = cmp.Or(c.options["vhost"], c.options["declare_vhost"], "/")
		case segment == "{exchange}":
			segment = cmp.Or(c.take(key), "amq.default")
		case segment == "{kind}":
			kind := c.take("destination_type")
			if !slices.Contains([]string{"queue", "exchange", "q", "e"}, kind) {
				return "", "", errors.New("the destination's type must be queue or exchange")
			}
			segment = kind[:1]
		case segment != key:
			segment = c.take(key)
		}
		if segment == "" || segment == "." || segment == ".." { // the API or a proxy would select another route
			return "", "", fmt.Errorf("%s must not be %q", key, segment)
		}
		segments = append(segments, segment)
	}
	return method, adminapi.Path(segments...), nil
}

// body encodes the remaining fields. Those whose keys begin with x- join the field arguments.
func (c *call) body() (object, error) {
	body := object{}
	for _, key := range slices.Sorted(maps.Keys(c.fields)) {
		value, err := encodeField(key, c.fields[key])
		if err != nil {
			return nil, err
		}
		if !strings.HasPrefix(key, "x-") {
			body[key] = value
			continue
		}
		var arguments object
		if json.Unmarshal(body["arguments"], &arguments) != nil || arguments == nil {
			return nil, errors.New("arguments must be a JSON object")
		}
		if arguments[key] == nil || c.version == 1 { // version 2's default type must not replace a given one
			arguments[key] = value
		}
		body["arguments"] = encode(arguments)
	}
	return body, nil
}

func encodeField(key, text string) (json.RawMessage, error) {
	switch key {
	case "durable", "auto_delete", "internal", "tracing":
		on, err := strconv.ParseBool(text)
		if err != nil {
			return nil, fmt.Errorf("%s must be true or false", key)
		}
		return encode(on), nil
	case "arguments", "definition", "properties", "value", "priority", "count", "x-max-length-bytes", "x-stream-max-segment-size-bytes":
		var value json.RawMessage
		if err := json.Unmarshal([]byte(text), &value); err != nil {
			return nil, fmt.Errorf("%s is not valid JSON: %w", key, err)
		}
		return value, nil
	}
	return encode(text), nil
}

// request sends the command's request, and returns the response. query is "" or begins with "?".
func (c *call) request(query string) ([]byte, error) {
	method, path, err := c.route()
	if err != nil {
		return nil, err
	}
	if method == http.MethodGet || method == http.MethodDelete {
		return c.send(method, path+query, nil)
	}
	body, err := c.body()
	if err != nil {
		return nil, err
	}
	return c.send(method, path+query, encode(body))
}

// refusals holds the words by which scripts recognize a status.
var refusals = map[int]string{http.StatusUnauthorized: "Access refused", http.StatusNotFound: "Not found"}

// send sends a request once.
func (c *call) send(method, path string, body []byte) (response []byte, err error) {
	err = c.api.Do(c.ctx, method, path, body, &response)
	if words := refusals[adminapi.Status(err)]; words != "" {
		return nil, fmt.Errorf("%s: %s: %w", words, path, err)
	}
	if err == nil && len(response) > 0 && !json.Valid(response) {
		return nil, errors.New("the response is not that of a management API; check the port and --path-prefix")
	}
	return response, err
}
