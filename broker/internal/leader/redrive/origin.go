// Package redrive moves and deletes a queue's messages, and returns dead letters to their origin.
package redrive

import (
	"math"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Origin is where a message was first dead-lettered, according to its headers.
type Origin struct {
	Queue, Exchange string
	key             string
	hasKey          bool     // the x-death header contains the routing key
	keys            []string // key and the first CC keys
}

// maxOriginKeys bounds the CC keys, and the binding keys, that are traced for one message of a redrive.
const maxOriginKeys = 64

// KeyOr returns the original routing key, or other if the headers lack it.
func (f *Origin) KeyOr(other string) string {
	if f.hasKey {
		return f.key
	}
	return other
}

// FirstDeath reads an Origin from encoded properties. ok is false if the message is not a dead
// letter.
func FirstDeath(properties []byte) (f Origin, ok bool) {
	headers := amqp091.PropertyBytes(properties).Headers()
	if f.Queue, ok = lookupName(headers, "x-first-death-queue"); !ok {
		return f, false
	}
	f.Exchange, _ = lookupName(headers, "x-first-death-exchange")
	reason, _ := lookupName(headers, "x-first-death-reason")
	list, _ := headers.Lookup("x-death")
	deaths, _ := list.Array()
	for value := range deaths.All() {
		death, isTable := value.Table()
		queue, _ := lookupName(death, "queue")
		why, _ := lookupName(death, "reason")
		if !isTable || queue != f.Queue || why != reason {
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

// CountDeaths returns the sum of the counts in the x-death header.
func CountDeaths(properties []byte) (n uint32) {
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
