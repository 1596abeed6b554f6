package streamcheck

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
)

const (
	window = 32 // entries without a confirm
	credit = 4  // chunks
)

// publisher sends the entries 1, 2, 3, … under its name.
type publisher struct {
	*client
	partition       int
	wake            chan struct{}
	sent, confirmed uint64 // the highest IDs
}

func (p *publisher) serve(c *conn) (bool, error) {
	if err := c.DeclarePublisher(0, p.name, streams[p.partition]); err != nil {
		return false, err
	}
	last, _, err := c.query(frame.QueryPublisherSequence, p.name, p.partition)
	if err != nil {
		return false, err
	}
	if last < p.confirmed || last > p.sent {
		return false, fmt.Errorf("%w: the sequence is %d, want %d to %d", errWrong, last, p.confirmed, p.sent)
	}
	answered := p.confirmed - min(p.confirmed, p.rand.Uint64N(3)) // some confirmed entries are repeated too
	sentAt := p.send(c, answered+1, p.sent, nil)                  // of the entries after answered
	p.w.resent.Add(int64(len(sentAt)))
	next, stopped := time.After(p.w.delay(p.rand)), p.w.producing.Done()
	for stopped != nil || answered < p.sent {
		select {
		case e, open := <-c.Events:
			if !open {
				return false, c.Err()
			}
			for _, id := range e.IDs {
				if e.Key != frame.PublishConfirm || id != answered+1 || id > p.sent {
					return false, fmt.Errorf("%w: got %+v after the confirm of %d", errWrong, e, answered)
				}
				answered, p.confirmed, c.record.Served, sentAt = id, max(p.confirmed, id), sentAt[0], sentAt[1:]
				p.w.ledger.confirm(p.partition, p.name, id)
			}
		case <-next:
			if len(sentAt) < window && stopped != nil {
				sentAt = p.send(c, p.sent+1, p.sent+1+p.rand.Uint64N(3), sentAt)
			}
			next = time.After(p.w.delay(p.rand))
		case <-p.wake:
			next = time.After(0)
		case <-stopped:
			stopped = nil
		case <-c.move:
			return false, nil
		}
	}
	return true, nil
}

// send publishes a range of entries in one frame, and appends the time to sentAt for each.
func (p *publisher) send(c *conn, from, to uint64, sentAt []time.Time) []time.Time {
	var entries []streamtest.Entry
	for id := from; id <= to; id++ {
		bodies := make([]string, entrySize(id))
		for i := range bodies {
			bodies[i] = body(p.name, id, i)
			p.w.ledger.send(bodies[i])
		}
		e := streamtest.Entry{ID: id, Encoded: streamtest.Message(bodies[0])}
		if len(bodies) > 1 {
			e.Encoded = streamtest.Batch(bodies...)
		}
		entries, sentAt = append(entries, e), append(sentAt, time.Now())
	}
	p.sent = to
	c.Publish(0, entries...)
	return sentAt
}

// receive records a chunk that must start at next, and advances next. member is nil outside the group.
func (c *client) receive(n *conn, e streamtest.Event, next *uint64, member *Connection) error {
	if e.Key != frame.Deliver || e.First != *next {
		return fmt.Errorf("%w: got command %d with offset %d of %s, want a chunk at %d", errWrong, e.Key, e.First, streams[e.ID], *next)
	}
	for _, m := range e.Messages {
		c.w.ledger.receive(int(e.ID), *next, string(m), member)
		*next++
	}
	n.Credit(e.ID, 1)
	return nil
}

// reader reads all of one partition.
type reader struct {
	*client
	partition int
	next      uint64
}

func (r *reader) serve(c *conn) (bool, error) {
	if err := c.Subscribe(uint8(r.partition), streams[r.partition], streamtest.At(r.next), credit); err != nil {
		return false, err
	}
	done := func() bool { return r.w.consuming.Err() != nil && r.next >= r.w.ledger.confirmedMessages(r.partition) }
	return c.consume(done, func(e streamtest.Event) error { return r.receive(c, e, &r.next, nil) })
}

// member is in the group of each partition. It stores the offset after every chunk.
type member struct{ *client }

func (m *member) serve(c *conn) (bool, error) {
	for i, stream := range streams {
		err := c.Subscribe(uint8(i), stream, streamtest.First, credit, "single-active-consumer", "true", "name", group, "super-stream", superStream)
		if err != nil {
			return false, err
		}
	}
	var active [partitions]bool
	var next [partitions]uint64
	var turns [partitions]*turn
	return c.consume(func() bool { return m.w.consuming.Err() != nil }, func(e streamtest.Event) error {
		switch {
		case (e.Key == frame.ConsumerUpdate && e.Active) == active[e.ID]:
			return fmt.Errorf("%w: got command %d for %s, while active is %t", errWrong, e.Key, streams[e.ID], active[e.ID])
		case e.Key != frame.ConsumerUpdate:
			if err := m.receive(c, e, &next[e.ID], &c.record); err != nil {
				return err
			}
			for _, body := range e.Messages {
				if t := turns[e.ID]; m.w.ledger.sentAt(string(body)).After(m.w.ledger.sentAt(t.newest)) {
					t.newest = string(body)
				}
			}
			c.StoreOffset(group, streams[e.ID], next[e.ID]-1)
			return nil
		case e.Active:
			stored, found, err := c.query(frame.QueryOffset, group, int(e.ID))
			if err != nil {
				return err
			}
			if next[e.ID] = 0; found {
				next[e.ID] = stored + 1
			}
			turns[e.ID] = &turn{member: c.record.Client, from: c.record.Served, to: time.Now()}
			m.w.ledger.beginTurn(int(e.ID), turns[e.ID])
			m.w.handovers.Add(1)
		}
		m.w.config.History.Note("%s: active is %t for %s, at %d", c.record.Client, e.Active, streams[e.ID], next[e.ID])
		active[e.ID] = e.Active
		c.AnswerUpdate(e, streamtest.At(next[e.ID]))
		return nil
	})
}
