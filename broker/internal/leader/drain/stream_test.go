package drain

import (
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

func TestStreamReportsOnlyItsCursorsAndConsumers(t *testing.T) {
	name := Name{Tag: "t", Connection: "c", Oldest: Window}
	for _, c := range []struct {
		why     string
		facts   Facts
		cursors []Cursor
		want    Report
	}{
		{why: "nobody reads it", want: Report{State: Draining}},
		{why: "a consumer replays it", facts: Facts{Consumers: []Consumer{{Block: dispatch.PrefetchFull, Unacked: 5}}},
			want: Report{State: Draining}},
		{why: "a cursor lags briefly", cursors: []Cursor{{Lag: 90, Age: Window - 1}}, want: Report{State: Draining}},
		{why: "cursors are behind",
			cursors: []Cursor{{Name: "a", Lag: 3, Age: Window}, {Name: "b", Lag: 7, Age: Window}, {Name: "c"}},
			want:    Report{State: Busy, Reasons: []Reason{{Cause: CursorBehind, Messages: 7, Cursors: 2, Detail: "b"}}}},
		{why: "a cursor is overtaken",
			cursors: []Cursor{{Name: "a", Lag: 3, Age: Window}, {Name: "b", Lag: 100, Age: Window, Missed: 4}},
			want: Report{State: Stalled, Reasons: []Reason{
				{Cause: CursorOvertaken, Stuck: true, Messages: 4, Cursors: 1, Detail: "b"},
				{Cause: CursorBehind, Messages: 3, Cursors: 1, Detail: "a"}}}},
		{why: "a consumer is stuck", facts: Facts{Consumers: []Consumer{{Name: name, Stuck: true, Unacked: 5, Oldest: Window}}},
			want: Report{State: Stalled, OldestUnacked: Window,
				Reasons: []Reason{{Cause: PrefetchFull, Stuck: true, Messages: 5, Consumers: 1, Examples: []Name{name}}}}},
		{why: "a read fails", facts: Facts{Obstacles: dispatch.Obstacles{Unreadable: true}},
			want: Report{State: Stalled, Reasons: []Reason{{Cause: Unreadable, Stuck: true, Messages: 100}}}},
	} {
		c.facts.Traffic = &traffic.Report{Current: traffic.Values{traffic.Ready: 100}}
		got := DiagnoseStream(&c.facts, c.cursors)
		if len(got.Reasons) == 0 {
			got.Reasons = nil
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", c.why, got, c.want)
		}
	}
}
