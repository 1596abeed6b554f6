package broker

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/fsm"
)

// Direct replies reach their consumer, also from a transaction, and are unroutable once it is gone.
func TestDirectReplies(t *testing.T) {
	a := startNode(t, Config{})
	requester, responder := a.connect(), a.connect()
	ch := requester.channel(1)
	started := ""
	address, err := ch.ConsumeReplies("r", func(tag string) { started = tag })
	check(t, err)
	if started != "r" || !strings.HasPrefix(address, "amq.rabbitmq.reply-to.") || len(address) < 40 ||
		ch.ReplyAddress() != address {
		t.Fatalf("started %q at %q", started, address)
	}
	_, err = ch.ConsumeReplies("", func(string) { t.Error("a second reply consumer started") })
	wantError(t, err, fsm.PreconditionFailed, "PRECONDITION_FAILED - reply consumer already set")
	_, err = ch.ConsumeReplies("r", nil)
	wantError(t, err, fsm.NotAllowed, "reuse consumer tag 'r'")
	if n := responder.send(address, "pong"); n != 1 {
		t.Fatalf("the reply was routed to %d consumers, want 1", n)
	}
	d := requester.next("r", "pong")
	if d.Tag != 1 || d.Message.Exchange != "" || d.Message.RoutingKey != address || d.Redelivered {
		t.Fatalf("unexpected delivery: %+v", d)
	}
	wantError(t, ch.SettleTag(fsm.Acknowledge, 1, false), fsm.PreconditionFailed, "unknown delivery tag 1")

	for _, name := range []string{address, ReplyQueue} {
		state, err := responder.session.DeclareQueue(testContext(t), Queue{Name: name})
		if err != nil || state != (QueueState{Name: name, Consumers: 1}) || !responder.session.ReplyAlive(name) {
			t.Fatalf("%s: got state %+v and error %v", name, state, err)
		}
	}
	err = responder.session.Bind(testContext(t), Binding{Destination: address, Source: "amq.direct"})
	wantError(t, err, fsm.AccessRefused, "ACCESS_REFUSED - cannot bind or unbind to a volatile (direct reply-to) queue")

	responderChannel := responder.channel(1)
	r := responder.commit(responderChannel,
		Operation{Publication: Publication{RoutingKey: address, Body: []byte("in a transaction")}},
		Operation{Publication: Publication{RoutingKey: "nowhere"}})
	if r.Parts[0].Routed != 1 || r.Parts[1].Routed != 0 {
		t.Fatalf("unexpected result: %+v", r)
	}
	requester.next("r", "in a transaction")

	check(t, ch.Cancel(testContext(t), "r"))
	if responder.send(address, "late") != 0 || responder.session.ReplyAlive(address) || ch.ReplyAddress() != "" {
		t.Fatal("a cancelled reply consumer still exists")
	}
	_, err = responder.session.QueueExists(testContext(t), address)
	wantError(t, err, fsm.NotFound, "no queue '"+address+"'")
	next, err := ch.ConsumeReplies("", func(string) {})
	check(t, err)
	ch.Close()
	if next == address || responder.session.ReplyAlive(next) {
		t.Fatal("a closed channel still has a reply address")
	}
	if n := len(requester.session.leadership.replies.channels); n != 0 {
		t.Fatalf("%d addresses are left", n)
	}
}

func TestDirectReplyCrossesVhostsOnlyAlongShovels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		requester, responder := a.connect(), &testClient{t: t, broker: a.broker}
		address, err := requester.channel(1).ConsumeReplies("r", func(string) {})
		check(t, err)
		check(t, requester.session.PutVhost(t.Context(), "b"))
		responder.session, err = a.broker.Open(Client{}, "b", responder)
		check(t, err)
		defer responder.session.Close()
		if responder.send(address, "foreign") != 0 || responder.session.ReplyAlive(address) {
			t.Error("another vhost reached the address")
		}
		for level := range fsm.MaxFeatureLevel() {
			_, err = requester.session.submissions.Call(t.Context(), fsm.RaiseFeatureLevel{Level: level + 1})
			check(t, err)
		}
		_, err = requester.session.PutParameter(t.Context(), "shovel", "s",
			`{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp:///b","dest-queue":"q"}`)
		check(t, err)
		responder.send(address, "pong")
		requester.next("r", "pong")
	})
}
