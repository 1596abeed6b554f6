package amqp_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestProtocolHeaderStartsHandshake(t *testing.T) {
	withNode(t, func(t *testing.T) {
		c := connect(t)
		if s := c.Start(); s.VersionMajor != 0 || s.VersionMinor != 9 {
			t.Fatalf("got version %d-%d, want 0-9", s.VersionMajor, s.VersionMinor)
		}
	})
}

func TestAMQP09HeaderIsAccepted(t *testing.T) {
	withNode(t, func(t *testing.T) {
		c := connect(t)
		c.Raw([]byte("AMQP\x01\x01\x00\x09"))
		if s := c.Expect(0, amqp091.ConnectionStartID).Method.(*amqp091.ConnectionStart); s.VersionMajor != 0 || s.VersionMinor != 9 {
			t.Fatalf("got version %d-%d, want 0-9", s.VersionMajor, s.VersionMinor)
		}
	})
}

func TestUnsupportedHeadersGetOwnHeader(t *testing.T) {
	t.Parallel()
	eachWithNode(t, map[string]string{"0-9-0": "AMQP\x00\x00\x09\x00", "0-10": "AMQP\x01\x01\x00\x0a", "1.1": "AMQP\x00\x01\x01\x00",
		"http": "GET / HT", "tls": "\x16\x03\x01\x00\xc8\x01\x00\x00", "zeros": strings.Repeat("\x00", 8)},
		func(t *testing.T, header string) {
			c := connect(t)
			c.Raw([]byte(header))
			c.ExpectBytes([]byte("AMQP\x00\x00\x09\x01"))
		})
}

func TestIncompleteProtocolHeaderTimesOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		for _, sent := range []string{"", "AMQP"} {
			began := time.Now()
			c := connect()
			c.Raw([]byte(sent))
			c.ExpectClosed(amqptest.Patience)
			if d := time.Since(began); d < 8*time.Second {
				t.Fatalf("the connection closed too early, after %v", d)
			}
		}
	})
}

func TestMissingStartOkTimesOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		began := time.Now()
		c := connect()
		c.Start()
		c.ExpectClosed(amqptest.Patience)
		if d := time.Since(began); d < 8*time.Second {
			t.Fatalf("the connection closed too early, after %v", d)
		}
	})
}

func TestHandshakeTimeoutCoversAllSteps(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		began := time.Now()
		c := connect()
		for _, b := range amqp091.ProtocolHeader {
			c.Raw([]byte{b})
			<-time.After(time.Second / 2)
		}
		c.Expect(0, amqp091.ConnectionStartID)
		<-time.After(4 * time.Second)
		c.SendStartOk(amqptest.Options{})
		c.Expect(0, amqp091.ConnectionTuneID)
		c.ExpectClosed(amqptest.Patience)
		if d := time.Since(began); d < 8*time.Second || d > 12*time.Second {
			t.Fatalf("the connection closed after %v, want about 10s", d)
		}
	})
}

func TestStartAnnouncesCapabilities(t *testing.T) {
	withNode(t, func(t *testing.T) {
		s := connect(t).Start()
		v, _ := s.ServerProperties.Lookup("capabilities")
		capabilities, ok := v.Table()
		if !ok {
			t.Fatal("connection.start has no capabilities table")
		}
		for _, capability := range []string{"publisher_confirms", "exchange_exchange_bindings", "basic.nack", "consumer_cancel_notify",
			"connection.blocked", "consumer_priorities", "authentication_failure_close", "per_consumer_qos", "direct_reply_to"} {
			if v, _ := capabilities.Lookup(capability); v.Tag != 't' || v.Raw[0] != 1 {
				t.Errorf("capability %s is not true", capability)
			}
		}
		for _, property := range []string{"cluster_name", "copyright", "information", "platform", "product", "version"} {
			if v, _ := s.ServerProperties.Lookup(property); v.Tag != 'S' || len(v.Raw) == 0 {
				t.Errorf("server property %s is missing", property)
			}
		}
	})
}

func TestStartOffersPlainAndAMQPlain(t *testing.T) {
	withNode(t, func(t *testing.T) {
		s := connect(t).Start()
		if m := " " + s.Mechanisms + " "; !strings.Contains(m, " PLAIN ") || !strings.Contains(m, " AMQPLAIN ") || s.Locales != "en_US" {
			t.Fatalf("got mechanisms %q, locales %q", s.Mechanisms, s.Locales)
		}
	})
}

func TestPlainLoginGetsDefaultTune(t *testing.T) {
	withNode(t, func(t *testing.T) {
		tune := connect(t).StartOk(amqptest.Options{})
		if *tune != (amqp091.ConnectionTune{ChannelMax: 2047, FrameMax: 131072, Heartbeat: 60}) {
			t.Fatalf("got unexpected connection.tune %+v", tune)
		}
	})
}

func TestAMQPlainLoginSucceeds(t *testing.T) {
	t.Parallel()
	eachWithNode(t, map[string]amqp091.Map{"strings": {"LOGIN": "guest", "PASSWORD": "guest"}, "binary": {"LOGIN": []byte("guest"), "PASSWORD": []byte("guest")}},
		func(t *testing.T, login amqp091.Map) {
			c := connect(t)
			c.Open(amqptest.Options{Mechanism: "AMQPLAIN", Response: string(amqptest.Table(t, login))})
			c.Close()
		})
}

// expectDelayedClose checks that the broker closes the socket, but no sooner than two seconds after
// the client sent its invalid input.
func expectDelayedClose(c *amqptest.Conn, sent time.Time) {
	c.T.Helper()
	c.ExpectClosed(amqptest.Patience)
	if d := time.Since(sent); d < 2*time.Second {
		c.T.Fatalf("the connection closed too early, after %v", d)
	}
}

func TestWrongPasswordGetsAccessRefused(t *testing.T) {
	t.Parallel()
	eachWithNode(t, map[string]amqptest.Options{
		"plain":    {Mechanism: "PLAIN", Response: "\x00guest\x00wrong"},
		"user":     {Mechanism: "PLAIN", Response: "\x00nobody\x00guest"},
		"amqplain": {Mechanism: "AMQPLAIN", Response: string(amqptest.Table(t, amqp091.Map{"LOGIN": "guest", "PASSWORD": "wrong"}))},
	}, func(t *testing.T, o amqptest.Options) {
		c := connect(t)
		c.Start()
		began := time.Now()
		c.SendStartOk(o)
		c.ReceiveClose(amqp091.AccessRefused, 0, "Login was refused using authentication mechanism "+o.Mechanism+". For details see the broker logfile.")
		expectDelayedClose(c, began)
	})
}

func TestWrongPasswordClosesSilentlyWithoutCapability(t *testing.T) {
	withNode(t, func(t *testing.T) {
		c := connect(t)
		c.Start()
		began := time.Now()
		c.SendStartOk(amqptest.Options{Response: "\x00guest\x00wrong", Capabilities: amqptest.Nothing})
		expectDelayedClose(c, began)
	})
}

func TestMalformedLoginClosesAfterDelay(t *testing.T) {
	t.Parallel()
	eachWithNode(t, map[string]amqptest.Options{
		"unknown mechanism":    {Mechanism: "SCRAM-SHA-256"},
		"external without TLS": {Mechanism: "EXTERNAL", Response: " "},
		"no leading NUL":       {Response: "guest\x00guest"},
		"no password":          {Response: "\x00guest"},
		"trailing NUL":         {Response: "\x00guest\x00guest\x00"},
		"no table":             {Mechanism: "AMQPLAIN", Response: "\x00guest\x00guest"},
		"no password in table": {Mechanism: "AMQPLAIN", Response: string(amqptest.Table(t, amqp091.Map{"LOGIN": "guest"}))},
		"numeric login":        {Mechanism: "AMQPLAIN", Response: string(amqptest.Table(t, amqp091.Map{"LOGIN": int32(1), "PASSWORD": "guest"}))},
	}, func(t *testing.T, o amqptest.Options) {
		c := connect(t)
		c.Start()
		began := time.Now()
		c.SendStartOk(o)
		expectDelayedClose(c, began)
	})
}

func TestPlainAuthorizationIdentityIsRejected(t *testing.T) {
	withNode(t, func(t *testing.T) {
		c := connect(t)
		c.Start()
		began := time.Now()
		c.SendStartOk(amqptest.Options{Response: "guest\x00guest\x00guest"})
		expectDelayedClose(c, began)
	})
}

// remoteConn is a connection that reports a non-loopback peer address.
type remoteConn struct{ net.Conn }

func (remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 7), Port: 4711} }

func TestRemoteGuestLoginIsRejected(t *testing.T) {
	withNode(t, func(t *testing.T) {
		s := amqp.NewServer(nodeOf(t).Broker(), amqp.Config{})
		near, far := net.Pipe()
		ended := make(chan struct{})
		go func() { s.ServeConn(remoteConn{far}); close(ended) }()
		t.Cleanup(func() { _ = near.Close(); <-ended })
		c := amqptest.On(t, near)
		c.Start()
		began := time.Now()
		c.SendStartOk(amqptest.Options{})
		c.ReceiveClose(amqp091.AccessRefused, 0, "Login was refused using authentication mechanism PLAIN. For details see the broker logfile.")
		expectDelayedClose(c, began)
	})
}

func TestFailedLoginsDoNotDelayOthers(t *testing.T) {
	withNode(t, func(t *testing.T) {
		for range 20 {
			c := connect(t)
			c.Start()
			c.SendStartOk(amqptest.Options{Response: "\x00guest\x00wrong"})
		}
		began := time.Now()
		c := dial(t)
		c.Channel(1)
		c.Close()
		if d := time.Since(began); d > amqptest.Patience {
			t.Fatalf("a valid login took %v", d)
		}
	})
}

// tuneWith logs in and sends the given connection.tune-ok.
func tuneWith(t *testing.T, m amqp091.ConnectionTuneOk) *amqptest.Conn {
	c := connect(t)
	c.StartOk(amqptest.Options{})
	c.Send(0, &m)
	return c
}

func TestFrameMaxBelowMinimumIsRejected(t *testing.T) {
	withNode(t, func(t *testing.T) {
		tuneWith(t, amqp091.ConnectionTuneOk{ChannelMax: 10, FrameMax: 4096}).OpenVhost(amqptest.Options{})
		tuneWith(t, amqp091.ConnectionTuneOk{ChannelMax: 10, FrameMax: 4095}).ExpectClose(amqp091.NotAllowed, amqp091.ConnectionTuneID,
			"negotiated frame_max = 4095 is lower than the minimum allowed value (4096)")
	})
}

func TestFrameMaxAboveOfferIsRejected(t *testing.T) {
	withNode(t, func(t *testing.T) {
		tuneWith(t, amqp091.ConnectionTuneOk{ChannelMax: 10}).ExpectClose(amqp091.NotAllowed, amqp091.ConnectionTuneID,
			"negotiated frame_max = 0 is higher than the maximum allowed value (131072)")
		tuneWith(t, amqp091.ConnectionTuneOk{ChannelMax: 10, FrameMax: 131073}).ExpectClose(amqp091.NotAllowed, amqp091.ConnectionTuneID,
			"negotiated frame_max = 131073 is higher than the maximum allowed value (131072)")
		tuneWith(t, amqp091.ConnectionTuneOk{ChannelMax: 10, FrameMax: 131072}).OpenVhost(amqptest.Options{})
	})
}

func TestChannelMaxAboveOfferIsRejected(t *testing.T) {
	withNode(t, func(t *testing.T) {
		tuneWith(t, amqp091.ConnectionTuneOk{FrameMax: 4096}).ExpectClose(amqp091.NotAllowed, amqp091.ConnectionTuneID,
			"negotiated channel_max = 0 (no limit) is higher than the maximum allowed value (2047)")
		tuneWith(t, amqp091.ConnectionTuneOk{ChannelMax: 2048, FrameMax: 4096}).ExpectClose(amqp091.NotAllowed, amqp091.ConnectionTuneID,
			"negotiated channel_max = 2048 is higher than the maximum allowed value (2047)")
		tuneWith(t, amqp091.ConnectionTuneOk{ChannelMax: 2047, FrameMax: 4096}).OpenVhost(amqptest.Options{})
	})
}

func TestOpenOfMissingVhostIsRejected(t *testing.T) {
	withNode(t, func(t *testing.T) {
		c := connect(t)
		c.Login(amqptest.Options{})
		c.Send(0, &amqp091.ConnectionOpen{VirtualHost: "none-such"})
		c.ExpectClose(amqp091.NotAllowed, amqp091.ConnectionOpenID, "vhost none-such not found")
	})
}

func TestOpenOkHasEmptyKnownHosts(t *testing.T) {
	withNode(t, func(t *testing.T) {
		c := connect(t)
		c.Login(amqptest.Options{})
		c.Send(0, &amqp091.ConnectionOpen{VirtualHost: "/"})
		if f, payload := c.Frame(); f.Type != amqp091.FrameMethod || string(payload) != "\x00\x0a\x00\x29\x00" {
			t.Fatalf("got frame %+v with payload %x", f, payload)
		}
	})
}

func TestChannelOpenBeforeTuneOkIsFatal(t *testing.T) {
	t.Parallel()
	eachWithNode(t, map[string]func(c *amqptest.Conn){
		"before start-ok": func(c *amqptest.Conn) { c.Start() },
		"before tune-ok":  func(c *amqptest.Conn) { c.StartOk(amqptest.Options{}) },
	}, func(t *testing.T, reach func(*amqptest.Conn)) {
		c := connect(t)
		reach(c)
		c.Send(1, &amqp091.ChannelOpen{})
		c.ExpectClosed(amqptest.Patience)
	})
}

// At the last handshake step, the broker may send connection.close before it closes the socket.
func TestChannelOpenBeforeConnectionOpenIsFatal(t *testing.T) {
	withNode(t, func(t *testing.T) {
		c := connect(t)
		c.Login(amqptest.Options{})
		c.Send(1, &amqp091.ChannelOpen{})
		c.ExpectEnd()
	})
}

func TestHandshakeMethodOutOfOrderIsFatal(t *testing.T) {
	withNode(t, func(t *testing.T) {
		c := connect(t)
		c.Start()
		began := time.Now()
		c.Send(0, &amqp091.ConnectionOpen{VirtualHost: "/"})
		expectDelayedClose(c, began)
		c = connect(t)
		c.Login(amqptest.Options{})
		c.Send(0, &amqp091.ConnectionTuneOk{ChannelMax: 10, FrameMax: 4096})
		c.ExpectClose(amqp091.ChannelError, amqp091.ConnectionTuneOkID, "unexpected method in connection state opening")
	})
}
