package keyindex

import (
	"cmp"
	"slices"
)

// maxLargest is the number of keys that a Summary names.
const maxLargest = 10

// Summary describes the keys of a queue.
type Summary struct {
	Ignored   bool      // the queue ignores its fair-key, and the other fields are zero
	Keys      int       // with waiting or unacknowledged messages, or with a running interval
	Unscanned uint64    // about how many messages have no known key yet
	Largest   []KeyInfo // up to maxLargest keys, those with the most waiting messages first
}

// KeyInfo describes one key.
type KeyInfo struct {
	Text             string // the first 64 bytes of the value, which need not be valid UTF-8
	Missing          bool   // this is the key of the messages that lack the header
	Waiting, Unacked int
}

// Summarize visits every key. It leaves Unscanned to the caller.
func (r *Rotation) Summarize() *Summary {
	s := &Summary{Keys: len(r.keys) + r.packed}
	for _, k := range r.keys {
		info := KeyInfo{Missing: k.id == ID{}, Waiting: int(k.waiting), Unacked: int(k.unacked)}
		if !info.Missing {
			info.Text = k.text
		}
		if info.Waiting+info.Unacked == 0 || len(s.Largest) == maxLargest && bySize(info, s.Largest[maxLargest-1]) >= 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(s.Largest, info, bySize)
		s.Largest = slices.Insert(s.Largest[:min(len(s.Largest), maxLargest-1)], at, info)
	}
	return s
}

func bySize(a, b KeyInfo) int {
	return cmp.Or(b.Waiting-a.Waiting, b.Unacked-a.Unacked, cmp.Compare(a.Text, b.Text))
}

// Spaced returns the number of keys whose interval is running.
func (r *Rotation) Spaced() int { return r.spaced.keys + r.packed }

// Withheld counts the keys that have reached a limit, and their waiting messages.
type Withheld struct{ Keys, Messages int }

// Withheld returns what waits for the interval, and what for MaxUnacked.
func (r *Rotation) Withheld() (spaced, blocked Withheld) {
	return Withheld{min(r.spaced.keys, r.spaced.messages), r.spaced.messages}, Withheld{r.blocked.keys, r.blocked.messages}
}
