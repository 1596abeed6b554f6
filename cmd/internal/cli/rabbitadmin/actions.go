package rabbitadmin

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

func change(c *call) error {
	if _, err := c.request(""); err != nil {
		return c.unlessIdempotent(err)
	}
	if c.version == 1 {
		c.announce(c.words[1] + " " + c.words[0] + "d")
	}
	return nil
}

func (c *call) unlessIdempotent(err error) error {
	if c.fields["idempotently"] != "" && adminapi.Status(err) == http.StatusNotFound {
		return nil
	}
	return err
}

func declareStream(c *call) error {
	c.fields["x-queue-type"], c.fields["durable"] = "stream", "true"
	return change(c)
}

func declareUser(c *call) error {
	_, hasPassword := c.fields["password"]
	if _, hasHash := c.fields["password_hash"]; !hasPassword && !hasHash {
		return errors.New("give the user a password or a password hash")
	}
	if name := strings.ToLower(c.fields["hashing_algorithm"]); strings.HasPrefix(name, "sha") {
		c.fields["hashing_algorithm"] = "rabbit_password_hashing_" + name
	}
	return change(c)
}

// unbind deletes the binding with the given routing key and arguments.
func unbind(c *call) error {
	var arguments object
	if json.Unmarshal([]byte(c.fields["arguments"]), &arguments) != nil {
		return errors.New("arguments must be a JSON object")
	}
	method, path, err := c.route()
	if err != nil {
		return err
	}
	response, err := c.send(method, path, nil)
	var bindings []struct {
		RoutingKey string `json:"routing_key"`
		ID         string `json:"properties_key"`
		Arguments  object
	}
	if err := cmp.Or(err, json.Unmarshal(response, &bindings)); err != nil {
		return c.unlessIdempotent(err)
	}
	same := func(a, b json.RawMessage) bool { return spaced(a) == spaced(b) }
	for _, b := range bindings {
		if b.RoutingKey == c.fields["routing_key"] && maps.EqualFunc(b.Arguments, arguments, same) {
			_, err := c.send(http.MethodDelete, path+"/"+url.PathEscape(b.ID), nil)
			return c.unlessIdempotent(err)
		}
	}
	return c.unlessIdempotent(&adminapi.Error{Status: http.StatusNotFound, Reason: "no binding has this routing key and these arguments"})
}

func check(c *call) error {
	_, err := c.request("")
	if err == nil {
		c.announce("health check passed")
	}
	return err
}

// queueColumns maps version 2's names for the columns of a queue to the API's.
var queueColumns = map[string]string{"queue_type": "type", "consumer_count": "consumers", "message_count": "messages",
	"unacknowledged_message_count": "messages_unacknowledged"}

// list prints the objects of a route, by default in the given comma-separated columns, or else in all.
func list(defaults string) func(*call) error {
	return func(c *call) error {
		chosen := c.take("columns")
		if chosen == "" && c.depth() == 1 && !strings.HasSuffix(c.options["format"], "json") {
			chosen = defaults
		}
		columns := strings.Fields(strings.ReplaceAll(chosen, ",", " "))
		if c.version == 2 && strings.HasPrefix(c.command.request, "GET queues/") {
			for i, name := range columns {
				columns[i] = cmp.Or(queueColumns[name], name)
			}
		}
		query := url.Values{"columns": {strings.Join(columns, ",")}, "sort": {c.options["sort"]},
			"sort_reverse": {strings.ToLower(c.options["sort_reverse"])}}
		maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
		response, err := c.request("?" + query.Encode())
		if err != nil {
			return err
		}
		return c.print(response, columns)
	}
}

// maxInputBytes limits a payload or a definitions file. It is above the node's limits.
const maxInputBytes = 256 << 20

// read returns the content of a file, or for "-" of standard input.
func (c *call) read(file string) ([]byte, error) {
	source := c.In
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		source = f
	}
	data, err := io.ReadAll(io.LimitReader(source, maxInputBytes+1))
	if len(data) > maxInputBytes {
		return nil, fmt.Errorf("the input exceeds %d MiB", maxInputBytes>>20)
	}
	return data, err
}

func publish(c *call) error {
	file := c.take("payload_file")
	if _, given := c.fields["payload"]; !given || file != "" {
		payload, err := c.read(cmp.Or(file, "-"))
		if err != nil {
			return err
		}
		c.fields["payload"], c.fields["payload_encoding"] = base64.StdEncoding.EncodeToString(payload), "base64"
	}
	c.fields["payload_encoding"] = cmp.Or(c.fields["payload_encoding"], "string")
	response, err := c.request("")
	var result struct{ Routed bool }
	switch err := cmp.Or(err, json.Unmarshal(response, &result)); {
	case err != nil:
		return err
	case result.Routed:
		c.announce("Message published")
	default:
		c.announce("Message published but NOT routed")
	}
	return nil
}

func get(c *call) error {
	if file := c.take("payload_file"); file != "" {
		return c.getInto(file)
	}
	response, err := c.request("")
	if err != nil {
		return err
	}
	return c.print(response, nil)
}

// getInto writes the payload of one message to a file, which it tries before the message is removed.
func (c *call) getInto(file string) error {
	if c.fields["count"] != "1" {
		return errors.New("payload_file holds one message; remove count")
	}
	f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	c.fields["encoding"] = "base64"
	response, err := c.request("")
	var messages []struct{ Payload []byte }
	if err := cmp.Or(err, json.Unmarshal(response, &messages)); err != nil {
		return err
	}
	if len(messages) == 0 {
		return errors.New("the queue has no message for payload_file")
	}
	if err := os.WriteFile(file, messages[0].Payload, 0o600); err != nil {
		return err
	}
	return c.print(response, []string{"routing_key", "exchange", "message_count", "payload_bytes", "redelivered"})
}

func exportDefinitions(c *call) error {
	file := c.fields["file"]
	response, err := c.request("")
	if err != nil {
		return err
	}
	if file == "-" {
		_ = atomicfile.MakePrivate(c.Out) // RabbitMQ's command prints no warning
		c.printJSON(response)
		return nil
	}
	if err := atomicfile.WritePrivate(file, response); err != nil {
		return err
	}
	c.announce(fmt.Sprintf("Exported definitions for %s to %q", c.options["hostname"], file))
	return nil
}

func importDefinitions(c *call) error {
	if (c.fields["file"] == "") == (c.fields["stdin"] == "") {
		return errors.New("give either a file or --stdin")
	}
	file := cmp.Or(c.fields["file"], "-")
	document, unreadable := c.read(file)
	method, path, err := c.route()
	if err := cmp.Or(unreadable, err); err != nil {
		return err
	}
	response, err := c.send(method, path+"?report=true", document)
	if err != nil {
		return err
	}
	var report adminapi.Report
	_ = json.Unmarshal(response, &report) // RabbitMQ sends none
	for _, note := range report.Skipped {
		c.warn("skipped " + note.String())
	}
	for _, note := range report.Warnings {
		c.warn(note.String())
	}
	c.announce(fmt.Sprintf("Uploaded definitions from %q to %s.", file, c.options["hostname"]))
	return nil
}
