package stomp

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/fsm"
)

const topicExchange = "amq.topic"

// The prefixes of destinations.
const (
	toQueue     = "/queue/"
	toExisting  = "/amq/queue/"
	toTopic     = "/topic/"
	toExchange  = "/exchange/"
	toReply     = "/reply-queue/"
	toTemporary = "/temp-queue/"
)

var prefixes = [...]string{toQueue, toExisting, toTopic, toExchange, toReply, toTemporary}

// destination is a parsed destination header. That of a queue has no exchange, and its name as the key.
type destination struct {
	text, prefix  string
	exchange, key string
}

// cutPrefix returns the prefix of a destination and the rest, or "" and text.
func cutPrefix(text string) (prefix, rest string) {
	for _, p := range &prefixes {
		if strings.HasPrefix(text, p) || text == p[:len(p)-1] {
			return p, text[min(len(p), len(text)):]
		}
	}
	return "", text
}

// destinationOf returns the destination of a SEND or SUBSCRIBE. It shares no memory with f.
func (n *connection) destinationOf(f *frame.Frame) (_ destination, err error) {
	text, found := f.Lookup("destination")
	if !found {
		return destination{}, refuse("Missing destination", `%s needs the header "destination", such as /queue/orders.`, f.Command)
	}
	if text == "" || text != n.destination.text {
		n.destination, err = parseDestination(strings.Clone(text))
	}
	return n.destination, err
}

func parseDestination(text string) (destination, error) {
	prefix, name := cutPrefix(text)
	d := destination{text: text, prefix: prefix, key: name}
	switch {
	case prefix == "" && strings.Contains(text, "/"):
		return destination{}, refuse("Unknown destination", "The destination %.300q must start with "+
			"/queue/, /topic/, /exchange/, /amq/queue/ or /reply-queue/.", text)
	case prefix == "":
		d.prefix = toQueue
	case prefix == toTopic:
		d.exchange = topicExchange
	case prefix == toExchange:
		name, d.key, _ = strings.Cut(name, "/")
		d.exchange = strings.ReplaceAll(name, "%2F", "/")
	}
	hasSlash := strings.Contains(d.key, "/")
	d.key = strings.ReplaceAll(d.key, "%2F", "/")
	var problem string
	switch {
	case prefix == toTemporary:
		problem = `belongs only in the header "reply-to", which also subscribes to it`
	case name == "":
		problem = "lacks a name"
	case hasSlash && prefix != toTopic && prefix != toReply:
		problem = "has too many parts; write a slash within a name as %2F"
	case !isName(d.exchange) || !isName(d.key):
		problem = "must consist of " + validNames
	default:
		return d, nil
	}
	return destination{}, refuse("Invalid destination", "The destination %.300q %s.", text, problem)
}

var validNames = fmt.Sprintf("names of at most %d bytes without line breaks", fsm.MaxNameBytes)

func isName(text string) bool {
	return len(text) <= fsm.MaxNameBytes && !strings.ContainsAny(text, "\r\n")
}

// appendDestination appends the destination of a delivery.
func appendDestination(b []byte, exchange, key string) []byte {
	switch {
	case exchange == "":
		b = append(b, toQueue...)
	case exchange == topicExchange:
		b = append(b, toTopic...)
	case key == "":
		b = appendName(append(b, toExchange...), exchange)
	default:
		b = append(appendName(append(b, toExchange...), exchange), '/')
	}
	return appendName(b, key)
}

// appendName percent-encodes the same bytes as RabbitMQ.
func appendName(b []byte, name string) []byte {
	const digits = "0123456789ABCDEF"
	for _, c := range []byte(name) {
		if c < ' ' || c > 127 || c == '/' || c == '%' {
			b = append(b, '%', digits[c>>4], digits[c&15])
		} else {
			b = append(b, c)
		}
	}
	return b
}
