package simulation

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// In each case n1 leads until second 10, n2 is elected at 10.1, and a connection to n3 that was last
// served at 9.9 is closed.
func TestJustify(t *testing.T) {
	at := func(seconds float64) time.Time { return time.Unix(1000, 0).Add(time.Duration(seconds * 1e9)) }
	during := func(kind troubleKind, node, peer string, start, end float64) []trouble {
		return []trouble{{span{at(start), at(end)}, kind, node, peer}}
	}
	for _, test := range []struct {
		name            string
		troubles        []trouble
		serving, closed float64
		publisher       bool
		want            string
	}{
		{"leader crashed", during(down, "n1", "", 10, 12), 10.2, 10.2, false, noJustification},
		{"own node crashed", during(down, "n3", "", 10, 12), 10.2, 10.2, false, nodeDown},
		{"cut off from the new leader", during(cut, "n2", "n3", 10, 13), 12.2, 13, false, nodeLate},
		{"the same without deliveries", during(cut, "n2", "n3", 10, 13), 12.2, 13, true, noJustification},
		{"the leader did not wait", during(cut, "n2", "n3", 10, 13), 10.7, 13, false, noJustification},
		{"cut off from the old leader", during(cut, "n1", "n3", 10, 13), 12.2, 13, false, noJustification},
		{"cut off long before", during(cut, "n2", "n3", 5, 7), 12.2, 13, false, noJustification},
		{"cut off for 8 s", during(cut, "n2", "n3", 10, 20), 10.7, 18, true, noJustification},
		{"cut off for 10 s", during(cut, "n2", "n3", 10, 21), 10.7, 20, true, leaderTooLong},
		{"no leader for 10 s", nil, 21, 20, true, leaderTooLong},
		{"own node stalled", during(stalled, "n3", "", 10, 13), 12.2, 13, false, noJustification},
		{"own node installed a snapshot", during(restored, "n3", "", 10, 10), 10.2, 10.2, true, noJustification},
		{"new leader installed a snapshot", during(restored, "n2", "", 10, 10), 10.2, 10.2, true, stateReplaced},
		{"the same long before", during(restored, "n2", "", 5, 5), 10.2, 10.2, true, noJustification},
	} {
		line := &timeline{troubles: test.troubles, leaderships: []*leadership{
			{span{at(0), at(10)}, "n1", 1, at(0.1)},
			{span{start: at(10.1)}, "n2", 2, at(test.serving)},
		}}
		c := amqpcheck.Connection{Opened: at(1), Served: at(9.9), Ended: at(test.closed), Consumes: !test.publisher, Code: amqp091.ConnectionForced}
		if got := line.justify(c, "n3", true); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
