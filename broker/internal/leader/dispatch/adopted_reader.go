package dispatch

import (
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// An adopted message is unacknowledged although no cursor has passed it. Up to lastAdopted, a
// cursor therefore skips unacknowledged messages, and a read stops before the next one. The
// read-ahead never spans an adopted message, so a rewind never returns to one.

// skipAdopted moves the cursor of a reader without read-ahead past adopted messages. It returns how
// many messages, up to limit, follow before the next adopted one. The caller holds mu.
func (d *Dispatcher) skipAdopted(r *reader, code uint8, limit int) (n int) {
	r.cursor, n = d.env.Machine.Span(d.queue.Number, code, r.cursor, limit, d.unacked.has)
	return n
}

// readAroundAdopted is like readLevel at the reader's cursor, but omits adopted messages. The
// caller holds mu.
func (d *Dispatcher) readAroundAdopted(r *reader, code uint8) (list []fsm.Message, next uint64, err error) {
	for {
		count := d.skipAdopted(r, code, ReadAheadCount)
		list, next, err = d.readLevel(code, r.cursor, max(count, 1), *r.buffer)
		// The read reaches an adopted message only if others were removed since they were counted.
		at := slices.IndexFunc(list, func(m fsm.Message) bool { return d.unacked.has(m.Sequence) })
		if at < 0 {
			return list, next, err
		}
		next = list[at].Sequence
		clear(list[at:])
		if at > 0 {
			return list[:at], next, nil
		}
		r.cursor = next // corrupt messages may precede it
	}
}

// isUnread reports whether a cursor has yet to reach an unacknowledged message. If such a message
// is requeued, the cursor finds it in its position, and it must not be put back. The caller holds
// mu.
func (d *Dispatcher) isUnread(sequence uint64) bool {
	if d.fair != nil || sequence > d.lastAdopted { // see putBack
		return false
	}
	code := d.levelOf(sequence)
	r := d.readerOf(code)
	if sequence >= r.cursor && len(r.ahead) == 0 { // prefer putting it back, which makes its claim urgent
		d.skipAdopted(r, code, 0)
	}
	return sequence >= r.cursor
}
