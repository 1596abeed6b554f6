package websocket

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

const (
	binaryFrame = 0x82
	ping        = 0x89
	normalClose = "\x88\x02\x03\xe8"
)

// frame returns a masked frame with a short payload.
func frame(first byte, payload string) string {
	b := []byte{first, 0x80 | byte(len(payload)), 1, 1, 1, 1}
	for _, c := range []byte(payload) {
		b = append(b, c^1)
	}
	return string(b)
}

type secure struct{ net.Conn }

func (secure) TLSInfo() *netio.TLSInfo { return &netio.TLSInfo{User: "ann"} }
func (secure) RemoteAddr() net.Addr    { return &net.TCPAddr{Port: 7} }

// connected runs a test in virtual time, on a socket without buffers.
func connected(t *testing.T, test func(t *testing.T, c, client net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		_ = server.SetDeadline(time.Now().Add(handshakeTimeout))
		go func() {
			must(io.WriteString(client, valid+"\r\n"))
			must(http.ReadResponse(bufio.NewReader(client), nil))
		}()
		c := must(Accept(secure{server}, AMQP, nil))
		defer c.Close()
		test(t, c, client)
	})
}

func expect(t *testing.T, r io.Reader, want string) {
	t.Helper()
	expectRest(t, io.LimitReader(r, int64(len(want))), want)
}

func expectRest(t *testing.T, r io.Reader, want string) {
	t.Helper()
	if got, err := io.ReadAll(r); string(got) != want || err != nil {
		t.Fatalf("got %.100q and %v, want %.100q", got, err, want)
	}
}

func expectReadError(t *testing.T, r io.Reader, want error) {
	t.Helper()
	if n, err := r.Read(make([]byte, 10)); n != 0 || !errors.Is(err, want) {
		t.Fatalf("got %d bytes and %v, want %v", n, err, want)
	}
}

func TestSocketDetailsAndHandshakeDeadlineRemain(t *testing.T) {
	connected(t, func(t *testing.T, c, _ net.Conn) {
		if got := fmt.Sprint(netio.TLSOf(c).User, c.RemoteAddr(), c.LocalAddr()); got != "ann:7 pipe" {
			t.Errorf("got %s", got)
		}
		expectReadError(t, c, os.ErrDeadlineExceeded)
	})
}

func TestPipelinedFramesFormOneStream(t *testing.T) {
	c := must(Accept(script(valid+"\r\n"+frame(0x02, "a")+frame(ping, "p")+frame(0x80, "b")+frame(binaryFrame, "")+
		frame(binaryFrame, "c")+frame(binaryFrame, "truncated")[:9]), AMQP, nil))
	defer c.Close()
	expect(t, c, "abc")
	expectReadError(t, c, io.ErrUnexpectedEOF)
}

func TestReadDeadlinesMayExpireInsideAFrame(t *testing.T) {
	connected(t, func(t *testing.T, c, client net.Conn) {
		r := netio.NewDeadlineReader(c, func() {})
		for _, b := range []byte(frame(binaryFrame, "abc")) {
			time.AfterFunc(time.Second, r.Interrupt)
			expectReadError(t, r, netio.ErrInterrupted)
			r.Resume()
			r.SetIdleTimeout(2 * time.Second)
			expectReadError(t, r, os.ErrDeadlineExceeded)
			must(client.Write([]byte{b}))
		}
		expect(t, r, "abc")
		must(io.WriteString(client, frame(closeFrame, normalClose[2:])))
		expectRest(t, client, normalClose)
		expectRest(t, r, "")
	})
}

func TestHugeFrameIsStreamed(t *testing.T) {
	connected(t, func(t *testing.T, c, client net.Conn) {
		must(client.Write([]byte{binaryFrame, 0xff, 0x40, 13: 0})) // 2^62 bytes
		_ = client.SetWriteDeadline(time.Now().Add(time.Second))
		if n, _ := io.WriteString(client, strings.Repeat("a", 1<<20)); n > 2*readBytes {
			t.Errorf("%d bytes are buffered", n)
		}
		expect(t, c, "aaa")
	})
}

func TestPingsDuringBackpressure(t *testing.T) {
	connected(t, func(t *testing.T, c, client net.Conn) {
		_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
		go c.Write([]byte("out"))
		synctest.Wait()
		must(io.WriteString(client, strings.Repeat(frame(ping, "p"), 1000)+frame(ping, "z")+frame(binaryFrame, "in")))
		expect(t, c, "in")
		expectReadError(t, c, os.ErrDeadlineExceeded)
		expect(t, client, "\x82\x03out"+strings.Repeat("\x8a\x01p", maxPongs)+"\x8a\x01z")
	})
}

func TestWriteDeadlineAppliesOnlyToWrites(t *testing.T) {
	for _, unread := range []string{"", frame(ping, "")} {
		connected(t, func(t *testing.T, c, client net.Conn) {
			_ = c.SetDeadline(time.Now().Add(time.Second))
			expectReadError(t, c, os.ErrDeadlineExceeded)
			must(io.WriteString(client, frame(ping, "p")+unread))
			expect(t, client, "\x8a\x01p")
			synctest.Wait()
			deadline := time.Now().Add(time.Minute)
			_ = c.SetWriteDeadline(deadline)
			if _, err := c.Write([]byte("a")); !errors.Is(err, os.ErrDeadlineExceeded) || !time.Now().Equal(deadline) {
				t.Errorf("got %v, %v after the deadline", err, time.Since(deadline))
			}
		})
	}
}

func TestIdleClientsGetHeartbeats(t *testing.T) {
	bare := strings.Replace(upgrade, "Sec-WebSocket-Extensions", "Other", 1) + "Sec-WebSocket-Protocol: mqtt\r\n"
	for header, want := range map[string]int{"": 0, browser: 3, "Origin: https://broker.example\r\n": 3} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			go func() {
				c := must(Accept(server, MQTT, nil))
				defer c.Close()
				for range 3 {
					time.Sleep(30 * time.Second)
					must(c.Write([]byte("a")))
				}
				time.Sleep(150 * time.Second)
			}()
			must(io.WriteString(client, bare+header+"\r\n"))
			must(http.ReadResponse(bufio.NewReader(client), nil))
			expectRest(t, client, strings.Repeat("\x82\x01a", 3)+strings.Repeat("\x8a\x00", want)+normalClose)
		})
	}
}

func TestTextIsRefused(t *testing.T) {
	connected(t, func(t *testing.T, c, client net.Conn) {
		must(io.WriteString(client, frame(0x81, "text")))
		if got := string(must(io.ReadAll(client))); got[2:] != "\x03\xeb"+errText.Error() {
			t.Errorf("got %q", got)
		}
		expectReadError(t, c, errText)
	})
}

func TestLingerSendsOneCloseFrame(t *testing.T) {
	connected(t, func(t *testing.T, c, client net.Conn) {
		go netio.Linger(c, time.Minute)
		expect(t, client, normalClose)
		must(io.WriteString(client, frame(binaryFrame, "late")+frame(closeFrame, "")))
		expectRest(t, client, "")
	})
}

func TestCloseDoesNotWaitForTheClient(t *testing.T) {
	for name, state := range map[string]struct {
		enter func(c, client net.Conn)
		wait  time.Duration
	}{
		"no answer":          {func(_, client net.Conn) { _, _ = io.ReadAll(client) }, 0},
		"blocked write":      {func(c, _ net.Conn) { _, _ = c.Write([]byte("a")) }, 0},
		"blocked pong":       {func(_, client net.Conn) { must(io.WriteString(client, frame(ping, ""))) }, 0},
		"blocked close echo": {func(_, client net.Conn) { must(io.WriteString(client, frame(closeFrame, ""))) }, closeTimeout},
		"blocked read":       {func(c, _ net.Conn) { _, _ = io.ReadAll(c) }, closeTimeout},
		"unread input":       {func(_, client net.Conn) { must(io.WriteString(client, frame(binaryFrame, "a"))) }, closeTimeout},
	} {
		connected(t, func(t *testing.T, c, client net.Conn) {
			var all sync.WaitGroup
			all.Go(func() { state.enter(c, client) })
			synctest.Wait()
			start := time.Now()
			for range 3 {
				all.Go(func() { _ = c.Close() })
			}
			all.Wait()
			if _, err := c.Write([]byte("a")); err == nil || time.Since(start) > state.wait {
				t.Errorf("%s: closed in %v, and a write returned %v", name, time.Since(start), err)
			}
			expectReadError(t, c, net.ErrClosed)
		})
	}
}
