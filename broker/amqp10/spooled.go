package amqp10

import (
	"errors"
	"io"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/limit/spool"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	maxLoadedBytes = 2 * fsm.MaxInlineBody // a spooled message up to this size is read back whole
	partBytes      = 256 << 10             // of a larger one's upload
)

// receiveSpooled is receive for a message that is partly on disk. Its size is now known, so its body can
// take its turn among the uploads of all protocols. The reader waits meanwhile.
func (l *inbound) receiveSpooled(r receipt, data *spool.Buffer) error {
	size := int64(data.Len())
	if size <= maxLoadedBytes {
		encoded, err := readSpooled(io.NewSectionReader(data, 0, size), size)
		if err != nil {
			return l.refuse(r, err)
		}
		return l.receive(r, encoded)
	}
	if l.kind > anonymousTarget {
		return l.refuse(r, amqp10.Errorf(amqp10.NotAllowed, "a request of %d bytes is too large", size))
	}
	var p frontend.Message
	m, body, err := amqp10.Outline(data, size)
	if err != nil {
		return l.refuse(r, spoolError(err))
	}
	if err = l.checkSize(int(body.Size())); err == nil {
		err = l.prepare(r, &p.Publication, &m)
	}
	if err != nil {
		return l.refuse(r, err)
	}
	s := l.session
	if r.tx != nil {
		s = r.tx.coordinator.session
	}
	if broker.IsReply(p.Exchange, p.RoutingKey) { // it bypasses the log
		p.Body, err = readSpooled(body, body.Size())
	} else {
		err = s.upload(&p, body)
	}
	if err != nil {
		s.fail(err) // which drops the parts so far
		if s != l.session {
			return l.refuse(r, err)
		}
		l.reportRefusal(errorOf(err))
		return nil
	}
	return l.publish(r, &p)
}

// upload replaces the body of p with an upload.
func (s *session) upload(p *frontend.Message, body *io.SectionReader) error {
	parts := s.BeginBody(p.Exchange, p.RoutingKey, uint64(body.Size()), false)
	p.Body, p.Upload = nil, parts.Upload
	for left := body.Size(); left > 0 && s.IsOpen(); left -= partBytes {
		part, err := readSpooled(body, min(left, partBytes))
		if err != nil {
			return err
		}
		parts.Append(part)
	}
	return nil
}

func readSpooled(r io.Reader, size int64) ([]byte, error) {
	b := make([]byte, size)
	_, err := io.ReadFull(r, b)
	return b, spoolError(err)
}

// spoolError converts an error of the disk, without revealing its paths.
func spoolError(err error) error {
	if _, converted := errors.AsType[*amqp10.Error](err); converted || err == nil {
		return err
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return amqp10.Errorf(amqp10.ResourceLimitExceeded,
		"this node cannot buffer a large message: %v; check its disk, or use another node", err)
}
