package stream

import (
	"maps"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

// This file decides to which stream an offset belongs. A consumer of a deleted stream keeps storing
// offsets while it closes. In a new stream of the same name, those would make it skip messages.

// maxReadStreams is the number of readStreams at which a connection forgets the dropped ones.
const maxReadStreams = 512

// readStream is the stream to which a connection has last subscribed under a name. It is remembered
// after a drop, but not after the client has unsubscribed.
type readStream struct {
	number   uint64
	replaced bool // the connection has also read an earlier stream of that name
}

// noteSubscribed needs the turn. Only the reader calls it.
func (n *connection) noteSubscribed(stream streamID) {
	earlier, found := n.readStreams[stream.name]
	if len(n.readStreams) >= maxReadStreams {
		maps.DeleteFunc(n.readStreams, func(name string, _ readStream) bool { return !n.hasSubscription(name) })
	}
	n.readStreams[stream.name] = readStream{stream.number, earlier.replaced || found && earlier.number != stream.number}
}

// noteUnsubscribed needs the turn. Only the reader calls it.
func (n *connection) noteUnsubscribed(stream string) {
	if !n.hasSubscription(stream) {
		delete(n.readStreams, stream)
	}
}

// storeOffset handles a StoreOffset. Only the reader calls it.
func (n *connection) storeOffset(r *frame.Request) {
	read := n.readStreams[r.Name]
	if read.replaced {
		// The consumer has received only messages that this node has. It may store the offset after them.
		if end := n.server.config.Streams.End(read.number); end <= 1 || r.Offset > streamarg.Offset(end) {
			n.warn("refused an offset for a missing stream", refuse(frame.NoStream,
				"offset %d is beyond the end of stream %q, and so belongs to the deleted one of that name", r.Offset, r.Name))
			return
		}
	}
	n.offsets.store(r, read.number)
}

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
