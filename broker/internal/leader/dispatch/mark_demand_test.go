package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// A stalled commit often precedes a leader change, which flags everything that is marked.
func TestStalledCommitMarksFewMessagesForASlowConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := New(&Env{}, fsm.QueueInfo{Number: 1})
		d.marks.latency = 2 * time.Second
		for range 20 {
			time.Sleep(150 * time.Millisecond)
			d.marks.countRecent(1)
		}
		if n := d.wantedMarks(); n > 2 {
			t.Errorf("%d messages are marked for a client that takes 150 ms for each, want at most 2", n)
		}
	})
}
