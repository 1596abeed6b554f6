package chaos

import (
	"io"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestSnapshotFaultNeedsAnInterruptionAndOpenConnections(t *testing.T) {
	r := newRun(Options{Rate: 1, Log: io.Discard, Faults: []string{snapshotFault}})
	r.cluster, r.injector = &cluster{nodes: []*node{{id: "n1"}, {id: "n2"}}}, &injector{}
	if r.checkSnapshotFault() == nil {
		t.Error("a run without an interrupted transfer passed")
	}
	r.injector.snapshots.failures = []leaderFailure{{0, r.begin, r.begin.Add(time.Minute)}}
	for node, want := range []bool{false, true} {
		closed := r.judgeClose(amqpcheck.Connection{Node: node, Code: amqp091.ConnectionForced,
			Served: r.begin, Ended: r.begin.Add(10 * time.Second)})
		if got := closed.Reason == Unjustified; got != want {
			t.Errorf("a close on %s got the reason %q", closed.Node, closed.Reason)
		}
	}
}
