package migrate

import (
	"strings"
	"testing"
	"time"
)

func TestTurn(t *testing.T) {
	running := func(forwarded, pending int64) shovelStatus {
		return shovelStatus{shovelID: shovelID{Name: "s"}, State: "running", Forwarded: forwarded, Pending: pending}
	}
	refused := shovelStatus{shovelID: shovelID{Name: "s"}, State: "terminated", Reason: "connection refused"}
	missing := shovelStatus{shovelID: shovelID{Name: "s"}, State: "terminated", Pending: 1,
		Reason: `queue "full": the queue does not exist`}
	tooLarge := shovelStatus{shovelID: shovelID{Name: "s"}, State: "terminated",
		Reason: "source: a message cannot be forwarded and stays in the source; remove it or the cause, then restart the " +
			"shovel or link: CONTENT_TOO_LARGE - a message of…"}
	misnamed := shovelStatus{shovelID: shovelID{Name: "s"}, State: "terminated",
		Reason: `source: queue "CONTENT_TOO_LARGE - jobs": the queue does not exist or is unavailable`}
	type sight struct {
		second int
		status shovelStatus
		depth  depth
	}
	empty, filled := depth{consumers: 1}, depth{ready: 5, consumers: 1}
	for _, c := range []struct {
		name     string
		sights   []sight
		moved    int64
		finished bool
		stalled  string
	}{
		{"all moved", []sight{{0, running(10, 0), empty}}, 10, true, ""},
		{"message too large", []sight{{0, tooLarge, filled}}, 0, false, "CONTENT_TOO_LARGE"},
		{"a queue named like that refusal", []sight{{0, misnamed, filled}}, 0, false, ""},
		{"deliveries on the wire", []sight{{0, running(4, 0), empty}}, 4, false, ""},
		{"others took the rest", []sight{{0, running(4, 0), empty}, {1, running(4, 0), empty}}, 4, true, ""},
		{"unconfirmed", []sight{{0, running(4, 6), empty}, {9, running(4, 6), empty}}, 4, false, ""},
		{"publishers go on", []sight{{0, running(10, 1), filled}, {2, running(20, 1), filled}}, 20, true, ""},
		{"new leader", []sight{{0, running(6, 4), empty}, {5, shovelStatus{}, empty}, {6, running(4, 0), empty}}, 10, true, ""},
		{"unreachable", []sight{{60, refused, depth{ready: 10}}}, 0, false, "connection refused"},
		{"a queue named full", []sight{{60, missing, filled}}, 0, false, "does not exist"},
		{"another broker", []sight{{0, running(50, 1), depth{ready: 10}}, {60, running(90, 1), depth{ready: 10}}}, 90, false, "another broker"},
	} {
		start := time.Now()
		turn, now := turn{quota: 10, quiet: quietTime, progressed: start}, start
		for _, s := range c.sights {
			now = start.Add(time.Duration(s.second) * time.Second)
			turn.observe(now, s.status, s.depth)
		}
		stalled := turn.stalled(now, time.Minute, false)
		if turn.moved != c.moved || turn.finished(now) != c.finished || !strings.Contains(stalled, c.stalled) ||
			c.stalled == "" && stalled != "" {
			t.Errorf("%s: moved %d, finished %v, stalled %q", c.name, turn.moved, turn.finished(now), stalled)
		}
	}
}

func TestLeaderChangeBeforeAShovelIsFirstSeen(t *testing.T) {
	for node, want := range map[string]bool{"old": false, "new": true} {
		k := &task{from: &queue{}}
		(&transfer{shovels: &shovels{leader: "old"}}).begin(k, shovelStatus{})
		k.turn.count(shovelStatus{shovelID: shovelID{Name: "s"}, Node: node, State: "running", Forwarded: 5})
		if k.turn.undercounted != want || k.turn.moved != 5 {
			t.Errorf("on the %s leader: moved %d, undercounted %v", node, k.turn.moved, k.turn.undercounted)
		}
	}
}
