package native

// Hello is the first request on a connection. Mechanism is the SASL mechanism, PLAIN, EXTERNAL or
// ANONYMOUS, and Response is its initial response.
type Hello struct {
	Head
	Version    uint32
	ClientName string
	Vhost      string
	Mechanism  string
	Response   []byte
	FrameMax   uint32 // maximum payload in bytes; 0 accepts the broker's maximum
	Heartbeat  uint32 // interval in seconds; 0 disables heartbeats
}

// FrameType returns TypeHello.
func (*Hello) FrameType() Type { return TypeHello }

func (h *Hello) fields(c *codec) {
	c.begin(9)
	h.hello(c)
	c.end()
}

func (h *Hello) hello(c *codec) {
	h.Head.fields(c)
	c.uint32(&h.Version)
	c.string(&h.ClientName)
	c.string(&h.Vhost)
	c.string(&h.Mechanism)
	c.bytes(&h.Response)
	c.uint32(&h.FrameMax)
	c.uint32(&h.Heartbeat)
}

// RelayHello is Hello with the field that newer clients append.
type RelayHello struct {
	Hello
	// Unreachable, unless empty, is an address from a Redirect that the client cannot connect to. If
	// the leader still has that address, a follower forwards the whole connection to it. Any other
	// text, such as "none", asks for the node's own answers.
	Unreachable string
}

func (h *RelayHello) fields(c *codec) {
	c.begin(10)
	h.hello(c)
	c.string(&h.Unreachable)
	c.end()
}

// ResumingHello is RelayHello with the field that newer clients append.
type ResumingHello struct {
	RelayHello
	// Secret, unless empty, is that of the client's Resume. It lets an open session keep its login under
	// the next leader while LDAP, the authentication service or the token issuer is unavailable.
	Secret []byte
}

func (h *ResumingHello) fields(c *codec) {
	c.begin(11)
	h.hello(c)
	c.string(&h.Unreachable)
	c.bytes(&h.Secret)
	c.end()
}

// HelloOK is the response to Hello. FrameMax and Heartbeat are the negotiated values: the lower of
// the client's request and the broker's limit.
type HelloOK struct {
	Reply
	NodeID    string
	ClusterID string
	Leader    string   // leader's native-protocol address; empty if there is no leader
	Members   []string // native-protocol addresses of all cluster members
	FrameMax  uint32
	Heartbeat uint32 // interval in seconds
}

// FrameType returns the response type for TypeHello.
func (*HelloOK) FrameType() Type { return TypeHello.Response() }

func (h *HelloOK) fields(c *codec) {
	c.begin(10)
	h.hello(c)
	c.end()
}

func (h *HelloOK) hello(c *codec) {
	h.reply(c)
	c.string(&h.NodeID)
	c.string(&h.ClusterID)
	c.string(&h.Leader)
	c.strings(&h.Members, MaxMembers)
	c.uint32(&h.FrameMax)
	c.uint32(&h.Heartbeat)
}

// Redirect tells the client where the leader is. A follower pushes it after HelloOK and whenever
// the leader changes. A node also pushes it before closing a connection because it lost leadership
// or is shutting down.
type Redirect struct {
	Head
	Leader  string // leader's native-protocol address; empty if unknown
	Term    uint64
	Members []string // native-protocol addresses of all cluster members
}

// FrameType returns TypeRedirect.
func (*Redirect) FrameType() Type { return TypeRedirect }

func (r *Redirect) fields(c *codec) {
	c.begin(5)
	r.Head.fields(c)
	c.string(&r.Leader)
	c.uint64(&r.Term)
	c.strings(&r.Members, MaxMembers)
	c.end()
}

// Heartbeat shows that its sender is alive. Each side sends one after half the negotiated interval
// without other output. A node also sends one when the member list changes.
type Heartbeat struct {
	Head
	Members []string // native-protocol addresses of all cluster members; empty if unchanged
}

// FrameType returns TypeHeartbeat.
func (*Heartbeat) FrameType() Type { return TypeHeartbeat }

func (h *Heartbeat) fields(c *codec) {
	c.begin(3)
	h.Head.fields(c)
	c.strings(&h.Members, MaxMembers)
	c.end()
}

// Flow tells the client that the broker has blocked or unblocked publishing.
type Flow struct {
	Head
	Blocked bool
	Reason  string
}

// FrameType returns TypeFlow.
func (*Flow) FrameType() Type { return TypeFlow }

func (f *Flow) fields(c *codec) {
	c.begin(4)
	f.Head.fields(c)
	c.bool(&f.Blocked)
	c.string(&f.Reason)
	c.end()
}

// ChannelOpen opens the channel given in Head.
type ChannelOpen struct{ Head }

// FrameType returns TypeChannelOpen.
func (*ChannelOpen) FrameType() Type { return TypeChannelOpen }

func (f *ChannelOpen) fields(c *codec) { f.Head.headOnlyFields(c) }

// ResumingChannelOpen is ChannelOpen with the field that newer clients append.
type ResumingChannelOpen struct {
	ChannelOpen
	// Secret is that of the Resume which follows. If the leader still has that session, the Resume
	// moves it to this connection.
	Secret []byte
}

func (f *ResumingChannelOpen) fields(c *codec) {
	c.begin(3)
	f.Head.fields(c)
	c.bytes(&f.Secret)
	c.end()
}

// ChannelClose closes the channel given in Head. It cancels the channel's consumers and requeues
// its unacknowledged deliveries.
type ChannelClose struct{ Head }

// FrameType returns TypeChannelClose.
func (*ChannelClose) FrameType() Type { return TypeChannelClose }

func (f *ChannelClose) fields(c *codec) { f.Head.headOnlyFields(c) }

// SeenChannelClose is ChannelClose with the fields that newer clients append.
type SeenChannelClose struct {
	ChannelClose
	// Listed says that the application saw none of the unacknowledged deliveries outside Seen, which
	// are then requeued as by an UnseenNack.
	Listed bool
	Seen   []Range
}

func (f *SeenChannelClose) fields(c *codec) {
	c.begin(4)
	f.Head.fields(c)
	c.bool(&f.Listed)
	c.tagRanges(&f.Seen)
	c.end()
}

// headOnlyFields encodes or decodes a payload that consists of just a Head.
func (h *Head) headOnlyFields(c *codec) {
	c.begin(2)
	h.fields(c)
	c.end()
}
