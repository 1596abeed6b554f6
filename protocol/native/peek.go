package native

// Peek reads messages from a queue without consuming them.
type Peek struct {
	Head
	Queue    string
	From     uint64 // first sequence number to consider; 0 means the first message
	Skip     uint64 // number of matching messages to skip
	Limit    uint32 // maximum number of messages; 0 lets the broker choose
	Truncate uint32 // maximum number of bytes to return of each body
	Filter
}

// FrameType returns TypePeek.
func (*Peek) FrameType() Type { return TypePeek }

func (f *Peek) fields(c *codec) {
	c.begin(9)
	f.Head.fields(c)
	c.string(&f.Queue)
	c.uint64(&f.From)
	c.uint64(&f.Skip)
	c.uint32(&f.Limit)
	c.uint32(&f.Truncate)
	f.Filter.fields(c)
	c.end()
}

// PeekOK is the response to Peek. Each row is an encoded PeekRow; see AppendRow and DecodeRows. If
// Next is nonzero, more messages may match, even if Rows is empty.
type PeekOK struct {
	Reply
	Skipped uint64 // number of messages skipped, at most Peek.Skip
	Next    uint64 // value of Peek.From for the next request; 0 at the end of the queue
	Rows    [][]byte
}

// FrameType returns the response type for TypePeek.
func (*PeekOK) FrameType() Type { return TypePeek.Response() }

func (f *PeekOK) fields(c *codec) {
	c.begin(7)
	f.reply(c)
	c.uint64(&f.Skipped)
	c.uint64(&f.Next)
	c.rows(&f.Rows)
	c.end()
}

// Values of PeekRow.State.
const (
	MessageReady    uint8 = 0
	MessageHeld     uint8 = 1 // delivered and unacknowledged, or its acknowledgement is in flight
	MessageDying    uint8 = 2 // waiting to be dead-lettered
	MessageDeferred uint8 = 3 // not yet due for delivery
)

// PeekRow describes a message in a queue.
type PeekRow struct {
	Sequence   uint64 // sequence number in the queue
	ID         [2]uint64
	State      uint8  // one of the Message constants, such as MessageReady
	Reason     string // dead-letter reason, if State is MessageDying
	Connection string // ID of the connection that must acknowledge the message, or ""
	Client     string // client name of the connection that holds the message
	Peer       string // network address of the connection that holds the message
	Channel    uint32
	Consumer   string // consumer tag; "" if fetched with Get
	Since      uint64 // time of the delivery, in Unix ms
	Deliveries uint32 // number of unsuccessful deliveries
	Redeliver  bool   // the next delivery will be marked as redelivered
	Deaths     uint32 // how often the message was dead-lettered, according to its x-death header
	Expires    uint64 // expiry time in Unix ms; 0 means never
	Priority   uint8
	Exchange   string
	RoutingKey string
	Properties []byte
	Body       []byte // at most Peek.Truncate bytes
	BodyBytes  uint64 // size of the whole body
	Cut        bool   // Properties was omitted because it does not fit in a frame

	// AMQP10Properties is the properties section of a message from AMQP 1.0, as a JSON object. It is
	// empty if there is none, or if it does not fit in a frame.
	AMQP10Properties []byte
}

func (r *PeekRow) fields(c *codec) {
	c.begin(23)
	c.uint64(&r.Sequence)
	c.uint64(&r.ID[0])
	c.uint64(&r.ID[1])
	c.uint8(&r.State)
	c.string(&r.Reason)
	c.string(&r.Connection)
	c.string(&r.Client)
	c.string(&r.Peer)
	c.uint32(&r.Channel)
	c.string(&r.Consumer)
	c.uint64(&r.Since)
	c.uint32(&r.Deliveries)
	c.bool(&r.Redeliver)
	c.uint32(&r.Deaths)
	c.uint64(&r.Expires)
	c.uint8(&r.Priority)
	c.string(&r.Exchange)
	c.string(&r.RoutingKey)
	c.bytes(&r.Properties)
	c.bytes(&r.Body)
	c.uint64(&r.BodyBytes)
	c.bool(&r.Cut)
	c.bytes(&r.AMQP10Properties)
	c.end()
}
