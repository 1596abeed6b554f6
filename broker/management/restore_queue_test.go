package management_test

import (
	"bytes"
	"fmt"
	"math"
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/logstream"
)

func (w *world) messageStream(announced int, properties []byte, bodies ...string) string {
	var b strings.Builder
	w.check(logstream.WriteHeader(&b, logstream.Header{Messages: uint64(announced), Bytes: uint64(len(strings.Join(bodies, "")))}))
	for _, body := range bodies {
		w.check(logstream.Write(&b, logstream.Message{Exchange: []byte("shop"), RoutingKey: []byte("order.new"),
			Properties: properties, Body: []byte(body)}.Record()))
	}
	return b.String()
}

func TestRestoredMessagesAreNotRoutedAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/other", `{"durable":true}`)
		want, err := amqp091.AppendProperties(nil, &amqp091.Properties{UserID: "clerk",
			Headers: amqp091.Map{"CC": []any{"other"}, "x-delay": 60_000}})
		w.check(err)
		var bodies []string
		for i := range 2*fsm.MaxEnqueued + 1 {
			bodies = append(bodies, fmt.Sprint(i))
		}
		bodies[5], bodies[6] = strings.Repeat("x", 3*fsm.MaxInlineBody), ""
		expiring := amqp091.PropertyBytes(want).AppendWith(nil, amqp091.PropertyExpiration, []byte("0"))
		w.relayed.As(webtest.Root).Expect("POST", "/api/restore/%2F/new", w.messageStream(len(bodies), expiring, bodies...),
			http.StatusOK, fmt.Sprint(len(bodies)))

		s, err := w.leader.Broker().Operate(broker.Client{}, "/")
		w.check(err)
		defer s.Close()
		state, err := s.State(t.Context())
		w.check(err)
		q, _ := state.Queue(s.Vhost.Number, "new")
		got, _, err := state.Read(q.Number, 1, len(bodies), math.MaxInt32, nil)
		if err != nil || len(got) != len(bodies) || state.Totals().Messages != q.Messages || !q.Durable {
			t.Fatalf("got %d messages of %+v, %v", len(got), q, err)
		}
		for i, m := range got {
			if string(m.Body) != bodies[i] || !bytes.Equal(m.Properties, want) || m.Exchange != "shop" || m.RoutingKey != "order.new" {
				t.Fatalf("message %d differs", i)
			}
		}
		if w.log.Count("audit=queue.restore", "user=root", "queue=new") != 1 {
			t.Error("the restore is not audited")
		}
	})
}

func TestQueueRestoreRefusals(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		none := []byte{0, 0}
		valid := w.messageStream(2, none, "a", "b")
		for _, key := range []string{"message-ttl", "expires", "max-length", "max-length-bytes"} {
			w.root.Must("PUT", "/api/policies/%2F/p", `{"pattern":"^new$","definition":{"`+key+`":1}}`)
			w.root.Expect("POST", "/api/restore/%2F/new", valid, http.StatusConflict, key)
			w.root.Expect("GET", "/api/queues/%2F/new", "", http.StatusNotFound, "")
		}
		w.root.Must("PUT", "/api/policies/%2F/p", `{"pattern":"^new$","definition":{"max-length":2}}`)
		w.root.Must("POST", "/api/restore/%2F/new", valid)
		w.root.Expect("POST", "/api/restore/%2F/new", valid, http.StatusConflict, "exists")
		for name, body := range map[string]string{
			"truncated":  valid[:len(valid)-1],
			"fewer":      w.messageStream(3, none, "a", "b"),
			"more":       w.messageStream(1, none, "a", "b"),
			"properties": w.messageStream(1, []byte{0xff, 0xff}, "a"),
		} {
			w.root.Expect("POST", "/api/restore/%2F/"+name, body, http.StatusBadRequest, "message")
		}
	})
}
