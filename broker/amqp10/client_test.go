package amqp10_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"net"
	"strings"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

const (
	quietTime   = 100 * time.Millisecond // many round trips, in virtual time
	clientFirst = math.MaxUint32 - 1     // starts the client's counters
	clean       = "no error"
)

var (
	some, text, symbol = wire.Some, wire.String.Text, wire.Symbol.Text
	yes                = wire.Boolean(true)

	accepted, released, rejected = wire.TypeAccepted.Of(), wire.TypeReleased.Of(), wire.TypeRejected.Of()
)

// client works at the frame level. It processes the server's frames only while the test waits, and
// checks them against the states of its endpoints.
type client struct {
	*cluster
	socket   net.Conn
	frames   chan wire.Frame
	sessions []*session
	offered  []string
	opened   wire.Open
	closed   string // the condition, or how else the connection ended
	reason   string
}

type session struct {
	*client
	channel             uint16
	begun               bool
	ended               string
	nextIn, windowEnd   uint32 // transfer IDs of the server
	nextOut, nextID     uint32
	serverWindow        uint32
	links               map[uint32]*link
	outcomes, confirmed map[uint32]wire.Value // dispositions of sent and of received deliveries
}

type link struct {
	*session
	handle       uint32
	reply        *wire.Attach
	detached     string
	count, limit uint32 // the delivery count, and where the credit ends
	flows        int
	activity     []bool // the values of rabbitmq:active
	partial      *message
	inbox        []*message
}

type message struct {
	amqp.Message
	id      uint32
	settled bool
	encoded []byte
}

func (m *message) String() string { return string(m.GetData()) }

func plain(user, password string) wire.Value {
	return wire.TypeSASLInit.Of(symbol("PLAIN"), wire.Binary.Text("\x00"+user+"\x00"+password))
}

var root = plain(webtest.Root, webtest.Password)

func (c *cluster) connect() *client { return c.login(root, wire.Open{}) }

func (c *cluster) login(init wire.Value, o wire.Open) *client {
	return c.handshake(c.Dial(c.node.AMQPAddr()), init, o)
}

// handshake pipelines everything up to the open, and waits for the server's.
func (c *cluster) handshake(socket net.Conn, init wire.Value, o wire.Open) *client {
	n := &client{cluster: c, socket: socket, frames: make(chan wire.Frame, 1024)}
	c.clients = append(c.clients, n)
	n.write(wire.AppendFrame(append(wire.AppendValueFrame([]byte(wire.SASLHeader), 0, init), wire.ProtocolHeader...), 0, &o))
	go n.read(wire.NewReader(socket, max(o.MaxFrameSize.Or(128<<10), wire.MinFrameSize)))
	n.until("open", func() bool { return n.opened.ContainerID != "" || n.closed != "" })
	return n
}

func (n *client) read(r *wire.Reader) {
	defer close(n.frames)
	_, _ = r.Header()
	for f, err := r.Next(); err == nil; f, err = r.Next() {
		select {
		case n.frames <- wire.Frame{Channel: f.Channel, Body: bytes.Clone(f.Body), Payload: bytes.Clone(f.Payload)}:
		case <-n.Context().Done():
			return
		}
		if f.Body.Descriptor() == wire.TypeSASLOutcome {
			_, _ = r.Header()
		}
	}
}

// write ignores errors, which show as a missing answer.
func (n *client) write(b []byte) {
	_ = n.socket.SetWriteDeadline(time.Now().Add(20 * time.Second))
	_, _ = n.socket.Write(b)
}

func put[P wire.Composite](s *session, p P, payload ...[]byte) {
	s.write(wire.AppendFrame(nil, s.channel, p, payload...))
}

func (n *client) process(limit time.Duration, done func() bool) bool {
	for timeout := time.After(limit); !done(); {
		select {
		case f, ok := <-n.frames:
			if !ok {
				n.closed = cmp.Or(n.closed, "EOF")
				return done()
			}
			n.handleFrame(f)
		case <-timeout:
			return false
		}
	}
	return true
}

func (n *client) pass(d time.Duration) { n.process(d, func() bool { return false }) }

func (n *client) until(what string, done func() bool) {
	n.Helper()
	if !n.process(20*time.Second, done) {
		n.Fatalf("no %s; closed: %q, last error: %q", what, n.closed, n.reason)
	}
}

// await returns the condition that ends a connection, a session or a link.
func (n *client) await(end *string) string {
	n.Helper()
	n.until("close, end or detach", func() bool { return *end != "" })
	return *end
}

func (n *client) condition(err wire.Value) string {
	n.reason = cmp.Or(string(err.Field(1).Bytes()), n.reason)
	return cmp.Or(string(err.Field(0).Bytes()), clean)
}

func (n *client) handleFrame(f wire.Frame) {
	n.equal(n.closed, "", "before a frame")
	switch f.Body.Descriptor() {
	case wire.TypeSASLMechanisms:
		for name := range f.Body.Field(0).Elements() {
			n.offered = append(n.offered, string(name.Bytes()))
		}
	case wire.TypeSASLOutcome:
		if code := f.Body.Field(0).Number(); code != 0 {
			n.closed = fmt.Sprint("SASL ", code)
		}
	case wire.TypeOpen:
		n.ok(wire.Decode(f.Body, &n.opened))
	case wire.TypeClose:
		n.closed = n.condition(f.Body.Field(0))
	default:
		n.sessions[f.Channel].handleFrame(f)
	}
}

func (s *session) handleFrame(f wire.Frame) {
	kind := f.Body.Descriptor()
	if s.begun == (kind == wire.TypeBegin) {
		s.Fatalf("got frame 0x%x, and begun is %v", kind, s.begun)
	}
	switch kind {
	case wire.TypeBegin:
		s.begun, s.ended, s.nextIn = true, "", uint32(f.Body.Field(1).Number())
		s.windowEnd += s.nextIn
	case wire.TypeEnd:
		s.begun, s.ended = false, s.condition(f.Body.Field(0))
	case wire.TypeAttach:
		var a wire.Attach
		s.ok(wire.Decode(f.Body, &a))
		l := s.links[a.Handle]
		l.reply, l.detached, l.partial, l.count = &a, "", nil, a.InitialDeliveryCount.Or(clientFirst)
		l.limit = l.count
	case wire.TypeDetach:
		s.attached(uint32(f.Body.Field(0).Number())).detached = s.condition(f.Body.Field(2))
	case wire.TypeFlow:
		var p wire.Flow
		s.ok(wire.Decode(f.Body, &p))
		s.equal(p.NextOutgoingID, s.nextIn, "as next-outgoing-id")
		if s.serverWindow = p.IncomingWindow; p.Handle.Set {
			l := s.attached(p.Handle.N)
			if active := f.Body.Field(10).Lookup("rabbitmq:active"); active != nil {
				l.activity = append(l.activity, active.Number() != 0)
			}
			if l.flows, l.limit = l.flows+1, p.DeliveryCount.N+p.LinkCredit.N; !l.reply.Receiver {
				l.count = p.DeliveryCount.N
			}
		}
	case wire.TypeDisposition:
		var d wire.Disposition
		s.ok(wire.Decode(f.Body, &d))
		states := s.confirmed
		if d.Receiver {
			states = s.outcomes
		}
		for i := range d.Last.Or(d.First) - d.First + 1 {
			states[d.First+i] = d.State
		}
	case wire.TypeTransfer:
		s.handleTransfer(f)
	}
}

func (s *session) attached(handle uint32) *link {
	l := s.links[handle]
	if l.reply == nil || l.detached != "" {
		s.Fatalf("got a frame for the unattached handle %d", handle)
	}
	return l
}

func (s *session) handleTransfer(f wire.Frame) {
	var t wire.Transfer
	s.ok(wire.Decode(f.Body, &t))
	if s.nextIn == s.windowEnd {
		s.Fatal("a transfer exceeds the window")
	}
	s.nextIn++
	l := s.attached(t.Handle)
	if l.partial == nil {
		l.partial = &message{id: t.DeliveryID.N, settled: t.Settled}
		l.count++
	}
	m := l.partial
	if m.encoded = append(m.encoded, f.Payload...); !t.More {
		s.ok(m.UnmarshalBinary(m.encoded))
		l.inbox, l.partial = append(l.inbox, m), nil
	}
}

func (n *client) close() string {
	n.Helper()
	n.write(wire.AppendValueFrame(nil, 0, wire.TypeClose.Of()))
	return n.await(&n.closed)
}

func (n *client) begin() *session { return n.beginWith(1 << 30) }

func (n *client) beginWith(window uint32) *session {
	s := &session{client: n, channel: uint16(len(n.sessions)), windowEnd: window, nextOut: clientFirst, nextID: clientFirst,
		links: map[uint32]*link{}, outcomes: map[uint32]wire.Value{}, confirmed: map[uint32]wire.Value{}}
	n.sessions = append(n.sessions, s)
	put(s, &wire.Begin{NextOutgoingID: s.nextOut, IncomingWindow: window})
	n.until("begin", func() bool { return s.begun || n.closed != "" })
	return s
}

func (s *session) end() string {
	s.Helper()
	s.write(wire.AppendValueFrame(nil, s.channel, wire.TypeEnd.Of()))
	return s.await(&s.ended)
}

func (s *session) flow(f wire.Flow) {
	f.NextIncomingID, f.IncomingWindow, f.NextOutgoingID = some(s.nextIn), s.windowEnd-s.nextIn, s.nextOut
	put(s, &f)
}

func (s *session) widen(frames uint32) {
	s.windowEnd += frames
	s.flow(wire.Flow{})
}

// attach uses the lowest free handle. If the link is refused, it also waits for the detach.
func (s *session) attach(a wire.Attach) *link {
	s.Helper()
	for s.links[a.Handle] != nil {
		a.Handle++
	}
	l := &link{session: s, handle: a.Handle}
	s.links[a.Handle], a.Name, a.InitialDeliveryCount = l, cmp.Or(a.Name, "link"), some(clientFirst)
	put(s, &a)
	s.until("attach", func() bool {
		return l.detached != "" || l.reply != nil && (l.reply.Source != nil || l.reply.Target != nil)
	})
	return l
}

func to(address string) wire.Attach {
	return wire.Attach{Target: wire.TypeTarget.Of(text(address))}
}

func from(source wire.Source) wire.Attach {
	return wire.Attach{Receiver: true, Source: wire.Append(nil, &source)}
}

func settled(a wire.Attach) wire.Attach {
	a.SenderSettleMode = some(wire.Settled)
	return a
}

func (s *session) sender(address string) *link { s.Helper(); return s.attach(to(address)) }

func (s *session) receiver(address string) *link {
	s.Helper()
	return s.attach(from(wire.Source{Address: text(address)}))
}

func (l *link) detach() string {
	l.Helper()
	put(l.session, &wire.Detach{Handle: l.handle, Closed: true})
	defer delete(l.links, l.handle)
	return l.await(&l.detached)
}

func (l *link) credit(n uint32) wire.Flow {
	return wire.Flow{Handle: some(l.handle), DeliveryCount: some(l.count), LinkCredit: some(n)}
}

func (l *link) grant(n uint32) *link {
	l.flow(l.credit(n))
	return l
}

func (l *link) next() (m *message) {
	l.Helper()
	l.until("message", func() bool { return len(l.inbox) > 0 })
	m, l.inbox = l.inbox[0], l.inbox[1:]
	return m
}

func (l *link) get() *message { l.Helper(); return l.grant(1).next() }

// drain returns the messages that are ready, up to n.
func (l *link) drain(n uint32) (list []*message) {
	l.Helper()
	f, flows := l.credit(n), l.flows
	f.Drain = true
	l.flow(f)
	l.until("end of the drain", func() bool { return l.flows > flows })
	l.equal(l.count, f.DeliveryCount.N+n, "after a drain")
	list, l.inbox = l.inbox, nil
	return list
}

func (s *session) settle(m *message, state wire.Value) {
	put(s, &wire.Disposition{Receiver: true, First: m.id, Settled: true, State: state})
}

// encode takes a body, a message or its encoding.
func (c *cluster) encode(m any) []byte {
	switch m := m.(type) {
	case string:
		return wire.TypeData.Describe(wire.Binary.Text(m))
	case amqp.Message:
		if m.Value == nil && m.Data == nil {
			m.Data = [][]byte{[]byte("m")}
		}
		b, err := m.MarshalBinary()
		c.ok(err)
		return b
	}
	return m.(wire.Value)
}

// transfer starts a delivery regardless of the credit, and returns its ID.
func (l *link) transfer(t wire.Transfer, m any) uint32 {
	t.Handle, t.DeliveryID = l.handle, some(l.nextID)
	l.nextID, l.count = l.nextID+1, l.count+1
	for b, more := l.encode(m), t.More; ; l.nextOut++ {
		n := min(len(b), 100_000)
		t.More = more || n < len(b)
		put(l.session, &t, b[:n])
		if b = b[n:]; len(b) == 0 {
			l.nextOut++
			return t.DeliveryID.N
		}
	}
}

func (l *link) post(m any) uint32 { return l.transfer(wire.Transfer{}, m) }
func (l *link) send(m any) string { l.Helper(); return l.outcome(l.post(m)) }

// outcome waits for a delivery's outcome, or the end of its link. A rejection gives its condition.
func (l *link) outcome(id uint32) string {
	l.Helper()
	l.until("outcome", func() bool { return l.outcomes[id] != nil || l.detached+l.ended != "" })
	state := l.outcomes[id]
	if state.Descriptor() == wire.TypeTransactionalState {
		state = state.Field(1)
	}
	return map[wire.Descriptor]string{0: "detached " + l.detached + l.ended, wire.TypeAccepted: "accepted",
		wire.TypeReleased: "released", wire.TypeDeclared: "declared", wire.TypeRejected: l.condition(state.Field(0)),
	}[state.Descriptor()]
}

// fill publishes one message for each word.
func (s *session) fill(address, words string) {
	s.Helper()
	l, ids := s.sender(address), []uint32{}
	for body := range strings.FieldsSeq(words) {
		ids = append(ids, l.post(body))
	}
	s.equal(l.detach(), clean)
	for _, id := range ids {
		s.equal(l.outcome(id), "accepted")
	}
}

func large(n int) string { return strings.Repeat("0123456", n/7+1)[:n] }
