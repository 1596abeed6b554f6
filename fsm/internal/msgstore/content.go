package msgstore

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/digest"
	"github.com/warrenmq/warren/fsm/store"
)

// Content is the immutable part of a message. Several queues may share one Content. Until the
// message is written to a file, its slices alias the log entry that published it.
type Content struct {
	Exchange, RoutingKey string
	Properties, Body     []byte
	Hash                 uint64    // result of Digest, computed once (rule 15)
	ID                   [2]uint64 // index of the publishing log entry, and the message's position in it
	Transient            bool      // the message is dropped when the whole cluster restarts (rule 13)
	Deaths               uint8     // number of leading x-death entries written by the broker
}

// contentBytes estimates the memory overhead of a Content beyond its body and properties: the
// struct itself plus the rest of its log entry or its copied strings. It dominates for small
// messages.
const contentBytes = 160

// Digest computes the value of c.Hash. It does not cover the sequence or delivery count, which the
// queue adds.
func (c *Content) Digest() uint64 {
	h := digest.String(digest.String(digest.SeedMessage, c.Exchange), c.RoutingKey)
	h = digest.Bytes(digest.Bytes(h, c.Properties), c.Body)
	if c.Deaths != 0 {
		h = digest.Mix(h, uint64(c.Deaths))
	}
	return digest.Mix(digest.Mix(h, c.ID[0]), c.ID[1])
}

// MemorySize returns the estimated bytes of memory that the content uses.
func (c *Content) MemorySize() uint64 { return contentBytes + uint64(len(c.Body)+len(c.Properties)) }

// recordBytes returns the size of the file record of a message with this content.
func (c *Content) recordBytes(level uint8, arrived, expires int64) uint32 {
	return uint32(store.FrameSize(len(c.Exchange)+len(c.RoutingKey)+len(c.Properties)+len(c.Body),
		level != 0 || expires != 0 || c.Deaths != 0, arrived != 0))
}

// copyTo sets the fields of msg that come from the content.
func (c *Content) copyTo(msg *Message) {
	msg.Exchange, msg.RoutingKey = c.Exchange, c.RoutingKey
	msg.Properties, msg.Body, msg.ID, msg.Deaths = c.Properties, c.Body, c.ID, c.Deaths
}

// contentOf returns a Content that shares its strings and slices with the record r.
func contentOf(r *store.Record) *Content {
	return &Content{Exchange: r.Exchange, RoutingKey: r.RoutingKey, Properties: r.Properties, Body: r.Body, Hash: r.Hash,
		ID: r.ID, Transient: r.Transient, Deaths: r.Deaths}
}

// contentCopies maps each content to its copy, so that queues that shared a content also share the
// copy. A nil map disables sharing.
type contentCopies map[*Content]*Content

// newContentCopies returns the map through which queues share the copies of their contents. It
// returns nil if there is nothing to share: keep is false, so written contents do not stay in
// memory, or at most one queue has unwritten messages.
func newContentCopies(views []QueueView, keep bool) contentCopies {
	if !keep {
		return nil
	}
	writing := 0
	for i := range views {
		for _, c := range views[i].chunks {
			if c.unwritten > 0 {
				writing++
				break
			}
		}
		if writing > 1 {
			return make(contentCopies)
		}
	}
	return nil
}

// copyOf returns a deep copy of c, so that the log entry that published c can be garbage collected.
// It returns nil for a large body, which is not kept in memory.
func (cs contentCopies) copyOf(c *Content) *Content {
	if len(c.Body) > largeBody {
		return nil
	}
	if copied := cs[c]; copied != nil {
		return copied
	}
	copied := *c
	both := append(append(make([]byte, 0, len(c.Properties)+len(c.Body)), c.Properties...), c.Body...)
	n := len(c.Properties)
	copied.Properties, copied.Body = both[:n:n], both[n:]
	copied.Exchange, copied.RoutingKey = strings.Clone(c.Exchange), strings.Clone(c.RoutingKey)
	if cs != nil {
		cs[c] = &copied
	}
	return &copied
}
