package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

// Matching this pattern takes too long to be done between two results, so the test needs real time.
func TestSlowRevocationEndsBeforeItIsConfirmed(t *testing.T) {
	s, _ := startOnLoopback(t, server.ClientTLS{})
	r := route{t: t, dial: dialTCP}
	admin, err := r.native(s.NativeAddr())
	succeed(t, err)
	conn, err := r.amqp(s.AMQPAddr())
	succeed(t, err)
	ch, err := conn.Channel()
	succeed(t, err)
	name := func(i int) string { return fmt.Sprint(strings.Repeat("a", 200), i) }
	for i := range 30 {
		succeed(t, declareWith(conn, name(i)))
		own, err := conn.Channel() // a revocation closes it
		succeed(t, err)
		_, err = own.Consume(name(i), "", false, false, false, false, nil)
		succeed(t, err)
	}
	succeed(t, admin.PutPermission(t.Context(),
		client.Permission{Vhost: "/", User: "guest", Read: strings.Repeat("a?", 480) + "[13579]$"}))
	for i := range 30 {
		if q, err := ch.QueueDeclarePassive(name(i), true, false, false, false, nil); err != nil || q.Consumers != i%2 {
			t.Errorf("queue %d has %d consumers: %v", i, q.Consumers, err)
		}
	}
}
