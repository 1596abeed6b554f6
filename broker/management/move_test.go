package management_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// A move must respect its limit when the client continues it as docs/reference/management-api.md describes:
// by repeating the request with next, upto and limit until next is 0.
func TestBatchedMoveRespectsLimit(t *testing.T) {
	n := start(t)
	n.fill("q")
	const total, limit = 7000, 3000
	s, err := n.Broker().Operate(broker.Client{User: "guest"}, "/")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	done := make(chan struct{}, total)
	list := make([]broker.Publication, total)
	for i := range list {
		list[i] = broker.Publication{RoutingKey: "q", Body: []byte("x")}
	}
	if err := s.Publish(t.Context(), list, broker.CompleterFunc(func(fsm.Result) { done <- struct{}{} })); err != nil {
		t.Fatal(err)
	}
	for range list {
		<-done
	}
	o := struct{ Moved, Next, Upto, Limit uint64 }{Limit: limit}
	moved := uint64(0)
	for first := true; first || o.Next != 0; first = false {
		a := n.request("POST", "/api/queues/%2F/q/move", fmt.Sprintf(`{"target":"nowhere","limit":%d,"next":%d,"upto":%d}`, o.Limit, o.Next, o.Upto))
		if a.status != 200 || json.Unmarshal(a.body, &o) != nil {
			t.Fatalf("%d %s", a.status, a.body)
		}
		t.Logf("%s", a.body)
		moved += o.Moved
	}
	if moved != limit {
		t.Fatalf("deleted %d messages, want %d", moved, limit)
	}
}

// Management requests do not count towards a user's max-channels limit.
func TestManagementIgnoresChannelLimit(t *testing.T) {
	n := start(t)
	n.fill("q", "one")
	n.steps([]step{
		{"PUT", "/api/user-limits/guest/max-channels", `{"value":0}`, 204, ""},
		{"POST", "/api/queues/%2F/q/get", `{"count":1,"ackmode":"ack_requeue_true"}`, 200, "one"},
	})
}
