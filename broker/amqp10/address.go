package amqp10

import (
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const managementAddress = "/management"

// address is where a message is published. With the default exchange, key is the name of a queue.
type address struct {
	exchange, key string
	keyInSubject  bool // the forms /exchange/X and /queue take the key from each message
}

// isQueue reports whether the address names a queue, rather than an exchange or a reply consumer.
func (a address) isQueue() bool {
	return a.exchange == "" && !a.keyInSubject && !broker.IsReply(a.exchange, a.key)
}

// parseAddress returns the first valid reading of an address.
func parseAddress(text string) (address, error) {
	a, err := parseEncoded(text)
	if err != nil {
		if older, ok := parseOlder(text); ok {
			return older, nil
		}
	}
	return a, err
}

// resolve is parseAddress, but prefers the older reading if only its queue or exchange can be found.
func (s *session) resolve(text string) (address, error) {
	a, err := parseAddress(text)
	older, ok := parseOlder(text)
	if !ok || older == a || a.exchange != "" && older.exchange == a.exchange {
		return a, err
	}
	for _, reading := range []address{a, older} {
		if reading.exchange == "" {
			err = s.checkQueue(reading.key)
		} else {
			err = s.ExchangeExists(s.Context(), reading.exchange)
		}
		if err == nil || interrupted(err) {
			return reading, err
		}
	}
	return a, nil
}

// parseOlder reads an address as RabbitMQ reads its version 1, whose only escape is %2F.
func parseOlder(text string) (a address, ok bool) {
	parts := strings.SplitN(text, "/", 5)
	for i := range parts {
		parts[i] = strings.ReplaceAll(parts[i], "%2F", "/")
	}
	switch n, last := len(parts), parts[len(parts)-1]; {
	case n == 1:
		a.key = last
	case parts[0] != "":
	case n == 2 && last == "queue":
		a.keyInSubject = true
	case n == 3 && parts[1] == "queue", n == 4 && parts[1] == "amq" && parts[2] == "queue":
		a.key = last
	case n == 3 && parts[1] == "topic" && last != "":
		a.exchange, a.key = "amq.topic", last
	case (n == 3 || n == 4) && parts[1] == "exchange" && parts[2] != "" && parts[2] != "amq.default":
		a.exchange, a.key = parts[2], strings.Join(parts[3:], "")
		a.keyInSubject = a.key == ""
	}
	return a, a != address{} && checkNames(a.exchange, a.key) == nil
}

// parseEncoded reads a path whose segments are percent-encoded, or the literal name of a queue.
func parseEncoded(text string) (a address, err error) {
	if text != "" && text[0] != '/' {
		return address{key: text}, checkNames(text)
	}
	parts, err := splitPath(text)
	if err != nil {
		return a, err
	}
	switch n, kind := len(parts), parts[0]; {
	case n == 2 && (kind == "queues" || kind == "queue"), n == 3 && kind == "amq" && parts[1] == "queue":
		a.key = parts[n-1]
	case n == 2 && kind == "topic":
		a = address{"amq.topic", parts[1], parts[1] == ""}
	case (n == 2 || n == 3) && (kind == "exchanges" || kind == "exchange"):
		a = address{parts[1], strings.Join(parts[2:], ""), kind == "exchange" && (n == 2 || parts[2] == "")}
		if a.exchange == "" || a.exchange == "amq.default" {
			return a, amqp10.Errorf(amqp10.InvalidField, "address '%s' names the default exchange; use /queues/NAME", text)
		}
	}
	if a == (address{}) {
		return a, amqp10.Errorf(amqp10.InvalidField,
			"address '%s' is not /queues/NAME, /exchanges/NAME or /exchanges/NAME/KEY; write a '/' in a name as %%2F", text)
	}
	return a, nil
}

// splitPath returns the decoded segments of a path: at least one, and at most four.
func splitPath(path string) (parts []string, err error) {
	parts = strings.SplitN(strings.TrimPrefix(path, "/"), "/", 4)
	for i := range parts {
		if parts[i], err = url.PathUnescape(parts[i]); err != nil {
			return nil, amqp10.Errorf(amqp10.InvalidField, "address '%s' has an %v", path, err)
		}
	}
	return parts, checkNames(parts...)
}

// checkNames refuses a name or key that AMQP 0-9-1 could not express.
func checkNames(names ...string) error {
	for _, name := range names {
		if len(name) > fsm.MaxNameBytes {
			return amqp10.Errorf(amqp10.InvalidField, "the name '%.40s...' is longer than %d bytes", name, fsm.MaxNameBytes)
		}
	}
	return nil
}
