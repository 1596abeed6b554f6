package stomp

import (
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const subscriptionPrefix = "stomp-subscription-"

// The queue arguments that headers can set. Those that are neither text nor boolean are integers.
var (
	queueArguments   = append(fsm.QueueArgumentNames(), "x-message-deduplication")
	booleanArguments = []string{"x-single-active-consumer", "x-message-deduplication"}
	textArguments    = []string{"x-queue-type", "x-dead-letter-exchange", "x-dead-letter-routing-key", "x-dead-letter-strategy",
		"x-overflow", "x-queue-mode", "x-queue-master-locator", "x-queue-leader-locator", "x-delayed-retry-type", "x-max-age",
		"x-group-key", "x-deduplication-header"}
)

// comparedArguments are the queue arguments that RabbitMQ reads from headers.
var comparedArguments = []string{"x-queue-type", "x-expires", "x-message-ttl", "x-dead-letter-exchange", "x-dead-letter-routing-key",
	"x-max-length", "x-max-length-bytes", "x-max-priority", "x-max-age", "x-stream-max-segment-size-bytes", "x-stream-filter-size-bytes"}

// isOptional reports whether RabbitMQ ignores the header of a queue argument. Working programs disagree
// about such a header, so it matters only for a new queue.
func isOptional(name string) bool {
	return slices.Contains(queueArguments, name) && !slices.Contains(comparedArguments, name)
}

// options converts the headers that configure queues and consumers. It keeps the first error.
type options struct {
	*frame.Frame
	err error
}

func (o *options) invalid(name, want string) {
	o.err = cmp.Or(o.err, invalidHeader(name, o.Get(name), want))
}

func (o *options) text(name string) string { return strings.TrimSpace(o.Get(name)) }

func (o *options) is(name, value string) bool { return strings.EqualFold(o.text(name), value) }

func (o *options) boolean(name string, otherwise bool) bool {
	if o.text(name) == "" {
		return otherwise
	}
	if !o.is(name, "true") && !o.is(name, "false") {
		o.invalid(name, "true or false")
	}
	return o.is(name, "true")
}

func (o *options) integer(name string) int64 {
	value, err := strconv.ParseInt(o.text(name), 10, 64)
	if err != nil && o.Has(name) {
		o.invalid(name, "an integer")
	}
	return value
}

// durable reads that header or its alias. The alias is also a message's property, where RabbitMQ
// ignores other values than true and false.
func (o *options) durable(otherwise bool) bool {
	return o.boolean("durable", o.is("persistent", "true") || otherwise && !o.is("persistent", "false"))
}

// queue returns the declaration for a destination that has one.
func (o *options) queue(d destination) broker.Queue {
	q := broker.Queue{Name: strings.Clone(o.Get("x-queue-name")), Durable: o.durable(d.prefix == toQueue),
		Exclusive: d.prefix == toExchange, AutoDelete: true, Arguments: o.queueArguments(d)}
	switch {
	case d.prefix == toQueue:
		q.Name, q.Exclusive, q.AutoDelete = d.key, !q.Durable, !q.Durable
	case !isName(q.Name):
		o.invalid("x-queue-name", "one of the "+validNames)
	case q.Name != "":
	case q.Durable:
		q.Name = durableName(d.key, o.Get("id"))
	default: // no later connection could find it
		q.Name, q.Exclusive = reserved.NewName(subscriptionPrefix), true
	}
	q.Exclusive, q.AutoDelete = o.boolean("exclusive", q.Exclusive), o.boolean("auto-delete", q.AutoDelete)
	return q
}

// durableName returns RabbitMQ's name for the queue of a durable subscription, so that a migrated
// backlog is found. It hashes a pair of strings in Erlang's external term format.
func durableName(key, id string) string {
	term := []byte{0x83, 0x68, 2}
	for _, text := range []string{key, id} {
		if text == "" {
			term = append(term, 0x6a)
		} else {
			term = append(binary.BigEndian.AppendUint16(append(term, 0x6b), uint16(len(text))), text...)
		}
	}
	sum := md5.Sum(term)
	return subscriptionPrefix + base64.RawURLEncoding.EncodeToString(sum[:])
}

func (o *options) queueArguments(d destination) []byte {
	arguments := amqp091.Map{}
	for _, h := range o.Headers {
		earlier := o.err
		switch {
		case !slices.Contains(queueArguments, h.Name):
		case h.Name == "x-overflow" && (d.exchange != "" || strings.HasPrefix(d.key, subscriptionPrefix)):
			// A full subscription would disconnect the publishers.
		case h.Name == "x-deduplication-header" && o.Command == "SEND" && !o.Has("x-deduplication-window") &&
			!o.Has("x-deduplication-size"): // the message's key, as RabbitMQ's deduplication plugin calls it
		case slices.Contains(textArguments, h.Name):
			arguments[h.Name] = o.text(h.Name)
		case slices.Contains(booleanArguments, h.Name):
			arguments[h.Name] = o.boolean(h.Name, false)
		default:
			arguments[h.Name] = o.integer(h.Name)
		}
		if o.err != earlier && isOptional(h.Name) { // the leader refuses the value if the queue is new
			arguments[h.Name], o.err = o.text(h.Name), earlier
		}
	}
	return o.encode(arguments)
}

func (o *options) consumerArguments() []byte {
	arguments := amqp091.Map{}
	for _, h := range o.Headers {
		switch h.Name {
		case "x-priority":
			arguments[h.Name] = o.integer(h.Name)
		case streamarg.MatchUnfilteredName:
			arguments[h.Name] = o.boolean(h.Name, false)
		case streamarg.CursorName:
			arguments[h.Name] = h.Value
		case streamarg.FilterName:
			var values []any // as a table holds an array
			for value := range strings.SplitSeq(h.Value, ",") {
				values = append(values, value)
			}
			arguments[h.Name] = values
		case streamarg.OffsetName:
			kind, text, _ := strings.Cut(strings.ToLower(o.text(h.Name)), "=")
			switch number, err := strconv.ParseUint(text, 10, 62); {
			case text == "" && (kind == "first" || kind == "last" || kind == "next"):
				arguments[h.Name] = kind
			case err == nil && kind == "offset":
				arguments[h.Name] = int64(number)
			case err == nil && kind == "timestamp":
				arguments[h.Name] = time.Unix(int64(number), 0)
			default:
				o.invalid(h.Name, "first, last, next, offset=N or timestamp=SECONDS")
			}
		}
	}
	return o.encode(arguments)
}

func (o *options) encode(arguments amqp091.Map) []byte {
	table, err := amqp091.AppendMap(nil, arguments)
	if err != nil && o.err == nil {
		o.err = refuse("Invalid header", "%v", err)
	}
	return table
}
