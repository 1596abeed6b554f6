package stream

import (
	"maps"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

// This file decides to which stream an offset belongs. A consumer of a deleted stream keeps storing
// offsets while it closes, and its connection can tell that they are not meant for a new stream of that
// name. Other connections cannot, and rely on the new stream not using those offsets again; see
// fsm.CountSubscription.

// maxReadStreams is the number of readStreams at which a connection forgets the dropped ones.
const maxReadStreams = 512

// noteSubscribed needs the turn. Only the reader calls it.
func (n *connection) noteSubscribed(stream streamID) {
	if len(n.readStreams) >= maxReadStreams {
		maps.DeleteFunc(n.readStreams, func(name string, _ uint64) bool { return !n.hasSubscription(name) })
	}
	n.readStreams[stream.name] = stream.number
}

// noteUnsubscribed needs the turn. Only the reader calls it.
func (n *connection) noteUnsubscribed(stream string) {
	if !n.hasSubscription(stream) {
		delete(n.readStreams, stream)
	}
}

// storeOffset handles a StoreOffset. Only the reader calls it.
func (n *connection) storeOffset(r *frame.Request) { n.offsets.store(r, n.readStreams[r.Name]) }

// offsetLacksStream tells the client that a stream is unavailable, unless the end of a subscription or a
// publisher does. A second update could end what the client has opened on a new stream of that name.
func (n *connection) offsetLacksStream(o frontend.StoredOffset, r *refusal) {
	n.warn("refused an offset for a missing stream", r)
	n.mu.Lock()
	defer n.mu.Unlock()
	inUse := o.Number != 0 || n.hasSubscription(o.Stream)
	for _, p := range n.publishers {
		inUse = inUse || p.stream.name == o.Stream
	}
	if !inUse {
		n.reportUnavailable(o.Stream) // with the lock, so that it precedes the answer to a new use of the name
	}
}
