package amqpclient

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// reader decodes the frames of a connection.
type reader struct {
	frames   *amqp091.Reader
	handler  Handler
	idling   *atomic.Bool // see Conn
	content  amqp091.Content
	method   amqp091.Method // whose content is being read
	skipping bool           // the remaining frames of that content are discarded

	divert   func([]byte) // takes the body of that content; nil if it is collected
	diverted uint64       // bytes that divert has taken
}

// next returns the next method that has no content. It passes messages to the handler.
func (r *reader) next() (amqp091.Method, error) {
	for {
		m, err := r.frame()
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, errors.New("the server's heartbeats have stopped")
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil, errors.New("the server closed the connection")
		case err != nil || m != nil:
			return m, err
		}
	}
}

func (r *reader) frame() (amqp091.Method, error) {
	f, err := r.frames.Next()
	switch {
	case err != nil:
		return nil, err
	case f.Channel > channel && !(f.Channel == idleChannel && f.Type == amqp091.FrameMethod && r.idling.Load()):
		return nil, fmt.Errorf("the server used channel %d, which is not open", f.Channel)
	case f.Type == amqp091.FrameHeartbeat, f.Type == amqp091.FrameBody && r.skipping:
		return nil, r.frames.Skip()
	case f.Type == amqp091.FrameBody && r.divert != nil:
		return nil, r.divertFrame()
	case f.Channel == channel || f.Type != amqp091.FrameMethod:
		r.skipping = false
		if err := r.content.Expect(f.Type); err != nil {
			return nil, err
		}
	}
	if f.Type != amqp091.FrameMethod {
		return nil, r.contentFrame(f)
	}
	payload, err := r.frames.Payload()
	if err != nil {
		return nil, err
	}
	m, err := amqp091.DecodeMethod(payload)
	switch {
	case err != nil:
		return nil, err
	case !m.ID().HasContent():
		return m, nil
	case r.handler == nil || f.Channel != channel || !m.ID().FromServer():
		return nil, unexpected(m)
	}
	r.method = m
	r.content.Begin(m.ID())
	return nil, nil
}

func (r *reader) contentFrame(f amqp091.Frame) error {
	c := &r.content
	complete, err := c.Take(r.frames, f)
	switch {
	case err != nil:
		return err
	case f.Type == amqp091.FrameHeader && !r.handler.Admit(r.method, len(c.Properties), int(c.Size)):
		r.content, r.skipping = amqp091.Content{}, true
	case complete:
		r.handler.Message(r.method, c.Properties, c.Body)
		r.content = amqp091.Content{}
	case f.Type == amqp091.FrameHeader:
		if d, ok := r.handler.(Diverter); ok {
			r.divert, r.diverted = d.Divert(), 0
		}
		if r.divert == nil { // the handler has reserved the memory, and growing would need twice as much
			c.Body = slices.Grow(c.Body, int(c.Size))
		}
	}
	return nil
}

func (r *reader) divertFrame() error {
	part, err := r.frames.Payload()
	if err != nil {
		return err
	}
	r.diverted += uint64(len(part))
	if r.diverted > r.content.Size {
		return errors.New("the server sent a longer body than it had announced")
	}
	r.divert(part)
	if r.diverted == r.content.Size {
		r.handler.Message(r.method, r.content.Properties, nil)
		r.content, r.divert = amqp091.Content{}, nil
	}
	return nil
}

func unexpected(m amqp091.Method) error {
	return fmt.Errorf("the server sent an unexpected %v", m.ID())
}

// read serves the connection until it fails.
func (c *Conn) read(r *reader) error {
	for {
		m, err := r.next()
		if err != nil {
			return err
		}
		switch m := m.(type) {
		case *amqp091.BasicAck, *amqp091.BasicNack, *amqp091.BasicCancel, *amqp091.BasicCancelOk,
			*amqp091.BasicGetEmpty:
			r.handler.Method(m)
			continue
		case *amqp091.ConnectionBlocked, *amqp091.ConnectionUnblocked:
			c.blocked.Store(m.ID() == amqp091.ConnectionBlockedID)
			continue
		case *amqp091.ConnectionClose:
			c.sendLast(&amqp091.ConnectionCloseOk{})
			return &ServerError{amqp091.Code(m.ReplyCode), m.ReplyText}
		}
		if c.calling.CompareAndSwap(true, false) {
			select {
			case c.replies <- m:
				continue
			default: // the previous Call gave up
			}
		}
		if closed, ok := m.(*amqp091.ChannelClose); ok {
			c.sendLast(&amqp091.ConnectionClose{ReplyCode: uint16(amqp091.ReplySuccess)})
			return &ServerError{amqp091.Code(closed.ReplyCode), closed.ReplyText}
		}
		return unexpected(m)
	}
}

// sendLast sends a final connection method, unless another goroutine is writing. Nothing can be
// written afterwards.
func (c *Conn) sendLast(m amqp091.Method) {
	select {
	case c.writing <- struct{}{}:
		_ = c.socket.SetWriteDeadline(time.Now().Add(closeTimeout))
		_, _ = c.stream.Write(m.AppendFrame(nil, 0))
	default:
	}
}
