package broker

import (
	"math"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// deathOrigin is where a message was first dead-lettered, according to its headers.
type deathOrigin struct {
	queue, exchange string
	key             string
	hasKey          bool // the x-death header contains the routing key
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
		for value := range array.All() {
			key, isText := value.Text()
			if isText && len(key) <= fsm.MaxNameBytes {
				f.key, f.hasKey = string(key), true
			}
			break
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
