package websocket

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
)

const (
	plain   = "GET /any?path HTTP/1.1\r\nHost: broker.example\r\n"
	upgrade = plain + "Connection: keep-alive, Upgrade\r\nUpgrade: WebSocket\r\nSec-WebSocket-Version: 13\r\n" +
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Extensions: permessage-deflate\r\n"
	valid   = upgrade + "Sec-WebSocket-Protocol: binaryFrame, amqp\r\n"
	browser = "User-Agent: Mozilla/5.0\r\n"

	handshakeTimeout = 10 * time.Second
)

// scripted is a connection with fixed input that records its output.
type scripted struct {
	net.Conn
	in  io.Reader
	out bytes.Buffer
}

func script(input string) *scripted {
	c, _ := net.Pipe()
	return &scripted{Conn: c, in: strings.NewReader(input)}
}

func (s *scripted) Read(b []byte) (int, error) { return s.in.Read(b) }

// Write records only the first write, which is the HTTP response.
func (s *scripted) Write(b []byte) (int, error) {
	if s.out.Len() == 0 {
		s.out.Write(b)
	}
	return len(b), nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestHandshake(t *testing.T) {
	from := func(origin string) string { return valid + "Origin: " + origin + "\r\n" }
	for _, c := range []struct {
		request, origins string
		status           int
		text             string
	}{
		{valid, "", 101, ""},
		{from("null"), "*", 101, ""},
		{from("https://a.example"), "http://b.example HTTPS://A.example:443/", 101, ""},
		{from("http://[::1]:80"), "http://[::1]", 101, ""},
		{from("https://broker.example:443") + browser, "", 101, ""},
		{from("https://Broker.example:8001"), "", 101, ""}, // Paho, through a proxy that drops the port
		{from("http://broker.example:1883"), "", 101, ""},
		{from("http://broker.example") + browser, "", 403, "--websocket-origins"},
		{from("http://broker.example") + "Pragma: no-cache\r\n", "", 403, "origin"},
		{from("https://broker.example:8443") + browser, "", 403, "origin"},
		{from("https://broker.example.org"), "", 403, "origin"},
		{upgrade + "Sec-WebSocket-Protocol: mqttv3.1\r\n", "", 400, `"amqp"`},
		{from(""), "", 403, "origin"},
		{from("http://a.example"), "https://a.example http://a.example:443 http://a.example:8080", 403, "http://a.example"},
		{from("http://a.example") + "Origin: null\r\n", "http://a.example", 403, "null"},
		{plain, "", 426, "--http-addr"},
		{upgrade + "Sec-WebSocket-Protocol: mqtt\r\n", "", 400, "Sec-WebSocket-Protocol"},
		{strings.Replace(valid, ": 13", ": 8", 1), "", 400, "13"},
		{"GET nonsense\r\n", "", 400, "not valid HTTP"},
		{valid + "Cookie: " + strings.Repeat("c", maxRequestBytes) + "\r\n", "", 431, "cookies"},
	} {
		socket := script(c.request + "\r\n")
		conn, err := Accept(socket, AMQP, strings.Fields(c.origins))
		r := must(http.ReadResponse(bufio.NewReader(bytes.NewReader(socket.out.Bytes())), nil))
		if body := string(must(io.ReadAll(r.Body))); r.StatusCode != c.status || !strings.Contains(body, c.text) || (err == nil) != (c.status == 101) {
			t.Errorf("%.400q: got %s, %q and %v", c.request, r.Status, body, err)
		}
		if err == nil {
			_ = conn.Close()
			if r.Header.Get("Sec-WebSocket-Protocol") != "amqp" || r.Header.Get("Sec-WebSocket-Extensions") != "" {
				t.Errorf("negotiated %v", r.Header)
			}
		}
		if socket.SetDeadline(time.Time{}) == nil {
			t.Errorf("%.400q: the socket is open", c.request)
		}
	}
}

func TestSubprotocolsOfMQTT(t *testing.T) {
	for offer, want := range map[string]string{"mqttv3.1": "mqttv3.1", "mqttv3.1, mqtt": "mqtt"} {
		socket := script(upgrade + "Sec-WebSocket-Protocol: " + offer + "\r\n\r\n")
		if c, err := Accept(socket, MQTT, nil); err == nil {
			_ = c.Close()
		}
		if got := socket.out.String(); !strings.Contains(got, "Protocol: "+want+"\r\n") {
			t.Errorf("%s: got %q", offer, got)
		}
	}
}

func TestIncompleteRequestEndsAtTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		_ = server.SetDeadline(time.Now().Add(handshakeTimeout))
		go io.WriteString(client, plain)
		if _, err := Accept(server, AMQP, nil); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		expectRest(t, client, "")
	})
}

func TestLibraryClientOverTCP(t *testing.T) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	want := bytes.Repeat([]byte("0123456"), 100_000)
	go func() {
		c := must(Accept(must(l.Accept()), AMQP, nil))
		defer c.Close()
		if peer := c.RemoteAddr().String(); !strings.HasSuffix(peer, " (proxy)") {
			t.Errorf("a forwarded client has the local address %s", peer)
		}
		must(c.Write(must(io.ReadAll(io.LimitReader(c, int64(len(want)))))))
	}()
	client, _, err := websocket.Dial(t.Context(), "ws://"+l.Addr().String(), &websocket.DialOptions{Subprotocols: []string{"amqp"},
		HTTPHeader: http.Header{"X-Forwarded-For": {"192.0.2.1"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.CloseNow()
	var got, message []byte
	for err = client.Write(t.Context(), websocket.MessageBinary, want); err == nil; got = append(got, message...) {
		_, message, err = client.Read(t.Context())
	}
	if !bytes.Equal(got, want) {
		t.Errorf("got %d of %d bytes, then %v", len(got), len(want), err)
	}
}

func FuzzAccept(f *testing.F) {
	f.Add(valid+"\r\n", frame(0x02, "a")+frame(ping, "p")+frame(0x80, "b")+frame(closeFrame, ""))
	f.Fuzz(func(t *testing.T, request, frames string) {
		socket := script(request + frames)
		if c, err := Accept(socket, AMQP, nil); err == nil {
			_, _ = io.Copy(io.Discard, c)
			_ = c.Close()
		}
		if !bytes.HasPrefix(socket.out.Bytes(), []byte("HTTP/1.1 ")) {
			t.Errorf("the response is %q", &socket.out)
		}
	})
}
