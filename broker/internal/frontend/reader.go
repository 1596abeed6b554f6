package frontend

import (
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

// ErrIdle is returned by [Conn.Read] if [Conn.MayIdle] is set and no input has arrived for a while.
var ErrIdle = netio.ErrIdle

// RunReader calls read as the connection's reader, and returns its error. After [ErrIdle], it waits
// for input and calls read again. Each call has a new goroutine, so that an idle connection does
// not keep the stack that its requests have grown.
func (c *Conn) RunReader(read func() error) error {
	for {
		result := make(chan error, 1)
		go func() {
			connio.GrowStack()
			result <- read()
		}()
		if err := <-result; err != ErrIdle {
			return err
		}
		c.reads.AwaitInput()
	}
}

// Read reads from the socket. If there is a session, it first submits what is batched, and
// waits while the client has too much unread output. It returns os.ErrDeadlineExceeded after a
// timeout, and [ErrInterrupted] once there is a [Conn.Failure].
func (c *Conn) Read(b []byte) (int, error) {
	defer c.partial.EndRead()
	return c.reads.Read(b)
}

func (c *Conn) prepareRead() {
	if c.BeforeRead != nil {
		c.BeforeRead()
	}
	if c.session != nil {
		c.session.Flush()
		c.WaitForCapacity()
	}
	c.partial.BeginRead(c.context, c.buffered)
	if c.MayIdle && c.buffered == 0 { // the time of an incomplete message runs only during a Read
		c.reads.IdleAfter(connio.Linger)
	}
}
