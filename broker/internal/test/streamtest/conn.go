// Package streamtest is a minimal client of RabbitMQ's binary stream protocol, for tests. It blocks only
// on channels, timers and its socket, so it also runs in virtual time.
package streamtest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

// maxEvents is the number of events that may wait. Credit and a publisher's window keep them below it.
const maxEvents = 4096

// Refusal is the error for an answer whose code is not frame.OK.
type Refusal frame.Code

func (r Refusal) Error() string { return fmt.Sprint("refused with code ", int(r)) }

// Closed is the error of a connection that the server has closed with a Close.
type Closed struct {
	Code   frame.Code
	Reason string
}

func (c *Closed) Error() string { return fmt.Sprintf("closed with code %d: %s", c.Code, c.Reason) }

// Errors of a server that does not follow the protocol.
var (
	ErrInvalid = errors.New("the server has sent an invalid frame")
	ErrTimeout = errors.New("the server has not answered in time")
)

// Event is a frame that answers no request. Only the fields of its command are set.
type Event struct {
	Key frame.Key
	ID  uint8 // of a publisher or a subscription

	IDs    []uint64   // that are confirmed or refused
	Code   frame.Code // of the last refused ID, of a MetadataUpdate, or of a refused Credit
	Stream string     // of a MetadataUpdate

	First    uint64 // the offset of a chunk
	Time     int64
	Messages [][]byte

	Correlation uint32 // of a ConsumerUpdate
	Active      bool
}

// Conn is a connection. It belongs to one goroutine, and has another that reads.
type Conn struct {
	// Events is closed when the connection has ended.
	Events chan Event

	socket      net.Conn
	patience    time.Duration
	correlation uint32
	answers     chan *Fields
	done        chan struct{}
	err         error // set before done is closed
}

// New starts to read from a socket, without a handshake. patience limits the wait for each answer. The
// caller must call Abort.
func New(socket net.Conn, patience time.Duration) *Conn {
	c := &Conn{Events: make(chan Event, maxEvents), socket: socket, patience: patience, answers: make(chan *Fields, 2),
		done: make(chan struct{})}
	go func() {
		c.err = c.read()
		_ = socket.Close()
		close(c.done)
		close(c.Events)
	}()
	return c
}

// Err waits until the connection has ended, and returns why.
func (c *Conn) Err() error {
	<-c.done
	return c.err
}

// Abort closes the socket, and waits for the reader.
func (c *Conn) Abort() {
	_ = c.socket.Close()
	<-c.done
}

func (c *Conn) read() error {
	for r := frame.NewReader(c.socket, 1<<30); ; {
		b, err := r.Next()
		if err != nil {
			return err
		}
		f := &Fields{b: append([]byte(nil), b...)}
		key, version := frame.Key(f.Uint16()), f.Uint16()
		switch {
		case key == frame.Heartbeat || key == frame.Tune:
		case key == frame.Close:
			f.Uint32()
			return &Closed{frame.Code(f.Uint16()), f.Text()}
		case key&frame.Response != 0 && key != frame.Credit|frame.Response:
			if len(c.answers) == cap(c.answers) {
				return fmt.Errorf("%w: an answer to no request", ErrInvalid)
			}
			c.answers <- f
		default:
			e := f.event(key, version)
			if f.invalid || len(f.b) > 0 || len(c.Events) == maxEvents {
				return fmt.Errorf("%w: command 0x%04x", ErrInvalid, key)
			}
			c.Events <- e
		}
	}
}

// Write sends bytes. It leaves it to the reader to notice a failure.
func (c *Conn) Write(b []byte) {
	_ = c.socket.SetWriteDeadline(time.Now().Add(c.patience))
	if _, err := c.socket.Write(b); errors.Is(err, os.ErrDeadlineExceeded) {
		_ = c.socket.Close()
	}
}

// Call sends a request, and returns the fields after the code of its answer.
func (c *Conn) Call(key frame.Key, fields func(frame.Builder) frame.Builder) (*Fields, error) {
	c.correlation++
	c.Write(fields(frame.Begin(nil, key).Uint32(c.correlation)).End())
	timeout := time.NewTimer(c.patience)
	defer timeout.Stop()
	select {
	case f := <-c.answers:
		return c.check(key, f)
	case <-c.done:
		if len(c.answers) > 0 {
			return c.check(key, <-c.answers)
		}
		return &Fields{}, c.err
	case <-timeout.C:
		return &Fields{}, ErrTimeout
	}
}

func (c *Conn) check(key frame.Key, f *Fields) (*Fields, error) {
	if f.Uint32() != c.correlation {
		return f, fmt.Errorf("%w: an answer to another request", ErrInvalid)
	}
	if key != frame.Metadata {
		if code := frame.Code(f.Uint16()); code != frame.OK {
			return f, Refusal(code)
		}
	}
	return f, nil
}

// Fields reads the fields of a frame. Past the end it returns zero values.
type Fields struct {
	b       []byte
	invalid bool
}

// Len returns the number of bytes that are left.
func (f *Fields) Len() int { return len(f.b) }

func (f *Fields) take(n int) (b []byte) {
	if n > len(f.b) {
		f.b, f.invalid = nil, true
		return make([]byte, min(n, 8))
	}
	b, f.b = f.b[:n], f.b[n:]
	return b
}

// Uint16, like the other methods, reads one field.
func (f *Fields) Uint16() uint16 { return binary.BigEndian.Uint16(f.take(2)) }
func (f *Fields) Uint32() uint32 { return binary.BigEndian.Uint32(f.take(4)) }
func (f *Fields) Uint64() uint64 { return binary.BigEndian.Uint64(f.take(8)) }
func (f *Fields) Text() string   { return string(f.take(int(f.Uint16()))) }

// Texts reads a list of strings, each of whose elements has the given number of them.
func (f *Fields) Texts(each int) (list []string) {
	for n := each * int(f.Uint32()); n > 0 && !f.invalid; n-- {
		list = append(list, f.Text())
	}
	return list
}

func (f *Fields) event(key frame.Key, version uint16) Event {
	e := Event{Key: key}
	switch key {
	case frame.PublishConfirm, frame.PublishError:
		e.ID = f.take(1)[0]
		for n := f.Uint32(); n > 0 && !f.invalid; n-- {
			if e.IDs = append(e.IDs, f.Uint64()); key == frame.PublishError {
				e.Code = frame.Code(f.Uint16())
			}
		}
	case frame.MetadataUpdate:
		e.Code, e.Stream = frame.Code(f.Uint16()), f.Text()
	case frame.Credit | frame.Response:
		e.Code, e.ID = frame.Code(f.Uint16()), f.take(1)[0]
	case frame.ConsumerUpdate:
		e.Correlation, e.ID, e.Active = f.Uint32(), f.take(1)[0], f.take(1)[0] == 1
	case frame.Deliver:
		e.ID = f.take(1)[0]
		f.take(8 * int(version-1))
		f.chunk(&e)
	default:
		f.invalid = true
	}
	return e
}

func (f *Fields) chunk(e *Event) {
	magic, entries, messages := f.Uint16(), f.Uint16(), f.Uint32()
	e.Time, _, e.First = int64(f.Uint64()), f.Uint64(), f.Uint64()
	crc, size, _ := f.Uint32(), f.Uint32(), f.Uint64()
	if magic != 0x5000 || uint32(entries) != messages || int(size) != len(f.b) || crc != crc32.ChecksumIEEE(f.b) {
		f.invalid = true
	}
	for ; entries > 0 && !f.invalid; entries-- {
		e.Messages = append(e.Messages, f.take(int(f.Uint32())))
	}
}
