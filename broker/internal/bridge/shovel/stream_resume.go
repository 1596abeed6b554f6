package shovel

import (
	"fmt"
	"time"
)

// clockTolerance is how far a remote broker's clock may be behind the cluster's if a stream that was
// declared again is to be recognized while it is still shorter than the old one. It also bounds the
// period whose messages are sent again if a lagging replica is mistaken for such a stream.
const clockTolerance = time.Minute

// resume starts a consumer at the position, or reports false if a remote stream is empty.
//
// A stream that is deleted and declared again counts from 0, so the position would skip its first
// messages. AMQP does not identify a stream, so resume first reads the last message again.
func (t *transfer) resume() (consuming bool, err error) {
	r := t.stream
	consume := func() error { return r.consume(t.finishing, t.source, t.queue, t.prefetch) }
	if r.Next != nil {
		r.gaps.expected = *r.Next
	}
	if t.remote == nil || !r.isStream || r.Next == nil || *r.Next == 0 {
		return true, consume()
	}
	last := fingerprint{*r.Next - 1, r.Digest}
	found, err := t.remote.peek(t.running, t.queue, withOffset(nil, int64(last.offset)))
	switch {
	case err != nil:
		return false, r.checkRefusal(err)
	case last.digest == 0: // the definition or an older release has given the position
		if found != nil && found.offset == last.offset {
			r.Digest, r.Read = found.digest, r.now().Unix()
			err = r.save(t.running)
		}
	case found == nil:
		var empty bool
		empty, err = t.checkShortStream()
		if empty {
			return false, t.remote.abandonProbe(t.running)
		}
	case *found == last:
		if err := consume(); err != nil { // while the probe lasts, the broker reports a deletion
			return false, err
		}
		return true, t.remote.finishProbe(t.running, t.prefetch)
	case found.offset > last.offset: // after retention, or at a gap in a new stream, the first message is next
		r.Next = new(uint64(0))
	default:
		err = t.readNewStream()
	}
	if err == nil {
		err = t.remote.abandonProbe(t.running)
	}
	if err != nil {
		return false, err
	}
	return true, consume()
}

// checkShortStream examines a stream that has delivered nothing from the last read message on. It is
// empty, or new, or the broker reads from a replica that lags. It fails unless the stream is empty or
// can be read from its first message.
func (t *transfer) checkShortStream() (empty bool, err error) {
	r := t.stream
	first, err := t.remote.peek(t.running, t.queue, withOffset(nil, "first"))
	switch {
	case err != nil || first == nil:
		return err == nil, err
	case first.offset >= *r.Next:
		r.Next = new(uint64(0))
		return false, nil
	case r.copies():
		return false, fmt.Errorf("the stream was copied up to %d, but ends before that offset; its replica may "+
			"lag, but if it was declared again, delete the cursor that dest-stream-cursor names", *r.Next)
	}
	recent, err := t.remote.peek(t.running, t.queue, withOffset(nil, time.Unix(r.Read, 0).Add(-clockTolerance)))
	switch {
	case err != nil:
		return false, err
	case recent != nil && *recent == *first: // no message is older than the shovel's last one
		return false, t.readNewStream()
	}
	return false, fmt.Errorf("the stream ends before offset %d, which the shovel has read; its replica may lag, "+
		"but if it was declared again or restored, delete the shovel and set it again", *r.Next-1)
}

// readNewStream moves the position to the start of a stream that has replaced the known one.
func (t *transfer) readNewStream() error {
	r := t.stream
	if r.copies() && r.after > 0 {
		return wentBack(r.after)
	}
	t.log.Warn("source stream was declared again, and is read from its start", "queue", t.queue, "offset", *r.Next)
	r.restart()
	r.gaps.expected = 0
	if r.needsEnd() {
		return errStartOver
	}
	return nil
}
