package federation_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

// world connects clusters that each have a virtual network. NODE.CLUSTER is a node of another one.
type world struct {
	t *testing.T

	mu       sync.Mutex
	clusters map[string]*webtest.Cluster
	conns    []net.Conn
	down     bool
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, &world{t: t, clusters: map[string]*webtest.Cluster{}}) })
}

type gateway struct {
	cluster.Network
	*world
}

func (g gateway) Dial(ctx context.Context, address string) (net.Conn, error) {
	node, name, _ := strings.Cut(strings.TrimSuffix(address, ":5672"), ".")
	g.mu.Lock()
	other := g.clusters[name]
	g.mu.Unlock()
	if other == nil {
		return g.Network.Dial(ctx, address)
	}
	conn, err := other.Dialer("link")(ctx, node+":5672")
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.conns = append(g.conns, conn); g.down {
		return nil, errors.Join(errors.New("no route"), conn.Close())
	}
	return conn, nil
}

// cut closes all connections between clusters, and sets whether new ones fail.
func (w *world) cut(down bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		_ = c.Close()
	}
	w.conns, w.down = nil, down
}

// site is a vhost of a cluster. Its clients are connected to a follower.
type site struct {
	*webtest.Cluster
	t           *testing.T
	name, vhost string
	log         *nodetest.Log
	api         webtest.Client
	ch          *amqptest.Channel
}

// site starts a cluster with the vhost "v".
func (w *world) site(name string, configure ...func(*server.Config)) *site {
	s := site{t: w.t, name: name, log: new(nodetest.Log)}
	s.Cluster = webtest.Start(w.t, append(configure, s.log.Capture, func(c *server.Config) {
		c.AMQPAddr, c.Cluster.Network = c.Cluster.NodeID+":5672", gateway{c.Cluster.Network, w}
	})...)
	s.AwaitFeatureLevel()
	s.api = s.Client("admin", s.Followers()[0]).As(webtest.Root)
	s.api.Must("PUT", "/api/cluster-name", `{"name":"`+name+`"}`)
	w.mu.Lock()
	w.clusters[name] = s.Cluster
	w.mu.Unlock()
	return s.withVhost("v")
}

func (s site) withVhost(vhost string) *site {
	s.api.Must("PUT", "/api/vhosts/"+vhost, "")
	s.vhost = vhost
	s.ch = s.channel()
	return &s
}

// connect replaces the site's clients, after a node has ended.
func (s *site) connect() {
	s.api, s.ch = s.Client("admin", s.Leader()).As(webtest.Root), s.channel()
}

func (s *site) channel() *amqptest.Channel {
	c := amqptest.On(s.t, s.Dial(s.Followers()[0].AMQPAddr()))
	c.Open(amqptest.Options{Vhost: s.vhost, Response: "\x00" + webtest.Root + "\x00" + webtest.Password})
	return c.Channel(1)
}

// inPairs runs a test with an upstream in another cluster, and with one in another vhost.
func inPairs(t *testing.T, test func(t *testing.T, up, down *site)) {
	t.Run("remote", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) { test(t, w.site("up"), w.site("down")) })
	})
	t.Run("local", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			down := w.site("down")
			test(t, down.withVhost("other"), down)
		})
	})
}

func (s *site) upstreamPath(name string) string {
	return "/api/parameters/federation-upstream/" + s.vhost + "/" + name
}

func (s *site) setUpstream(name string, up *site, members ...string) {
	s.t.Helper()
	uri := `"uri": "amqp:///` + up.vhost + `"`
	if up.name != s.name {
		uri = fmt.Sprintf(`"uri": ["%[1]s1.%[2]s", "%[1]s2.%[2]s"]`, "amqp://"+webtest.Root+":"+webtest.Password+"@n", up.name)
	}
	s.api.Must("PUT", s.upstreamPath(name), `{"value":{`+strings.Join(append(members, uri, `"reconnect-delay": 0.2`), ",")+`}}`)
}

// setPolicy applies a federation key to the objects whose names begin with "fed".
func (s *site) setPolicy(suffix, value string) {
	s.t.Helper()
	s.api.Must("PUT", "/api/policies/"+s.vhost+"/f",
		fmt.Sprintf(`{"pattern": "^fed", "definition": {"federation-upstream%s": %q}}`, suffix, value))
}

// federate adds an upstream, and waits until all links run.
func (s *site) federate(up *site, members ...string) {
	s.t.Helper()
	s.setPolicy("-set", "all")
	s.setUpstream(up.name, up, members...)
	s.awaitLinks(`"status":"running"`)
}

func (s *site) list(kind string) (rows []json.RawMessage) {
	_ = json.Unmarshal([]byte(s.api.Do("GET", "/api/"+kind+"/"+s.vhost, "").Body), &rows)
	return rows
}

// awaitLinks waits until there are links, and the JSON of each contains a text.
func (s *site) awaitLinks(part string) {
	s.t.Helper()
	if !nodetest.Poll(func() bool {
		links := s.list("federation-links")
		return len(links) > 0 && !slices.ContainsFunc(links, func(l json.RawMessage) bool { return !strings.Contains(string(l), part) })
	}) {
		s.t.Fatalf("got the links %s, want %s", s.list("federation-links"), part)
	}
}

// awaitBindings waits until the exchange "fed" has bindings with these keys, in ascending order.
func (s *site) awaitBindings(want ...string) {
	s.t.Helper()
	var got []string
	if !nodetest.Poll(func() bool {
		m := s.Leader().Machine()
		v, _ := m.Vhost(s.vhost)
		got = nil
		for _, b := range m.Bindings(v.Number) {
			if b.Source == "fed" {
				got = append(got, b.Key)
			}
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	}) {
		s.t.Fatalf("%s has the bindings %q, want %q", s.name, got, want)
	}
}

// subscribe binds the queue "out" to the topic exchange "fed".
func (s *site) subscribe(key string) {
	s.ch.Bind(s.ch.Queue("out"), s.ch.Exchange("fed", "topic"), key, nil)
}

// publish waits until messages are confirmed.
func (s *site) publish(exchange, key string, bodies ...string) {
	ch := s.channel()
	defer ch.Close()
	ch.Confirm()
	for _, body := range bodies {
		ch.Put(exchange, key, body)
	}
	ch.Settled(1, uint64(len(bodies)))
}

// expect checks that the queue "out" receives exactly these messages, in any order.
func (s *site) expect(want ...string) {
	s.t.Helper()
	advance(2 * time.Second)
	if got := slices.Sorted(slices.Values(s.ch.Drain("out"))); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.t.Errorf("%s received %.20q, want %.20q", s.name, got, want)
	}
}

func numbers(first, end int) (list []string) {
	for i := first; i < end; i++ {
		list = append(list, strconv.Itoa(i))
	}
	return list
}

// advance lets virtual time pass. It must be called inside a synctest bubble.
func advance(d time.Duration) { time.Sleep(d) }
