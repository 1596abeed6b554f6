package msgstore

import (
	"bytes"
	"slices"
	"unsafe"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/store"
)

// Content is the immutable part of a message. Several queues may share one Content. Until the
// message is written to a file, its slices alias the log entry that published it, unless
// Entries.Complete has left its body in the log. Body is empty then.
type Content struct {
	Exchange, RoutingKey string
	Properties, Body     []byte
	Hash                 uint64    // result of Digest, computed once (rule 15)
	ID                   [2]uint64 // index of the publishing log entry, and the message's position in it
	Transient            bool      // the message is dropped when the whole cluster restarts (rule 13)
	Deaths               uint8     // number of leading x-death entries written by the broker
	logged               loggedBody
}

// contentBytes estimates the memory overhead of a Content beyond its body and properties: the
// struct itself plus the rest of its log entry or its copied strings. It dominates for small
// messages.
const contentBytes = 160

// Digest computes the value of c.Hash. It does not cover the sequence or delivery count, which the
// queue adds.
func (c *Content) Digest() uint64 {
	return finishDigest(startDigest(c.Exchange, c.RoutingKey, c.Properties), c.Body, c.ID, c.Deaths)
}

func startDigest(exchange, routingKey string, properties []byte) uint64 {
	return digest.Bytes(digest.String(digest.String(digest.SeedMessage, exchange), routingKey), properties)
}

func finishDigest(start uint64, body []byte, id [2]uint64, deaths uint8) uint64 {
	h := digest.Bytes(start, body)
	if deaths != 0 {
		h = digest.Mix(h, uint64(deaths))
	}
	return digest.Mix(digest.Mix(h, id[0]), id[1])
}

// envelope is the part of a message that precedes its body, which consecutive messages often have in
// common. The zero value matches no message.
type envelope struct {
	exchange, routingKey string
	properties           []byte
	start                uint64 // result of startDigest
	valid                bool
	copied               bool // the fields have their own memory
}

// set makes e the envelope with these fields, unless it is already. They must not change afterwards.
func (e *envelope) set(exchange, routingKey string, properties []byte) {
	if !e.valid || !bytes.Equal(e.properties, properties) || e.routingKey != routingKey || e.exchange != exchange {
		*e = envelope{exchange: exchange, routingKey: routingKey, properties: properties, valid: true,
			start: startDigest(exchange, routingKey, properties)}
	}
}

// MemorySize returns the estimated bytes of memory that the content uses.
func (c *Content) MemorySize() uint64 { return contentBytes + uint64(len(c.Body)+len(c.Properties)) }

// BodySize returns the size of the body in bytes, wherever it is.
func (c *Content) BodySize() int { return len(c.Body) + int(c.logged.length) }

// Size returns what MemorySize would if the body were in memory.
func (c *Content) Size() uint64 { return c.MemorySize() + uint64(c.logged.length) }

// recordBytes returns the size of the whole record of a message with this content.
func (c *Content) recordBytes(level uint8, arrived, expires int64) uint32 {
	return uint32(store.FrameSize(len(c.Exchange)+len(c.RoutingKey)+len(c.Properties)+c.BodySize(),
		level != 0 || expires != 0 || c.Deaths != 0, arrived != 0))
}

// copyTo sets the fields of msg that come from the content.
func (c *Content) copyTo(msg *Message) {
	msg.Exchange, msg.RoutingKey = c.Exchange, c.RoutingKey
	msg.Properties, msg.Body, msg.ID, msg.Deaths = c.Properties, c.Body, c.ID, c.Deaths
	if c.logged.entry != nil {
		msg.Body = c.logged.cached()
	}
}

// content returns the fields of the message that its hash covers.
func (m *Message) content() *Content {
	return &Content{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body, ID: m.ID, Deaths: m.Deaths}
}

// copyFields moves the content's strings and slices to one new allocation.
func (c *Content) copyFields() {
	b := make([]byte, 0, len(c.Exchange)+len(c.RoutingKey)+len(c.Properties)+len(c.Body))
	b = append(append(b, c.Exchange...), c.RoutingKey...)
	var names string // without a pointer if it is empty, which the garbage collector would follow
	if len(b) > 0 {
		names = unsafe.String(unsafe.SliceData(b), len(b))
	}
	c.Exchange, c.RoutingKey = names[:len(c.Exchange)], names[len(c.Exchange):]
	b = append(b[len(b):], c.Properties...)
	c.Properties, c.Body = slices.Clip(b), append(b[len(b):], c.Body...)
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
// It returns nil for a body that is large or in the log, which is not kept in memory.
func (cs contentCopies) copyOf(c *Content) *Content {
	if len(c.Body) > largeBody || c.logged.entry != nil {
		return nil
	}
	if copied := cs[c]; copied != nil {
		return copied
	}
	copied := *c
	copied.copyFields()
	if cs != nil {
		cs[c] = &copied
	}
	return &copied
}
