package amqpcheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	frameMax = 128 << 10

	probeChannel = 1 // carries the requests that prove a connection to be alive
	firstChannel = 2 // of the scripts

	// In units of Config.Pace:
	channelLife   = 150 // longest life of a channel
	probeInterval = 3   // a connection that has had no confirm for this long sends a probe
)

// conn is a frame-level AMQP connection.
type conn struct {
	w       *Workload
	name    string
	socket  net.Conn
	writing chan struct{} // holds a token during a write; a mutex would stop virtual time
	doubted chan struct{} // holds a token when the ledger wants proof that the connection is alive
	done    chan struct{} // closed when the reader has exited
	lost    atomic.Bool   // the connection ended without the client's close handshake

	mu        sync.Mutex // guards the fields below
	inboxes   map[uint16]*inbox
	record    Connection
	abandoned bool // the client closed the socket
}

// event is a received method and its content, if any.
type event struct {
	method  amqp091.Method
	replyTo string
	offset  int // in a stream; -1 if there is none
	body    []byte
}

// inbox holds the events that a channel's script has not handled yet.
type inbox struct {
	events []event       // guarded by the connection's mu
	filled chan struct{} // holds a token after an event was added
}

// connect opens a connection. It returns nil if that fails, which faults may always cause.
func (w *Workload) connect(ctx context.Context, name string, node int, consumes bool) *conn {
	ctx, cancel := context.WithTimeout(ctx, w.config.Patience)
	defer cancel()
	dialed := time.Now()
	socket, err := w.config.Dial(ctx, name, node)
	if err != nil {
		return nil
	}
	c := &conn{w: w, name: name, socket: socket, writing: make(chan struct{}, 1), doubted: make(chan struct{}, 1),
		done: make(chan struct{}), inboxes: map[uint16]*inbox{}}
	frames := amqp091.NewReader(socket, frameMax)
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	if err = c.handshake(frames); !stop() || err != nil {
		w.config.History.Note("connection %s could not be opened: %v", name, err)
		_ = socket.Close()
		return nil
	}
	w.config.History.Note("connection %s is open", name)
	c.record = Connection{Client: name, Node: node, Dialed: dialed, Opened: time.Now(), Served: dialed, Consumes: consumes}
	w.opened(node)
	go func() {
		defer close(c.done)
		defer context.AfterFunc(w.running, c.abandon)()
		c.end(c.read(frames))
	}()
	return c
}

func (c *conn) handshake(frames *amqp091.Reader) error {
	config := c.w.config
	login := amqp091.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00" + config.User + "\x00" + config.Password, Locale: "en_US",
		ClientProperties: table(amqp091.Map{"connection_name": c.name, "capabilities": amqp091.Map{"consumer_cancel_notify": true}})}
	tune, open := amqp091.ConnectionTuneOk{ChannelMax: 64, FrameMax: frameMax}, amqp091.ConnectionOpen{VirtualHost: config.Vhost}
	for _, step := range []struct {
		send []byte
		want amqp091.MethodID
	}{
		{amqp091.ProtocolHeader[:], amqp091.ConnectionStartID},
		{login.AppendFrame(nil, 0), amqp091.ConnectionTuneID},
		{open.AppendFrame(tune.AppendFrame(nil, 0), 0), amqp091.ConnectionOpenOkID},
	} {
		if _, err := c.socket.Write(step.send); err != nil {
			return err
		}
		if _, err := frames.Next(); err != nil {
			return err
		}
		m, err := readMethod(frames)
		if err != nil {
			return err
		}
		if m.ID() != step.want {
			return fmt.Errorf("got %v %+v, want %v", m.ID(), m, step.want)
		}
	}
	return nil
}

func readMethod(frames *amqp091.Reader) (amqp091.Method, error) {
	payload, err := frames.Payload()
	if err != nil {
		return nil, err
	}
	return amqp091.DecodeMethod(payload)
}

// read passes events to the channels. It returns the broker's connection.close or close-ok, or the
// error that ended the connection.
func (c *conn) read(frames *amqp091.Reader) (last amqp091.Method, err error) {
	type partial struct {
		method  amqp091.Method
		content amqp091.Content
	}
	partials := map[uint16]*partial{}
	for {
		f, err := frames.Next()
		if err != nil {
			return nil, err
		}
		if f.Type == amqp091.FrameHeartbeat {
			continue
		}
		p := partials[f.Channel]
		if p == nil {
			p = &partial{}
			partials[f.Channel] = p
		}
		if err := p.content.Expect(f.Type); err != nil {
			return nil, err
		}
		if f.Type != amqp091.FrameMethod {
			complete, err := p.content.Take(frames, f)
			if err != nil {
				return nil, err
			}
			if complete {
				replyTo, _ := p.content.Properties.Value(amqp091.PropertyReplyTo)
				c.post(f.Channel, event{p.method, string(replyTo), offsetOf(p.content.Properties), p.content.Body})
				*p = partial{}
			}
			continue
		}
		switch p.method, err = readMethod(frames); {
		case err != nil || f.Channel == 0:
			return p.method, err
		case p.method.ID().HasContent():
			p.content.Begin(p.method.ID())
		default:
			c.post(f.Channel, event{method: p.method})
		}
	}
}

func offsetOf(properties amqp091.PropertyBytes) int {
	v, _ := properties.Headers().Lookup("x-stream-offset")
	if offset, ok := v.Int(); ok {
		return int(offset)
	}
	return -1
}

func (c *conn) post(number uint16, e event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.inboxes[number]
	if in == nil {
		c.w.config.History.Violation("connection %s got %v on channel %d, which is not open", c.name, e.method.ID(), number)
		return
	}
	if in.events = append(in.events, e); e.method.ID() == amqp091.ChannelCloseOkID {
		delete(c.inboxes, number)
	}
	signal(in.filled)
}

// take removes the oldest event from an inbox.
func (c *conn) take(in *inbox) (e event, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ok = len(in.events) > 0; ok {
		e, in.events = in.events[0], in.events[1:]
	}
	return e, ok
}

// end records how the connection ended.
func (c *conn) end(last amqp091.Method, err error) {
	c.mu.Lock()
	r, abandoned := c.record, c.abandoned
	c.mu.Unlock()
	r.Ended = time.Now()
	var malformed *amqp091.Error
	switch m := last.(type) {
	case *amqp091.ConnectionCloseOk:
	case *amqp091.ConnectionClose:
		r.Forced, r.Code, r.Text = true, amqp091.Code(m.ReplyCode), m.ReplyText
		select {
		case c.writing <- struct{}{}:
			_, _ = c.socket.Write((&amqp091.ConnectionCloseOk{}).AppendFrame(nil, 0))
			<-c.writing
		default:
		}
	case nil:
		if r.Forced, r.Text = !abandoned, err.Error(); errors.As(err, &malformed) {
			c.w.config.History.Violation("connection %s got a malformed frame: %v", c.name, err)
		}
	default:
		c.w.config.History.Violation("connection %s got an unexpected %v", c.name, m.ID())
	}
	c.lost.Store(r.Forced || abandoned)
	_ = c.socket.Close()
	c.w.ended(r)
}

// write sends frames. The reader reports a broken connection.
func (c *conn) write(frames []byte) {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	_ = c.socket.SetWriteDeadline(time.Now().Add(c.w.config.Patience))
	if _, err := c.socket.Write(frames); errors.Is(err, os.ErrDeadlineExceeded) {
		c.w.config.History.Violation("the broker did not read from connection %s for %v", c.name, c.w.config.Patience)
		c.abandon()
	}
}

// abandon closes the socket without the close handshake, and waits for the reader.
func (c *conn) abandon() {
	c.mu.Lock()
	c.abandoned = true
	c.mu.Unlock()
	_ = c.socket.Close()
	<-c.done
}

// close performs the close handshake, unless the connection has ended.
func (c *conn) close() {
	c.write((&amqp091.ConnectionClose{ReplyCode: uint16(amqp091.ReplySuccess)}).AppendFrame(nil, 0))
	select {
	case <-c.done:
	case <-time.After(c.w.config.Patience):
		c.w.config.History.Violation("connection %s waited %v for connection.close-ok", c.name, c.w.config.Patience)
		c.abandon()
	}
}

// run runs each script on a series of channels until life ends, and then closes the connection.
// With mayCrash, some connections are abandoned in the middle of their work instead.
func (c *conn) run(life context.Context, scripts []script, mayCrash bool, r *rand.Rand) {
	if deadline, _ := life.Deadline(); mayCrash && r.IntN(4) == 0 {
		defer time.AfterFunc(time.Until(deadline), c.abandon).Stop()
	}
	var running sync.WaitGroup
	for i, s := range scripts {
		random := rand.New(rand.NewPCG(r.Uint64(), 0))
		running.Go(func() {
			for generation, failed := 1, false; life.Err() == nil && !failed; generation++ {
				ctx, cancel := context.WithTimeout(life, c.w.paces(random, channelLife))
				ch := c.open(ctx, uint16(firstChannel+i), generation, random)
				s(ch)
				ch.close()
				cancel()
				failed = ch.failed
			}
		})
	}
	finished := make(chan struct{})
	go func() { running.Wait(); close(finished) }()
	probes := c.open(life, probeChannel, 1, nil)
	idle := probeInterval * c.w.config.Pace
	for last := false; !last; {
		select {
		case <-c.doubted:
		case <-finished:
			last = true
		case <-time.After(idle):
			if c.aliveAt(time.Now().Add(-idle)) {
				continue
			}
		}
		c.probe(probes)
	}
	c.close()
}

// probe makes a request that only a verified leader answers, and only for a session that it serves.
func (c *conn) probe(ch *channel) {
	sent := time.Now()
	ch.call(&amqp091.QueueDeclare{Queue: workQueue, Passive: true})
	if !ch.failed {
		c.served(sent)
	}
}

// aliveAt reports whether the broker served the connection at or after the time t.
func (c *conn) aliveAt(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.record.Served.Before(t)
}

// served records that the broker answered a probe or publish that was sent at the given time.
func (c *conn) served(sent time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if sent.After(c.record.Served) {
		c.record.Served = sent
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// table encodes a field table that is known to be valid.
func table(m amqp091.Map) amqp091.Table { return must(amqp091.AppendMap(nil, m)) }

func must(encoded []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return encoded
}
