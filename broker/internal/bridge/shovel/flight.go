package shovel

import (
	"bytes"
	"hash/maphash"
	"math"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// flight is the state of the batch that was last sent to a remote destination.
//
// A broker returns a message before it confirms it, but the return has no tag. The flight therefore finds
// the message by its contents. Of several equal messages, it takes the first that is confirmed for the
// returned one, so it never counts more of them as stored than the broker has stored.
type flight struct {
	before  uint64     // the number of earlier publishes
	batch   []*message // nil once the send has ended
	answers []answer
	open    int // messages without an answer
	settled int // length of the prefix that a multiple confirm has covered

	contents []contents       // of each message; nil until the first return
	returns  map[contents]int // returns whose confirms have not arrived
	// unmatched is set by a return that was not compared, or resembles no message. Unless the batch has
	// only one, the messages that are confirmed afterwards count as rejected.
	unmatched bool
}

type answer uint8

const (
	unanswered answer = iota
	accepted
	rejected
	returned // confirmed, but routed to no queue
)

// contents identifies a message, with hashes for its body and properties.
type contents struct {
	exchange, routingKey string
	body, properties     uint64
}

var contentsSeed = maphash.MakeSeed()

func contentsOf(exchange, routingKey string, properties, body []byte) contents {
	return contents{exchange, routingKey, maphash.Bytes(contentsSeed, body), maphash.Bytes(contentsSeed, properties)}
}

// next returns the flight of the following batch.
func (f *flight) next(batch []*message) flight {
	return flight{before: f.before + uint64(len(f.answers)), batch: batch, answers: make([]answer, len(batch)),
		open: len(batch)}
}

// settle records a confirm. Tags outside the batch are ignored.
func (f *flight) settle(tag uint64, multiple bool, a answer) {
	if multiple && tag == 0 {
		tag = f.before + uint64(len(f.answers))
	}
	if tag <= f.before || tag-f.before > uint64(len(f.answers)) {
		return
	}
	end := int(tag - f.before)
	start := end - 1
	if multiple {
		start, f.settled = f.settled, max(f.settled, end)
	}
	for i := start; i < end; i++ {
		if f.answers[i] == unanswered {
			f.answers[i] = f.outcome(i, a)
			f.open--
		}
	}
}

// outcome returns what a confirm means for a message, given the returns so far.
func (f *flight) outcome(i int, a answer) answer {
	switch {
	case a != accepted:
		return a
	case f.unmatched && len(f.answers) == 1:
		return returned
	case f.contents != nil && f.returns[f.contents[i]] > 0:
		f.returns[f.contents[i]]--
		return returned
	case f.unmatched:
		return rejected
	}
	return accepted
}

// admitReturn begins a return with a body of the given size, and reports whether matchReturn needs it.
func (f *flight) admitReturn(body int) bool {
	compare := len(f.batch) > 1 && body <= batchBytes // a larger message is sent alone
	f.unmatched = f.unmatched || !compare
	return compare
}

// matchReturn records a return for the unanswered message with the same route and body. Among several, it
// takes that with the most similar properties, because a broker can add or overwrite some.
func (f *flight) matchReturn(r *amqp091.BasicReturn, properties amqp091.PropertyBytes, body []byte) {
	if f.contents == nil {
		f.returns = map[contents]int{}
		for _, m := range f.batch {
			f.contents = append(f.contents, contentsOf(m.exchange, m.routingKey, m.properties, m.body))
		}
	}
	got := contentsOf(r.Exchange, r.RoutingKey, properties, body)
	candidate := func(i int) bool {
		c := f.contents[i]
		return f.answers[i] == unanswered && c.body == got.body && c.routingKey == got.routingKey && c.exchange == got.exchange
	}
	for i := range f.batch {
		if f.contents[i].properties == got.properties && candidate(i) {
			f.returns[got]++
			return
		}
	}
	best, bestScore := -1, math.MinInt
	for i, m := range f.batch {
		if !candidate(i) {
			continue
		}
		if score := similarity(m.properties, properties); score > bestScore {
			best, bestScore = i, score
		}
	}
	if best < 0 {
		f.unmatched = true
		return
	}
	f.returns[f.contents[best]]++
}

// similarity returns how many of the sent properties and headers have come back unchanged, less the others.
func similarity(sent, got amqp091.PropertyBytes) (score int) {
	count := func(same bool) {
		if same {
			score++
		} else {
			score--
		}
	}
	for property, value := range sent.All() {
		if property != amqp091.PropertyHeaders {
			other, found := got.Value(property)
			count(found && bytes.Equal(value, other))
		}
	}
	headers := got.Headers()
	for name, value := range sent.Headers().All() {
		other, _ := headers.Lookup(string(name))
		count(value.Tag == other.Tag && bytes.Equal(value.Raw, other.Raw))
	}
	return score
}
