package amqp_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

var heartbeat = amqp091.AppendHeartbeat(nil)

func TestHeartbeatZeroDisablesHeartbeats(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		c := connect()
		c.Open(amqptest.Options{Heartbeat: 0})
		ch := c.Channel(1)
		ch.Nothing(3 * time.Second)
		if c.Beats != 0 {
			t.Fatalf("got %d heartbeats, want 0", c.Beats)
		}
		ch.Quiet()
	})
}

func TestServerSendsHeartbeats(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		c := connect()
		c.Open(amqptest.Options{Heartbeat: 2})
		ch := c.Channel(1)
		began := time.Now()
		for range 10 {
			ch.Nothing(510 * time.Millisecond)
			c.Raw(heartbeat)
		}
		if d := time.Since(began); c.Beats < 3 || c.Beats > int(d.Seconds())+2 {
			t.Fatalf("got %d heartbeats in %v, want about one per second", c.Beats, d)
		}
	})
}

func TestSilentClientIsDisconnected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		began := time.Now()
		c := connect()
		c.Open(amqptest.Options{Heartbeat: 1})
		c.ExpectClosed(amqptest.Patience)
		if d := time.Since(began); d < 3*time.Second {
			t.Fatalf("the connection closed too early, after %v", d)
		}
	})
}

func TestAnyFrameCountsAsHeartbeat(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		c := connect()
		c.Open(amqptest.Options{Heartbeat: 3}) // the connection times out after 9 s of silence
		ch := c.Channel(1)
		for range 16 {
			ch.Nothing(500 * time.Millisecond)
			ch.Call(&amqp091.ChannelFlow{Active: true})
		}
	})
}

func TestStartOkAfterHandshakeIsFatal(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, _ *amqptest.Channel) {
		c.SendStartOk(amqptest.Options{})
		c.ExpectClose(amqp091.ChannelError, amqp091.ConnectionStartOkID, "unexpected method in connection state running")
	})
}

func TestDeclareOnChannelZeroIsFatal(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, _ *amqptest.Channel) {
		c.Send(0, &amqp091.QueueDeclare{Queue: name(t, "q")})
		c.ExpectClose(amqp091.ChannelError, amqp091.QueueDeclareID, "unexpected method in connection state running")
	})
}

func TestConnectionCloseOnOtherChannelIsFatal(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Fatal(&amqp091.ConnectionClose{ReplyCode: 200}, amqp091.CommandInvalid, "unimplemented method")
	})
}

func TestExclusiveQueueIsDeletedBeforeCloseOk(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, watcher *amqptest.Channel) {
		for range 10 {
			c := dial(t)
			q := name(t, "q")
			c.Channel(1).Declare(&amqp091.QueueDeclare{Queue: q, Exclusive: true})
			c.Close()
			watcher.Refused(&amqp091.QueueDeclare{Queue: q, Passive: true}, amqp091.NotFound, "no queue '"+q+"' in vhost '/'")
		}
	})
}

func TestMethodsAfterServerCloseAreIgnored(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		c.SendStartOk(amqptest.Options{})
		c.ReceiveClose(amqp091.ChannelError, amqp091.ConnectionStartOkID, "")
		q := name(t, "q")
		ch.Send(&amqp091.QueueDeclare{Queue: q})
		c.Send(2, &amqp091.ChannelOpen{})
		c.Send(0, &amqp091.ConnectionClose{ReplyCode: 200})
		c.Expect(0, amqp091.ConnectionCloseOkID)
		c.Send(0, &amqp091.ConnectionCloseOk{})
		c.ExpectClosed(amqptest.Patience)
		if dial(t).Channel(1).Exists(q) {
			t.Fatal("a method took effect after connection.close")
		}
	})
}

func TestMissingCloseOkTimesOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		c := connect()
		c.Open(amqptest.Options{Heartbeat: 2})
		began := time.Now()
		c.SendStartOk(amqptest.Options{})
		c.ReceiveClose(amqp091.ChannelError, amqp091.ConnectionStartOkID, "")
		c.ExpectClosed(amqptest.Patience)
		if d := time.Since(began); d < time.Second {
			t.Fatalf("the connection closed too early, after %v", d)
		}
	})
}

func TestUpdateSecretIsAcknowledged(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		c.Send(0, &amqp091.ConnectionUpdateSecret{NewSecret: "guest", Reason: "it was time"})
		c.Expect(0, amqp091.ConnectionUpdateSecretOkID)
		ch.Quiet()
	})
}

func TestHeartbeatsKeepSlowConsumerConnected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		c := connect()
		c.Open(amqptest.Options{Heartbeat: 2})
		ch := c.Channel(1)
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "1", "2")
		ch.Qos(1, false)
		ch.Consume(q, "")
		d := ch.Deliver()
		for range 7 {
			ch.Nothing(time.Second)
			c.Raw(heartbeat)
		}
		if c.Beats < 3 {
			t.Errorf("got %d heartbeats in 7 seconds, want at least 3", c.Beats)
		}
		ch.Ack(d.Tag, false)
		ch.ExpectBodies("2")
	})
}

func TestOperatorCanCloseConnection(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := start(t, server.Config{})
		c := node.open(t, amqptest.Options{})
		ch := c.Channel(1)
		ch.Declare(&amqp091.QueueDeclare{Queue: "e", Exclusive: true})
		rows, err := node.Broker().Connections()
		if err != nil || len(rows) != 1 {
			t.Fatalf("got %d connections, %v; want 1", len(rows), err)
		}
		noError(t, node.Broker().CloseSession(rows[0].Name, "closed for a test"))
		c.ReceiveClose(amqp091.ConnectionForced, 0, "closed for a test")
		if node.open(t, amqptest.Options{}).Channel(1).Exists("e") {
			t.Fatal("the exclusive queue outlived connection.close")
		}
		c.Send(0, &amqp091.ConnectionCloseOk{})
		c.ExpectClosed(amqptest.Patience)
	})
}

func TestShutdownSendsConnectionClose(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := start(t, server.Config{})
		c := node.open(t, amqptest.Options{})
		c.Channel(1)
		node.entry().BeginStop()
		c.ReceiveClose(amqp091.ConnectionForced, 0, "")
		c.Send(0, &amqp091.ConnectionCloseOk{})
		c.ExpectClosed(amqptest.Patience)
	})
}
