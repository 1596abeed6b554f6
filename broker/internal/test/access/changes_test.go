package access

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// connectSubject creates the subject with full access and connects it over both protocols.
func (c *testCluster) connectSubject(via *nodetest.Node) (amqpClient, *nativeClient) {
	c.administer(putUser(subject), permitAll(home, subject))
	return c.openAMQP(via, subject), c.openNative(subject, home)
}

// drain empties the queue "done" and returns its bodies.
func (c *testCluster) drain() []string {
	conn := c.openAMQP(c.leader, defaultUser)
	defer conn.Close()
	return conn.Drain("done")
}

func (c *testCluster) expectDone(bodies ...string) {
	c.t.Helper()
	if got := c.drain(); !slices.Equal(got, bodies) {
		c.t.Fatalf("the queue holds %q, want %q", got, bodies)
	}
}

// Both "orders" and "events" route the key "k" to the queue "done".
func amqpPublish(exchange, body string) message { return amqpMessage(exchange, "k", nil, []byte(body)) }

func nativePublish(exchange, body string) *native.Publish {
	return &native.Publish{Exchange: exchange, RoutingKey: "k", Body: []byte(body)}
}

// confirmed returns how many publishes the events confirm. They must all be positive confirms.
func confirmed(t *testing.T, events []*amqptest.Event) (n uint64) {
	t.Helper()
	for _, e := range events {
		ack, ok := e.Method.(*amqp091.BasicAck)
		if !ok {
			t.Fatalf("got %s, want basic.ack", amqptest.Describe(e.Method))
		}
		n = max(n, ack.DeliveryTag)
	}
	return n
}

func TestWriteIsRevokedAndGrantedAtOnce(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		a, n := c.connectSubject(via)
		topics := &native.TopicPermissionPut{Vhost: home, User: subject, Exchange: "events", Write: "^other$"}
		for _, step := range []struct {
			change native.Frame
			code   native.Code
		}{
			{permit("", "^events$", ""), native.OK},
			{permit(".*", "^orders$", ".*"), native.AccessRefused},
			{permit("", "events", ""), native.OK},
			{topics, native.AccessRefused},
			{&native.TopicPermissionDelete{Vhost: home, User: subject}, native.OK},
		} {
			c.administer(step.change)
			n.expect(step.code, nativePublish("events", "native"))
			a.expect(step.code, amqpPublish("events", "amqp"))
			a.Look("done")
			c.expectDone(when(step.code == native.OK, "native", "amqp")...)
		}
	})
}

func TestRefusalInPipelinedPublishes(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		a, n := c.connectSubject(via)
		for _, mandatory := range []bool{false, true} {
			c.administer(permitAll(home, subject))
			a.Confirm()
			a.Send(amqpPublish("events", "1"))
			a.Settled(1, 1)
			c.administer(permit("", "^orders$", ""))
			var batch []amqp091.Method
			for i, exchange := range []string{"orders", "orders", "events", "orders"} {
				m := amqpPublish(exchange, strconv.Itoa(i+2))
				m.Mandatory = mandatory && i > 0
				batch = append(batch, m)
			}
			a.Send(batch...)
			if got := confirmed(t, a.ExpectClose(amqp091.AccessRefused, amqp091.BasicPublishID, "")); got != 3 {
				t.Errorf("%d publishes were confirmed, want 3", got)
			}
			a.Reopen()
			c.expectDone("1", "2", "3")
		}

		// The native protocol refuses single requests and keeps the channel open.
		first := n.send(nativePublish("orders", "1"), nativePublish("events", "2"), nativePublish("orders", "3"))
		var codes [3]native.Code
		for range codes {
			r, _ := n.response()
			codes[r.RID-first] = r.Code
		}
		if want := [3]native.Code{native.OK, native.AccessRefused, native.OK}; codes != want {
			t.Errorf("got the codes %v, want %v", codes, want)
		}
		c.expectDone("1", "3")
	})
}

// The permission is revoked at many offsets in a stream of publishes. The broker must publish a
// prefix of the stream, and confirm exactly that prefix.
func TestWriteIsRevokedWhilePublishesArrive(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		a, _ := c.connectSubject(c.leader)
		var stream []byte
		bodies := []string{"1", "2", "3", "4"}
		last := 0 // where the last message to "events" ends
		for i, exchange := range []string{"events", "orders", "events", "orders"} {
			m := amqpPublish(exchange, bodies[i])
			m.Mandatory = i == 1
			if stream = m.AppendFrame(stream, a.Number); exchange == "events" {
				last = len(stream)
			}
		}
		for cut := 0; cut < last; cut += 3 {
			c.administer(permitAll(home, subject))
			a.Confirm()
			a.Raw(stream[:cut])
			c.settle()
			c.administer(permit("", "^orders$", ""))
			a.Raw(stream[cut:])
			n := confirmed(t, a.ExpectClose(amqp091.AccessRefused, amqp091.BasicPublishID, ""))
			a.Reopen()
			if got := c.drain(); n > 2 || !slices.Equal(got, bodies[:n]) {
				t.Fatalf("revoked after %d bytes: %d publishes were confirmed, and the queue holds %q", cut, n, got)
			}
		}
	})
}

// The revocation may be applied while the broker holds checked publishes in a batch. If the batch is
// then refused, the mandatory publish that follows it must not be published either.
func TestWriteIsRevokedWhileABatchIsRead(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		a, _ := c.connectSubject(c.leader)
		mandatory := amqpPublish("orders", "")
		mandatory.Mandatory = true
		group := append(slices.Repeat([]amqp091.Method{amqpPublish("events", "")}, 20), mandatory)
		for i := range 60 {
			c.administer(permitAll(home, subject), &native.Purge{Name: "done"})
			a.Confirm()
			c.settle()
			c.admin.send(permit("", "^orders$", ""))
			c.advance(1 + i%3) // one of these makes the publishes arrive as the revocation commits
			a.Send(slices.Repeat(group, 50)...)
			c.admin.response()
			a.Send(group...)
			n := confirmed(t, a.ExpectClose(amqp091.AccessRefused, amqp091.BasicPublishID, ""))
			a.Reopen()
			c.settle()
			if got := c.messages("done"); got != n {
				t.Fatalf("%d publishes were confirmed, but the queue holds %d", n, got)
			}
		}
	})
}

func TestWriteIsRevokedBeforeCommit(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		a, n := c.connectSubject(via)
		a.MustGet("jobs")
		a.expect(native.OK, &amqp091.TxSelect{}, &amqp091.BasicAck{DeliveryTag: 1},
			amqpPublish("orders", "1"), amqpPublish("events", "2"))
		c.administer(permit("", "^orders$", ".*"))
		before := c.state()
		a.Refused(&amqp091.TxCommit{}, amqp091.AccessRefused, "")
		a.ExpectDepth("jobs", 1)

		n.hold("jobs")
		n.expect(native.AccessRefused, &native.Tx{Operations: []native.Operation{
			{Kind: native.TypeAck, Ranges: []native.Range{{From: 1, To: 1}}},
			{Kind: native.TypePublish, Exchange: "orders", RoutingKey: "k"},
			{Kind: native.TypePublish, Exchange: "events", RoutingKey: "k"}}})
		if lost := before.without(c.state()); lost != nil {
			t.Errorf("a refused commit changed %s", lost[0])
		}
		n.must(&native.Ack{Ranges: []native.Range{{From: 1, To: 1}}})
		if got := c.messages("jobs"); got != 0 {
			t.Errorf("the delivery could not be acknowledged after the refused commit: %d messages", got)
		}
	})
}

func TestRevokedReadCancelsConsumers(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		a, n := c.connectSubject(via)
		a.Consume("other.q", "kept")
		lost := a.Conn.Channel(2)
		lost.Consume("done", "lost")
		c.administer(nativePublish("orders", "early"))
		lost.ExpectBodies("early")
		n.must(&native.Consume{Queue: "done", ConsumerTag: "lost"})

		// The publish follows the response to the change without any pause.
		c.administer(permit("", "", "^other"), nativePublish("orders", "late"), nativePublish("orders", "late"))
		const text = "user '" + subject + "' may no longer read the queue of consumer 'lost'"
		if before := lost.ExpectClose(amqp091.AccessRefused, 0, text); len(before) > 0 {
			t.Errorf("got %d frames before the close, want none", len(before))
		}
		a.Nothing(time.Second)
		pushed := n.takePushed()
		if len(pushed) != 1 || pushed[0].kind != native.TypeCancel {
			t.Fatalf("the native consumer got %v, want only a cancel", pushed)
		}
		var cancel native.Cancel
		n.decode(pushed[0].payload, &cancel)
		if cancel.ConsumerTag != "lost" || cancel.QueueGone {
			t.Errorf("the native consumer got %+v", cancel)
		}
		a.ExpectConsumers("done", 0)
		c.expectDone("early", "late", "late")

		c.administer(&native.Publish{RoutingKey: "other.q", Body: []byte("kept")})
		a.ExpectBodies("kept")
		n.expect(native.AccessRefused, &native.Consume{Queue: "done"})
		c.administer(permit("", "", ".*"))
		n.must(&native.Consume{Queue: "done"})
		a.Consume("done", "lost")
	})
}

// Acknowledging frees prefetch credit, which must not bring the queue's backlog.
func TestRevokedConsumerGetsNoBacklog(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		c.administer(putUser(subject), permitAll(home, subject))
		c.administer(nativePublish("orders", "1"), nativePublish("orders", "2"), nativePublish("orders", "3"))
		conn := amqptest.On(t, c.Dial(via.AMQPAddr()))
		conn.Open(amqptest.Options{Vhost: home, Response: plain(subject), Product: "py-amqp"}) // its channel stays open
		a := conn.Channel(1)
		a.Qos(1, false)
		a.Consume("done", "")
		first := a.ExpectBodies("1")[0]
		c.administer(permit(".*", ".*", ""))
		a.Ack(first.Tag, false)
		a.Expect(amqp091.BasicCancelID)
		a.Nothing(time.Second)
		c.expectDone("2", "3")
	})
}

func TestLosingTheVhostClosesConnections(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		entry := &native.PermissionDelete{Vhost: home, User: subject}
		user := &native.UserDelete{Name: subject}
		other := c.openAMQP(via, bystander)
		for _, change := range []struct {
			name     string
			requests []native.Frame
			login    native.Code // of a new connection
		}{
			{"entry removed", []native.Frame{entry}, native.NotAllowed},
			{"entry removed and restored", []native.Frame{entry, permitAll(home, subject)}, native.OK},
			{"user deleted", []native.Frame{user}, native.AccessRefused},
			{"user recreated", []native.Frame{user, putUser(subject), permitAll(home, subject)}, native.OK},
		} {
			t.Log(change.name)
			a, n := c.connectSubject(via)
			c.administer(permitAll("spare", subject), nativePublish("orders", "1"), nativePublish("orders", "2"))
			elsewhere := c.openNative(subject, "spare")
			a.hold("done")
			n.hold("done")

			c.administer(change.requests...)
			a.Conn.ExpectClose(amqp091.ConnectionForced, amqptest.AnyMethod, "")
			n.expectClosed()
			other.ExpectDepth("done", 2)
			c.expectDone("1", "2")
			if change.requests[0] == user {
				elsewhere.expectClosed()
			} else {
				elsewhere.must(&native.QueueDeclare{Name: "q"})
			}
			if _, o := c.tryAMQP(via, subject, home); o.code != change.login {
				t.Errorf("%s: new AMQP connection: got %v, want code %d", change.name, o, change.login)
			}
			if _, o := c.tryNative(subject, home); o.code != change.login {
				t.Errorf("%s: new native connection: got %v, want code %d", change.name, o, change.login)
			}
		}
	})
}

// A client that has logged in has no session yet, so nothing closes it when its user is deleted.
func TestLoginDoesNotCarryOverToARecreatedUser(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		c.administer(putUser(subject))
		n, _ := c.hello(c.leader, subject, home)
		a := amqptest.On(t, c.Dial(via.AMQPAddr()))
		a.Login(amqptest.Options{Response: plain(subject)})

		c.administer(&native.UserDelete{Name: subject}, putUser(subject, "administrator"), permitAll(home, subject))
		n.expect(native.AccessRefused, &native.ChannelOpen{})
		a.Send(0, &amqp091.ConnectionOpen{VirtualHost: home})
		if m := a.Next(0).Method; m.ID() != amqp091.ConnectionCloseID {
			t.Errorf("got %s, want connection.close", amqptest.Describe(m))
		}
	})
}

func TestTagChangesApplyToOpenConnections(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		a, n := c.connectSubject(via)
		signed := properties(amqp091.Properties{UserID: bystander})
		for _, tags := range [][]string{nil, {"impersonator"}, {"administrator"}, {"policymaker"}, nil} {
			c.administer(&native.UserPut{Name: subject, Tags: tags, KeepPassword: true})
			p := profile{user: subject, tags: tags}
			code := p.expects(&request{userID: bystander})
			a.expect(code, amqpMessage("orders", "k", signed, nil))
			n.expect(code, &native.Publish{Exchange: "orders", Properties: signed})
			n.expect(p.expects(&request{tag: "policymaker"}), putPolicy("p", false))
			n.expect(p.expects(&request{tag: "administrator"}), &native.List{Kind: native.ListUsers})
		}

		c.administer(putUser(subject, "monitoring"))
		withoutVhost := c.openNative(subject, "")
		c.administer(putUser(subject))
		withoutVhost.expectClosed()
	})
}

func TestAdministratorWhoDeletesItselfGetsTheResponseAndNothingMore(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		c.administer(putUser(subject, "administrator"))
		n := c.openNative(subject, "")
		n.send(&native.UserDelete{Name: subject}, putUser(subject, "administrator"))
		if r, _ := n.response(); r.Code != native.OK {
			t.Fatal(r.Message)
		}
		n.expectClosed()
		c.settle()
		if _, exists := c.leader.Machine().User(subject); exists {
			t.Error("the deleted user created itself again")
		}
	})
}

func TestRightsSurviveLeaderChangeAndRestart(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		p := profile{user: subject, tags: []string{"policymaker"},
			patterns: [3]pattern{only("new"), allBut("orders"), allBut("jobs")},
			topics:   &[3]pattern{write: prefixes(`^{username}\.`, subject+"."), read: prefixes("^seen", "seen")}}
		c.install(&p)
		c.administer(putUser("gone"), permitAll(home, "gone"), &native.UserDelete{Name: "gone"})
		snapshotAndRestart := func() {
			for _, n := range c.Nodes {
				if err := n.Node().Snapshot(); err != nil {
					t.Fatal(err)
				}
			}
			c.restart()
		}
		for _, event := range []struct {
			name string
			do   func()
		}{{"leader change", c.changeLeader}, {"restart", c.restart}, {"restart from a snapshot", snapshotAndRestart}} {
			event.do()
			p.name = "after a " + event.name
			c.check(&p, c.openAMQP(c.follower(), subject), requests()...)
			c.check(&p, c.openNative(subject, home), requests()...)
			if _, o := c.tryNative("gone", home); o.code != native.AccessRefused {
				t.Errorf("%s: a deleted user got %v", p.name, o)
			}

			a, n := c.openAMQP(c.follower(), subject), c.openNative(subject, home)
			c.administer(&native.PermissionDelete{Vhost: home, User: subject}, p.permission())
			a.Conn.ExpectClose(amqp091.ConnectionForced, amqptest.AnyMethod, "")
			n.expectClosed()
		}
	})
}

func TestNewUserLogsInOnALaggingFollower(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		follower := c.follower()
		c.slowDisk.Store(follower)
		for _, user := range []string{"native", "amqp"} {
			c.administer(putUser(user), permitAll(home, user))
			if _, known := follower.Machine().User(user); known {
				t.Fatal("the follower does not lag")
			}
			if user == "amqp" {
				c.openAMQP(follower, user).MustGet("jobs")
			} else if _, o := c.hello(follower, user, home); o.code != native.OK {
				t.Fatalf("hello: %v", o)
			}
		}
	})
}

// A native connection has no session until it opens a channel, and no deadline without heartbeats.
func TestDeletingAUserClosesConnectionsWithoutASession(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		c.administer(putUser(subject))
		c.settle()
		n, login := c.hello(via, subject, home)
		if login.code != native.OK {
			t.Fatalf("login: %+v", login)
		}
		c.administer(&native.UserDelete{Name: subject})
		n.expectClosed()
	})
}
