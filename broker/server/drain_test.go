package server_test

import (
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func expectListening(r route, want bool, addresses ...string) {
	r.t.Helper()
	for _, address := range addresses {
		c, err := r.connect(r.t.Context(), address)
		if err == nil {
			_ = c.Close()
		}
		if (err == nil) != want {
			r.t.Errorf("connecting to %s: got %v, want success: %v", address, err, want)
		}
	}
}

// balancerChecks are the routes by which a load balancer may choose nodes.
var balancerChecks = []string{"/healthz/ready", "/api/healthchecks/node", "/api/healthchecks/node/", "/api/aliveness-test/%2F",
	"/api/health/checks/alarms", "/api/health/checks/local-alarms", "/api/health/checks/virtual-hosts",
	"/api/health/checks/below-node-connection-limit", "/api/health/checks/is-in-service", "/api/health/checks/ready-to-serve-clients"}

func TestDrainClosesMessagingPortsAndKeepsTheVote(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 3, nodetest.WithHTTP, nodetest.WithSTOMP, func(c *server.Config) { c.Listeners = []server.Listener{} })
		nodes.AwaitFeatureLevel()
		n := nodes.Leader()
		r, mqttAddr := route{t: t, dial: nodes.Dialer("client")}, n.ID+":1883"
		conn, err := r.amqp(n.AMQPAddr())
		succeed(t, err)
		closed := conn.NotifyClose(make(chan *amqp.Error, 1))
		silent := nodes.Dial(n.STOMPAddr())

		succeed(t, n.Drain(t.Context()))
		if reason := <-closed; reason == nil || reason.Code != amqp.ConnectionForced {
			t.Errorf("the connection was closed with %v", reason)
		}
		if _, err := silent.Read(make([]byte, 1)); err == nil {
			t.Error("a silent client is still connected")
		}
		succeed(t, n.SetListeners([]server.Listener{{Protocol: "mqtt", Addr: mqttAddr}}))
		expectListening(r, false, n.AMQPAddr(), n.STOMPAddr(), mqttAddr)
		expectText(t, r.get(n.HTTPAddr(), "/healthz/ready"), "503", "drained")
		expectText(t, r.get(n.HTTPAddr(), "/api/health/checks/protocol-listener/amqp"), "503")
		for _, path := range balancerChecks {
			expectText(t, r.get(n.HTTPAddr(), path), "503", "drained")
		}
		expectText(t, r.get(n.HTTPAddr(), "/api/health/checks/node-is-quorum-critical"), "200")
		leader := nodes.Leader()
		if leader == n {
			t.Fatal("the drained node still leads")
		}

		expectText(t, r.get(leader.HTTPAddr(), "/api/health/checks/node-is-quorum-critical"), "503", n.ID+" is drained")

		nodes.Others(n, leader)[0].Kill()
		conn, err = r.amqp(leader.AMQPAddr())
		succeed(t, err)
		roundTrip(t, conn)
		succeed(t, n.Revive())
		for _, path := range balancerChecks {
			expectText(t, r.get(n.HTTPAddr(), path), "200")
		}
		expectText(t, r.mqtt(mqttAddr, mqtt.V5, nil), "code 0:")
		conn, err = r.amqp(n.AMQPAddr())
		succeed(t, err)
		roundTrip(t, conn)
	})
}

// A drained node also hands over its leadership on a timer of two seconds. The drains start at moments
// that cover that period, closer together than a transfer is long.
func TestDrainOfTheLeaderSucceedsAtAnyMoment(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const period, latency = 2 * time.Second, 20 * time.Millisecond
		nodes := nodetest.Start(t, 3)
		nodes.AwaitFeatureLevel()
		nodes.Net.Delay(latency)
		for offset := time.Duration(0); offset < period; offset += 2 * latency {
			synctest.Sleep(time.Until(time.Now().Truncate(period).Add(2*period + offset)))
			n := nodes.Leader()
			if err := n.Drain(t.Context()); err != nil {
				t.Errorf("the drain at %v: %v", offset, err)
			}
			if nodes.Leader() == n {
				t.Errorf("the node still leads after the drain at %v", offset)
			}
			succeed(t, n.Revive())
		}
	})
}

func TestMessagingPortsOpenWhenTheNodeIsFirstReady(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		configure := func(c *server.Config) { c.ListenWhenReady, c.Cluster.BootstrapExpect = true, 2 }
		nodes := nodetest.Start(t, 1, nodetest.WithHTTP, nodetest.WithMQTT, configure)
		n, r := nodes.Nodes[0], route{t: t, dial: nodes.Dialer("client")}
		const formed = "/api/health/checks/reached-target-cluster-size"
		expectText(t, r.get(n.HTTPAddr(), formed), "503")
		expectListening(r, false, n.AMQPAddr(), n.MQTTAddr())
		for _, path := range balancerChecks {
			expectText(t, r.get(n.HTTPAddr(), path), "503")
		}

		other := nodes.Add(configure)
		nodes.Await("readiness", func() bool { return n.Ready(t.Context()) == nil })
		expectListening(r, true, n.AMQPAddr(), n.MQTTAddr())
		other.Kill()
		nodes.Await("the loss of readiness", func() bool { return n.Ready(t.Context()) != nil })
		expectListening(r, true, n.AMQPAddr(), n.MQTTAddr())
		expectText(t, r.get(n.HTTPAddr(), formed), "200")
		expectText(t, r.get(n.HTTPAddr(), "/api/healthchecks/node"), "503", "no leader")
	})
}
