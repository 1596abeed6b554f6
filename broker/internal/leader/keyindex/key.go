package keyindex

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

// ID is the hash of a key's value. It is zero for the messages that lack the header.
type ID = [2]uint64

// Estimates of memory in bytes, including the entries of maps.
const (
	keyBytes     = 176
	levelBytes   = 96
	unackedBytes = 40
)

// key holds the messages that have one value of the fair-key.
type key struct {
	id               ID
	text             string
	levels           []level // highest priority first; none is empty
	waiting, unacked int32
	spacing          fairshare.Spacing
	idle             bool // see pack

	in             *keyList // nil while the key has only unacknowledged messages
	previous, next *key
}

// level holds a key's waiting messages of one priority.
type level struct {
	List
	priority uint8
}

// add returns the change of the key's memory.
func (k *key) add(sequence uint64, priority uint8) (bytes int) {
	i, found := slices.BinarySearchFunc(k.levels, priority, func(l level, p uint8) int { return cmp.Compare(p, l.priority) })
	if !found {
		k.levels, bytes = slices.Insert(k.levels, i, level{priority: priority}), levelBytes
	}
	l := &k.levels[i]
	bytes -= l.Bytes()
	l.Add(sequence)
	k.waiting++
	return bytes + l.Bytes()
}

// shorten calls remove with the list at index i, and returns the change of the key's memory.
func (k *key) shorten(i int, remove func(*List)) (bytes int) {
	l := &k.levels[i].List
	bytes, n := -l.Bytes(), l.n
	remove(l)
	k.waiting -= n - l.n
	if l.n > 0 {
		return bytes + l.Bytes()
	}
	k.levels = slices.Concat(k.levels[:i], k.levels[i+1:])
	return bytes - levelBytes
}

// appendNext appends the next n messages of the key.
func (k *key) appendNext(to []uint64, n int) []uint64 {
	for i, end := 0, len(to)+n; i < len(k.levels) && len(to) < end; i++ {
		to = k.levels[i].AppendLowest(to, end-len(to))
	}
	return to
}

// keyList is a linked list of keys, oldest first.
type keyList struct {
	first, last *key
	keys        int
	messages    int // that wait in its keys
}

// moveTo appends the key to a list, which may be nil, unless it is there already.
func (k *key) moveTo(l *keyList) {
	from := k.in
	if from == l {
		return
	}
	if from != nil {
		if k.previous != nil {
			k.previous.next = k.next
		} else {
			from.first = k.next
		}
		if k.next != nil {
			k.next.previous = k.previous
		} else {
			from.last = k.previous
		}
		from.keys, from.messages = from.keys-1, from.messages-int(k.waiting)
	}
	if k.in, k.previous, k.next = l, nil, nil; l == nil {
		return
	}
	if k.previous = l.last; l.last != nil {
		l.last.next = k
	} else {
		l.first = k
	}
	l.last, l.keys, l.messages = k, l.keys+1, l.messages+int(k.waiting)
}
