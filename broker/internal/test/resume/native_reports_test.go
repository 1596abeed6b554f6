package resume

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// rawClient speaks the native protocol as its reference describes it, and reports what a test tells
// it to.
type rawClient struct {
	c      *testCluster
	conn   net.Conn
	frames *native.Reader
}

var rawSecret = []byte("0123456789abcdef")

// connectRaw logs in to the leader, opens channel 1 and sends the report.
func (c *testCluster) connectRaw(user string, report native.Resume) (*rawClient, native.ResumeOK) {
	c.t.Helper()
	r := c.sendReport(user, report)
	var ok native.ResumeOK
	r.expect(native.TypeResume.Response(), &ok)
	return r, ok
}

// sendReport is connectRaw without waiting for the response.
func (c *testCluster) sendReport(user string, report native.Resume) *rawClient {
	c.t.Helper()
	conn, err := c.Net.Attach("raw").Dial(c.t.Context(), c.Addresses()[c.Leader()])
	c.check(err)
	c.t.Cleanup(func() { _ = conn.Close() })
	r := &rawClient{c, conn, native.NewReader(conn, native.DefaultFrameMax)}
	r.call(&native.Hello{Version: 1, Vhost: "/", Mechanism: "PLAIN", Response: []byte("\x00" + user + "\x00secret")}, nil)
	r.call(&native.ChannelOpen{Head: native.Head{Channel: 1}}, nil)
	report.Channel = 1
	r.send(&report)
	return r
}

func (r *rawClient) send(f native.Frame) {
	_, err := r.conn.Write(native.Append(nil, f))
	r.c.check(err)
}

// expect skips frames until one has the given type, and decodes it into f unless that is nil.
func (r *rawClient) expect(want native.Type, f native.Frame) (payload []byte) {
	r.c.t.Helper()
	for t := native.Type(0); t != want; {
		var err error
		t, payload, err = r.frames.Next()
		r.c.check(err)
	}
	if f != nil {
		r.c.check(native.Decode(payload, f))
	}
	return payload
}

// call sends a request that must succeed.
func (r *rawClient) call(request, response native.Frame) {
	r.c.t.Helper()
	r.send(request)
	var reply native.Reply
	t := request.FrameType().Response()
	r.c.check(native.DecodeReply(t, r.expect(t, response), &reply))
	if reply.Code != native.OK {
		r.c.t.Fatalf("%s: %s", t, reply.Message)
	}
}

// holdRaw creates the users alice and bob. alice declares the exclusive queue "private" and gets
// message "0" of the queue "q". The result is her honest report.
func (c *testCluster) holdRaw(admin *goClient) (*rawClient, native.Resume) {
	c.t.Helper()
	for _, user := range []string{"alice", "bob"} {
		c.check(admin.conn.PutUser(admin.ctx, client.User{Name: user, Password: "secret"}))
		c.check(admin.conn.PutPermission(admin.ctx, client.Permission{User: user, Configure: ".*", Write: ".*", Read: ".*"}))
	}
	admin.fill(client.Queue{Name: "q", Durable: true}, 2)
	r, _ := c.connectRaw("alice", native.Resume{Secret: rawSecret})
	head := native.Head{Channel: 2}
	r.call(&native.ChannelOpen{Head: head}, nil)
	r.call(&native.QueueDeclare{Head: head, Name: "private", Exclusive: true}, nil)
	var got native.GetOK
	r.call(&native.Get{Head: head, Queue: "q"}, &got)
	return r, native.Resume{Secret: rawSecret, Channels: []native.HeldChannel{{Number: 2, LastTag: 9}},
		Deliveries: []native.HeldDelivery{{Channel: 2, DeliveryTag: got.DeliveryTag, Ticket: got.Ticket}}}
}

// asAdministrator connects as the default user, which may manage others.
func (c *testCluster) asAdministrator(options ...client.Option) *goClient {
	return c.dial("admin", append(options, client.WithCredentials("guest", "guest"))...)
}

func TestOnlyItsOwnClientResumesASession(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		admin := c.asAdministrator()
		defer admin.close()
		_, report := c.holdRaw(admin)
		c.failOver()
		guess := report
		guess.Secret = []byte("0123456789abcdeF")
		for user, report := range map[string]native.Resume{"alice": guess, "bob": report} {
			r, ok := c.connectRaw(user, report)
			r.send(&native.Get{Head: native.Head{Channel: 1}, Queue: "private"})
			var got native.GetOK
			r.expect(native.TypeGet.Response(), &got)
			if ok.Resumed || got.Code != native.ResourceLocked {
				t.Errorf("%s with secret %s: resumed is %t, and a get gives %d; want false and 405", user, report.Secret, ok.Resumed, got.Code)
			}
		}
		r, ok := c.connectRaw("alice", report)
		if !ok.Resumed || !bytes.Equal(ok.Deliveries, []byte{native.HeldKept}) {
			t.Fatalf("the client itself got %+v, want its delivery", ok)
		}
		r.call(&native.Get{Head: native.Head{Channel: 2}, Queue: "private"}, nil)
		r.call(&native.Ack{Head: native.Head{Channel: 2}, Ranges: []native.Range{{From: 1, To: 1}}}, nil)
	})
}

func TestResumingNeedsTheCurrentPermissions(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		admin := c.asAdministrator()
		defer admin.close()
		_, report := c.holdRaw(admin)
		c.failOver()
		c.check(admin.conn.PutPermission(admin.ctx, client.Permission{User: "alice", Configure: ".*", Write: ".*", Read: "^$"}))
		report.Consumers = []native.HeldConsumer{{Channel: 2, ConsumerTag: "t", Queue: "q"}}
		if _, ok := c.connectRaw("alice", report); !bytes.Equal(slices.Concat(ok.Consumers, ok.Deliveries), []byte{native.HeldLost, native.HeldLost}) {
			t.Errorf("got %+v, want neither the consumer nor the delivery", ok)
		}
	})
}

// In each case, alice reports first, and claims a message that the administrator's consumer holds.
func TestClientCannotTakeTheDeliveryOfAnother(t *testing.T) {
	for name, prepare := range map[string]func(c *testCluster, r *rawClient, report *native.Resume) (body string){
		"with a changed ticket": func(_ *testCluster, _ *rawClient, report *native.Resume) string {
			forged := report.Deliveries[0]
			forged.DeliveryTag, forged.Ticket = 2, bytes.Clone(forged.Ticket)
			forged.Ticket[1]++ // the sequence
			report.Deliveries = append(report.Deliveries, forged)
			return "1"
		},
		"after a requeue": func(_ *testCluster, r *rawClient, _ *native.Resume) string {
			nack := native.Nack{Head: native.Head{Channel: 2}, Ranges: []native.Range{{From: 1, To: 1}}, Requeue: true}
			r.call(&native.UnseenNack{Nack: nack, Unseen: true}, nil)
			return "0"
		},
		"after leaving it out of a report": func(c *testCluster, _ *rawClient, report *native.Resume) string {
			c.transferTo(newLeader)
			c.awaitHealthy()
			c.connectRaw("alice", native.Resume{Secret: report.Secret})
			return "0"
		},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				admin := c.asAdministrator(c.failOnLoss())
				defer admin.close()
				r, report := c.holdRaw(admin)
				body := prepare(c, r, &report)
				held := c.next(admin.consume("q", client.ConsumeOptions{}), body)
				admin.disappear(c.failOver, time.Second, func() {
					if _, ok := c.connectRaw("alice", report); !ok.Resumed || ok.Deliveries[len(ok.Deliveries)-1] != native.HeldLost {
						t.Errorf("got %+v, want a session without the claimed delivery", ok)
					}
				})
				c.check(held.Ack(admin.ctx))
			})
		})
	}
}

func TestReportGainsNothingThatTheSessionLacked(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		admin := c.asAdministrator()
		defer admin.close()
		_, report := c.holdRaw(admin)
		admin.fill(client.Queue{Name: "unused", Durable: true}, 0)
		c.failOver()
		report.Deliveries = append(report.Deliveries, report.Deliveries[0])
		if _, ok := c.connectRaw("alice", report); ok.Code != native.PreconditionFailed {
			t.Errorf("a report that repeats a tag: got %+v, want code 406", ok)
		}
		report.Deliveries[1].DeliveryTag++
		report.Consumers = []native.HeldConsumer{{Channel: 2, ConsumerTag: "a", Queue: "unused"},
			{Channel: 2, ConsumerTag: "b", Queue: "q", Exclusive: true}}
		_, ok := c.connectRaw("alice", report)
		if !bytes.Equal(ok.Consumers, []byte{native.HeldLost, native.HeldLost}) || !bytes.Equal(ok.Deliveries, []byte{native.HeldKept, native.HeldLost}) {
			t.Errorf("got %+v, want only the first delivery", ok)
		}
	})
}

func TestReportIsSubjectToLimits(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		admin := c.asAdministrator()
		defer admin.close()
		_, report := c.holdRaw(admin)
		c.check(admin.conn.PutLimit(admin.ctx, client.Limit{User: "alice", Name: "max-channels", Value: 2}))
		c.failOver()
		report.Channels = append(report.Channels, native.HeldChannel{Number: 3})
		r, ok := c.connectRaw("alice", report)
		if ok.Resumed {
			t.Errorf("got %+v, want a refusal of the third channel", ok)
		}
		r.call(&native.Get{Head: native.Head{Channel: 1}, Queue: "private"}, nil)
	})
}

// stalledNode commits nothing once stalled is set, but keeps its leadership.
type stalledNode struct {
	broker.Node
	stalled *atomic.Bool
}

func (n stalledNode) Propose(entry []byte, done func(error)) {
	if !n.stalled.Load() {
		n.Node.Propose(entry, done)
	}
}

func (n stalledNode) TransferLeadership(context.Context) error { return errors.New("stalled") }

func TestLateReportDoesNotKeepAStalledLeaderFromStopping(t *testing.T) {
	var stalled atomic.Bool
	onCluster(t, func(t *testing.T, c *testCluster) {
		admin := c.asAdministrator()
		_, report := c.holdRaw(admin)
		admin.close()
		c.failOver()
		c.awaitServing()
		stalled.Store(true)
		c.pass(3 * time.Second)
		c.sendReport("alice", report)
		c.pass(100 * time.Millisecond)
		c.check(c.Stop(c.Leader()))
	}, func(config *server.Config) {
		config.WrapNode = func(n broker.Node, _ *broker.Broker) broker.Node { return stalledNode{n, &stalled} }
	})
}
