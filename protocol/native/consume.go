package native

// Consume starts a consumer. If ConsumerTag is empty, the broker generates one.
type Consume struct {
	Head
	ConsumerTag string
	Queue       string
	AutoAck     bool
	Exclusive   bool
	Arguments   []byte
}

// FrameType returns TypeConsume.
func (*Consume) FrameType() Type { return TypeConsume }

func (f *Consume) fields(c *codec) {
	c.begin(7)
	f.Head.fields(c)
	c.string(&f.ConsumerTag)
	c.string(&f.Queue)
	c.bool(&f.AutoAck)
	c.bool(&f.Exclusive)
	c.bytes(&f.Arguments)
	c.end()
}

// ConsumeOK is the response to Consume.
type ConsumeOK struct {
	Reply
	ConsumerTag string
}

// FrameType returns the response type for TypeConsume.
func (*ConsumeOK) FrameType() Type { return TypeConsume.Response() }

func (f *ConsumeOK) fields(c *codec) {
	c.begin(5)
	f.reply(c)
	c.string(&f.ConsumerTag)
	c.end()
}

// StreamConsumeOK is the response to Consume for a stream. It extends ConsumeOK, so each decodes the
// other's frames.
type StreamConsumeOK struct {
	ConsumeOK
	// Stream identifies the stream within the cluster, and is 0 for any other queue. A stream that is
	// deleted and declared again gets a new number.
	Stream uint64
	Offset uint64 // where the consumer starts reading
}

func (f *StreamConsumeOK) fields(c *codec) {
	c.begin(7)
	f.start(c)
	c.end()
}

func (f *StreamConsumeOK) start(c *codec) {
	f.reply(c)
	c.string(&f.ConsumerTag)
	c.uint64(&f.Stream)
	c.uint64(&f.Offset)
}

// SoleConsumeOK is StreamConsumeOK with the field that newer nodes append.
type SoleConsumeOK struct {
	StreamConsumeOK
	// Sole is set if the queue or cursor has one active consumer at a time.
	Sole bool
}

func (f *SoleConsumeOK) fields(c *codec) {
	c.begin(8)
	f.start(c)
	c.bool(&f.Sole)
	c.end()
}

// Cancel is a request to stop a consumer. The broker also pushes it when it cancels a consumer
// itself, for example because the queue was deleted.
type Cancel struct {
	Head
	ConsumerTag string
	QueueGone   bool // set only by the broker, if the queue was deleted
}

// FrameType returns TypeCancel.
func (*Cancel) FrameType() Type { return TypeCancel }

func (f *Cancel) fields(c *codec) {
	c.begin(4)
	f.Head.fields(c)
	c.string(&f.ConsumerTag)
	c.bool(&f.QueueGone)
	c.end()
}

// ReleasingCancel is the request Cancel with the field that newer clients append.
type ReleasingCancel struct {
	Cancel
	// Release requeues the consumer's deliveries as an UnseenNack does, before another consumer
	// becomes active.
	Release bool
}

func (f *ReleasingCancel) fields(c *codec) {
	c.begin(5)
	f.Head.fields(c)
	c.string(&f.ConsumerTag)
	c.bool(&f.QueueGone)
	c.bool(&f.Release)
	c.end()
}

// Qos limits unacknowledged deliveries. The limit applies to each consumer started afterwards or,
// with PerChannel, to the channel as a whole. Zero means no limit.
type Qos struct {
	Head
	PrefetchCount uint32
	PerChannel    bool
}

// FrameType returns TypeQos.
func (*Qos) FrameType() Type { return TypeQos }

func (f *Qos) fields(c *codec) {
	c.begin(4)
	f.Head.fields(c)
	c.uint32(&f.PrefetchCount)
	c.bool(&f.PerChannel)
	c.end()
}

// ConsumerQos is Qos with the field that newer clients append.
type ConsumerQos struct {
	Qos
	// ConsumerTag, unless empty, names a running consumer. Only its limit changes, and PrefetchCount
	// must not be 0.
	ConsumerTag string
}

func (f *ConsumerQos) fields(c *codec) {
	c.begin(5)
	f.Head.fields(c)
	c.uint32(&f.PrefetchCount)
	c.bool(&f.PerChannel)
	c.string(&f.ConsumerTag)
	c.end()
}

// Delivery is a message sent to a client. If Upload is nonzero, the body was pushed earlier as
// BodyPart frames with that number; otherwise it is in Body.
type Delivery struct {
	ConsumerTag string // empty in the response to a Get
	DeliveryTag uint64 // unique per channel; 0 if no acknowledgement is expected
	Redelivered bool
	Exchange    string
	RoutingKey  string
	Queue       string
	Properties  []byte
	Body        []byte
	Upload      uint64
	// ID is the broker's ID for the message, the same as PeekRow.ID. It is zero if the broker is
	// too old to send it.
	ID [2]uint64
	// Attempt is 1 plus the number of the message's failed deliveries, and 0 if the broker is too
	// old.
	Attempt uint32
	// Ticket proves the delivery in a Resume. It is empty if the delivery cannot be resumed.
	Ticket []byte
}

func (f *Delivery) fields(c *codec) {
	c.string(&f.ConsumerTag)
	c.uint64(&f.DeliveryTag)
	c.bool(&f.Redelivered)
	c.string(&f.Exchange)
	c.string(&f.RoutingKey)
	c.string(&f.Queue)
	c.bytes(&f.Properties)
	c.body(&f.Body, &f.Upload)
	if !c.encoding || f.laterElements() > 0 {
		c.uint64(&f.ID[0])
		c.uint64(&f.ID[1])
	}
	if !c.encoding || f.laterElements() > len(f.ID) {
		c.uint32(&f.Attempt)
		c.bytes(&f.Ticket)
	}
}

// laterElements returns how many array elements encode the fields from ID on. Trailing zeros are
// omitted.
func (f *Delivery) laterElements() int {
	switch {
	case f.Attempt != 0 || len(f.Ticket) > 0:
		return len(f.ID) + 2
	case f.ID != [2]uint64{}:
		return len(f.ID)
	}
	return 0
}

// Deliver pushes a message to a consumer.
type Deliver struct {
	Head
	Delivery
}

// FrameType returns TypeDeliver.
func (*Deliver) FrameType() Type { return TypeDeliver }

func (f *Deliver) fields(c *codec) {
	c.begin(10 + f.laterElements())
	f.Head.fields(c)
	f.Delivery.fields(c)
	c.end()
}

// AppendDeliver is a version of Append that does not allocate.
func AppendDeliver(b []byte, f *Deliver) []byte {
	b, at := appendHeader(b, TypeDeliver)
	c := codec{b: b, encoding: true}
	f.fields(&c)
	return patchLength(c.b, at)
}

// DecodeDeliver is a version of Decode that allocates only the strings.
func DecodeDeliver(payload []byte, f *Deliver) error {
	c := codec{b: payload}
	f.fields(&c)
	return c.finish(TypeDeliver)
}

// Get fetches one message from a queue.
type Get struct {
	Head
	Queue   string
	AutoAck bool
}

// FrameType returns TypeGet.
func (*Get) FrameType() Type { return TypeGet }

func (f *Get) fields(c *codec) {
	c.begin(4)
	f.Head.fields(c)
	c.string(&f.Queue)
	c.bool(&f.AutoAck)
	c.end()
}

// GetOK is the response to Get. If Found is false, the queue had no ready message and Delivery is
// zero.
type GetOK struct {
	Reply
	Found bool
	Delivery
}

// FrameType returns the response type for TypeGet.
func (*GetOK) FrameType() Type { return TypeGet.Response() }

func (f *GetOK) fields(c *codec) {
	c.begin(13 + f.laterElements())
	f.reply(c)
	c.bool(&f.Found)
	f.Delivery.fields(c)
	c.end()
}
