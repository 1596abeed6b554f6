package amqpclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// recorder is a Handler that admits small messages.
type recorder struct{ bodies []string }

func (r *recorder) Admit(_ amqp091.Method, _, body int) bool { return body < 10 }
func (r *recorder) Method(amqp091.Method)                    {}
func (r *recorder) Message(_ amqp091.Method, _ amqp091.PropertyBytes, body []byte) {
	r.bodies = append(r.bodies, string(body))
}

func frames(number uint16, methods ...amqp091.Method) (b []byte) {
	for _, m := range methods {
		b = m.AppendFrame(b, number)
	}
	return b
}

func delivery(body string) []byte {
	return amqp091.AppendContent(frames(channel, &amqp091.BasicDeliver{}), channel, nil, []byte(body), 4096)
}

var (
	start    = frames(0, &amqp091.ConnectionStart{Mechanisms: "EXTERNAL PLAIN"})
	greeting = slices.Concat(start, frames(0, &amqp091.ConnectionTune{}, &amqp091.ConnectionOpenOk{}))
)

// open connects to a server that sends first at once and, if the client opens its channel, the reply
// and then rest. It returns the connection, or the error of Open.
func open(t *testing.T, uri string, secure *tls.Config, h Handler, first, rest []byte) (*Conn, error) {
	return openTo(t, uri, secure, h, func(conn net.Conn) {
		greet(conn, first, rest)
		_, _ = io.Copy(io.Discard, conn)
	})
}

// openTo connects to a server that serve implements.
func openTo(t *testing.T, uri string, secure *tls.Config, h Handler, serve func(net.Conn)) (*Conn, error) {
	s, err := spec.Parse(`{"src-queue":"q","dest-uri":"amqp://","src-uri":` + strconv.Quote(uri) + `}`)
	if err != nil {
		t.Fatal(err)
	}
	u, machine := s.Source.URIs[0], clustertest.NewNetwork().Machine("127.0.0.1")
	listener, err := machine.Listen(u.Address)
	if err != nil {
		t.Fatal(err)
	}
	var server sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); server.Wait() })
	server.Go(func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		if secure != nil {
			conn = tls.Server(conn, secure)
		}
		serve(conn)
	})
	return Dialer{Dial: machine.Dial}.Open(t.Context(), u, h)
}

func greet(conn net.Conn, first, rest []byte) {
	_, _ = conn.Write(first)
	answer(conn, frames(channel, &amqp091.ChannelOpen{}), append(frames(channel, &amqp091.ChannelOpenOk{}), rest...))
}

// answer reads up to the end of a request, and then sends the reply. It returns what it has read.
func answer(conn net.Conn, request, reply []byte) []byte {
	var received bytes.Buffer
	for !bytes.HasSuffix(received.Bytes(), request) {
		if _, err := io.CopyN(&received, conn, 1); err != nil {
			return received.Bytes()
		}
	}
	_, _ = conn.Write(reply)
	return received.Bytes()
}

const plain = "amqp://u:secret@127.0.0.1:42600?heartbeat=2&connection_timeout=3000"

func TestBrokenServersEndTheConnection(t *testing.T) {
	hugeFrame := []byte{amqp091.FrameMethod, 0, channel, 0x7f, 0, 0, 0}
	for want, script := range map[string][2][]byte{
		"no response within 3s":     {start},
		"does not speak AMQP 0-9-1": {[]byte("HTTP/1.1 400 Bad Request\r\n\r\n")},
		"set auth_mechanism":        {frames(0, &amqp091.ConnectionStart{Mechanisms: "OTHER"})},
		`403 "bad *** \n"`:          {slices.Concat(start, frames(0, &amqp091.ConnectionClose{ReplyCode: 403, ReplyText: "bad secret \n"}))},
		"frame_max of 8":            {slices.Concat(start, frames(0, &amqp091.ConnectionTune{FrameMax: 8}))},
		"unexpected basic.deliver":  {slices.Concat(start, delivery("early"))},
		"heartbeats have stopped":   {greeting, delivery("truncated")[:30]},
		"FRAME_ERROR":               {greeting, hugeFrame},
		"UNEXPECTED_FRAME":          {greeting, amqp091.AppendBody(nil, channel, []byte("no header"))},
		"channel 2":                 {greeting, frames(2, &amqp091.BasicAck{})},
		"unexpected basic.qos-ok":   {greeting, frames(channel, &amqp091.BasicQosOk{})},
		`406 "timeout"`:             {greeting, frames(channel, &amqp091.ChannelClose{ReplyCode: 406, ReplyText: "timeout"})},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, err := open(t, plain, nil, new(recorder), script[0], script[1])
			if err == nil {
				<-c.Context().Done()
				err = c.Close(t.Context())
			}
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		})
	}
}

func TestSkippedBodiesAndBlocking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := new(recorder)
		c, err := open(t, plain, nil, h, greeting, slices.Concat(delivery("a"), delivery(strings.Repeat("x", 10_000)),
			delivery(""), frames(0, &amqp091.ConnectionBlocked{})))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		blocked, began := c.Blocked(), time.Now()
		_ = c.Close(context.Background())
		if !blocked || !slices.Equal(h.bodies, []string{"a", ""}) || time.Since(began) > time.Second {
			t.Errorf("blocked: %v, bodies %q, closed after %v", blocked, h.bodies, time.Since(began))
		}
	})
}

func TestChannelThatTheServerHasClosedIsNotClosedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closing, afterRefusal := frames(0, &amqp091.ConnectionClose{ReplyCode: success}), make(chan []byte, 1)
		c, err := openTo(t, plain, nil, new(recorder), func(conn net.Conn) {
			greet(conn, greeting, nil)
			answer(conn, frames(channel, &amqp091.BasicConsume{}), frames(channel, &amqp091.ChannelClose{ReplyCode: 406}))
			afterRefusal <- answer(conn, closing, frames(0, &amqp091.ConnectionCloseOk{}))
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Call[*amqp091.BasicConsumeOk](t.Context(), c, &amqp091.BasicConsume{}); err == nil {
			t.Error("the refusal is no error")
		}
		if c.Close(t.Context()) == nil {
			t.Error("Close reports that the server has processed everything")
		}
		if got, want := <-afterRefusal, append(frames(channel, &amqp091.ChannelCloseOk{}), closing...); !bytes.Equal(got, want) {
			t.Errorf("after the refusal, the client sends %x, want %x", got, want)
		}
	})
}

func TestDeliveryToAnIdleConsumerEndsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := openTo(t, plain, nil, new(recorder), func(conn net.Conn) {
			greet(conn, greeting, nil)
			answer(conn, frames(idleChannel, &amqp091.ChannelOpen{}), frames(idleChannel, &amqp091.ChannelOpenOk{}))
			answer(conn, frames(idleChannel, &amqp091.BasicQos{PrefetchCount: 1}), frames(idleChannel, &amqp091.BasicQosOk{}))
			answer(conn, frames(idleChannel, &amqp091.BasicConsume{}),
				frames(idleChannel, &amqp091.BasicConsumeOk{}, &amqp091.BasicDeliver{}))
			_, _ = io.Copy(io.Discard, conn)
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close(t.Context())
		err = WithIdleConsumer(t.Context(), c, &amqp091.BasicConsume{}, func() error { return nil })
		if err == nil || !strings.Contains(err.Error(), "unexpected basic.deliver") {
			t.Errorf("got %v, want the delivery as the cause", err)
		}
	})
}

func TestTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "ca")
		files := ca.Write(t, ca.Issue(t, "client"))
		server := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "server").TLS}, ClientCAs: ca.Pool(),
			ClientAuth: tls.RequireAndVerifyClientCert}
		base := "amqps://127.0.0.1:42600?auth_mechanism=external&certfile=" + files.Cert + "&keyfile=" + files.Key
		for query, want := range map[string]string{
			"":                                "failed to verify certificate",
			"&verify=verify_none":             "",
			"&depth=0&cacertfile=" + files.CA: "",
			"&cacertfile=" + files.Key:        "no PEM certificate",
			"&cacertfile=" + t.TempDir():      "regular file",
			"&server_name_indication=other.invalid&cacertfile=" + files.CA: "other.invalid",
		} {
			c, err := open(t, base+query, server, new(recorder), greeting, nil)
			if err == nil {
				_ = c.Close(t.Context())
			}
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", query, err, want)
			}
		}
	})
}

func TestTLSWithoutServerName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const disable = "&server_name_indication=disable"
		ca := tlstest.NewCA(t, "ca")
		unnamed := func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, nil }
		middle := ca.Intermediate(t, "middle")
		chained := middle.Issue(t, "server", unnamed)
		chained.TLS.Certificate = append(chained.TLS.Certificate, middle.TLS.Certificate...)
		base := "amqps://127.0.0.1:42600?cacertfile=" + ca.Write(t, chained).CA
		for _, test := range []struct {
			server      tlstest.Pair
			query, want string
		}{
			{chained, disable, ""},
			{chained, disable + "&depth=1", ""},
			{chained, disable + "&depth=0", "raise depth"},
			{chained, "", "server_name_indication=disable"},
			{ca.Issue(t, "server", tlstest.Expired), disable, "expired"},
			{tlstest.NewCA(t, "other").Issue(t, "server"), disable, "unknown authority"},
		} {
			server := &tls.Config{Certificates: []tls.Certificate{test.server.TLS}}
			c, err := open(t, base+test.query, server, new(recorder), greeting, nil)
			if err == nil {
				_ = c.Close(t.Context())
			}
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s: got %v, want %q", test.query, err, test.want)
			}
		}
	})
}

func FuzzReader(f *testing.F) {
	f.Add(slices.Concat(greeting, delivery("a"), delivery("a skipped body"), amqp091.AppendHeartbeat(nil)))
	f.Fuzz(func(t *testing.T, input []byte) {
		h := new(recorder)
		r := &reader{frames: amqp091.NewReader(bytes.NewReader(input), maxFrame), handler: h, idling: new(atomic.Bool)}
		for err := error(nil); err == nil; {
			_, err = r.next()
		}
		if i := slices.IndexFunc(h.bodies, func(b string) bool { return len(b) >= 10 }); i >= 0 {
			t.Errorf("the body %q was not admitted", h.bodies[i])
		}
	})
}
