package shovel_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// site is a cluster on a virtual network of its own.
type site struct {
	*webtest.Cluster
	t   *testing.T
	log nodetest.Log
	api webtest.Client // logged in as the administrator, through a follower

	mu    sync.Mutex
	links map[string]func(context.Context) (net.Conn, error) // by the address that shovels dial
	conns []net.Conn                                         // that shovels have opened
}

// gateway is a node's network, on which loopback addresses lead to other sites.
type gateway struct {
	cluster.Network
	site *site
}

func (g gateway) Dial(ctx context.Context, address string) (net.Conn, error) {
	s := g.site
	s.mu.Lock()
	dial := s.links[address]
	s.mu.Unlock()
	if dial == nil {
		return g.Network.Dial(ctx, address)
	}
	conn, err := dial(ctx)
	if err == nil {
		conn = &mutable{Conn: conn}
		s.mu.Lock()
		s.conns = append(s.conns, conn)
		s.mu.Unlock()
	}
	return conn, err
}

func newSite(t *testing.T, configure ...func(*server.Config)) *site {
	s := &site{t: t, links: map[string]func(context.Context) (net.Conn, error){}}
	s.Cluster = webtest.Start(t, append(configure, s.log.Capture, func(c *server.Config) {
		c.AMQPAddr, c.Cluster.Network = c.Cluster.NodeID+":5672", gateway{c.Cluster.Network, s}
	})...)
	_, followers := s.Roles()
	s.api = s.Client("admin", followers[0]).As(webtest.Root)
	s.Await("feature level 3", func() bool { return followers[0].Machine().FeatureLevel() >= 3 })
	return s
}

// linkTo returns a URI at which the site's shovels reach another site, through one of its followers.
func (s *site) linkTo(other *site) string {
	_, followers := other.Roles()
	s.mu.Lock()
	defer s.mu.Unlock()
	address := fmt.Sprintf("127.0.0.1:%d", 42610+len(s.links))
	s.links[address] = func(ctx context.Context) (net.Conn, error) {
		return other.Dialer("shovel")(ctx, followers[0].AMQPAddr())
	}
	return "amqp://" + webtest.Root + ":" + webtest.Password + "@" + address
}

// cutLinks closes the connections that the site's shovels have opened.
func (s *site) cutLinks() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		_ = c.Close()
	}
}

// mutable is a connection that can delay its writes, or discard all traffic without an error.
type mutable struct {
	net.Conn
	silent, slow atomic.Bool
}

func (m *mutable) Write(p []byte) (int, error) {
	if m.slow.Load() {
		advance(time.Second)
	}
	if m.silent.Load() {
		return len(p), nil
	}
	return m.Conn.Write(p)
}

func (m *mutable) Read(p []byte) (int, error) {
	for {
		if n, err := m.Conn.Read(p); err != nil || !m.silent.Load() {
			return n, err
		}
	}
}

// changeLinks calls change for the connections that the site's shovels have opened.
func (s *site) changeLinks(change func(*mutable)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		change(c.(*mutable))
	}
}

// crash stops a node's Raft, without a handover, and cuts the connections of its shovels.
func (s *site) crash(n *nodetest.Node) {
	ended, cancel := context.WithCancel(s.t.Context())
	cancel()
	s.cutLinks()
	_ = n.Node().Close(ended)
	n.Stop()
}

// channel connects an AMQP client to the leader.
func (s *site) channel() *amqptest.Channel {
	leader, _ := s.Roles()
	c := amqptest.On(s.t, s.Dial(leader.AMQPAddr()))
	c.Open(amqptest.Options{Response: "\x00" + webtest.Root + "\x00" + webtest.Password})
	return c.Channel(1)
}

const parameterPath = "/api/parameters/shovel/%2F/s"

// definition returns the body that sets a shovel. Of members with the same key, the last counts.
func definition(from, to, members string) string {
	var value map[string]json.RawMessage
	_ = json.Unmarshal(fmt.Appendf(nil, `{"src-uri":%q,"dest-uri":%q,%s}`, from, to, members), &value)
	text, _ := json.Marshal(value) // null if members is malformed, which the server refuses
	return `{"value":` + string(text) + `}`
}

type status struct {
	State, Reason      string
	Flow               string `json:"blocked_status"`
	Forwarded, Pending int
	Dropped            int
}

// awaitStatus waits until the shovel "s" has a status with the given state, flow and part of a
// reason. An empty flow matches any.
func (s *site) awaitStatus(want status) (got status) {
	s.t.Helper()
	defer func() {
		if s.t.Failed() {
			s.t.Logf("last status: %+v", got)
		}
	}()
	s.Await(fmt.Sprintf("the status %+v", want), func() bool {
		got = status{}
		_ = json.Unmarshal([]byte(s.api.Do("GET", "/api/shovels/vhost/%2F/s?finished=true", "").Body), &got)
		return got.State == want.State && strings.Contains(got.Reason, want.Reason) &&
			(want.Flow == "" || got.Flow == want.Flow) && got.Forwarded >= want.Forwarded && got.Dropped >= want.Dropped
	})
	return got
}

// route is a way from a source to a destination. The shovel runs at home.
type route struct {
	t              *testing.T
	home           *site
	source         *site
	destination    *site
	from, to       *amqptest.Channel
	fromURI, toURI string
	members        string
}

// start defines a shovel from the queue "in" to the queue "out", with further members.
func (r *route) start(members ...string) {
	r.t.Helper()
	r.define(append(members, `"src-queue":"in","dest-queue":"out"`)...)
}

func (r *route) define(members ...string) {
	r.t.Helper()
	r.home.api.Must("PUT", parameterPath, definition(r.fromURI, r.toURI, r.members+strings.Join(members, ",")))
}

// The kinds of routes.
const (
	local     = "local"
	localPoll = "local, polling"
	pull      = "from a remote source"
	migration = "from a remote source, polling and keeping the route"
	push      = "to a remote destination"
)

var everyRoute = []string{local, localPoll, pull, migration, push}

// onRoutes runs a test for each kind of route, in virtual time. With -short, it uses the last two.
func onRoutes(t *testing.T, kinds []string, test func(*testing.T, *route), atHome ...func(*server.Config)) {
	onRoutesWith(t, nil, kinds, test, atHome...)
}

// onRoutesWith is onRoutes with settings for both sites. everywhere may be nil.
func onRoutesWith(t *testing.T, everywhere func(*server.Config), kinds []string, test func(*testing.T, *route),
	atHome ...func(*server.Config)) {
	if testing.Short() {
		kinds = kinds[max(len(kinds)-2, 0):]
	}
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var other *site
				if kind != local && kind != localPoll {
					other = newSite(t, everywhere) // first, so that it outlives the shovel
				}
				home := newSite(t, append(slices.Clip(atHome), everywhere)...)
				r := &route{t: t, home: home, source: home, destination: home, from: home.channel(), to: home.channel(),
					fromURI: "amqp://", toURI: "amqp://"}
				switch kind {
				case pull, migration:
					r.source, r.from, r.fromURI = other, other.channel(), home.linkTo(other)
				case push:
					r.destination, r.to, r.toURI = other, other.channel(), home.linkTo(other)
				}
				r.members = map[string]string{localPoll: `"src-poll":true,`,
					migration: `"src-poll":true,"dest-keep-route":true,`}[kind]
				r.from.Queue("in")
				test(t, r)
			})
		})
	}
}

// numbers returns the decimal numbers from first up to, but not including, end.
func numbers(first, end int) (list []string) {
	for i := first; i < end; i++ {
		list = append(list, strconv.Itoa(i))
	}
	return list
}

func expectQueue(t *testing.T, ch *amqptest.Channel, queue string, want []string) {
	t.Helper()
	if got := ch.Drain(queue); !slices.Equal(got, want) {
		t.Errorf("queue %s holds %.20q, want %.20q", queue, got, want)
	}
}

func declare(t *testing.T, ch *amqptest.Channel, queue string, arguments amqp091.Map) {
	ch.Declare(&amqp091.QueueDeclare{Queue: queue, Durable: true, Arguments: amqptest.Table(t, arguments)})
}

// advance lets virtual time pass. It must be called inside a synctest bubble.
func advance(d time.Duration) { time.Sleep(d) }
