package server_test

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// connections fetches the connection list from a node's management API.
func connections(t *testing.T, nodes testCluster, n *nodetest.Node) (list []struct {
	Name, User, Protocol string
}) {
	t.Helper()
	r, err := http.NewRequest("GET", "http://"+n.HTTPAddr()+"/api/connections", nil)
	succeed(t, err)
	r.SetBasicAuth("guest", "guest")
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return nodes.Dialer("client")(ctx, address)
	}
	a, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}).Do(r)
	succeed(t, err)
	defer a.Body.Close()
	if err := json.NewDecoder(a.Body).Decode(&list); err != nil || a.StatusCode != 200 {
		t.Fatalf("%s: %v", a.Status, err)
	}
	return list
}

// connectThroughFollower connects a client to a follower of a new cluster at a feature level, and
// checks that all nodes list it with its real addresses.
func connectThroughFollower(t *testing.T, level uint16) (ch *amqptest.Channel, nodes testCluster, follower *nodetest.Node) {
	t.Helper()
	nodes = startNodes(t, 3, func(c *server.Config) { c.Cluster.MaxFeatureLevel = &level })
	follower = nodes.Followers()[0]
	tcp := nodes.Dial(follower.AMQPAddr())
	c := amqptest.On(t, tcp)
	c.Open(amqptest.Options{})
	ch = c.Channel(1)
	ch.Queue("q")
	want := tcp.LocalAddr().String() + " -> " + follower.AMQPAddr()
	for _, n := range nodes.Nodes {
		if list := connections(t, nodes, n); len(list) != 1 || list[0].Name != want || list[0].User != "guest" {
			t.Errorf("%s lists %+v, want %s", n.Broker().Where().NodeID, list, want)
		}
	}
	return ch, nodes, follower
}

// Below the feature level of resumable sessions, a follower relays its clients to the leader. When
// the leader changes, the connection is closed with CONNECTION_FORCED, and the client can reconnect
// to the same follower.
func TestFollowersRelayClientsToTheLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ch, nodes, follower := connectThroughFollower(t, fsm.LevelSessions-1)
		nodes.Leader().Stop()
		if code := ch.ExpectEnd(); code != amqp091.ConnectionForced {
			t.Errorf("got close code %d after the leader change, want CONNECTION_FORCED", code)
		}
		again := nodes.dial(follower) // may wait for an election
		again.Channel(1).Look("q")
		again.Close()
	})
}

func TestFollowersKeepClientsWhenTheLeaderStops(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ch, nodes, _ := connectThroughFollower(t, fsm.LevelSessions)
		nodes.Leader().Stop()
		ch.Fill("q", "m")
		ch.Close()
	})
}

func TestSingleNodeKeepsClientsAfterItGrows(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes := startNodes(t, 1)
		first := nodes.Leader()
		ch := nodes.dial(first).Channel(1)
		ch.Fill(ch.Queue("q"), "before")
		unacked := ch.MustGet("q")
		nodes.Add()
		nodes.Add()
		nodes.Await("three voters", func() bool { return len(first.Node().Voters()) == 3 })
		succeed(t, first.Broker().HandOver(t.Context()))
		nodes.LeaderOf(nodes.Others(first)...)
		ch.Ack(unacked.Tag, false)
		ch.Fill("q", "after")
		if got := ch.Drain("q"); !slices.Equal(got, []string{"after"}) {
			t.Errorf("got %q, want only the second message", got)
		}
		ch.Close()
	})
}
