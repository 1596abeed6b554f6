package management_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

// topology returns definitions of the queues from first to before end in the vhost "/". Each has
// three bindings, with padding in one of their keys.
func topology(first, end int, padding string) string {
	var queues, bindings []string
	for i := first; i < end; i++ {
		queues = append(queues, fmt.Sprintf(`{"vhost":"/","name":"orders.%d","durable":true}`, i))
		for source, key := range map[string]string{"fanout": padding, "direct": fmt.Sprint(i), "topic": fmt.Sprint(i, ".#")} {
			bindings = append(bindings, fmt.Sprintf(`{"vhost":"/","source":"amq.%s","destination":"orders.%d",`+
				`"destination_type":"queue","routing_key":%q}`, source, i, key))
		}
	}
	return `{"queues":[` + strings.Join(queues, ",") + `],"bindings":[` + strings.Join(bindings, ",") + `]}`
}

// open requests a streamed response from a node, and returns its unread body.
func (w *world) open(node *nodetest.Node, path string) io.Reader {
	w.t.Helper()
	dial := w.Dialer("192.0.2.3")
	transport := &http.Transport{DialContext: func(ctx context.Context, _, to string) (net.Conn, error) { return dial(ctx, to) }}
	w.t.Cleanup(transport.CloseIdleConnections)
	r, err := http.NewRequest("GET", "http://"+node.HTTPAddr()+"/api/"+path, nil)
	w.check(err)
	r.SetBasicAuth(webtest.Root, webtest.Password)
	response, err := transport.RoundTrip(r)
	w.check(err)
	w.t.Cleanup(func() { _ = response.Body.Close() })
	if response.ContentLength != -1 || response.Header.Get("Content-Type") != "application/json" {
		w.t.Fatalf("%s from %s is not streamed: %s %v", path, node.ID, response.Status, response.Header)
	}
	return response.Body
}

func TestAStalledReaderDelaysNobodyAndGetsTheWholeList(t *testing.T) {
	const queues = 400
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("POST", "/api/definitions", topology(0, queues, strings.Repeat("k", 250)))
		var bodies []io.Reader
		for _, node := range []*nodetest.Node{w.leader, w.followers[0]} {
			bodies = append(bodies, w.open(node, "queues"), w.open(node, "definitions"))
		}
		w.root.Must("DELETE", "/api/queues/%2F/orders.99", "")
		w.root.Must("POST", "/api/definitions", topology(queues, queues+2, ""))
		advance(30 * time.Second) // longer than an ordinary response may take
		for i, body := range bodies {
			text, err := io.ReadAll(body)
			w.check(err)
			var got struct{ Queues, Bindings []json.RawMessage }
			if i%2 == 0 {
				w.check(json.Unmarshal(text, &got.Queues))
			} else {
				w.check(json.Unmarshal(text, &got))
				if len(got.Bindings) != 3*queues {
					t.Errorf("response %d has %d bindings, want %d", i, len(got.Bindings), 3*queues)
				}
			}
			if len(got.Queues) != queues {
				t.Errorf("response %d has %d queues, want %d", i, len(got.Queues), queues)
			}
		}
		// The limit is reached only after more than the stream's buffer.
		w.root.Expect("GET", "/api/queues?lengths_age=600&lengths_incr=1", "", http.StatusBadRequest, "samples")
	})
}

// A former leader knows no consumers, so the rest of its list would show queues in use as unused.
//
// The lists exceed the network's buffer, so that the server blocks. They do not pass a follower:
// a blocked httputil.ReverseProxy holds a mutex that its timer waits for, which stops virtual time.
func TestABlockedListLastsAsLongAsItsLeadership(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("POST", "/api/definitions", topology(0, 1500, ""))
		before, after := w.open(w.leader, "queues"), w.open(w.leader, "queues")
		advance(30 * time.Second)
		_, err := io.ReadAll(before)
		w.check(err)
		w.check(w.leader.Broker().HandOver(t.Context()))
		advance(time.Second)
		if text, err := io.ReadAll(after); err == nil {
			t.Errorf("the response ended normally after %d bytes", len(text))
		}
	})
}

func TestMaintainedTotalsFollowTheirQueues(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		expect := func(path string, messages, unacked int) {
			t.Helper()
			advance(time.Second)
			w.root.Expect("GET", "/api/"+path+"?disable_stats=true&columns=messages,messages_unacknowledged", "", http.StatusOK,
				fmt.Sprintf(`{"messages":%d,"messages_unacknowledged":%d}`, messages, unacked))
		}
		fill := func(vhost string, messages int) {
			w.root.Must("PUT", "/api/vhosts/"+vhost, "")
			w.root.Must("PUT", "/api/queues/"+vhost+"/"+vhost+"-held", `{"durable":true}`)
			for range messages {
				w.publish(vhost, vhost+"-held")
			}
		}
		fill("a", 3)
		fill("b", 2)
		first := w.occupy(webtest.Root, "192.0.2.7", "a")
		w.occupy(webtest.Root, "192.0.2.8", "b")
		expect("vhosts/a", 3, 3)
		first.Close()
		expect("vhosts/a", 3, 0)
		expect("vhosts/b", 2, 2)
		w.root.Must("DELETE", "/api/queues/b/b-held", "")
		fill("b", 1)
		expect("vhosts/b", 1, 0)
		w.occupy(webtest.Root, "192.0.2.9", "a")
		expect("vhosts/a", 3, 3)
		w.root.Must("DELETE", "/api/vhosts/a", "")
		fill("a", 4)
		expect("vhosts/a", 4, 0)
	})
}
