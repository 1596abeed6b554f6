package server_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestLargeDeclarationAboveTheLimitIsNotLogged(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 1)
		nodes.AwaitFeatureLevel()
		leader, _ := nodes.Roles()
		s, err := leader.Broker().Operate(broker.Client{}, "/")
		succeed(t, err)
		defer s.Close()
		succeed(t, s.PutLimit(t.Context(), fsm.PutLimit{Name: "max-topology-bytes", Value: 15_000}))
		arguments, _ := amqp091.AppendMap(nil, amqp091.Map{"padding": strings.Repeat("x", 10_000)})
		b := broker.Binding{Kind: fsm.ToExchange, Source: "amq.direct", Destination: "amq.fanout", Arguments: arguments}
		for range 2 { // an existing binding needs no space
			succeed(t, s.Bind(t.Context(), b))
		}
		before, _ := leader.Machine().Applied()
		b.Key = "second"
		if err := s.Bind(t.Context(), b); err == nil || !strings.Contains(err.Error(), "max-topology-bytes") {
			t.Errorf("got %v, want a refusal", err)
		}
		if after, _ := leader.Machine().Applied(); after != before {
			t.Errorf("the log grew from %d to %d", before, after)
		}
	})
}
