package amqp10_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/coder/websocket"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func TestHandshake(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		o := s.opened
		c.equal([]uint32{o.MaxFrameSize.N, o.ChannelMax.N, o.IdleTimeout.N}, "[131072 63 30000]")
		c.equal(o.OfferedCapabilities, wire.Symbol.Array(symbol("ANONYMOUS-RELAY"), symbol("LINK_PAIR_V1_0"), symbol("DELAYED_DELIVERY")))
		for key, want := range map[string]string{"product": "RabbitMQ", "version": "4.2.0", "platform": "Warren", "node": c.node.ID} {
			c.equal(strings.Contains(string(o.Properties.Lookup(key).Bytes()), want), true, key)
		}
		for _, header := range []string{wire.ProtocolHeader, "AMQP\x02\x01\x00\x00"} {
			socket := c.Dial(c.node.AMQPAddr())
			_, _ = io.WriteString(socket, header)
			answer, _ := io.ReadAll(socket)
			c.equal(string(answer), wire.SASLHeader)
		}
		s.flow(wire.Flow{Echo: true})
		s.until("echo", func() bool { return s.serverWindow > 0 })
		challenged := c.Dial(c.node.AMQPAddr())
		init := wire.AppendValueFrame([]byte(wire.SASLHeader), 0, wire.TypeSASLInit.Of(symbol("PLAIN")))
		_, _ = challenged.Write(wire.AppendValueFrame(init, 0, wire.TypeSASLResponse.Of(root.Field(1))))
		answers, _ := io.ReadAll(challenged)
		c.equal(strings.HasSuffix(string(answers), string(wire.TypeSASLOutcome.Of(wire.Ubyte.Number(0)))), true)
		for i, test := range []struct {
			init wire.Value
			open wire.Open
			want wire.Condition
		}{
			{root, wire.Open{Hostname: "example.com", MaxFrameSize: some(512)}, clean},
			{root, wire.Open{Hostname: "vhost:missing"}, wire.NotAllowed},
			{root, wire.Open{Hostname: "vhost:" + large(300)}, wire.InvalidField},
			{root, wire.Open{MaxFrameSize: some(511)}, wire.InvalidField},
			{root, wire.Open{IdleTimeout: some(1)}, wire.InvalidField},
			{plain(webtest.Root, "wrong"), wire.Open{}, "SASL 1"},
			{plain(webtest.Root, large(64<<10)), wire.Open{}, "EOF"},
			{wire.TypeSASLInit.Of(symbol("EXTERNAL")), wire.Open{}, "SASL 1"},
			{wire.TypeSASLInit.Of(), wire.Open{}, "SASL 1"},
			{wire.TypeBegin.Of(), wire.Open{}, "EOF"},
		} {
			c.equal(c.login(test.init, test.open).close(), test.want, i)
		}
		c.api.Must("PUT", "/api/vhosts/v", "")
		c.equal(c.login(root, wire.Open{Hostname: "vhost:v"}).begin().sender("q").detached, wire.NotFound)
	})
}

func TestIdleTimeoutAndShutdown(t *testing.T) {
	run(t, func(c *cluster, silent *session) {
		live := c.connect()
		time.Sleep(170 * time.Second)
		live.write([]byte(wire.EmptyFrame))
		c.equal(silent.await(&silent.closed), wire.ResourceLimitExceeded)
		live.begin().fill("q", "a")
		c.node.BeginStop()
		c.equal(live.await(&live.closed), wire.ConnectionForced)
	})
}

func TestBadFramesRequeueDeliveries(t *testing.T) {
	frame := wire.AppendValueFrame
	nested := wire.List.Of()
	for range 65 {
		nested = wire.List.Of(nested)
	}
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a")
		for i, test := range []struct {
			frame         []byte
			closed, ended wire.Condition
		}{
			{[]byte("\x00\x02\x00\x01\x02\x00\x00\x00"), wire.FramingError, ""},
			{[]byte("\x00\x00\x00\x08\x01\x00\x00\x00"), wire.FramingError, ""},
			{frame(nil, 0, wire.TypeFlow.Describe(wire.Value{0xc0, 1, 200})), wire.DecodeError, ""},
			{frame(nil, 0, wire.TypeEnd.Of(nested)), wire.DecodeError, ""},
			{frame(nil, 0, wire.TypeFlow.Of(text("x"))), wire.DecodeError, ""},
			{frame(nil, 0, wire.TypeBegin.Of()), wire.DecodeError, ""},
			{frame(nil, 0, wire.TypeAttach.Of()), wire.DecodeError, ""},
			{frame(nil, 0, wire.TypeTransfer.Of()), wire.DecodeError, ""},
			{frame(nil, 0, wire.TypeDisposition.Of()), wire.DecodeError, ""},
			{frame(nil, 0, wire.TypeDetach.Of()), wire.DecodeError, ""},
			{frame(nil, 0, root), wire.DecodeError, ""},
			{frame(nil, 0, wire.TypeOpen.Of()), wire.IllegalState, ""},
			{frame(nil, 1, wire.TypeEnd.Of()), wire.IllegalState, ""},
			{wire.AppendFrame(nil, 0, &wire.Begin{}), wire.IllegalState, ""},
			{wire.AppendFrame(nil, 64, &wire.Begin{}), wire.FramingError, ""},
			{wire.AppendFrame(nil, 0, &wire.Attach{}), "", wire.HandleInUse},
			{wire.AppendFrame(nil, 0, &wire.Detach{Handle: 9}), "", wire.UnattachedHandle},
			{wire.AppendFrame(nil, 0, &wire.Transfer{Handle: 9}), "", wire.UnattachedHandle},
			{wire.AppendFrame(nil, 0, &wire.Transfer{}), "", wire.IllegalState},
			{frame(nil, 0, described("amqp:end:list", wire.Value{0x45})), "", clean},
		} {
			s := c.connect().begin()
			s.receiver("q").get()
			s.write(test.frame)
			s.pass(quietTime)
			c.equal([]any{s.closed, s.ended, c.ready("q")}, []any{test.closed, test.ended, 1}, i)
		}
	})
}

func (c *cluster) upgrade(header http.Header) (net.Conn, int) {
	transport := &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return c.Dial(c.node.AMQPAddr()), nil }}
	ws, response, err := websocket.Dial(c.Context(), "ws://"+c.node.AMQPAddr(), &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: transport}, HTTPHeader: header, Subprotocols: []string{"amqp"}})
	if response == nil {
		c.Fatal(err)
	} else if err != nil {
		return nil, response.StatusCode
	}
	return websocket.NetConn(c.Context(), ws, websocket.MessageBinary), response.StatusCode
}

func TestIndependentClientOverTCPAndWebSocket(t *testing.T) {
	run(t, func(c *cluster, _ *session) {
		_, status := c.upgrade(http.Header{"Origin": {"https://other.example"}})
		c.equal(status, http.StatusForbidden)
		ws, _ := c.upgrade(nil)
		for _, socket := range []net.Conn{ws, c.Dial(c.node.AMQPAddr())} {
			ctx := c.Context()
			conn, err := amqp.NewConn(ctx, socket, &amqp.ConnOptions{IdleTimeout: time.Second,
				SASLType: amqp.SASLTypePlain(webtest.Root, webtest.Password)})
			c.ok(err)
			time.Sleep(2 * time.Second) // needs the server's empty frames
			s, err := conn.NewSession(ctx, nil)
			c.ok(err)
			sender, err := s.NewSender(ctx, "/queues/q", nil)
			c.ok(err)
			for i, size := range []int{0, 1, 200_000, 3 << 20, 5} {
				options := &amqp.ReceiverOptions{SettlementMode: amqp.ReceiverSettleModeSecond.Ptr()}
				if i == 2 { // the library never finishes a disposition for the highest delivery ID
					options = &amqp.ReceiverOptions{RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr()}
				}
				receiver, err := s.NewReceiver(ctx, "/queues/q", options)
				c.ok(err)
				c.ok(sender.Send(ctx, amqp.NewMessage([]byte(large(size))), nil))
				m, err := receiver.Receive(ctx, nil)
				c.ok(err)
				c.equal(string(m.GetData()), large(size))
				c.ok(receiver.AcceptMessage(ctx, m))
				c.ok(receiver.Close(ctx))
			}
			c.ok(s.Close(ctx))
			_ = conn.Close()
			c.equal(c.ready("q"), 0)
		}
	})
}

func (c *cluster) expectRefusal(condition wire.Condition, reason string, status int) {
	c.Helper()
	n := c.connect()
	c.equal(n.await(&n.closed), condition)
	c.equal(strings.Contains(n.reason, reason), true, n.reason)
	_, got := c.upgrade(nil)
	c.equal(got, status)
}

func TestRefusalBelowTheFeatureLevel(t *testing.T) {
	for _, level := range []uint16{fsm.LevelSessions - 1, fsm.LevelAMQP10 - 1} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, func(c *server.Config) { c.Cluster.MaxFeatureLevel = &level })
			c.expectRefusal(wire.ConnectionForced, "feature level", http.StatusServiceUnavailable)
			c.node = c.Leader()
			c.expectRefusal(wire.ConnectionForced, "feature level", http.StatusServiceUnavailable)
			c.Partition(c.node)
			time.Sleep(5 * time.Second)
			c.expectRefusal(wire.ConnectionForced, "no leader", http.StatusServiceUnavailable)
		})
	}
}

func TestRequiredTLSAndCertificateLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "ca")
		files := ca.Write(t, ca.Issue(t, "node"))
		c := startCluster(t, func(c *server.Config) {
			c.ClientTLS = server.ClientTLS{CertFile: files.Cert, KeyFile: files.Key, ClientCAFile: files.CA,
				AMQPSAddr: c.Cluster.NodeID + ":5671"}
		})
		c.expectRefusal(wire.NotAllowed, "TLS", http.StatusForbidden)
		for user, want := range map[string]string{webtest.Root: clean, "stranger": "SASL 1"} {
			socket := tls.Client(c.Dial(c.node.AMQPSAddr()), ca.Client(ca.Issue(t, user)))
			n := c.handshake(socket, wire.TypeSASLInit.Of(symbol("EXTERNAL")), wire.Open{})
			c.equal([]any{n.offered, n.close()}, []any{"[PLAIN ANONYMOUS EXTERNAL]", want})
		}
		c.equal(c.handshake(tls.Client(c.Dial(c.node.AMQPSAddr()), ca.Client()), root, wire.Open{}).offered, "[PLAIN ANONYMOUS]")
	})
}

func TestListingsMetricsAndEvents(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("events", nil)
		c.ok(c.old.QueueBind("events", "connection.created", "amq.rabbitmq.event", false, nil))
		c.login(root, wire.Open{ContainerID: "box", Properties: wire.Map.Of(symbol("connection_name"), text("billing"))})
		c.equal(s.receiver("events").get().ApplicationProperties["protocol"], "{1,0}")
		s.fill("q", "a b")
		c.equal(s.sender("/exchanges/amq.direct").send("c"), "released")
		time.Sleep(6 * time.Second)
		for path, parts := range map[string][]string{
			"/api/connections": {`"protocol":"AMQP 1-0"`, `"user_provided_name":"billing"`, `"container_id":"box"`},
			"/api/channels":    {`"consumer_count":1`, `"messages_unacknowledged":1`},
			"/api/consumers":   {`"consumer_tag":"link.1"`},
			"/metrics": {`messages_received_total{protocol="amqp10"} 3`, `messages_confirmed_total{protocol="amqp10"} 3`,
				`unroutable_returned_total{protocol="amqp10"} 1`},
		} {
			body := c.Client("client", c.Leader()).As(webtest.Root).Must("GET", path, "").Body
			for _, part := range parts {
				c.equal(strings.Contains(body, part), true, part)
			}
		}
	})
}

func TestUnknownResultsGetNoOutcome(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a")
		sender, l, tx, m := s.sender("q"), s.receiver("q"), s.begin().transaction(), s.begin().manager()
		held := l.get()
		tx.publish("q", "b")
		c.Partition(c.node)
		put(s, &wire.Disposition{Receiver: true, First: held.id, State: accepted})
		publish, commit, request := sender.post("c"), tx.post(tx.discharge(false)), m.ask("PUT /queues/new", nil)
		put(s, &wire.Detach{Handle: l.handle})
		s.pass(time.Minute)
		c.equal([]any{s.closed, l.detached}, []any{wire.ConnectionForced, ""})
		c.equal([]any{s.outcomes[publish], tx.outcomes[commit], m.requests.outcomes[request], s.confirmed[held.id]}, "[[] [] [] []]")
	})
}
