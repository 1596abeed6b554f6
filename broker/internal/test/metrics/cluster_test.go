package metrics_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

// monitored is a cluster of three nodes in virtual time.
type monitored struct {
	*webtest.Cluster
	t *testing.T
}

func monitor(t *testing.T, maxQueues int, test func(*testing.T, monitored), configure ...func(*server.Config)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := monitored{webtest.Start(t, append(configure, func(c *server.Config) {
			c.AMQPAddr, c.Metrics.MaxQueues = c.Cluster.NodeID+":5672", maxQueues
		})...), t}
		m.Roles()
		<-time.After(time.Second) // lets the nodes advertise their cluster
		m.Await("all nodes to be ready", func() bool { return m.sum("/metrics")["warren_ready"] == 3 })
		test(t, m)
	})
}

func (m monitored) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// amqp opens a connection that a follower holds.
func (m monitored) amqp() *amqptest.Conn {
	m.t.Helper()
	_, followers := m.Roles()
	socket, err := m.Dialer("192.0.2.3")(m.t.Context(), followers[0].AMQPAddr())
	m.check(err)
	c := amqptest.On(m.t, socket)
	c.Open(amqptest.Options{Vhost: "/", Response: "\x00" + webtest.Root + "\x00" + webtest.Password})
	return c
}

// samples holds the values of a scrape by series, as written, but without the prefix rabbitmq_.
type samples map[string]float64

// scrape reads a node's metrics, once the frames in flight and channel counts have arrived.
func (m monitored) scrape(n *nodetest.Node, path string) samples {
	m.t.Helper()
	<-time.After(60 * time.Millisecond)
	all := samples{}
	for line := range strings.Lines(m.Client("192.0.2.1", n).As(webtest.Root).Must(http.MethodGet, path, "").Body) {
		if at := strings.LastIndex(line, " "); line[0] != '#' {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
			m.check(err)
			all[strings.TrimPrefix(line[:at], "rabbitmq_")] = value
		}
	}
	return all
}

// sum adds up the scrapes of all nodes.
func (m monitored) sum(path string) samples {
	m.t.Helper()
	sum := samples{}
	for _, n := range m.Nodes {
		for series, value := range m.scrape(n, path) {
			sum[series] += value
		}
	}
	return sum
}

func (s samples) expect(t *testing.T, want samples) {
	t.Helper()
	for series, value := range want {
		if got, ok := s[series]; !ok || got != value {
			t.Errorf("%s: got %v (present: %t), want %v", series, got, ok, value)
		}
	}
}

// count returns the number of series that contain part.
func (s samples) count(part string) (n int) {
	for series := range s {
		if strings.Contains(series, part) {
			n++
		}
	}
	return n
}
