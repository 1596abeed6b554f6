package stomp

import (
	"bytes"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// FuzzHeaders checks that accepted headers give valid tables, and that a message with them is
// delivered as exactly one frame.
func FuzzHeaders(f *testing.F) {
	f.Add("destination:/exchange/a%2Fb/c\nid:1\ndurable:true\nx-max-length:1\nx-stream-offset:timestamp=1\nx-stream-filter:a,b", []byte{})
	f.Add("destination:q\npriority:1\ntimestamp:2\nreply-to:r\npersistent:true\na:\\n\nheart-beat:1,2", []byte("\x80\x00\x02\n\x00"))
	f.Fuzz(func(t *testing.T, headers string, stored []byte) {
		var in frame.Frame
		if frame.NewReader(strings.NewReader("SEND\n"+headers+"\n\n"), maxHeadBytes).Next(&in) != nil {
			return
		}
		if receive, send, _ := parseHeartbeat(in.Get("heart-beat")); frontend.SilentPeriods*receive < 0 || send < 0 {
			t.Errorf("got the periods %v and %v", receive, send)
		}
		d, _ := parseDestination(in.Get("destination"))
		if r, err := parseSubscribe(&in, d); err == nil &&
			(!isName(r.queue.Name) || amqp091.Table(append(r.queue.Arguments, r.consumer.Arguments...)).Check() != nil) {
			t.Errorf("accepted %+v", r)
		}
		if encoded, err := encodeProperties(&in, in.Get("reply-to")); err == nil {
			if err := amqp091.PropertyBytes(encoded).Check(); err != nil {
				t.Fatal(err)
			}
			expectOneFrame(t, d, encoded)
		}
		if amqp091.PropertyBytes(stored).Check() == nil {
			expectOneFrame(t, d, stored)
		}
	})
}

func expectOneFrame(t *testing.T, d destination, properties []byte) {
	n := &connection{Conn: new(frontend.Conn)}
	head := n.appendMessage(nil, &subscription{tag: "T_1"},
		&broker.Delivery{Message: &fsm.Message{Exchange: d.exchange, RoutingKey: d.key, Properties: properties}})
	if bytes.ContainsAny(head, "\x00\r") || bytes.Contains(head, []byte("\n\n")) || bytes.Count(head, []byte("\ncontent-length:")) != 1 ||
		bytes.Count(head, []byte(":")) != bytes.Count(head, []byte("\n"))-1 {
		t.Errorf("delivered %q", head)
	}
}
