package broker

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxHeaderFilters is the maximum number of headers in a Filter.
const maxHeaderFilters = 64

// Filter selects the messages that match all of its headers and its key. The zero value matches
// every message.
type Filter struct {
	Headers []HeaderFilter
	Key     string // a routing key or a topic pattern with * and #; "" matches any key
}

// HeaderFilter matches one header. Numbers and booleans are compared in their text form.
type HeaderFilter struct {
	Name   string
	Value  string
	Exists bool // match if the header is present, whatever its value
}

func (f *Filter) empty() bool { return f.Key == "" && len(f.Headers) == 0 }

func (f *Filter) check() error {
	if len(f.Headers) > maxHeaderFilters {
		return errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - a filter may have at most %d headers, got %d", maxHeaderFilters, len(f.Headers))
	}
	return nil
}

// matches reports whether the filter selects a message.
func (f *Filter) matches(m *fsm.Message) bool {
	if f.Key != "" && f.Key != m.RoutingKey && !matchesTopic(f.Key, m.RoutingKey) {
		return false
	}
	if len(f.Headers) == 0 {
		return true
	}
	headers := amqp091.PropertyBytes(m.Properties).Headers()
	for i := range f.Headers {
		h := &f.Headers[i]
		value, found := headers.Lookup(h.Name)
		if !found || !h.Exists && formatValue(value) != h.Value {
			return false
		}
	}
	return true
}

// formatValue returns the text form of a header value, or "" for a type that has none.
func formatValue(v amqp091.Value) string {
	if text, ok := v.Text(); ok {
		return string(text)
	}
	if n, ok := v.Int(); ok {
		return strconv.FormatInt(n, 10)
	}
	if b, ok := v.Bool(); ok {
		return strconv.FormatBool(b)
	}
	if x, ok := v.Float(); ok {
		return strconv.FormatFloat(x, 'g', -1, 64)
	}
	return ""
}

// matchesTopic reports whether a routing key matches a topic pattern, in which * matches one word
// and # any number of words. Its running time is bounded by the product of their word counts.
func matchesTopic(pattern, key string) bool {
	words := splitWords(key)
	reach := make([]bool, len(words)+1) // reach[i]: the pattern so far matches the first i words
	reach[0] = true
	for _, p := range splitWords(pattern) {
		if p == "#" {
			for i := 1; i < len(reach); i++ {
				reach[i] = reach[i] || reach[i-1]
			}
			continue
		}
		for i := len(words); i > 0; i-- {
			reach[i] = reach[i-1] && (p == "*" || p == words[i-1])
		}
		reach[0] = false
	}
	return reach[len(words)]
}

func splitWords(key string) []string {
	if key == "" {
		return nil
	}
	return strings.Split(key, ".")
}

// deathOrigin is where a message was first dead-lettered, according to its headers.
type deathOrigin struct {
	queue, exchange string
	key             string
	hasKey          bool     // the x-death header contains the routing key
	keys            []string // key and the first CC keys
}

// maxOriginKeys bounds the CC keys, and the binding keys, that are traced for one message of a redrive.
const maxOriginKeys = 64

// keysLeadingTo returns the distinct keys of the nearest bindings on the paths to a queue. A topic
// pattern matches itself, so each key can serve as a routing key.
func keysLeadingTo(machine *fsm.Machine, vhost uint64, queue string) (keys []string) {
	const maxBindings = 1024
	var sources []string
	visited := 0
	visit := func(kind fsm.DestinationKind, name string) {
		list := machine.ListBindingsTo(vhost, kind, name)
		for b := range list.Range(0, min(list.Len(), maxBindings-visited)) {
			visited++
			if len(keys) < maxOriginKeys && !slices.Contains(keys, b.Key) {
				keys = append(keys, b.Key)
			}
			if b.Source != "" && !slices.Contains(sources, b.Source) {
				sources = append(sources, b.Source)
			}
		}
	}
	visit(fsm.ToQueue, queue)
	for i := 0; i < len(sources) && visited < maxBindings; i++ {
		visit(fsm.ToExchange, sources[i])
	}
	return keys
}

func (f *deathOrigin) keyOr(other string) string {
	if f.hasKey {
		return f.key
	}
	return other
}

// firstDeath reads a deathOrigin from encoded properties. ok is false if the message is not a dead
// letter.
func firstDeath(properties []byte) (f deathOrigin, ok bool) {
	headers := amqp091.PropertyBytes(properties).Headers()
	if f.queue, ok = lookupName(headers, "x-first-death-queue"); !ok {
		return f, false
	}
	f.exchange, _ = lookupName(headers, "x-first-death-exchange")
	reason, _ := lookupName(headers, "x-first-death-reason")
	list, _ := headers.Lookup("x-death")
	deaths, _ := list.Array()
	for value := range deaths.All() {
		death, isTable := value.Table()
		queue, _ := lookupName(death, "queue")
		why, _ := lookupName(death, "reason")
		if !isTable || queue != f.queue || why != reason {
			continue
		}
		keys, _ := death.Lookup("routing-keys")
		array, _ := keys.Array()
		f.keys = nil
		for value := range array.All() {
			key, isText := value.Text()
			if !isText || len(key) > fsm.MaxNameBytes || len(f.keys) == maxOriginKeys {
				break
			}
			f.keys = append(f.keys, string(key))
			f.key, f.hasKey = f.keys[0], true
		}
	}
	return f, true
}

// countDeaths returns the sum of the counts in the x-death header.
func countDeaths(properties []byte) (n uint32) {
	list, _ := amqp091.PropertyBytes(properties).Headers().Lookup("x-death")
	array, _ := list.Array()
	for value := range array.All() {
		death, _ := value.Table()
		count, _ := death.Lookup("count")
		if c, ok := count.Int(); ok && c > 0 {
			n += uint32(min(c, math.MaxUint32-int64(n)))
		}
	}
	return n
}

func lookupName(t amqp091.Table, name string) (string, bool) {
	value, _ := t.Lookup(name)
	s, ok := value.Text()
	return string(s), ok && len(s) <= fsm.MaxNameBytes
}
