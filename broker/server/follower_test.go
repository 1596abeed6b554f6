package server_test

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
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

// A follower relays its clients to the leader, which sees their real addresses. When the leader
// changes, the connection is closed with CONNECTION_FORCED, and the client can reconnect to the
// same follower.
func TestFollowersServeClientsThroughTheLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes := startNodes(t, 3, func(string) vfs.FS { return vfs.OS{} })
		leader, followers := awaitLeader(t, nodes)
		tcp := followers[0].connect(t)
		c := amqptest.On(t, tcp)
		c.Open(amqptest.Options{})
		ch := c.Channel(1)
		ch.Call(&amqp091.QueueDeclare{Queue: "q", Durable: true})
		want := tcp.LocalAddr().String() + " -> " + followers[0].AMQPAddr()
		for _, n := range nodes {
			if list := connections(t, n); len(list) != 1 || list[0].Name != want || list[0].User != "guest" {
				t.Errorf("%s lists %+v, want %s", n.Broker().Where().NodeID, list, want)
			}
		}
		leader.stop()
		if code := c.ExpectEnd(); code != amqp091.ConnectionForced {
			t.Errorf("got close code %d after the leader change, want CONNECTION_FORCED", code)
		}
		again := followers[0].dial(t) // may wait for an election
		again.Channel(1).Call(&amqp091.QueueDeclare{Queue: "q", Passive: true})
		again.Close()
	})
}
