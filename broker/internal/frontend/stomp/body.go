package stomp

import (
	"hash/maphash"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/limit/spool"
	"github.com/warrenmq/warren/fsm"
)

// partBytes is how much of a large body is handled at a time.
const partBytes = 256 << 10

// checkSize returns an error if a body of at least this many bytes is too large.
func (n *connection) checkSize(size int64) error {
	if limit := n.server.config.MaxMessage; size > int64(limit) {
		return fatal("Message too large", "The message exceeds the maximum of %d bytes (--max-message-size).", limit)
	}
	if limit := n.server.config.MaxFrame; limit > 0 && !n.webSocket && size > int64(limit-n.reader.HeadBytes()) {
		return fatal("Message too large", "The frame exceeds the maximum of %d bytes (--stomp-max-frame-size).", limit)
	}
	if size <= fsm.MaxInlineBody {
		return nil
	}
	return n.channel.CheckBodySize(uint64(size))
}

// readBody reads the rest of a SEND into p, or uploads it. length is that of frame.Frame.
func (n *connection) readBody(p *broker.Publication, length int64) (err error) {
	switch {
	case broker.IsReply(p.Exchange, p.RoutingKey): // it bypasses the log
		p.Body, err = n.readPart(0, fsm.MaxBody+1)
	case length > fsm.MaxInlineBody:
		if err = n.upload(p, int(length), n.readPart); err == nil {
			err = n.reader.SkipBody(0)
		}
	default:
		if p.Body, err = n.readPart(0, fsm.MaxInlineBody+1); len(p.Body) > fsm.MaxInlineBody {
			err = n.spoolBody(p)
		}
	}
	return err
}

// readPart returns the size bytes that follow the offset read so far, or fewer at the frame's end.
func (n *connection) readPart(offset, size int) (part []byte, _ error) {
	for n.bodyBytes = 0; len(part) < size; n.bodyBytes = len(part) {
		piece, err := n.reader.Body(size - len(part))
		if err == nil {
			err = n.checkSize(int64(offset + len(part) + len(piece)))
		}
		if err != nil {
			return nil, err
		}
		if len(piece) == 0 {
			break
		}
		part = append(part, piece...)
	}
	return part, nil
}

// upload replaces the body of p with the parts that read returns.
func (n *connection) upload(p *broker.Publication, length int, read func(offset, size int) ([]byte, error)) error {
	body := n.channel.BeginBody(p.Exchange, p.RoutingKey, uint64(length), false)
	p.Body, p.Upload = nil, body.Upload
	for offset := 0; offset < length; offset += partBytes {
		part, err := read(offset, min(length-offset, partBytes))
		if err != nil {
			return err
		}
		body.Append(part)
	}
	return nil
}

// spoolBody continues a large body without content-length. An upload must declare its size, so the body
// waits on the disk until it is complete.
func (n *connection) spoolBody(p *broker.Publication) (err error) {
	data := spool.Buffer{Tail: p.Body}
	defer data.Reset()
	failed := fatal("Message too large", `This node's disk cannot buffer the message. Send it with the header "content-length".`)
	for p.Body = nil; len(data.Tail) >= fsm.MaxInlineBody; {
		if data.Spill(n.server.config.Spool, maphash.String(n.server.seed, n.session.Vhost())) != nil {
			return failed
		}
		if data.Tail, err = n.readPart(data.Len(), fsm.MaxInlineBody); err != nil {
			return err
		}
	}
	return n.upload(p, data.Len(), func(offset, size int) ([]byte, error) {
		part := make([]byte, size)
		if _, err := data.ReadAt(part, int64(offset)); err != nil {
			return nil, failed
		}
		return part, nil
	})
}
