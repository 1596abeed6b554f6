package history

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestHistoryDetectsViolations replays a short scenario for each kind of violation, and some valid
// ones.
func TestHistoryDetectsViolations(t *testing.T) {
	publish := func(h *History, numbers ...int) {
		for _, n := range numbers {
			h.Confirmed(h.Publishing("p", n, "q"))
		}
	}
	var opened time.Time
	acknowledge := func(h *History, queue string, ids ...string) {
		for _, id := range ids {
			h.Settling(queue, id, false)
		}
	}
	for _, c := range []struct {
		name, want string
		enqueued   uint64
		events     func(h *History)
	}{
		{"valid history", "", 2, func(h *History) {
			publish(h, 1, 2)
			h.Delivered("c", "q", "p.1", false, opened)
			h.Delivered("c", "q", "p.1", true, opened)
			h.Acked("q", "p.1")
			h.Delivered("d", "q", "p.1", true, opened) // this redelivery was already in flight at the time of the ack
			h.Delivered("c", "q", "p.2", false, opened)
			acknowledge(h, "q", "p.2")
		}},
		{"lost message", "LOST: message p.2", 1, func(h *History) {
			publish(h, 1, 2)
			h.Delivered("c", "q", "p.1", false, opened)
		}},
		{"requeued message lost", "LOST: message p.1 was delivered", 1, func(h *History) {
			publish(h, 1)
			h.Delivered("c", "q", "p.1", false, opened)
		}},
		{"unconfirmed but delivered message lost", "LOST: message p.1 was delivered", 1, func(h *History) {
			h.Publishing("p", 1, "q")
			h.Delivered("c", "q", "p.1", false, opened)
		}},
		{"rejected message not dead-lettered", "LOST: message p.1 was delivered", 1, func(h *History) {
			publish(h, 1)
			h.Queue("q", Rules{Dead: "dead"})
			h.Delivered("c", "q", "p.1", false, opened)
			h.Settling("q", "p.1", true)
		}},
		{"transaction applied only its ack", "LOST: message p.1 was delivered", 1, func(h *History) {
			publish(h, 1)
			h.Delivered("c", "q", "p.1", false, opened)
			h.Transaction("t", [2]string{"q", "p.1"}, h.Publishing("t", 1, "r"))
		}},
		{"unknown message", "never published", 0, func(h *History) {
			h.Delivered("c", "q", "p.7", false, opened)
			acknowledge(h, "q", "p.7")
			h.Acked("q", "p.7")
			h.Rejected("q", "p.7")
			h.Transaction("t", [2]string{"q", "p.7"}, h.Publishing("t", 1, "r"))
			h.Committed("t")
		}},
		{"wrong queue", "never published to it", 0, func(h *History) {
			h.Publishing("p", 1, "q")
			h.Delivered("c", "r", "p.1", false, opened)
		}},
		{"first deliveries marked within the bound", "", 2, func(h *History) {
			publish(h, 1, 2)
			h.Queue("q", Rules{MaxMarked: 1})
			h.Delivered("c", "q", "p.1", true, opened)
			h.Delivered("c", "q", "p.1", true, opened)
			h.Delivered("c", "q", "p.2", true, time.Now())
			acknowledge(h, "q", "p.1", "p.2")
		}},
		{"too many first deliveries marked", "marked more than 1 first deliveries", 2, func(h *History) {
			publish(h, 1, 2)
			h.Queue("q", Rules{MaxMarked: 1})
			h.Delivered("c", "q", "p.1", true, opened)
			h.Delivered("c", "q", "p.2", true, opened)
		}},
		{"a second first delivery", "without the redelivered flag", 1, func(h *History) {
			publish(h, 1)
			h.Delivered("c", "q", "p.1", false, opened)
			h.Delivered("d", "q", "p.1", false, opened)
		}},
		{"a first delivery after a redelivery", "without the redelivered flag", 1, func(h *History) {
			publish(h, 1)
			h.Delivered("c", "q", "p.1", true, opened)
			h.Delivered("d", "q", "p.1", false, time.Now().Add(time.Millisecond))
		}},
		{"a first delivery that was read late", "", 1, func(h *History) {
			publish(h, 1)
			d := time.Now()
			time.Sleep(time.Millisecond)
			h.Delivered("c", "q", "p.1", true, d)
			h.Delivered("d", "q", "p.1", false, d)
			acknowledge(h, "q", "p.1")
		}},
		{"out of order", "after number 2", 2, func(h *History) {
			publish(h, 1, 2)
			h.Delivered("c", "q", "p.2", false, opened)
			h.Delivered("c", "q", "p.1", false, opened)
		}},
		{"redelivery after an ack", "whose acknowledgement was known", 1, func(h *History) {
			publish(h, 1)
			h.Delivered("c", "q", "p.1", false, opened)
			h.Acked("q", "p.1")
			h.Delivered("c", "q", "p.1", true, time.Now().Add(time.Millisecond))
		}},
		{"a message twice in its queue", "accepted 2 messages, but 1", 2, func(h *History) {
			publish(h, 1)
			h.Delivered("c", "q", "p.1", false, opened)
		}},
		{"partial transaction", "partially applied", 1, func(h *History) {
			h.Transaction("t", [2]string{}, h.Publishing("t", 1, "q"), h.Publishing("t", 2, "q"))
			h.Delivered("c", "q", "t.1", false, opened)
		}},
		{"transaction applied only its publish", "whose acknowledgement was known", 1, func(h *History) {
			publish(h, 1)
			h.Delivered("c", "q", "p.1", false, opened)
			h.Transaction("t", [2]string{"q", "p.1"}, h.Publishing("t", 1, "r"))
			h.Delivered("c", "r", "t.1", false, opened)
			h.Delivered("c", "q", "p.1", true, time.Now().Add(time.Millisecond))
		}},
		{"wrong routed count", "routed to 2", 1, func(h *History) {
			h.Routed(h.Publishing("p", 1, "q"), 2)
			h.Delivered("c", "q", "p.1", false, opened)
		}},
		{"a refused message", "which was refused, was delivered", 1, func(h *History) {
			h.Queue("q", Rules{Refuses: true})
			h.Refused(h.Publishing("p", 1, "q"))
			h.Delivered("c", "q", "p.1", false, opened)
		}},
		{"a refusal without a reason", "none of its queues", 0, func(h *History) { h.Refused(h.Publishing("p", 1, "q")) }},
		{"a transaction that a queue refused", "", 0, func(h *History) {
			h.Queue("full", Rules{Refuses: true})
			h.Transaction("t", [2]string{}, h.Publishing("t", 1, "q"), h.Publishing("t", 2, "full"))
			h.TransactionRefused("t")
		}},
		{"a transaction refused without a reason", "none of its queues", 0, func(h *History) {
			h.Transaction("t", [2]string{}, h.Publishing("t", 1, "q"), h.Publishing("t", 2, "r"))
			h.TransactionRefused("t")
		}},
		{"a transaction that was never committed", "which was refused, was delivered", 1, func(h *History) {
			h.Transaction("t", [2]string{}, h.Publishing("t", 1, "q"))
			h.RolledBack("t")
			h.Delivered("c", "q", "t.1", false, opened)
		}},
		{"delayed message delivered early", "too early", 1, func(h *History) {
			publish(h, 1)
			h.Delayed("p.1", time.Now().Add(time.Second))
			h.Delivered("c", "q", "p.1", false, opened)
		}},
		{"early expiry", "expired in queue q after only 1s", 1, func(h *History) {
			h.Queue("q", Rules{Dead: "dead", Life: 2 * time.Second})
			publish(h, 1)
			time.Sleep(time.Second)
			h.Delivered("c", "dead", "p.1", false, opened)
		}},
		{"clock jump", "", 0, func(h *History) {
			h.Queue("q", Rules{Dead: "dead", Life: time.Second})
			publish(h, 1)
			h.Confirmed(h.Publishing("p", 2, "r"))
			h.Delayed("p.2", time.Now().Add(time.Second))
			h.ClockSet()
			h.Delivered("c", "dead", "p.1", false, opened)
			h.Delivered("c", "r", "p.2", false, opened)
			acknowledge(h, "dead", "p.1")
			acknowledge(h, "r", "p.2")
		}},
		{"refusal after delivery", "was refused after", 1, func(h *History) {
			h.Delivered("c", "q", h.Publishing("p", 1, "q"), false, opened)
			h.Refused("p.1")
		}},
		{"dead letters", "", 1, func(h *History) {
			publish(h, 1, 2, 3)
			h.Confirmed(h.Publishing("p", 4, "lossy"))
			h.Queue("q", Rules{Dead: "dead"})
			h.Queue("dead", Rules{Unordered: true})
			h.Queue("lossy", Rules{Lossy: true})
			h.Delivered("c", "q", "p.1", false, opened)
			h.Rejected("q", "p.1")
			for _, id := range []string{"p.3", "p.2", "p.1"} {
				h.Delivered("c", "dead", id, false, opened)
				acknowledge(h, "dead", id)
			}
		}},
		{"a dead letter lost", "LOST: message p.1", 1, func(h *History) {
			publish(h, 1)
			h.Queue("q", Rules{Dead: "dead"})
			h.Delivered("c", "q", "p.1", false, opened)
			h.Rejected("q", "p.1")
		}},
		{"acknowledged message dead-lettered", "as a dead letter, though", 1, func(h *History) {
			publish(h, 1)
			h.Queue("q", Rules{Dead: "dead"})
			h.Delivered("c", "q", "p.1", false, opened)
			h.Acked("q", "p.1")
			h.Delivered("c", "dead", "p.1", false, opened)
		}},
		{"delivery after dead-lettering", "whose dead-lettering was known", 1, func(h *History) {
			publish(h, 1)
			h.Queue("q", Rules{Dead: "dead"})
			h.Delivered("c", "dead", "p.1", false, opened)
			h.Delivered("c", "q", "p.1", false, time.Now().Add(time.Millisecond))
		}},
		{"duplicate in a deduplicating queue", "more than once", 1, func(h *History) {
			publish(h, 1)
			h.Queue("q", Rules{Once: true})
			h.Delivered("c", "q", "p.1", false, opened)
			h.Delivered("c", "q", "p.1", true, opened.Add(time.Second)) // a redelivery after a failover is allowed
			h.Delivered("c", "q", "p.1", false, opened)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := New()
				c.events(h)
				violations, _ := h.Finish(map[string]uint64{"q": c.enqueued})
				got := strings.Join(violations, "\n")
				if c.want == "" && got != "" || !strings.Contains(got, c.want) {
					t.Errorf("found %q, want %q", got, c.want)
				}
			})
		})
	}
}
