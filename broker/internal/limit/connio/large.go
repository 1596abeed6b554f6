package connio

import "slices"

// largeWrite is how many bytes of a large body are encoded for one write.
const largeWrite = 256 << 10

// Large is a message whose body is encoded piece by piece while it is written, so that the Outgoing
// holds no copy of it.
type Large struct {
	Head, Tail []byte   // the encoded frames before and after the body
	Body       [][]byte // consecutive parts, which must not change afterwards
	// AppendPiece appends the frame for the bytes of the body from offset on. It receives at most
	// PieceBytes at once.
	AppendPiece func(b, piece []byte, offset int) []byte
	PieceBytes  int
	// Unwanted, if not nil, is called with the Outgoing's lock held, and may cancel the message.
	Unwanted func() bool
}

// queuedLarge is a Large that waits to be written.
type queuedLarge struct {
	Large
	before []byte // the buffer's contents that precede the body
	body   int    // size of the body
}

// AppendLarge queues a message behind the buffered frames. Its whole body counts as buffered until
// its last byte is written. AppendLarge does not block, and does nothing after Close.
func (o *Outgoing) AppendLarge(m Large) {
	defer o.wake()
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed || m.Unwanted != nil && m.Unwanted() {
		return
	}
	q := queuedLarge{Large: m, before: append(o.buf, m.Head...)}
	for _, part := range m.Body {
		q.body += len(part)
	}
	o.buf, o.large = slices.Clone(m.Tail), append(o.large, q)
	o.largeBytes += len(q.before) + q.body
	o.budget.pool().AcquireFor(o.owner, int64(q.body))
	o.account()
}

// writeLarge writes the first queued message.
func (o *Outgoing) writeLarge() error {
	o.mu.Lock()
	m := o.large[0]
	o.mu.Unlock()
	err := o.write(m.before)
	if err == nil {
		err = o.writeBody(&m.Large)
	}
	o.mu.Lock()
	o.dropLarge(1)
	o.mu.Unlock()
	o.finishWrite(nil, err)
	return err
}

func (o *Outgoing) writeBody(m *Large) error {
	var b []byte
	offset := 0
	for _, part := range m.Body {
		for piece := range slices.Chunk(part, min(m.PieceBytes, largeWrite)) {
			b = m.AppendPiece(b, piece, offset)
			offset += len(piece)
			if len(b) >= largeWrite {
				if err := o.write(b); err != nil {
					return err
				}
				b = b[:0]
			}
		}
	}
	return o.write(b)
}

// dropLarge removes the first n queued messages. The caller holds mu.
func (o *Outgoing) dropLarge(n int) {
	for i := range o.large[:n] {
		m := &o.large[i]
		o.largeBytes -= len(m.before) + m.body
		o.budget.pool().ReleaseFor(o.owner, int64(m.body))
	}
	o.large = slices.Delete(o.large, 0, n)
}

// RetainBody returns the body of a delivery in a form that may be kept. Only a small body needs a
// copy, because the memory of a large one is never reused.
func RetainBody(body []byte) []byte {
	if len(body) > LargeBody {
		return body
	}
	return slices.Clone(body)
}
