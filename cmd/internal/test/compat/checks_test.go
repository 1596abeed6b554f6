package compat

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/fsm"
)

// The checks in this file describe the state that every fixture must contain, independently of the
// expected values stored in the fixture. They also exercise the state that clients cannot list.

// checkStateAtCrash checks the state that a node removes or resets when it starts to serve.
func checkStateAtCrash(t *testing.T, m *fsm.Machine) {
	vhost, _ := m.Vhost(lateVhost)
	queue := func(name string) fsm.QueueInfo {
		q, ok := m.Queue(vhost.Number, name)
		if !ok {
			t.Fatalf("queue %s is missing after replay", name)
		}
		return q
	}
	for _, c := range []struct {
		what      string
		got, want uint64
	}{
		{"messages in the exclusive queue", queue("exclusive").Messages, 1},
		{"messages in the transient queue", queue("transient").Messages, 1},
		{"persistent and transient messages", queue("mixed").Messages, 2},
		{"claimed messages", queue("claimed").Claimed, 1},
		{"bytes of unfinished uploads", m.Totals().UploadBytes, unfinishedBytes},
	} {
		if c.got != c.want {
			t.Errorf("%d %s after replay, want %d", c.got, c.what, c.want)
		}
	}
	if q := queue("claimed"); m.FeatureLevel() >= fsm.LevelMarkRuns && q.Mark != 0 {
		t.Errorf("the unacknowledged message has the mark %d of an older level instead of its own", q.Mark)
	}
	if !queue("auto-delete").InUse {
		t.Error("the auto-delete queue has no consumer after replay")
	}
	renewed := queue("redeclared").UnusedSince > queue("marker").UnusedSince
	if want := m.FeatureLevel() >= 1; renewed != want {
		t.Errorf("redeclaring the quorum queue counted as a use: %t, want %t", renewed, want)
	}
}

// checkContents checks the queues of a fixture that was written at the given feature level.
func checkContents(s *session, level uint16) {
	for queue, ids := range map[string]string{
		"amended":            "a d e f",
		"bodies":             "large empty properties",
		"claimed":            "a b",
		"dead":               "rejected expired poison",
		"delivery-limit":     "at-limit",
		"drop-head":          "b c",
		"governed":           "c d",
		"groups":             "a1 b1 a2",
		"größe/✓":            "a",
		"mixed":              "persistent",
		"move-from":          "kept",
		"move-to":            "moved",
		"overflow":           "a refused",
		"producer":           "1 2 4",
		"purged":             "held",
		"quorum":             "1 9 5",
		"reject-publish":     "a",
		"reject-publish-dlx": "a",
		"single-active":      "a",
		"transaction":        "committed",
	} {
		s.expectIDs(queue, ids)
	}
	if level == 0 {
		s.expectIDs("classic", "b")
	} else {
		s.expectIDs("classic", "past-limit b")
	}
	for _, queue := range []string{"exclusive", "transient", "owner-gone", "auto-deleted", "expired", "deleted"} {
		if s.hasQueue(queue) {
			s.t.Errorf("queue %s/%s still exists", s.vhost, queue)
		}
	}
}

func checkRouting(s *session) {
	publishToAllRoutes(s, "b")
	for _, queue := range routedQueues {
		s.expectIDs(queue, "a b")
	}
	s.publish("headers", "", message("by-policy", nil))
	s.expectIDs("alternate", "a b by-policy")
}

func expectDelivery(s *session, queue, id string) {
	s.t.Helper()
	if d := s.get(queue); d.MessageID != id || !bytes.Equal(d.Body, message(id, nil).Body) {
		s.t.Fatalf("queue %s/%s delivered %q with body %q, want %q", s.vhost, queue, d.MessageID, d.Body, id)
	}
}

func checkDeliveries(s *session) {
	if body := s.get("bodies").Body; !bytes.Equal(body, largeBody()) {
		s.t.Errorf("the large body in %s differs (%d bytes)", s.vhost, len(body))
	}
	for i := range backlogMessages {
		expectDelivery(s, "backlog", fmt.Sprint(i))
	}
	for _, id := range []string{"9", "5", "1"} {
		expectDelivery(s, "priority", id)
	}
	if !s.get("claimed").Redelivered || s.get("direct").Redelivered {
		s.t.Errorf("wrong redelivered flags in %s", s.vhost)
	}
	check(s.t, s.get("fanout-1").Ack(s.ctx))
	expectDelivery(s, "fanout-2", "a")
}

func checkLimits(s *session) {
	expectFull(s, "reject-publish")
	s.publish("", "governed", message("e", nil))
	s.expectIDs("governed", "d e")
	requeue(s, "delivery-limit", 1)
	s.awaitIDs("dead", "rejected expired poison at-limit")
}

func checkDeduplication(s *session) {
	publishSameKey(s, "duplicate")
	s.expectIDs("dedup-queue", "a")
	s.expectIDs("dedup-exchange", "a")
	for sequence := uint64(1); sequence <= 4; sequence++ {
		if got, want := s.produce(sequence, fmt.Sprint(sequence)), sequence != 3; got != want {
			s.t.Errorf("sequence %d in %s is a duplicate: %t, want %t", sequence, s.vhost, got, want)
		}
	}
	s.expectIDs("producer", "1 2 4 3")
}

func expectState(s *session, queue, state string) {
	s.t.Helper()
	if messages := s.peek(queue); len(messages) != 1 || messages[0].State != state {
		s.t.Errorf("queue %s/%s holds %+v, want one %s message", s.vhost, queue, messages, state)
	}
}

func checkPendingDeadLetter(s *session) {
	expectState(s, "pending", client.StateDying)
	s.bind("unbound", "bound-later", "", nil)
	s.awaitIDs("bound-later", "a")
	s.expectIDs("pending", "")
}

// checkTimersPending checks the state before the fixture's one-hour timers are due.
func checkTimersPending(s *session) {
	s.expectIDs("delayed", "released")
	expectState(s, "retry", client.StateDeferred)
	s.expectIDs("queue-ttl", "a")
	s.expectIDs("message-ttl", "a")
}

// checkTimersFired checks the state after the fixture's one-hour timers are due.
func checkTimersFired(s *session) {
	s.awaitIDs("delayed", "released later")
	expectDelivery(s, "delayed", "released")
	expectDelivery(s, "delayed", "later")
	expectDelivery(s, "retry", "a")
	s.awaitIDs("queue-ttl", "")
	s.awaitIDs("message-ttl", "")
	s.awaitIDs("governed", "e")
	publishSameKey(s, "b")
	s.expectIDs("dedup-queue", "a b")
	s.expectIDs("dedup-exchange", "a b")
}

func checkAbandoned(s *session) {
	slowly := proctest.Poller{Timeout: timeout, Interval: time.Second} // each poll lists all queues
	slowly.Await(s.t, "the abandoned auto-delete queue to be deleted", func() bool { return !s.hasQueue("auto-delete") })
}
