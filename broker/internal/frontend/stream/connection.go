package stream

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/replica"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

// yieldEvery keeps a flood of frames that need no waiting from delaying other clients.
const yieldEvery = 512

// connection is the server side of one connection.
type connection struct {
	*frontend.Conn
	server  *Server
	offsets offsetWriter
	turn    chan struct{} // has an element while a request runs, or a stream is dropped

	// These fields are constant after Open.
	session   *frontend.Session
	channel   *frontend.Channel
	readers   *replica.Client
	user      string
	mechanism string
	address   Address
	frameMax  int

	// Only the reader uses these fields.
	reader      *frame.Reader
	greeted     bool           // the client's properties have been answered
	identity    *auth.Identity // nil before the login
	client      broker.Client
	subscribed  uint64            // subscriptions so far
	readStreams map[string]uint64 // numbers of subscribed streams; kept after a drop, but not after Unsubscribe

	deliverVersion atomic.Uint32
	rechecking     atomic.Bool // a check of the publishers is waiting for its turn

	mu            sync.Mutex // guards the fields below; changing the maps also needs the turn
	lastUpdate    uint32     // the correlation ID of the last ConsumerUpdate
	publishers    map[uint8]*publisher
	subscriptions map[uint8]*subscription
}

var (
	_ frontend.ActivityWatcher = (*connection)(nil)
	_ frontend.StreamWatcher   = (*connection)(nil)
)

func newConnection(s *Server, c *frontend.Conn) *connection {
	n := &connection{Conn: c, server: s, turn: make(chan struct{}, 1), reader: frame.NewReader(c, maxHandshakeFrame),
		publishers: map[uint8]*publisher{}, subscriptions: map[uint8]*subscription{},
		readStreams: map[string]uint64{}, frameMax: s.config.FrameMax}
	n.deliverVersion.Store(1)
	c.BeforeRead = func() { c.ReportBuffered(n.reader.Incomplete()) }
	c.AfterDrained = n.wakeSubscriptions
	return n
}

func (n *connection) run() {
	r := new(frame.Request)
	err := n.RunReader(func() (err error) {
		for frames := 1; err == nil; frames++ {
			if frames%yieldEvery == 0 {
				runtime.Gosched()
			}
			n.MayIdle = n.session != nil
			if err = n.read(r); err == nil {
				err = n.serve(r)
			}
		}
		n.reader.Release()
		return err
	})
	n.MayIdle = false
	n.close(err, r)
}

func (n *connection) read(r *frame.Request) error {
	b, err := n.reader.Next()
	if err != nil {
		r.Key, r.Secret, r.Entries = 0, nil, frame.Entries{}
		return err
	}
	return frame.Decode(b, r)
}

// serve handles one frame. A returned error closes the connection.
func (n *connection) serve(r *frame.Request) error {
	switch {
	case n.Context().Err() != nil && r.Key != frame.StoreOffset:
		return frontend.ErrInterrupted
	case r.Key == frame.Heartbeat:
		return nil
	case r.Key == frame.Close:
		return errClosed
	case r.Key == frame.ExchangeCommandVersions:
		n.exchangeVersions(r)
		return nil
	case n.channel == nil:
		return n.handshake(r)
	}
	switch r.Key {
	case frame.Publish:
		n.publish(r)
	case frame.Credit:
		n.credit(r)
	case frame.ConsumerUpdate:
		n.consumerUpdated(r)
	case frame.StoreOffset:
		n.storeOffset(r)
	case frame.SaslAuthenticate:
		return n.updateSecret(r)
	default:
		return n.request(r)
	}
	return nil
}

// requestHandler serves a request. Unless it fails, it sends the answer.
type requestHandler struct {
	serve func(*connection, context.Context, *frame.Request) error
	// emptyFields is the size of the fields that follow the code. Clients also read them after a refusal.
	emptyFields int
}

var requestHandlers = map[frame.Key]requestHandler{
	frame.DeclarePublisher:       {(*connection).declarePublisher, 0},
	frame.DeletePublisher:        {(*connection).deletePublisher, 0},
	frame.QueryPublisherSequence: {(*connection).querySequence, 8},
	frame.Subscribe:              {(*connection).subscribe, 0},
	frame.Unsubscribe:            {(*connection).unsubscribe, 0},
	frame.QueryOffset:            {(*connection).queryOffset, 8},
	frame.ResolveOffsetSpec:      {(*connection).resolveOffset, 10},
	frame.StreamStats:            {(*connection).streamStats, 4},
	frame.Metadata:               {(*connection).metadata, 0},
	frame.Create:                 {(*connection).create, 0},
	frame.Delete:                 {(*connection).delete, 0},
	frame.CreateSuperStream:      {(*connection).createSuperStream, 0},
	frame.DeleteSuperStream:      {(*connection).deleteSuperStream, 0},
	frame.Route:                  {(*connection).partitions, 4},
	frame.Partitions:             {(*connection).partitions, 4},
}

func (n *connection) request(r *frame.Request) error {
	h, known := requestHandlers[r.Key]
	if !known {
		return refuse(frame.UnknownFrame, "command 0x%04x is not valid on an open connection", r.Key)
	}
	if !n.takeTurn() {
		return frontend.ErrInterrupted
	}
	defer n.endTurn()
	err := h.serve(n, n.Context(), r)
	refused := refusalOf(err)
	if refused == nil || r.Key == frame.Metadata { // whose answer has no code
		return err
	}
	if refused.code != frame.StreamExists && refused.code != frame.NoOffset && refused.code != frame.NoStream {
		n.warn("refused a request of a stream client", refused)
	}
	n.answer(r, refused.code, func(f frame.Builder) frame.Builder {
		for range h.emptyFields {
			f = f.Uint8(0)
		}
		return f
	})
	return nil
}

// takeTurn reports whether the caller has the turn, which is false once the connection is closing.
func (n *connection) takeTurn() bool {
	if !fairshare.Acquire(n.Context(), n.turn) {
		return false
	}
	if n.Context().Err() != nil {
		n.endTurn()
		return false
	}
	return true
}

func (n *connection) endTurn() { <-n.turn }

// answer sends the answer to a request. fields, which may be nil, adds what follows the code.
func (n *connection) answer(r *frame.Request, code frame.Code, fields func(frame.Builder) frame.Builder) {
	n.Out.Append(func(b []byte) []byte {
		f := frame.BeginAnswer(b, r, code)
		if fields != nil {
			f = fields(f)
		}
		return f.End()
	})
}

// warn counts and logs a refusal, of which the client learns only the code.
func (n *connection) warn(event string, r *refusal) {
	n.CountRefusal()
	n.server.warning.Warn(n.server.config.Frontend.Logger, event, "peer", n.Peer(), "code", int(r.code), "reason", r.reason)
}

// fail ends the connection, unless it is closing already. It does not block.
func (n *connection) fail(err error) { n.channel.Abort(err) }

// Deliver implements frontend.Handler. The leader delivers nothing to this protocol.
func (n *connection) Deliver(broker.Delivery) {}

// Blocked implements frontend.Handler. A client notices an alarm only by its missing confirms.
func (n *connection) Blocked(string) {}

// channelHandler is for a channel that has no ordinary publishes, and whose errors end the connection.
type channelHandler struct{ frontend.ChannelHandler }
