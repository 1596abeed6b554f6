package server_test

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// awaitLeader waits until one node serves clients and all others know a leader.
func awaitLeader(t *testing.T, nodes []*member) (leader *member, followers []*member) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; {
		leader, followers = nil, nil
		known := true
		for _, n := range nodes {
			if n.Broker().Where().Serving {
				leader = n
			} else {
				followers = append(followers, n)
				known = known && n.Broker().Where().NodeID != ""
			}
		}
		if leader != nil && known {
			return leader, followers
		}
		if time.Now().After(end) {
			t.Fatal("timed out waiting for a leader")
		}
		<-time.After(5 * time.Millisecond)
	}
}

// connections fetches the connection list from a node's management API.
func connections(t *testing.T, n *member) (list []struct {
	Name, User, Protocol string
}) {
	t.Helper()
	r, err := http.NewRequest("GET", "http://"+n.HTTPAddr()+"/api/connections", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return n.client.Dial(ctx, address) }
	a, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	if err := json.NewDecoder(a.Body).Decode(&list); err != nil || a.StatusCode != 200 {
		t.Fatalf("%s: %v", a.Status, err)
	}
	return list
}

// connectThroughFollower connects a client to a follower of a new cluster at a feature level, and
// checks that all nodes list it with its real addresses.
func connectThroughFollower(t *testing.T, level uint16) (ch *amqptest.Channel, leader, follower *member) {
	t.Helper()
	nodes := startNodes(t, 3, func(string) vfs.FS { return vfs.OS{} },
		func(c *server.Config) { c.Cluster.MaxFeatureLevel = &level })
	leader, followers := awaitLeader(t, nodes)
	tcp := followers[0].connect(t)
	c := amqptest.On(t, tcp)
	c.Open(amqptest.Options{})
	ch = c.Channel(1)
	ch.Queue("q")
	want := tcp.LocalAddr().String() + " -> " + followers[0].AMQPAddr()
	for _, n := range nodes {
		if list := connections(t, n); len(list) != 1 || list[0].Name != want || list[0].User != "guest" {
			t.Errorf("%s lists %+v, want %s", n.Broker().Where().NodeID, list, want)
		}
	}
	return ch, leader, followers[0]
}

// Below the feature level of resumable sessions, a follower relays its clients to the leader. When
// the leader changes, the connection is closed with CONNECTION_FORCED, and the client can reconnect
// to the same follower.
func TestFollowersRelayClientsToTheLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ch, leader, follower := connectThroughFollower(t, fsm.LevelSessions-1)
		leader.stop()
		if code := ch.ExpectEnd(); code != amqp091.ConnectionForced {
			t.Errorf("got close code %d after the leader change, want CONNECTION_FORCED", code)
		}
		again := follower.dial(t) // may wait for an election
		again.Channel(1).Look("q")
		again.Close()
	})
}

func TestFollowersKeepClientsWhenTheLeaderStops(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ch, leader, _ := connectThroughFollower(t, fsm.LevelSessions)
		leader.stop()
		ch.Fill("q", "m")
		ch.Close()
	})
}

// A single node has no successor, so its sessions need no records.
func TestSingleNodeServesClientsDirectly(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		node := startNodes(t, 1, func(string) vfs.FS { return vfs.OS{} })[0]
		c := node.dial(t)
		c.Channel(1).Queue("q")
		if records := node.Machine().SessionRecords(); len(records) > 0 {
			t.Errorf("got the session records %+v, want none", records)
		}
		c.Close()
	})
}
