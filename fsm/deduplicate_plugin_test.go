package fsm

import (
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

func publishIdentified(queue string, value int32) *Publish {
	return &Publish{Vhost: 1, RoutingKey: queue, Properties: properties(encodeTable("x-deduplication-header", value), 2), Body: []byte("m")}
}

// Queues that were declared with the plugin's argument below its feature level stay redeclarable,
// and deduplicate from that level on.
func TestQueueDeduplicationStartsAtItsFeatureLevel(t *testing.T) {
	w := newHarnessAt(t, feature.QueueDeduplication-1)
	valid, invalid := durableQueue("q", "x-message-deduplication", true), durableQueue("odd", "x-message-deduplication", "maybe")
	q := w.do(valid, invalid, publishIdentified("q", 1), publishIdentified("q", 1))[0].Queue
	w.is("below the level", w.bodies(q), "m m")
	w.do(Purge{Queue: q}, RaiseFeatureLevel{Level: feature.QueueDeduplication}, publishIdentified("q", 1))
	w.expect(outcomeCase{valid, ""}, outcomeCase{invalid, ""})
	w.reload()
	w.do(publishIdentified("q", 1))
	w.is("at the level", w.bodies(q), "m")
}

// A message that stays at the head keeps its own value, and no others, in memory.
func TestQueueDeduplicationMemoryFollowsTheQueue(t *testing.T) {
	w := newHarnessAt(t, feature.QueueDeduplication)
	q := w.do(durableQueue("q", "x-message-deduplication", true), publishIdentified("q", 0))[0].Queue
	for n := uint64(1); n <= 100; n++ {
		w.do(publishIdentified("q", int32(n)), &Settle{Queue: q, Runs: []Run{{From: n + 1, To: n + 1}}})
		if got := w.Totals().Remembered; got > 2 {
			t.Fatalf("%d values are remembered for one message", got)
		}
	}
	w.reload()
	w.do(publishIdentified("q", 0))
	w.is("messages", w.bodies(q), "m")
	var backlog []Command
	for n := range int32(100) {
		backlog = append(backlog, publishIdentified("q", n))
	}
	w.do(backlog...)
	w.do(Purge{Queue: q})
	w.is("values after a purge", w.Totals().Remembered, uint64(0))
	w.do(publishIdentified("q", 0), publishIdentified("q", 0))
	w.reload()
	w.is("messages after a purge", w.bodies(q), "m")
}
