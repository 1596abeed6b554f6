package management_test

import (
	"bufio"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

// dial connects to a node's HTTP port from the host of w.relayed.
func (w *world) dial(node *nodetest.Node) net.Conn {
	w.t.Helper()
	c, err := w.Dialer("192.0.2.2")(w.t.Context(), node.HTTPAddr())
	w.check(err)
	w.t.Cleanup(func() { _ = c.Close() })
	return c
}

// begin sends the head of a request, whose body has the given length.
func (w *world) begin(node *nodetest.Node, user, request string, length int) net.Conn {
	w.t.Helper()
	c := w.dial(node)
	_, err := fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: x\r\nAuthorization: Basic %s\r\nContent-Length: %d\r\n\r\n", request,
		base64.StdEncoding.EncodeToString([]byte(user+":"+webtest.Password)), length)
	w.check(err)
	return c
}

func (w *world) response(c net.Conn) (status int, body string) {
	w.t.Helper()
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	w.check(err)
	text, err := io.ReadAll(r.Body)
	w.check(err)
	return r.StatusCode, string(text)
}

// tenant creates a user with full access to the default vhost.
func (w *world) tenant(name string) {
	w.root.PutUser(name, "management")
	w.root.Permit("%2F", name, ".*", ".*", ".*")
}

// crowd opens more connections than a node keeps: first with requests of ann, then silent ones.
func (w *world) crowd(node *nodetest.Node) {
	advance(100 * time.Millisecond)
	for range 260 {
		w.begin(node, "ann", "PUT /api/queues/%2F/other", 2)
		advance(time.Millisecond)
	}
	for range 260 {
		w.dial(node)
		advance(time.Millisecond)
	}
	advance(100 * time.Millisecond)
}

func TestBackupSurvivesOtherConnections(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.tenant("ann")
		w.root.Must("PUT", "/api/queues/%2F/q", `{"durable":true}`)
		w.root.Must("POST", publishPath, strings.Replace(message("q", `{"delivery_mode":2}`), "hello", strings.Repeat("x", 4<<20), 1))
		backup := w.begin(w.leader, webtest.Root, "GET /api/backup", 0)
		login := w.begin(w.leader, webtest.Root, "PUT /api/vhosts/v", 2)
		w.crowd(w.leader)
		if status, body := w.response(backup); status != 200 || len(body) < 4<<20 {
			t.Errorf("got status %d and %d bytes", status, len(body))
		}
		_, _ = io.WriteString(login, "{}")
		if status, body := w.response(login); status != 201 {
			t.Errorf("another user's request got %d %s", status, body)
		}
	})
}

func TestRestoreSurvivesOtherConnections(t *testing.T) {
	for name, relayed := range map[string]bool{"leader": false, "follower": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				node := w.leader
				if relayed {
					node = w.followers[0]
				}
				file := w.root.Must("GET", "/api/backup", "").Body
				restore := w.begin(node, webtest.Root, "POST /api/restore", len(file))
				advance(100 * time.Millisecond)
				for range 260 { // the same user's, so that only the restore's protection keeps it
					w.begin(node, webtest.Root, "PUT /api/vhosts/v", 2)
					advance(30 * time.Millisecond)
				}
				_, _ = io.WriteString(restore, file)
				if status, body := w.response(restore); status != 200 {
					t.Errorf("got %d %s", status, body)
				}
			})
		})
	}
}

func TestStalledLargePublishesGiveWay(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.tenant("ann")
		w.root.Must("PUT", "/api/queues/%2F/q", "")
		large := strings.Replace(message("q", "{}"), "hello", strings.Repeat("x", 1<<20), 1)
		for _, node := range []*nodetest.Node{w.leader, w.followers[0]} {
			var stalled []net.Conn
			const sent = 40_000
			for range 2 {
				c := w.begin(node, "ann", "POST "+publishPath, len(large))
				_, _ = io.WriteString(c, large[:sent])
				stalled = append(stalled, c)
				advance(100 * time.Millisecond)
			}
			w.root.Expect("POST", publishPath, large, 200, "true")
			advance(2 * time.Second)
			// Ann's second publish still waits, so the other user needed no eviction.
			w.root.Expect("GET", "/v1/problems", "", 200, `wait for a slot; user \"ann\" of vhost \"/\" holds 1 of 2`)
			for _, path := range []string{"/v1/problems", "/v1/diagnostics"} {
				w.Client("127.0.0.1", node).Expect("GET", path, "", 200, "user (hidden) of vhost (hidden)")
				w.relayed.As("ann").Expect("GET", path, "", 200, "user (hidden)")
			}
			if status, body := w.response(stalled[0]); status != 503 || !strings.Contains(body, "not enqueued") {
				t.Errorf("the first publish got %d %s", status, body)
			}
			_, _ = io.WriteString(stalled[1], large[sent:])
			if status, body := w.response(stalled[1]); status != 200 {
				t.Errorf("the second publish, whose slot nobody needed, got %d %s", status, body)
			}
		}
	})
}

func TestDeletingAUserEndsItsRequests(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.tenant("ann")
		c := w.begin(w.leader, "ann", "POST "+publishPath, 100)
		advance(2 * time.Second)
		w.root.Must("DELETE", "/api/users/ann", "")
		w.check(c.SetReadDeadline(time.Now().Add(3 * time.Second))) // before any timeout of the request
		if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("the request is still open")
		}
	})
}
