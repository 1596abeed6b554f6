package client

import (
	"sort"

	"github.com/warrenmq/warren/protocol/native"
)

// held is a delivery that is unsettled, or whose settlement is unanswered.
type held struct {
	tag      uint64
	consumer *Consumer // nil for a get
	job      *job      // nil unless Handle has called a handler
	offset   uint64    // in a stream
	ticket   [native.MaxTicketBytes]byte
	length   uint8 // of ticket
	removed  bool
	fate     byte // native.HeldKept, except while Connection.resolve runs
}

// heldList holds a channel's deliveries in tag order, except those from a stream without a cursor.
// It is guarded by the connection's mu. The zero value is empty.
type heldList struct {
	list []held // includes removed entries until they are the majority
	n    int
}

// spareHeld is the number of removed entries that a heldList keeps beyond the number of others.
const spareHeld = 64

// add appends a delivery. It copies the ticket, which would otherwise keep the body in memory.
func (h *heldList) add(d *native.Delivery, consumer *Consumer) {
	h.list, h.n = append(h.list, held{tag: d.DeliveryTag, consumer: consumer, fate: native.HeldKept}), h.n+1
	e := &h.list[len(h.list)-1]
	e.length = uint8(copy(e.ticket[:], d.Ticket))
}

func (h *heldList) search(tag uint64) int {
	return sort.Search(len(h.list), func(i int) bool { return h.list[i].tag >= tag })
}

// find returns the entry with a tag, or nil. The pointer is valid until the list changes.
func (h *heldList) find(tag uint64) *held {
	if i := h.search(tag); i < len(h.list) && h.list[i].tag == tag && !h.list[i].removed {
		return &h.list[i]
	}
	return nil
}

// remove removes the entries with the given tags. It is fastest for consecutive ones.
func (h *heldList) remove(tags ...uint64) {
	i := 0
	for _, tag := range tags {
		if i >= len(h.list) || h.list[i].tag != tag {
			if i = h.search(tag); i == len(h.list) || h.list[i].tag != tag {
				continue
			}
		}
		if e := &h.list[i]; !e.removed {
			e.removed, e.consumer, e.job, h.n = true, nil, nil, h.n-1
		}
		i++
	}
	if len(h.list) > 2*h.n+spareHeld {
		h.keep(func(*held) bool { return true })
	}
}

// within returns the tags in a range.
func (h *heldList) within(r native.Range) (tags []uint64) {
	for i := h.search(r.From); i < len(h.list) && h.list[i].tag <= r.To; i++ {
		if !h.list[i].removed {
			tags = append(tags, h.list[i].tag)
		}
	}
	return tags
}

// keep removes the entries for which wanted returns false.
func (h *heldList) keep(wanted func(*held) bool) {
	h.n = 0
	for e := range h.all {
		if wanted(e) {
			h.list[h.n] = *e
			h.n++
		}
	}
	clear(h.list[h.n:])
	h.list = h.list[:h.n]
}

func (h *heldList) all(yield func(*held) bool) {
	for i := range h.list {
		if e := &h.list[i]; !e.removed && !yield(e) {
			return
		}
	}
}
