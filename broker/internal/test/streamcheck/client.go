package streamcheck

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// errWrong marks an observation that violates a guarantee.
var errWrong = errors.New("wrong")

// client connects to one node after another. It belongs to one goroutine.
type client struct {
	w              *Workload
	name, user     string
	revoked        bool // the user is losing its access, which justifies any close
	rand           *rand.Rand
	node, attempts int
}

// conn is one connection of a client.
type conn struct {
	*streamtest.Conn
	record Connection
	move   <-chan time.Time // when the client wants another node
}

// run calls serve for one connection after another, until that is done or the workload stops.
func (c *client) run(consumes bool, serve func(*conn) (done bool, err error)) {
	for c.w.running.Err() == nil && !c.attempt(consumes, serve) {
		c.node = (c.node + 1) % c.w.config.Nodes
		pause(c.w.running, retryDelay)
	}
}

func (c *client) attempt(consumes bool, serve func(*conn) (bool, error)) (done bool) {
	config := &c.w.config
	c.attempts++
	n := &conn{record: Connection{Client: fmt.Sprint(c.name, "-", c.attempts), Node: c.node, Consumes: consumes,
		ReadsLocally: consumes, Dialed: time.Now(), Served: time.Now()}}
	ctx, cancel := context.WithTimeout(c.w.running, time.Second)
	defer cancel()
	socket, err := config.Dial(ctx, n.record.Client, c.node)
	if err != nil {
		return false
	}
	defer context.AfterFunc(c.w.running, func() { _ = socket.Close() })()
	n.Conn = streamtest.New(socket, config.Patience)
	defer n.Abort()
	if _, err := n.Open(c.user, config.Password, "/"); err != nil {
		return false
	}
	config.History.Note("%s connected to n%d", n.record.Client, c.node+1)
	n.record.Opened, n.move = time.Now(), time.After(time.Duration(c.rand.Int64N(2*int64(meanStay))))
	if done, err = serve(n); err == nil && !c.revoked || err == streamtest.Refusal(frame.StreamUnavailable) {
		err = n.Close()
	}
	c.ended(&n.record, err)
	return done
}

// ended records the end of a connection, which was orderly if err is nil.
func (c *client) ended(r *Connection, err error) {
	r.Ended, r.Forced, r.Text = time.Now(), err != nil, fmt.Sprint(err)
	c.w.config.History.Note("%s ended: %v", r.Client, err)
	_, closed := errors.AsType[*streamtest.Closed](err)
	_, refused := errors.AsType[streamtest.Refusal](err)
	switch {
	case c.w.running.Err() != nil:
	case refused || closed || errors.Is(err, errWrong) || errors.Is(err, streamtest.ErrInvalid) || errors.Is(err, streamtest.ErrTimeout):
		c.w.config.History.Violation("connection %s: %v", r.Client, err)
	case !c.revoked:
		if err == io.EOF { // this protocol's form of a forced close
			r.Code = amqp091.ConnectionForced
		}
		c.w.ledger.ended(*r)
	}
}

// query asks the leader for a publisher's sequence or a stored offset.
func (c *conn) query(key frame.Key, name string, partition int) (value uint64, found bool, err error) {
	sent := time.Now()
	value, err = c.Query(key, name, streams[partition])
	if err != nil && err != streamtest.Refusal(frame.NoOffset) {
		return 0, false, err
	}
	c.record.Served = sent
	return value, err == nil, nil
}

// consume passes the events to handle, until the client moves or done reports true. It queries the leader
// now and then, which shows for how long the connection was served.
func (c *conn) consume(done func() bool, handle func(streamtest.Event) error) (bool, error) {
	tick := time.NewTicker(time.Second / 2)
	defer tick.Stop()
	for !done() {
		var err error
		select {
		case e, open := <-c.Events:
			if !open {
				return false, c.Err()
			}
			err = handle(e)
		case <-tick.C:
			_, _, err = c.query(frame.QueryOffset, group, 0)
		case <-c.move:
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}
