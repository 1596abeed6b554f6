package stomp_test

import (
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func TestTraceShowsWhatTheClientsNodeDiscards(t *testing.T) {
	run(t, func(c *cluster) {
		const begin, send = "BEGIN transaction:x", "SEND >/topic/t transaction:x"
		for _, test := range []struct{ frames, want []string }{
			{[]string{"SEND >/topic/t message-id:1"}, []string{"refused amq.topic/t"}},
			{[]string{"SEND >/topic/t expiration:soon"}, []string{"refused amq.topic/t"}},
			{[]string{"SEND >/nowhere/t"}, []string{"gap /: a message has no valid destination"}},
			{[]string{"SEND >/exchange/missing"}, []string{"refused missing/", "closed the connection"}},
			{[]string{"SEND >/topic/t content-length:9999999999"}, []string{"--max-message-size", "closed the connection"}},
			{[]string{"DISCONNECT"}, nil},
			{[]string{"DISCONNECT receipt:1"}, nil},
			{[]string{begin, send, "ABORT transaction:x"}, []string{"dropped amq.topic/t: its transaction was rolled back"}},
			{[]string{begin, send, "DISCONNECT"}, []string{"gap /: a transaction was not committed"}},
		} {
			webtest.ExpectTrace(c.T, c.Leader().Broker(), broker.FollowQuery{}, func() { c.connect().send(test.frames...) }, test.want...)
		}
	})
}
