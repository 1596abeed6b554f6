package stream

import (
	"context"
	"maps"
	"sync"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/fsm"
)

const (
	// maxWaitingOffsets is the number of offsets at which a connection stops reading.
	maxWaitingOffsets = 1024
	// maxBoundStreams is the number of streams at which offsetWriter.bind forgets the dropped ones.
	maxBoundStreams = 512
)

// offsetWriter stores a connection's offsets, with one request at a time. Of those that wait for it,
// only the last of each stream and name is stored. Safe for concurrent use.
type offsetWriter struct {
	conn    *frontend.Conn
	channel *frontend.Channel
	missing func(frontend.StoredOffset, *refusal) // must not block
	streams map[string]uint64                     // their numbers; see bind

	mu      sync.Mutex
	waiting *offsetBatch // nil if there is none
	writing *offsetBatch // likewise
	failed  error
}

type offsetBatch struct {
	offsets map[frontend.StoredOffset]uint64 // by stream and name
	done    chan struct{}
}

func (w *offsetWriter) start(conn *frontend.Conn, channel *frontend.Channel, missing func(frontend.StoredOffset, *refusal)) {
	w.conn, w.channel, w.missing = conn, channel, missing
}

// bind makes later offsets under a stream's name belong to that stream, even after its deletion. Those
// of a consumer that is still closing would otherwise make it skip messages of a new stream with the same
// name. inUse reports whether a name has a subscription. Only the reader calls it.
func (w *offsetWriter) bind(stream streamID, inUse func(name string) bool) {
	if w.streams == nil {
		w.streams = map[string]uint64{}
	} else if len(w.streams) >= maxBoundStreams {
		maps.DeleteFunc(w.streams, func(name string, _ uint64) bool { return !inUse(name) })
	}
	w.streams[stream.name] = stream.number
}

// unbind undoes bind. Only the reader calls it.
func (w *offsetWriter) unbind(stream string) { delete(w.streams, stream) }

// store handles a StoreOffset. Only the reader calls it.
func (w *offsetWriter) store(r *frame.Request) {
	o := frontend.StoredOffset{Stream: r.Name[:min(len(r.Name), fsm.MaxNameBytes+1)], Name: r.Reference, Number: w.streams[r.Name]}
	if err := checkReference(r.Reference); err != nil {
		w.refuse(o, refusalOf(err))
		return
	}
	w.mu.Lock()
	if w.waiting == nil {
		w.waiting = &offsetBatch{map[frontend.StoredOffset]uint64{}, make(chan struct{})}
	}
	b := w.waiting
	b.offsets[o] = r.Offset
	full := len(b.offsets) >= maxWaitingOffsets
	if w.writing == nil {
		w.writing, w.waiting = b, nil
		w.conn.Go(func() { w.write(b) })
	}
	w.mu.Unlock()
	if full {
		<-b.done
	}
}

// write stores b and the batches that follow it. A closing connection does not interrupt it, but the
// end of the session does.
func (w *offsetWriter) write(b *offsetBatch) {
	for b != nil {
		list := make([]frontend.StoredOffset, 0, len(b.offsets))
		for o, offset := range b.offsets {
			o.Offset = offset
			list = append(list, o)
		}
		outcomes, err := w.channel.StoreOffsets(context.Background(), list)
		if err != nil {
			w.fail(err)
		}
		for i, o := range outcomes {
			if r := refusalOf(outcomeError(o)); r != nil {
				w.refuse(list[i], r)
			} else if o.Code != fsm.OK {
				w.fail(outcomeError(o))
			}
		}
		w.mu.Lock()
		close(b.done)
		w.writing, w.waiting = w.waiting, nil
		b = w.writing
		w.mu.Unlock()
	}
}

// refuse closes the connection, because a StoreOffset has no answer. A missing stream is the exception:
// consumers store their offsets as they close, also if the cause is the deletion of their stream.
func (w *offsetWriter) refuse(o frontend.StoredOffset, r *refusal) {
	if r.code == frame.NoStream {
		w.missing(o, r)
	} else {
		w.fail(refuse(r.code, "an offset was not stored: %s", r.reason))
	}
}

func (w *offsetWriter) fail(err error) {
	w.mu.Lock()
	if w.failed == nil {
		w.failed = err
	}
	w.mu.Unlock()
	w.channel.Abort(err)
}

// failure returns why an offset was not stored, or nil.
func (w *offsetWriter) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failed
}

// flush waits until the offsets so far are stored.
func (w *offsetWriter) flush(ctx context.Context) error {
	w.mu.Lock()
	b := w.waiting
	if b == nil {
		b = w.writing
	}
	w.mu.Unlock()
	if b != nil {
		select {
		case <-b.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if w.failure() != nil {
		return frontend.ErrInterrupted
	}
	return nil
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
