package amqp10

import (
	"cmp"
	"slices"
	"sync"
)

// delivery is a message that the client has received and not settled.
type delivery struct {
	id   uint32
	tag  uint64
	link *outbound
	tx   *transaction // the last one that gave it an outcome; may be nil
}

// unsettledSet holds a session's deliveries. A search may be long, so add does not wait for it. Safe
// for concurrent use.
type unsettledSet struct {
	mu          sync.Mutex
	byID        map[uint32]delivery
	spare       []delivery // the next backing array of added
	newestTaken delivery   // the ID and tag of the newest one that take has removed

	adding sync.Mutex
	added  []delivery // not yet in byID
}

func (u *unsettledSet) add(d delivery) {
	u.adding.Lock()
	defer u.adding.Unlock()
	u.added = append(u.added, d)
}

// lock takes mu and brings byID up to date.
func (u *unsettledSet) lock() {
	u.mu.Lock()
	u.adding.Lock()
	added := u.added
	u.added = u.spare[:0]
	u.adding.Unlock()
	if u.byID == nil {
		u.byID = map[uint32]delivery{}
	}
	for _, d := range added {
		u.byID[d.id] = d
	}
	u.spare = added
}

// find appends the deliveries in a range to an empty list, oldest first. Its cost follows the smaller
// of the range and the set.
func (u *unsettledSet) find(list []delivery, first, last uint32) []delivery {
	u.lock()
	defer u.mu.Unlock()
	if uint64(last-first) < uint64(len(u.byID)) {
		for i := range last - first + 1 {
			if d, found := u.byID[first+i]; found {
				list = append(list, d)
			}
		}
		return list
	}
	for id, d := range u.byID {
		if id-first <= last-first {
			list = append(list, d)
		}
	}
	slices.SortFunc(list, func(a, b delivery) int { return cmp.Compare(a.tag, b.tag) })
	return list
}

// replace updates a delivery, unless it has been removed.
func (u *unsettledSet) replace(d delivery) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, found := u.byID[d.id]; found {
		u.byID[d.id] = d
	}
}

// remove removes a delivery that find has returned.
func (u *unsettledSet) remove(id uint32) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.byID, id)
}

// take removes the deliveries that match, and returns their tags.
func (u *unsettledSet) take(match func(delivery) bool) (tags []uint64) {
	u.lock()
	defer u.mu.Unlock()
	for id, d := range u.byID {
		if match(d) {
			tags = append(tags, d.tag)
			delete(u.byID, id)
			if d.tag > u.newestTaken.tag {
				u.newestTaken = delivery{id: id, tag: d.tag}
			}
		}
	}
	return tags
}

// tookSince reports whether take has removed a delivery with this ID or a later one.
func (u *unsettledSet) tookSince(id uint32) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.newestTaken.tag != 0 && int32(u.newestTaken.id-id) >= 0
}
