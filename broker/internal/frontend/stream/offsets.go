package stream

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/fsm"
)

// maxWaitingOffsets is the number of offsets at which a connection stops reading.
const maxWaitingOffsets = 1024

// offsetWriter stores a connection's offsets, with one request at a time. Of those that wait for it,
// only the last of each stream and name is stored. Safe for concurrent use.
type offsetWriter struct {
	conn    *frontend.Conn
	channel *frontend.Channel
	missing func(frontend.StoredOffset, *refusal) // must not block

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

// store queues a StoreOffset for the stream with a number, or for any if that is 0. Only the reader
// calls it.
func (w *offsetWriter) store(r *frame.Request, number uint64) {
	o := frontend.StoredOffset{Stream: r.Name[:min(len(r.Name), fsm.MaxNameBytes+1)], Name: r.Reference, Number: number}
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
