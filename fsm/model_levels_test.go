package fsm

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"pgregory.net/rapid"
)

// level returns the effective priority of a message in the queue.
func (q *modelQueue) level(x *modelMessage) int {
	highest, missing := 0, 0
	switch {
	case bytes.HasPrefix(q.arguments, drawnLevels):
		highest = 4
	case q.keepAll:
		highest, missing = 31, 4
	}
	level := missing
	if p := x.Properties; len(p) > 1 && p[0]&(priorityFlag>>8) != 0 {
		at := 2
		if p[0]&(headersFlag>>8) != 0 {
			at += 4 + int(binary.BigEndian.Uint32(p[2:]))
		}
		if p[0]&(deliveryModeFlag>>8) != 0 {
			at++
		}
		level = int(p[at])
	}
	return min(level, highest)
}

// checkLevels checks that reading level by level yields priority order, then sequence order.
func (q *modelQueue) checkLevels(t *rapid.T, machine *Machine) {
	want := slices.Clone(q.live)
	slices.SortStableFunc(want, func(a, b modelMessage) int { return cmp.Compare(q.level(&b), q.level(&a)) })
	at := 0
	for _, l := range machine.Levels(q.number, nil) {
		got, _, err := machine.ReadLevel(q.number, l.Code, 0, 1<<20, 1<<30, nil)
		if err != nil || len(got) == 0 || got[len(got)-1].Sequence > l.Last {
			t.Fatalf("level %+v has %d messages, %v", l, len(got), err)
		}
		for _, g := range got {
			if at == len(want) || g.Sequence != want[at].Sequence {
				t.Fatalf("queue %s: got message %d at position %d in priority order, want %+v", q.name, g.Sequence, at, want)
			}
			if machine.LevelOf(q.number, g.Sequence) != l.Code {
				t.Fatalf("LevelOf(%d) differs from the listed code %d", g.Sequence, l.Code)
			}
			at++
		}
	}
	if at != len(want) {
		t.Fatalf("queue %s: got %d messages across all levels, want %d", q.name, at, len(want))
	}
}
