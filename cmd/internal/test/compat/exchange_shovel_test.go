package compat

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/protocol/native"
)

// This file writes and checks a shovel whose position names the queue through which it reads an exchange.

const levelExchangeShovels = 29

func writeExchangeShovel(s *session) {
	s.exchange("shovelled", "direct", nil)
	s.queue("from-exchange", nil)
	s.request("PUT", "parameters/shovel/"+s.vhost+"/exchange", fmt.Sprintf(`{"value": {"reconnect-delay": 0.1,
		"src-uri": "amqp:///%[1]s", "src-exchange": "shovelled", "src-exchange-key": "key",
		"dest-uri": "amqp:///%[1]s", "dest-queue": "from-exchange"}}`, s.vhost))
	await(s.t, "the shovel's binding", func() bool { return s.exchangeShovelQueues() == 1 })
}

// checkExchangeShovel expects the shovel to read its stored queue, and to declare no other.
func checkExchangeShovel(s *session) {
	s.publish("shovelled", "key", message("a", nil))
	s.awaitIDs("from-exchange", "a")
	if queues := s.exchangeShovelQueues(); queues != 1 {
		s.t.Errorf("%s has %d queues for the shovel's exchange, want 1", s.vhost, queues)
	}
}

func (s *session) exchangeShovelQueues() int {
	bindings := list(s, s.conn.Bindings)
	return len(slices.DeleteFunc(bindings, func(b native.BindingRow) bool { return b.Source != "shovelled" }))
}

// writeCountingShovel leaves a shovel with the default mode for unroutable messages, which has moved one of
// its two messages.
func writeCountingShovel(s *session) {
	s.exchange("counted", "fanout", nil)
	s.queue("counted-in", nil, "a")
	s.bind("counted", "counted-out", "", nil)
	s.request("PUT", "parameters/shovel/"+s.vhost+"/counted", fmt.Sprintf(`{"value": {"reconnect-delay": 0.1,
		"src-uri": "amqp:///%[1]s", "src-queue": "counted-in", "src-predeclared": true, "src-delete-after": 2,
		"dest-uri": "amqp:///%[1]s", "dest-exchange": "counted"}}`, s.vhost))
	s.awaitIDs("counted-out", "a")
	s.awaitIDs("counted-in", "")
}

func checkCountingShovel(s *session) {
	s.publish("", "counted-in", message("b", nil))
	s.publish("", "counted-in", message("c", nil))
	s.awaitIDs("counted-out", "a b")
	s.awaitIDs("counted-in", "c")
}
