package holder

import (
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// delivery is a message that the client has received.
type delivery struct {
	tag, leaderTag  uint64
	queue, sequence uint64
	count           uint32        // the message's delivery count
	at              time.Duration // see Session.now
	consumer        *consumer     // nil for a get
}

// unacked holds a channel's unacknowledged deliveries. The zero value is empty.
type unacked struct {
	byTag  map[uint64]delivery
	lowest uint64 // no delivery has a lower tag
}

func (u *unacked) add(d delivery) {
	if u.byTag == nil {
		u.byTag = map[uint64]delivery{}
	}
	if len(u.byTag) == 0 || d.tag < u.lowest {
		u.lowest = d.tag
	}
	u.byTag[d.tag] = d
}

// take removes a delivery and reports whether it was there.
func (u *unacked) take(tag uint64) (d delivery, ok bool) {
	if d, ok = u.byTag[tag]; ok {
		delete(u.byTag, tag)
	}
	return d, ok
}

// takeUpTo removes the deliveries with tags up to last, and calls found for each in order. It scans
// the range of tags or the deliveries, whichever is shorter.
func (u *unacked) takeUpTo(last uint64, found func(delivery)) {
	if last < u.lowest {
		return
	}
	if last-u.lowest <= 4*uint64(len(u.byTag)) {
		for tag := u.lowest; tag <= last; tag++ {
			if d, ok := u.take(tag); ok {
				found(d)
			}
		}
	} else {
		for _, tag := range slices.Sorted(maps.Keys(u.byTag)) {
			if tag <= last {
				d, _ := u.take(tag)
				found(d)
			}
		}
	}
	u.lowest = last + 1
}

// removeLeaderTags removes the deliveries whose leader's tags are in ascending runs.
func (u *unacked) removeLeaderTags(runs []fsm.Run) {
	maps.DeleteFunc(u.byTag, func(_ uint64, d delivery) bool {
		_, found := slices.BinarySearchFunc(runs, d.leaderTag, func(r fsm.Run, tag uint64) int {
			switch {
			case r.To < tag:
				return -1
			case r.From > tag:
				return 1
			}
			return 0
		})
		return found
	})
}

// trim frees the memory of an empty table.
func (u *unacked) trim() {
	if len(u.byTag) == 0 {
		u.byTag = nil
	}
}
