//go:build processes && clients

package failover

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/coder/websocket"
	amqp "github.com/rabbitmq/amqp091-go"
)

var python = flag.String("python", "python3", "a Python interpreter that can import Qpid Proton")

// The AMQP 1.0 clients go-amqp and Qpid Proton work with each other and with amqp091-go. The cases
// share a cluster with TLS.
func TestAMQP10Libraries(t *testing.T) {
	a, c := newAuthority(t), newCluster(t, 3, adminFlags...)
	c.startWithUsers(&a)
	c.Declare("second")
	run := func(name string, body func(interop)) {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(context.Background(), minTimeout)
			t.Cleanup(cancel)
			x := interop{cluster: *c, ctx: ctx, authority: a, queue: name}
			x.t, x.home = t, c.Followers()[0]
			ch := x.channel091()
			_, err := ch.QueueDeclare(name, true, false, false, false,
				amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "second"})
			x.check(err)
			t.Cleanup(func() { // after the clients have closed, which requeues what is unsettled
				q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
				x.check(err)
				x.equal("the remaining messages", q.Messages, 0)
			})
			body(x)
		})
	}

	libraries := []struct {
		name          string
		send, receive func(interop)
	}{
		{"amqp091-go", interop.send091, interop.receive091},
		{"go-amqp", func(x interop) { x.send10(x.dial()) }, func(x interop) { x.receive10(x.dial()) }},
		{"proton", func(x interop) { x.proton("send") }, func(x interop) { x.proton("receive") }},
	}
	for i, from := range libraries {
		for j, to := range libraries {
			run(from.name+"_to_"+to.name, func(x interop) {
				x.home = c.nodes[i]
				from.send(x)
				x.home = c.nodes[(j+1)%3]
				to.receive(x)
			})
		}
	}
	for _, name := range []string{"transactions", "drain", "reply", "modified", "heartbeats", "small_window", "external"} {
		run("proton_"+name, func(x interop) { x.proton(name) })
	}
	run("go-amqp_drain", interop.drain)
	run("go-amqp_external", interop.external)
	run("go-amqp_websocket", interop.websocket)
	run("leader_kill", interop.leaderKill)
}

// interop is one case. It must leave its queue empty.
type interop struct {
	cluster
	ctx       context.Context
	authority authority
	home      *node // where clients connect
	queue     string
}

func (x interop) equal(what string, got, want any) {
	x.t.Helper()
	if !reflect.DeepEqual(got, want) {
		x.t.Fatalf("%s: got %.500s, want %.500s", what, fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", want))
	}
}

func (x interop) startProton(name, queue string) *program {
	return startProgram(x.t, queue, x.access.AMQPURL(x.home.addr.amqps), *python, programs+"../qpid_proton.py", x.authority.dir, name)
}

func (x interop) proton(name string) {
	p := x.startProton(name, x.queue)
	defer p.killAfterTimeout().Stop()
	if err := p.cmd.Wait(); err != nil {
		x.t.Fatalf("Proton's %s: %v\n%s", name, err, &p.stderr)
	}
}

// interopMessages returns the same messages in both protocols, as qpid_proton.py has them.
func interopMessages() (v091 []amqp.Publishing, v10 []*amqp10.Message) {
	large, created := make([]byte, 251*12000), time.Unix(1700000000, 0)
	for i := range large {
		large[i] = byte(i % 251)
	}
	for _, body := range [][]byte{[]byte("\x00data\xff"), []byte("\x00\x53\x77\xa1\x05value"), large} {
		v091 = append(v091, amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent, Priority: 7, Expiration: "600000",
			MessageId: "id", CorrelationId: "correlation", UserId: appUser, ReplyTo: "replies",
			ContentType: "text/plain", ContentEncoding: "identity", Timestamp: created,
			Headers: amqp.Table{"text": "é", "number": int64(-1 << 40), "flag": true, "ratio": 0.5, "x-note": "note"}})
		v10 = append(v10, &amqp10.Message{Data: [][]byte{body},
			Header:      &amqp10.MessageHeader{Durable: true, Priority: 7, TTL: 10 * time.Minute, FirstAcquirer: true},
			Annotations: amqp10.Annotations{"x-note": "note"},
			Properties: &amqp10.MessageProperties{MessageID: "id", CorrelationID: "correlation", UserID: []byte(appUser),
				ReplyTo: new("/queues/replies"), ContentType: new("text/plain"), ContentEncoding: new("identity"), CreationTime: &created},
			ApplicationProperties: map[string]any{"text": "é", "number": int64(-1 << 40), "flag": true, "ratio": 0.5}})
	}
	v091[1].Type, v10[1].Data, v10[1].Value = "amqp-1.0", nil, "value"
	return v091, v10
}

func (x interop) channel091() *amqp.Channel {
	conn, err := x.openAMQP(x.home, amqp.Config{})
	x.check(err)
	x.t.Cleanup(func() { x.check(conn.Close()) })
	ch, err := conn.Channel()
	x.check(err)
	return ch
}

func (x interop) send091() {
	ch := x.channel091()
	x.check(ch.Confirm(false))
	messages, _ := interopMessages()
	for _, m := range messages {
		confirm, err := ch.PublishWithDeferredConfirm("", x.queue, false, false, m)
		x.check(err)
		x.equal("the confirm", confirm.Wait(), true)
	}
}

func (x interop) receive091() {
	ch := x.channel091()
	messages, _ := interopMessages()
	for _, want := range messages {
		d, _, err := ch.Get(x.queue, true)
		x.check(err)
		x.equal("the message", amqp.Publishing{Body: d.Body, DeliveryMode: d.DeliveryMode, Priority: d.Priority,
			Expiration: d.Expiration, MessageId: d.MessageId, CorrelationId: d.CorrelationId, UserId: d.UserId,
			ReplyTo: d.ReplyTo, ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, Timestamp: d.Timestamp,
			Type: d.Type, Headers: d.Headers}, want)
	}
}

// links are go-amqp's links to and from the queue. The receiver has manual credit.
type links struct {
	*amqp10.Sender
	*amqp10.Receiver
}

func (x interop) dial() links {
	return x.attach(amqp10.Dial(x.ctx, x.access.AMQPURL(x.home.addr.amqps), &amqp10.ConnOptions{TLSConfig: x.authority.Trust()}))
}

func (x interop) attach(conn *amqp10.Conn, err error) (l links) {
	x.check(err)
	x.t.Cleanup(func() { conn.Close() })
	session, err := conn.NewSession(x.ctx, nil)
	x.check(err)
	x.t.Cleanup(func() { x.check(session.Close(x.ctx)) })
	l.Sender, err = session.NewSender(x.ctx, "/queues/"+x.queue, nil)
	x.check(err)
	l.Receiver, err = session.NewReceiver(x.ctx, "/queues/"+x.queue, &amqp10.ReceiverOptions{Credit: -1})
	x.check(err)
	return l
}

func (x interop) accept(l links) *amqp10.Message {
	x.t.Helper()
	m, err := l.Receive(x.ctx, nil)
	x.check(err)
	x.check(l.AcceptMessage(x.ctx, m))
	return m
}

func (x interop) send10(l links) {
	_, messages := interopMessages()
	for _, m := range messages {
		x.check(l.Send(x.ctx, m, nil))
	}
}

func (x interop) receive10(l links) {
	_, messages := interopMessages()
	x.check(l.IssueCredit(uint32(len(messages))))
	for _, want := range messages {
		m := x.accept(l)
		x.equal("the header", m.Header, want.Header)
		x.equal("the annotation", m.Annotations["x-note"], "note")
		x.equal("the properties", m.Properties, want.Properties)
		x.equal("the application properties", m.ApplicationProperties, want.ApplicationProperties)
		x.equal("the body", []any{m.Value, m.Data}, []any{want.Value, want.Data})
	}
}

// A drain uses up the credit, and credit that follows it is exact.
func (x interop) drain() {
	l := x.dial()
	for range 3 {
		x.check(l.Send(x.ctx, &amqp10.Message{Value: "before"}, nil))
		x.check(l.IssueCredit(10))
		x.equal("the body", x.accept(l).Value, "before")
		x.check(l.DrainCredit(x.ctx, nil))
		for _, body := range []string{"first", "second"} {
			x.check(l.Send(x.ctx, &amqp10.Message{Value: body}, nil))
		}
		for i, body := range []string{"first", "second"} {
			x.equal("the ready messages", x.Depth(x.queue), uint64(2-i))
			x.check(l.IssueCredit(1))
			x.equal("the body", x.accept(l).Value, body)
		}
	}
}

func (x interop) external() {
	l := x.attach(amqp10.Dial(x.ctx, "amqps://"+x.home.addr.amqps,
		&amqp10.ConnOptions{TLSConfig: x.authority.Identity(), SASLType: amqp10.SASLTypeExternal("")}))
	x.check(l.Send(x.ctx, &amqp10.Message{Value: "signed", Properties: &amqp10.MessageProperties{UserID: []byte(certificateUser)}}, nil))
	x.check(l.IssueCredit(1))
	x.equal("the user", string(x.accept(l).Properties.UserID), certificateUser)
}

func (x interop) websocket() {
	ws, _, err := websocket.Dial(x.ctx, "wss://"+x.home.addr.amqps+"/ws", &websocket.DialOptions{Subprotocols: []string{"amqp"},
		HTTPClient: &http.Client{Transport: &http.Transport{TLSClientConfig: x.authority.Trust()}}})
	x.check(err)
	l := x.attach(amqp10.NewConn(x.ctx, websocket.NetConn(context.Background(), ws, websocket.MessageBinary),
		&amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(appUser, appPassword)}))
	x.send10(l)
	x.receive10(l)
}

// The leader is killed while both clients have an unsettled delivery and unused credit, Proton has an
// open transaction, and go-amqp has transfers in flight.
func (x interop) leaderKill() {
	const count = 100
	x.Declare("survivor")
	leader, l, proton := x.Leader(), x.dial(), x.startProton("survive", "survivor")
	awaitProgress(x.t, "the start", []*program{proton})
	x.check(l.IssueCredit(1 + count))
	durable := &amqp10.MessageHeader{Durable: true}
	x.check(l.Send(x.ctx, &amqp10.Message{Header: durable, Value: "held"}, nil))
	held, err := l.Receive(x.ctx, nil)
	x.check(err)
	var receipts [count]amqp10.SendReceipt
	for i := range receipts {
		if i == count/2 {
			leader.Kill()
		}
		receipts[i], err = l.SendWithReceipt(x.ctx, &amqp10.Message{Header: durable, Value: strconv.Itoa(i)}, nil)
		x.check(err)
	}
	awaitProgress(x.t, "the kill", []*program{proton})
	for i, r := range receipts {
		outcome, err := r.Wait(x.ctx)
		x.check(err)
		x.equal("the outcome", outcome, &amqp10.StateAccepted{})
		x.equal("the body", x.accept(l).Value, strconv.Itoa(i))
	}
	x.check(l.AcceptMessage(x.ctx, held))
	proton.finish()
	x.equal("Proton's remaining messages", x.Depth("survivor"), uint64(0))
}
