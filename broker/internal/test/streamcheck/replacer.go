package streamcheck

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
)

const (
	replacedStream = "binary-replaced"
	maxReplacement = 30 * time.Second // well within the time for which the broker keeps a stream's end
)

// replacer deletes a stream that it consumes, and declares it again, once on each connection.
type replacer struct{ *client }

func (r *replacer) serve(c *conn) (bool, error) {
	pause(r.w.producing, 4*r.w.delay(r.rand))
	if r.w.producing.Err() != nil {
		return true, nil
	}
	err := r.replace(c)
	if err == streamtest.Refusal(frame.NoStream) { // the deletion of an earlier connection has arrived late
		err = nil
	}
	return false, err
}

func (r *replacer) replace(c *conn) error {
	old, err := r.firstOffset(c, 0)
	if err != nil {
		return err
	}
	began := time.Now()
	if _, err := c.Named(frame.Delete, replacedStream); err != nil {
		return err
	}
	first, err := r.firstOffset(c, 1)
	if err != nil || time.Since(began) > maxReplacement {
		return err
	}
	if first <= old {
		return fmt.Errorf("%w: the new stream starts at %d, and the deleted one had offset %d", errWrong, first, old)
	}
	c.record.Served = began
	r.w.replaced.Add(1)
	return nil
}

// firstOffset declares the stream, appends a message, and subscribes from the first one.
func (r *replacer) firstOffset(c *conn, id uint8) (uint64, error) {
	if err := c.Create(replacedStream); err != nil && err != streamtest.Refusal(frame.StreamExists) {
		return 0, err
	}
	if err := c.DeclarePublisher(id, "", replacedStream); err != nil {
		return 0, err
	}
	if err := c.Subscribe(id, replacedStream, streamtest.First, 1); err != nil {
		return 0, err
	}
	c.Publish(id, streamtest.Entry{Encoded: streamtest.Message("m")})
	for {
		select {
		case e, open := <-c.Events:
			if !open {
				return 0, c.Err()
			}
			if e.Key == frame.Deliver && e.ID == id {
				return e.First, nil
			}
		case <-c.move:
			return 0, streamtest.Refusal(frame.StreamUnavailable) // closes the connection in order
		}
	}
}
