package broker

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

func wantEnded(t *testing.T, s *Session, reason string) {
	t.Helper()
	select {
	case <-s.Ended():
	case <-testContext(t).Done():
		t.Fatal("the session did not end")
	}
	if s.Reason() != reason {
		t.Fatalf("got reason %q, want %q", s.Reason(), reason)
	}
}

// Operators can list connections and close them by name or by label.
func TestListAndCloseConnections(t *testing.T) {
	a := startNode(t, Config{})
	one, two := a.connect(), a.connect()
	two.session.Client.Peer = "127.0.0.1:2"
	ch := one.channel(7)
	ch.Qos(5, false)
	ch.SetMode(Mode{Confirm: true})
	one.declare(Queue{Name: "q"})
	one.consume(ch, Consumer{Queue: "q", Tag: "t", Priority: 3, Arguments: []byte("\x01xt\x01")})
	connections, err := a.broker.Connections()
	check(t, err)
	if len(connections) != 2 || connections[0].State != StateRunning || connections[0].Channels != 1 ||
		connections[0].Client.Label() != "127.0.0.1:1 -> 127.0.0.1:5672" {
		t.Fatalf("unexpected connections: %+v", connections)
	}
	channels, err := a.broker.Channels()
	check(t, err)
	if len(channels) != 1 || channels[0].Number != 7 || channels[0].Consumers != 1 ||
		channels[0].Prefetch != 5 || !channels[0].Confirm || channels[0].Session != one.session.Name() {
		t.Fatalf("unexpected channels: %+v", channels)
	}
	consumers, err := a.broker.Consumers()
	check(t, err)
	if len(consumers) != 1 || !consumers[0].Active || consumers[0].Priority != 3 ||
		len(consumers[0].Arguments) != 4 || consumers[0].Vhost != "/" {
		t.Fatalf("unexpected consumers: %+v", consumers)
	}
	wantError(t, a.broker.CloseSession("9-9", "x"), fsm.NotFound, "no connection '9-9'")
	check(t, a.broker.CloseSession(one.session.Name(), "closed by name"))
	wantEnded(t, one.session, "closed by name")
	if connections, _ = a.broker.Connections(); connections[0].State != StateClosing {
		t.Fatalf("unexpected connections: %+v", connections)
	}
	check(t, a.broker.CloseSession("127.0.0.1:2 -> 127.0.0.1:5672", "closed by label"))
	wantEnded(t, two.session, "closed by label")
	own := a.connect()
	own.session.Close()
	wantEnded(t, own.session, "")
}

// Deleting a vhost ends the sessions in it, and no others.
func TestDeleteVhostEndsItsSessions(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	check(t, w.session.PutVhost(testContext(t), "v"))
	inside, err := a.broker.Open(Client{}, "v", w)
	check(t, err)
	defer inside.Close()
	check(t, w.session.DeleteVhost(testContext(t), "v", func() {}))
	wantEnded(t, inside, "vhost 'v' is deleted")
	select {
	case <-w.session.Ended():
		t.Fatal("a session of another vhost ended")
	default:
	}
	_, err = a.broker.Open(Client{}, "v", w)
	wantError(t, err, fsm.NotAllowed, "NOT_ALLOWED - vhost v not found")
}

func TestFindExchangeTracksChanges(t *testing.T) {
	w := startNode(t, Config{}).connect()
	for range 3 {
		if _, ok := w.session.FindExchange("e"); ok {
			t.Fatal("found an exchange that does not exist")
		}
		check(t, w.session.DeclareExchange(testContext(t), Exchange{Name: "e", Kind: "fanout", Internal: true}))
		for range 2 {
			if e, ok := w.session.FindExchange("e"); !ok || !e.Internal {
				t.Fatalf("unexpected exchange: %+v", e)
			}
		}
		check(t, w.session.DeleteExchange(testContext(t), "e", false))
	}
	if e, ok := w.session.FindExchange(""); !ok || e.Type != "direct" {
		t.Fatalf("unexpected exchange: %+v", e)
	}
	if n := testing.AllocsPerRun(100, func() { w.session.FindExchange("amq.topic") }); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}

// Names that start with "amq." cannot be declared, but a generated one can be declared passively.
func TestReservedQueueNames(t *testing.T) {
	w := startNode(t, Config{}).connect()
	generated := w.declare(Queue{Exclusive: true})
	for _, name := range []string{generated.Name, "amq.mine"} {
		_, err := w.session.DeclareQueue(testContext(t), Queue{Name: name, Exclusive: true})
		wantError(t, err, fsm.AccessRefused, "queue name '"+name+"' contains reserved prefix 'amq.*'")
	}
	state, err := w.session.QueueExists(testContext(t), generated.Name)
	if err != nil || state.Name != generated.Name {
		t.Fatalf("got state %+v and error %v", state, err)
	}
}

// An exclusive queue refuses requests from other connections, except for unbind and publish.
func TestExclusiveQueueRefusesOtherConnections(t *testing.T) {
	a := startNode(t, Config{})
	owner, other := a.connect(), a.connect()
	owner.declare(Queue{Name: "mine", Exclusive: true})
	s, ctx, ch := other.session, testContext(t), other.channel(1)
	_, declared := s.DeclareQueue(ctx, Queue{Name: "mine", Exclusive: true})
	_, open := owner.session.DeclareQueue(ctx, Queue{Name: "mine"})
	_, passive := s.QueueExists(ctx, "mine")
	_, got := ch.Get(ctx, "mine", true, nil)
	_, purged := s.Purge(ctx, "mine")
	_, deleted := s.DeleteQueue(ctx, "mine", true, true)
	for what, err := range map[string]error{"declare": declared, "redeclare": open, "passive": passive, "get": got, "purge": purged, "delete": deleted,
		"consume": ch.Consume(ctx, Consumer{Queue: "mine"}, nil),
		"bind":    s.Bind(ctx, Binding{Destination: "mine", Source: "amq.direct"})} {
		t.Run(what, func(t *testing.T) {
			wantError(t, err, fsm.ResourceLocked,
				"RESOURCE_LOCKED - cannot obtain exclusive access to locked queue 'mine' in vhost '/'. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration.")
		})
	}
	check(t, s.Unbind(ctx, Binding{Destination: "mine", Source: "amq.direct"}))
	other.publish("mine", "from another connection")
}

func TestDeleteChecksIfUnusedBeforeIfEmpty(t *testing.T) {
	w := startNode(t, Config{}).connect()
	ch := w.channel(1)
	w.declare(Queue{Name: "q"})
	w.consume(ch, Consumer{Queue: "q", Tag: "t"})
	w.publish("q", "held")
	w.next("t", "held")
	check(t, ch.Cancel(testContext(t), "t"))
	ch.Qos(1, false)
	w.consume(ch, Consumer{Queue: "q", Tag: "t"})
	w.publish("q", "1", "2")
	_, err := w.session.DeleteQueue(testContext(t), "q", true, true)
	wantError(t, err, fsm.PreconditionFailed, "queue 'q' in vhost '/' in use")
	check(t, ch.Cancel(testContext(t), "t"))
	_, err = w.session.DeleteQueue(testContext(t), "q", true, true)
	wantError(t, err, fsm.PreconditionFailed, "queue 'q' in vhost '/' not empty")
	if n, err := w.session.DeleteQueue(testContext(t), "q", true, false); err != nil || n != 1 {
		t.Fatalf("got %d ready messages and error %v, want 1", n, err)
	}
	// Acknowledging messages of a deleted queue is allowed.
	check(t, ch.SettleTag(fsm.Acknowledge, 0, true))
	if n, err := w.session.DeleteQueue(testContext(t), "q", true, true); err != nil || n != 0 {
		t.Fatalf("got %d ready messages and error %v, want 0", n, err)
	}
}

func TestRepeatedCloseCountsOnce(t *testing.T) {
	a := startNode(t, Config{})
	a.connect()
	s := a.connect().session
	s.Close()
	s.Close()
	if got := a.broker.Stats().Connections; got != 1 {
		t.Errorf("got %d connections, want 1", got)
	}
}
