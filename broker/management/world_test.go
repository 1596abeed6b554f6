package management_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

// world is a three-node cluster in virtual time.
type world struct {
	*webtest.Cluster
	t         *testing.T
	log       nodetest.Log
	leader    *nodetest.Node
	followers []*nodetest.Node
	direct    webtest.Client // connects to the leader, without credentials
	relayed   webtest.Client // connects to a follower, without credentials
	root      webtest.Client
}

func inWorld(t *testing.T, test func(*testing.T, *world), configure ...func(*server.Config)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, newWorld(t, configure...)) })
}

func newWorld(t *testing.T, configure ...func(*server.Config)) *world {
	w := &world{t: t}
	w.Cluster = webtest.Start(t, append(configure, w.log.Capture)...)
	w.leader, w.followers = w.Roles()
	w.direct, w.relayed = w.Client("192.0.2.1", w.leader), w.Client("192.0.2.2", w.followers[0])
	w.root = w.direct.As(webtest.Root)
	time.Sleep(5 * time.Second) // until the feature level has risen
	return w
}

// connect opens a connection of a user, whose label is "PEER:1 -> broker:5672".
func (w *world) connect(user, peer, vhost string) *broker.Session {
	w.t.Helper()
	client := broker.Client{User: user, Peer: peer + ":1", Local: "broker:5672", TLS: "TLS 1.3",
		Cipher: "TLS_AES_128_GCM_SHA256"}
	s, err := w.leader.Broker().Open(client, vhost, sink{})
	w.check(err)
	return s
}

// occupy opens a connection that owns the exclusive queue "VHOST-exclusive", and consumes from the
// queue "VHOST-held" with the tag "tag-PEER".
func (w *world) occupy(user, peer, vhost string) *broker.Session {
	w.t.Helper()
	ctx, s := w.t.Context(), w.connect(user, peer, vhost)
	_, err := s.DeclareQueue(ctx, broker.Queue{Name: vhost + "-exclusive", Exclusive: true})
	w.check(err)
	ch, err := s.Channel(1)
	w.check(err)
	w.check(ch.Consume(ctx, broker.Consumer{Queue: vhost + "-held", Tag: "tag-" + peer}, func(string) {}))
	return s
}

// publish adds a message to a queue.
func (w *world) publish(vhost, queue string) {
	w.t.Helper()
	s, err := w.leader.Broker().Operate(broker.Client{}, vhost)
	w.check(err)
	defer s.Close()
	confirmed := make(chan fsm.Result, 1)
	w.check(s.Publish(w.t.Context(), []broker.Publication{{RoutingKey: queue, Body: []byte("body")}},
		broker.CompleterFunc(func(r fsm.Result) { confirmed <- r })))
	if r := <-confirmed; r.Routed != 1 {
		w.check(fmt.Errorf("publish to %s: %+v", queue, r))
	}
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func hasEnded(s *broker.Session) bool {
	select {
	case <-s.Ended():
		return true
	default:
		return false
	}
}

// sink is a broker.Receiver that takes deliveries and never settles them.
type sink struct{}

func (sink) Deliver(broker.Delivery)       {}
func (sink) Writable() bool                { return true }
func (sink) Full() bool                    { return false }
func (sink) Cancelled(broker.Cancellation) {}

// advance lets virtual time pass. It must be called inside a synctest bubble.
func advance(d time.Duration) { time.Sleep(d) }
