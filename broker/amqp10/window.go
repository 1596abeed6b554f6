package amqp10

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	transferOverhead = 48  // bytes of a transfer frame without its payload, at most
	outgoingOverhead = 256 // memory of a waiting message besides its bytes

	// A waiting large message uses memory that other clients need, so the window must pass minProgress
	// bytes in each stallTimeout, as a socket must.
	minProgress  = 1 << 20
	stallTimeout = 30 * time.Second
)

// outgoing is what remains to be sent of a message.
type outgoing struct {
	link               *outbound
	tag                uint64 // the broker's delivery tag; 0 for a management response
	responseBytes      int    // its part of connection.responseBytes
	head, body, footer []byte
	started            bool
	release            func() // nil unless the message has had to wait
}

func (m *outgoing) size() int { return len(m.head) + len(m.body) + len(m.footer) }

// window sends a session's transfers as the client's incoming window allows. Messages beyond it wait,
// and count as part of the write buffer, which pauses deliveries. The connection's mu guards it.
type window struct {
	out        *connio.Outgoing
	channel    uint16
	maxPayload int
	unsettled  *unsettledSet

	nextTransfer, nextDelivery uint32
	frames                     uint32 // that the client still accepts
	written                    uint64 // bytes of messages so far
	waiting                    []outgoing
}

// send sends or keeps a message. It does not retain m or its small slices.
func (w *window) send(m *outgoing) {
	if len(w.waiting) > 0 {
		w.keep(*m, m.size())
	} else if size := m.size(); !w.write(m) {
		w.keep(*m, size)
	}
}

func (w *window) keep(m outgoing, size int) {
	m.head, m.body, m.footer = bytes.Clone(m.head), connio.RetainBody(m.body), bytes.Clone(m.footer)
	m.release = connio.Withhold(w.out, size+outgoingOverhead)
	if size > connio.LargeBody {
		release, sent := m.release, make(chan struct{})
		m.release = func() { release(); close(sent) }
		link, written := m.link, w.written
		link.session.conn.Go(func() { w.watch(link, written, sent) })
	}
	w.waiting = append(w.waiting, m)
}

// watch detaches a link if the window stalls before its large message is sent or dropped.
func (w *window) watch(l *outbound, written uint64, sent <-chan struct{}) {
	for n := l.session.conn; ; {
		select {
		case <-sent:
			return
		case <-n.Context().Done():
			return
		case <-time.After(stallTimeout):
		}
		n.mu.Lock()
		if l.unsent > 0 && w.written-written < minProgress {
			l.failLocked(amqp10.Errorf(amqp10.ResourceLimitExceeded, "the session's incoming window passed less than %d bytes "+
				"in %v while a large message waited; widen it, or grant less link credit", minProgress, stallTimeout))
			l.dropUnsent()
		}
		written = w.written
		n.mu.Unlock()
	}
}

// update applies the window of a client that expects the transfer ID next. It returns the tags of the
// settled deliveries that this has sent, which the caller acknowledges.
func (w *window) update(next, frames uint32) (settled []uint64) {
	w.frames = remaining(w.nextTransfer, next, frames)
	for len(w.waiting) > 0 && w.write(&w.waiting[0]) {
		if m := &w.waiting[0]; m.link.settled {
			settled = append(settled, m.tag)
		}
		w.waiting[0] = outgoing{}
		w.waiting = w.waiting[1:]
	}
	return settled
}

// drop removes and returns the waiting messages of a link.
func (w *window) drop(l *outbound) (dropped []outgoing) {
	w.waiting = slices.DeleteFunc(w.waiting, func(m outgoing) bool {
		if m.link == l {
			m.release()
			dropped = append(dropped, m)
		}
		return m.link == l
	})
	return dropped
}

// write sends frames of m while the window is open, and reports whether it sent the last one.
func (w *window) write(m *outgoing) bool {
	for w.frames > 0 {
		if len(m.head) == 0 && len(m.body) > connio.LargeBody {
			w.writeLarge(m)
			continue
		}
		t := amqp10.Transfer{Handle: m.link.handle, Settled: m.link.settled, More: m.size() > w.maxPayload}
		if !m.started {
			t.DeliveryID, t.MessageFormat = amqp10.Some(w.nextDelivery), amqp10.Some(0)
			t.DeliveryTag = amqp10.AppendBytes(make([]byte, 0, 6), amqp10.Binary, binary.BigEndian.AppendUint32(nil, w.nextDelivery))
			if !t.Settled && m.tag != 0 {
				w.unsettled.add(delivery{id: w.nextDelivery, tag: m.tag, link: m.link})
			}
			m.started = true
			w.nextDelivery++
		}
		if !t.More && m.release != nil {
			m.release()
		}
		space := w.maxPayload
		head, body, footer := cut(&m.head, &space), cut(&m.body, &space), cut(&m.footer, &space)
		w.out.Append(func(b []byte) []byte { return amqp10.AppendFrame(b, w.channel, &t, head, body, footer) })
		w.written += uint64(w.maxPayload - space)
		w.frames, w.nextTransfer = w.frames-1, w.nextTransfer+1
		if !t.More {
			m.link.sent(m)
			return true
		}
	}
	return false
}

// writeLarge sends frames from the middle of a body without copying it.
func (w *window) writeLarge(m *outgoing) {
	frames := min(w.frames, uint32((len(m.body)-1)/w.maxPayload))
	t, channel := amqp10.Transfer{Handle: m.link.handle, Settled: m.link.settled, More: true}, w.channel
	w.out.AppendLarge(connio.Large{Body: [][]byte{cut(&m.body, new(int(frames)*w.maxPayload))}, PieceBytes: w.maxPayload,
		AppendPiece: func(b, piece []byte, _ int) []byte { return amqp10.AppendFrame(b, channel, &t, piece) }})
	w.written += uint64(frames) * uint64(w.maxPayload)
	w.frames, w.nextTransfer = w.frames-frames, w.nextTransfer+frames
}

// cut removes as much from the start of b as fits in space.
func cut(b *[]byte, space *int) (part []byte) {
	n := min(len(*b), *space)
	part, *b, *space = (*b)[:n], (*b)[n:], *space-n
	return part
}
