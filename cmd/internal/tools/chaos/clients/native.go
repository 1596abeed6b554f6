package clients

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// Native opens sessions on Warren's native protocol.
type Native struct {
	Dial    Dial
	Servers []string
	Options []client.Option
	// Refused, if not nil, is called the first time that Open is denied access for a session.
	Refused func(session string, err error)

	lost atomic.Int64 // sessions that have had to reconnect
}

// Lost returns the number of sessions that have lost a connection. Native sessions reconnect, so
// the loss is otherwise invisible.
func (n *Native) Lost() int64 { return n.lost.Load() }

func (*Native) String() string { return "native" }

// redialPause is the delay before a failed connection attempt is retried.
const redialPause = 50 * time.Millisecond

// Open implements Protocol.
func (n *Native) Open(ctx context.Context, name string, settled func(*Delivery, Disposition)) (Session, error) {
	s := &native{settled: settled, sockets: map[string]socket{}}
	s.lifetime, s.cancel = context.WithCancel(context.Background())
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		c, err := n.Dial(ctx, "tcp", address)
		if err == nil {
			s.mu.Lock()
			s.sockets[address] = socket{c, time.Now()}
			if s.opened && !s.lost {
				s.lost = true
				n.lost.Add(1)
			}
			s.mu.Unlock()
		}
		return c, err
	}
	for refused := n.Refused; ; {
		conn, err := client.Dial(ctx, n.Servers, append([]client.Option{client.WithDialer(dial), client.WithName(name)}, n.Options...)...)
		if err == nil {
			if s.ch, err = conn.Channel(ctx); err == nil {
				s.conn = conn
				s.mu.Lock()
				defer s.mu.Unlock()
				s.opened = true
				return s, nil
			}
			_ = conn.Close(ctx)
		}
		if refused != nil && (errors.Is(err, client.ErrAccessRefused) || errors.Is(err, client.ErrNotAllowed)) {
			refused(name, err)
			refused = nil
		}
		if !poll.Sleep(ctx, redialPause) {
			return nil, errors.Join(ctx.Err(), err)
		}
	}
}

// native is a Session on Warren's native protocol.
type native struct {
	conn     *client.Connection
	ch       *client.Channel
	settled  func(*Delivery, Disposition)
	settling sync.WaitGroup
	lifetime context.Context // done once the session is closed
	cancel   context.CancelFunc

	mu      sync.Mutex        // guards the fields below
	sockets map[string]socket // the latest connection to each address
	opened  bool
	lost    bool // the session has lost a connection since it was opened
}

type socket struct {
	net.Conn
	opened time.Time
}

// current returns the connection in use, or the zero socket if there is none.
func (s *native) current() socket {
	address := s.conn.Leader()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sockets[address]
}

// unexpected returns err, or nil if a cluster fault can explain it.
func unexpected(err error) error {
	for _, expected := range []error{client.ErrClosed, client.ErrNotLeader, client.ErrNoLeader, client.ErrOverloaded, client.ErrOutcomeUnknown,
		client.ErrStaleDelivery, context.Canceled, context.DeadlineExceeded} {
		if errors.Is(err, expected) {
			return nil
		}
	}
	return err
}

func (s *native) DeclareQueue(ctx context.Context, q Queue) (int, bool, error) {
	state, err := s.ch.DeclareQueue(ctx, client.Queue{Name: q.Name, Durable: !q.Exclusive, Exclusive: q.Exclusive, AutoDelete: q.AutoDelete, Arguments: q.Arguments})
	return int(state.Messages), err == nil, unexpected(err)
}

func (s *native) DeclareExchange(ctx context.Context, name, kind string, arguments map[string]any) (bool, error) {
	err := s.ch.DeclareExchange(ctx, client.Exchange{Name: name, Kind: kind, Durable: true, Arguments: arguments})
	return err == nil, unexpected(err)
}

func (s *native) Bind(ctx context.Context, exchange, queue, key string) (bool, error) {
	err := s.ch.Bind(ctx, exchange, queue, key, nil)
	return err == nil, unexpected(err)
}

func (s *native) Unbind(ctx context.Context, exchange, queue, key string) (bool, error) {
	err := s.ch.Unbind(ctx, exchange, queue, key, nil)
	return err == nil, unexpected(err)
}

func (s *native) DeleteExchange(ctx context.Context, name string) (bool, error) {
	err := s.ch.DeleteExchange(ctx, name, false)
	return err == nil, unexpected(err)
}

func (s *native) Purge(ctx context.Context, queue string) (bool, error) {
	_, err := s.ch.Purge(ctx, queue)
	return err == nil, unexpected(err)
}

func (s *native) DeleteQueue(ctx context.Context, queue string) (bool, error) {
	_, err := s.ch.DeleteQueue(ctx, queue, false, false)
	return err == nil, unexpected(err)
}

// message allows p to be unroutable, as the clients of the other protocols do.
func message(p Publish) client.Message {
	m := client.Message{Body: p.Body, MessageID: p.ID, Headers: p.Headers, Priority: p.Priority, AllowUnroutable: true}
	if p.Expiration > 0 {
		m.Expiration = strconv.FormatInt(p.Expiration.Milliseconds(), 10)
	}
	return m
}

func (s *native) Publish(ctx context.Context, p Publish) (Pending, bool) {
	f, err := s.ch.PublishAsync(ctx, p.Exchange, p.Key, message(p))
	return nativePending{f}, err == nil
}

type nativePending struct{ *client.Confirm }

func (p nativePending) Wait(ctx context.Context) (Outcome, error) {
	_, err := p.Confirm.Wait(ctx)
	return outcome(err)
}

func outcome(err error) (Outcome, error) {
	switch {
	case err == nil:
		return Confirmed, nil
	case errors.Is(err, client.ErrQueueFull):
		return Refused, nil
	}
	return Unknown, unexpected(err)
}

func (s *native) Begin(context.Context) (Transaction, bool) {
	return &nativeTransaction{s, s.ch.Tx(), nil}, s.lifetime.Err() == nil
}

type nativeTransaction struct {
	session *native
	tx      *client.Tx
	fetched []*Delivery
}

func (t *nativeTransaction) Get(ctx context.Context, queue string) (*Delivery, error) {
	d, err := t.session.Get(ctx, queue)
	if d != nil {
		t.fetched = append(t.fetched, d)
		t.tx.Ack(d.raw.(*client.Delivery))
	}
	return d, err
}

func (t *nativeTransaction) Publish(p Publish) { t.tx.Publish(p.Exchange, p.Key, message(p)) }

func (t *nativeTransaction) Commit(ctx context.Context) (Outcome, error) {
	_, err := t.tx.Commit(ctx)
	o, err := outcome(err)
	if o != Confirmed {
		t.Rollback()
	}
	return o, err
}

// Rollback requeues the messages that Get returned, if the session still holds them.
func (t *nativeTransaction) Rollback() {
	for _, d := range t.fetched {
		t.session.Settle(d, Requeue)
	}
}

func (s *native) Consume(ctx context.Context, queue string, prefetch int) (Consumer, error) {
	return s.ConsumeWith(ctx, queue, prefetch, nil)
}

func (s *native) ConsumeWith(ctx context.Context, queue string, prefetch int, arguments map[string]any) (Consumer, error) {
	if err := s.ch.Qos(ctx, uint32(prefetch), false); err != nil {
		return nil, unexpected(err)
	}
	c, err := s.ch.Consume(ctx, queue, client.ConsumeOptions{Arguments: arguments})
	if err != nil {
		return nil, unexpected(err)
	}
	return &nativeConsumer{s, c}, nil
}

type nativeConsumer struct {
	session  *native
	consumer *client.Consumer
}

// Next implements Consumer. If the session reconnects during the call, the delivery is attributed
// to the older connection.
func (c *nativeConsumer) Next(ctx context.Context) (*Delivery, error) {
	before := c.session.current()
	select {
	case d, ok := <-c.consumer.Deliveries():
		if !ok {
			return nil, unexpected(c.consumer.Err())
		}
		return delivery(d, before), nil
	case <-ctx.Done():
		return nil, nil
	}
}

func delivery(d *client.Delivery, via socket) *Delivery {
	return &Delivery{ID: d.MessageID, Queue: d.Queue, Body: d.Body, Headers: d.Headers, Redelivered: d.Redelivered,
		Opened: via.opened, raw: d}
}

func (s *native) Get(ctx context.Context, queue string) (*Delivery, error) {
	before := s.current()
	d, err := s.ch.Get(ctx, queue, false)
	if err != nil || d == nil {
		return nil, unexpected(err)
	}
	return delivery(d, before), nil
}

func (s *native) Settle(d *Delivery, how Disposition) {
	s.settling.Go(func() {
		raw := d.raw.(*client.Delivery)
		var err error
		switch how {
		case Ack:
			err = raw.Ack(s.lifetime)
		case Reject:
			err = raw.Reject(s.lifetime)
		case Requeue:
			_ = raw.Nack(s.lifetime, true)
			return
		}
		if err == nil && s.settled != nil {
			s.settled(d, how)
		}
	})
}

func (s *native) Break() {
	if c := s.current(); c.Conn != nil {
		_ = c.Close()
	}
}

// Close implements Session. It also cancels the acknowledgements and rejections that are still
// waiting for the broker's response.
func (s *native) Close(ctx context.Context) {
	_ = s.conn.Close(ctx)
	s.cancel()
	s.settling.Wait()
}
