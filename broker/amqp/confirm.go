package amqp

import (
	"sync"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// confirms turns the results of a channel's publishes into basic.ack and basic.nack frames. Results
// that accumulate before the connection's next write are coalesced into as few frames as possible;
// a confirm is never delayed to wait for others.
type confirms struct {
	channel *channel

	mu         sync.Mutex
	contiguous uint64 // every publish up to this number has a confirm that is sent or queued; guarded by mu
	// outOfOrder holds the numbers of publishes whose result arrived while an earlier publish still
	// had none. The session's limit on publishes in flight bounds its size. Guarded by mu.
	outOfOrder  map[uint64]struct{}
	due         []confirm // frames not yet written; guarded by mu
	acks, nacks int       // number of publishes that due covers; guarded by mu
	pending     bool      // the writer goroutine has been asked to collect the unsent confirms; guarded by mu
}

// confirm is a basic.ack or basic.nack frame to be sent.
type confirm struct {
	number   uint64
	multiple bool
	nack     bool
}

// settle records the result of a publish and schedules its confirm.
func (c *confirms) settle(number uint64, nack bool) {
	c.mu.Lock()
	if nack {
		c.nacks++
	} else {
		c.acks++
	}
	last := len(c.due) - 1
	switch {
	case number != c.contiguous+1: // an earlier publish has no result yet
		if c.outOfOrder == nil {
			c.outOfOrder = map[uint64]struct{}{}
		}
		c.outOfOrder[number] = struct{}{}
		c.due = append(c.due, confirm{number: number, nack: nack})
	case !nack && last >= 0 && !c.due[last].nack && c.due[last].number == c.contiguous:
		c.due[last] = confirm{number: number, multiple: true}
		c.contiguous = number
	default:
		c.due = append(c.due, confirm{number: number, nack: nack})
		c.contiguous = number
	}
	for len(c.outOfOrder) > 0 {
		if _, ok := c.outOfOrder[c.contiguous+1]; !ok {
			break
		}
		c.contiguous++
		delete(c.outOfOrder, c.contiguous)
	}
	notify := !c.pending
	c.pending = true
	c.mu.Unlock()
	if notify {
		c.channel.connection.Out.Pend(c)
	}
}

// AppendPending implements broker.Pending by appending the unsent confirms to b.
func (c *confirms) AppendPending(b []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.channel.closeSent {
		c.due, c.acks = nil, 0
	}
	c.channel.CountConfirms(c.acks, c.nacks)
	c.acks, c.nacks = 0, 0
	for _, d := range c.due {
		if d.nack {
			b = (&amqp091.BasicNack{DeliveryTag: d.number, Requeue: true}).AppendFrame(b, c.channel.number)
		} else {
			b = (&amqp091.BasicAck{DeliveryTag: d.number, Multiple: d.multiple}).AppendFrame(b, c.channel.number)
		}
	}
	c.due = c.due[:0]
	c.pending = false
	return b
}
