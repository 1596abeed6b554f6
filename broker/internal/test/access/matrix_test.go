package access

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// check sends each request that the client's protocol has, and restores the state after each.
func (c *testCluster) check(p *profile, conn client, rows ...*request) {
	fixture := c.state()
	before := fixture
	for _, r := range rows {
		if !conn.knows(r) || r.holds && p.noVhost {
			continue
		}
		if r.holds && c.service != nil {
			c.served.Store(&profile{patterns: uniform(all)})
			conn.hold("jobs")
			c.served.Store(p)
		} else if r.holds {
			c.administer(permitAll(home, subject))
			conn.hold("jobs")
			c.administer(p.permission())
		}
		got, want := conn.finish(r), p.expects(r)
		c.settle()
		after := c.state()
		changes, effective := after.changesSince(before), want == native.OK && r.opcode != ""
		switch {
		case got.code != want:
			c.t.Errorf("%s: %s: got %v, want code %d", p.name, r.name, got, want)
		case want == native.OK && r.mayChange:
		case effective && changes == "":
			c.t.Errorf("%s: %s: had no effect", p.name, r.name)
		case !effective && changes != "":
			c.t.Errorf("%s: %s: got code %d and changed the state:%s", p.name, r.name, want, changes)
		}
		before = c.restore(after, fixture)
	}
	conn.close()
}

// admitted checks the outcome of opening a connection, and reports whether it is open.
func admitted(t *testing.T, p *profile, got outcome) bool {
	t.Helper()
	want := native.NotAllowed
	if p.connects() {
		want = native.OK
	}
	if got.code != want {
		t.Errorf("%s: connect: got %v, want code %d", p.name, got, want)
	}
	return got.code == native.OK
}

func TestAMQPMatrix(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		rows := requests()
		for _, p := range profiles() {
			if p.user == "" || p.noVhost { // AMQP has neither
				continue
			}
			c.install(&p)
			if conn, o := c.tryAMQP(via, p.user, home); admitted(t, &p, o) {
				c.check(&p, conn, rows...)
			}
		}
	})
}

func TestNativeMatrix(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		rows := requests()
		for _, p := range profiles() {
			c.install(&p)
			if conn, o := c.tryNative(p.user, p.vhost()); admitted(t, &p, o) {
				c.check(&p, conn, rows...)
			}
		}
	})
}

// A follower checks a native login, but refers every request except cluster status to the leader.
func TestNativeMatrixOnFollower(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		rows := append(requests(), onlyNative("open a channel", &native.ChannelOpen{}))
		for _, p := range profiles() {
			c.install(&p)
			before := c.state()
			c.AwaitConvergence() // the follower may still have the previous user of this name
			conn, o := c.hello(c.follower(), p.user, p.vhost())
			if o.code != native.OK {
				t.Fatalf("%s: hello: %v", p.name, o)
			}
			for _, r := range rows {
				for _, f := range r.native {
					want := native.NotLeader
					if f.FrameType() == native.TypeClusterStatus || f.FrameType() == native.TypeHeartbeat {
						want = native.OK
					}
					if got := conn.call(f); got.code != want {
						t.Errorf("%s: %s: got %v, want code %d", p.name, r.name, got, want)
					}
				}
			}
			conn.close()
			if changes := c.state().changesSince(before); changes != "" {
				t.Errorf("%s: requests to a follower changed the state:%s", p.name, changes)
			}
		}
	})
}

func TestExactlyTheListedPermissionsAreNeeded(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		c.administer(putUser(subject))
		for _, r := range requests() {
			if r.needs == nil {
				continue
			}
			for _, p := range tightProfiles(r) {
				c.administer(p.permission())
				c.check(&p, c.openNative(subject, home), r)
				c.check(&p, c.openAMQP(c.follower(), subject), r)
			}
		}
	})
}

// strayMethods are those that a client may send only during the handshake or as an answer.
var strayMethods = []amqp091.MethodID{amqp091.ConnectionSecureOkID, amqp091.ConnectionStartOkID,
	amqp091.ConnectionOpenID, amqp091.ChannelFlowOkID, amqp091.BasicCancelOkID}

// In particular, a client cannot log in again or switch to another vhost.
func TestStrayMethodsCloseTheConnection(t *testing.T) {
	onEachRoute(t, func(t *testing.T, c *testCluster, via *nodetest.Node) {
		for _, id := range strayMethods {
			conn := c.openAMQP(via, bystander)
			channel, code := conn.Number, amqp091.CommandInvalid
			if id.Class() == amqp091.ConnectionOpenID.Class() {
				channel, code = 0, amqp091.ChannelError
			}
			conn.Conn.Send(channel, amqp091.New(id))
			conn.Conn.ExpectClose(code, id, "")
		}
	})
}
