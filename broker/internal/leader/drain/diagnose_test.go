package drain

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// The tests of the management API produce the other causes on a cluster, which would repair this one.
func TestUnreadableQueueIsStalledAtOnce(t *testing.T) {
	f := Facts{Traffic: &traffic.Report{Current: traffic.Values{traffic.Ready: 3}}, Consumers: []Consumer{{}}}
	if r := Diagnose(&f); r.State != Draining {
		t.Errorf("a readable queue: got %+v", r)
	}
	f.Obstacles.Unreadable = true
	if r := Diagnose(&f); r.State != Stalled || r.Reasons[0].Cause != Unreadable || r.Reasons[0].Messages != 3 {
		t.Errorf("an unreadable queue: got %+v", r)
	}
}

func TestOverdueRetryQueueIsStalled(t *testing.T) {
	f := Facts{Traffic: &traffic.Report{Current: traffic.Values{traffic.Ready: 3}}, DeadLetterAt: time.Unix(1, 0)}
	for late, want := range map[time.Duration]State{-time.Hour: Waiting, time.Second: Waiting, Window: Stalled} {
		f.Now = f.DeadLetterAt.Add(late)
		if r := Diagnose(&f); r.State != want || (r.Reasons[0].Cause == TTLOverdue) != (want == Stalled) {
			t.Errorf("%v late: got %+v, want %s", late, r, want)
		}
	}
}
