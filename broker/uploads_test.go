package broker

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

// Connections start large bodies until the memory alarm is raised, and then stall. The
// longest-stalled ones are closed, which unblocks other publishers.
func TestStalledUploadsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var machine atomic.Pointer[fsm.Machine]
		used := func() uint64 {
			if m := machine.Load(); m != nil {
				return m.Totals().UploadBytes
			}
			return 0
		}
		a := startNode(t, Config{Watermarks: Watermarks{MemoryUsed: used, MaxMemory: 16 << 20}})
		machine.Store(a.machine)
		begin := func(parts int) *testClient {
			w := a.connect()
			for i := range uint64(parts) {
				check(t, w.session.BodyPart(testContext(t), 1, i<<20, 100<<20, make([]byte, 1<<20), 0,
					CompleterFunc(func(fsm.Result) {})))
			}
			check(t, w.session.submissions.Wait(testContext(t)))
			time.Sleep(time.Second)
			return w
		}
		// Start the uploads between two runs of the periodic tasks, so that the broker sees the
		// connections stall one second apart.
		time.Sleep((maintenanceInterval + flow.CheckInterval) / 2)
		var stalled []*testClient
		for range 5 {
			w := begin(4)
			stalled = append(stalled, w)
			go func() { // close the session when it ends, as a protocol front end does
				<-w.session.Ended()
				w.session.Close()
			}()
		}
		healthy := a.connect()
		healthy.declare(Queue{Name: "q"})
		if !a.broker.Blocked() {
			t.Fatal("the memory alarm is not raised")
		}
		healthy.publish("q", "m")
		for i, w := range stalled {
			if reason := w.session.Reason(); (reason != "") != (i < 2) || i < 2 &&
				!strings.Contains(reason, "incomplete messages on this connection") {
				t.Errorf("connection %d has close reason %q", i, reason)
			}
		}
	})
}

// No message can be published during the alarm, so further bytes of one are no progress.
func TestGrowingIncompleteMessageCannotProlongTheAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Uint64
		w := startNode(t, Config{Watermarks: Watermarks{MemoryUsed: used.Load, MaxMemory: 16 << 20}}).connect()
		w.session.Unfinished(8 << 20)
		for _, memory := range []uint64{0, 20 << 20} {
			used.Store(memory)
			for range 15 {
				time.Sleep(time.Second)
				w.session.Unfinished(10)
			}
			if reason := w.session.Reason(); strings.Contains(reason, "incomplete messages") != (memory > 0) {
				t.Errorf("with %d bytes in use, the close reason is %q", memory, reason)
			}
		}
	})
}
