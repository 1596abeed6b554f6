package amqp091

import (
	"errors"
	"slices"
)

// Content assembles a message from the content frames of one channel. Call Begin after a method
// that has content, then Take for each header and body frame. The zero value expects a method.
// Content is not safe for concurrent use.
type Content struct {
	// MaxBytes is the largest body accepted; 0 means MaxBodyBytes.
	MaxBytes uint64
	// Allot, if set, is called instead of the built-in make to allocate a small message's
	// properties and body. It must return an empty slice with at least the given capacity.
	Allot func(capacity int) []byte

	// Size is the body size declared by the header frame. It never exceeds MaxBodyBytes.
	Size uint64
	// Properties and Body belong to the caller once Take reports the message complete. Properties
	// is nil or empty if the message has none.
	Properties PropertyBytes
	Body       []byte

	method     MethodID
	haveHeader bool   // the header frame has been received
	passed     uint64 // body bytes already returned by Pass
}

// Begin starts a new message for the method id.
func (c *Content) Begin(id MethodID) {
	*c = Content{MaxBytes: c.MaxBytes, Allot: c.Allot, method: id}
}

// Drop discards the incomplete message, for example when its channel closes.
func (c *Content) Drop() { c.Begin(0) }

// Pass returns the body bytes received since the previous Pass and removes them from Body, so that
// a large body can be streamed.
func (c *Content) Pass() []byte {
	b := c.Body
	c.passed += uint64(len(b))
	c.Body = nil
	return b
}

func (c *Content) received() uint64 { return c.passed + uint64(len(c.Body)) }

// Pending returns the method whose content is incomplete, or 0 if there is none.
func (c *Content) Pending() MethodID { return c.method }

// Expect checks that a frame of the given type is allowed next on the channel. For example, a
// method must not interrupt a message's content. A failure is an *Error with code UnexpectedFrame.
func (c *Content) Expect(frameType uint8) error {
	switch {
	case c.method == 0 && frameType != FrameMethod:
		return Errorf(UnexpectedFrame, 0, "expected method frame, got non method frame instead")
	case c.method != 0 && !c.haveHeader && frameType != FrameHeader:
		return Errorf(UnexpectedFrame, c.method, "expected content header for class %d, got non content header frame instead", c.method.Class())
	case c.method != 0 && c.haveHeader && frameType != FrameBody:
		return Errorf(UnexpectedFrame, c.method, "expected content body, got non content body frame instead")
	}
	return nil
}

// Take consumes the payload of the header or body frame f, which r.Next just returned, and reports
// whether the message is complete. It returns an *Error or an I/O error.
//
// The only channel-level error is a header that declares more than MaxBytes. Take then discards the
// message, and the caller must skip the channel's remaining content frames.
func (c *Content) Take(r *Reader, f Frame) (complete bool, err error) {
	if err = c.Expect(f.Type); err != nil {
		return false, err
	}
	if f.Type == FrameHeader {
		err = c.takeHeader(r)
	} else {
		err = c.takeBody(r, f)
	}
	if err != nil || c.received() < c.Size {
		return false, err
	}
	c.method = 0
	return true, nil
}

func (c *Content) takeHeader(r *Reader) error {
	payload, err := r.Payload()
	if err != nil {
		return err
	}
	if len(payload) < contentBytes+2 {
		return Errorf(FrameError, c.method, "content header of %d bytes is too short", len(payload))
	}
	class, weight, size := be.Uint16(payload), be.Uint16(payload[2:]), be.Uint64(payload[4:])
	properties := PropertyBytes(payload[contentBytes:])
	switch {
	case class != c.method.Class():
		return Errorf(UnexpectedFrame, c.method, "expected content header for class %d, got one for class %d instead", c.method.Class(), class)
	case weight != 0:
		return Errorf(UnexpectedFrame, c.method, "expected content header for class %d, got non content header frame instead", class)
	case size > MaxBodyBytes:
		return Errorf(FrameError, c.method, "message size %d is larger than the protocol maximum of %d", size, MaxBodyBytes)
	case c.MaxBytes > 0 && size > c.MaxBytes:
		err := Errorf(PreconditionFailed, c.method, "message size %d is larger than configured max size %d", size, c.MaxBytes)
		c.Drop()
		return err
	}
	if err := properties.Check(); err != nil {
		code := FrameError
		if errors.Is(err, ErrTable) {
			code = SyntaxError
		}
		return Errorf(code, c.method, "%v", err)
	}
	c.haveHeader, c.Size = true, size
	// If the body is probably buffered already, it shares one allocation with the properties.
	if uint64(r.Buffered()) < size {
		c.Properties = properties.Clone()
		return nil
	}
	all := append(c.allot(len(properties)+int(size)), properties...)
	c.Properties, c.Body = PropertyBytes(all[:len(all):len(all)]), all[len(all):]
	return nil
}

func (c *Content) allot(capacity int) []byte {
	if c.Allot == nil {
		return make([]byte, 0, capacity)
	}
	return c.Allot(capacity)
}

func (c *Content) takeBody(r *Reader, f Frame) (err error) {
	left := c.Size - c.received()
	if uint64(f.Size) > left {
		return Errorf(UnexpectedFrame, c.method, "content body frame of %d bytes exceeds the %d bytes remaining", f.Size, left)
	}
	if grown := len(c.Body) + int(f.Size); grown > cap(c.Body) && len(c.Body) > 0 {
		// Grow by doubling. This amortizes copies without trusting the declared size.
		c.Body = slices.Grow(c.Body, min(len(c.Body)+int(left), max(grown, 2*len(c.Body)))-len(c.Body))
	}
	c.Body, err = r.AppendPayload(c.Body)
	return err
}
