package native

import "time"

// Limits of a Resume.
const (
	MinSecretBytes = 16
	MaxSecretBytes = 64
	MaxTicketBytes = 40
	MaxReported    = 1 << 18 // elements of each list
)

// SessionSilence is how long a leader keeps a resumable session whose client sends nothing, unless two
// heartbeat intervals are longer.
const SessionSilence = 15 * time.Second

// ResumeHelloOK is LevelHelloOK with the field that newer nodes append.
type ResumeHelloOK struct {
	LevelHelloOK
	// Resumes is set if the node knows Resume, UnseenNack, SeenChannelClose and ConsumerQos.
	Resumes bool
}

func (h *ResumeHelloOK) fields(c *codec) {
	c.begin(12)
	h.hello(c)
	c.uint16(&h.FeatureLevel)
	c.bool(&h.Resumes)
	c.end()
}

// Resume makes a connection's session outlive the leader, and continues the session that the client
// had with the same secret; see also ResumingChannelOpen. It directly follows the first ChannelOpen.
type Resume struct {
	Head
	Secret     []byte // random, and the same for all network connections of one client
	Channels   []HeldChannel
	Consumers  []HeldConsumer
	Deliveries []HeldDelivery // ascending by tag within each channel
}

// HeldChannel reports a channel that has consumers or deliveries.
type HeldChannel struct {
	Number   uint32
	Prefetch uint32 // the limit that Qos has set with PerChannel
	LastTag  uint64 // the highest delivery tag that the client has received
}

// HeldConsumer reports a consumer, with the fields of its Consume request.
type HeldConsumer struct {
	Channel     uint32
	ConsumerTag string
	Queue       string
	AutoAck     bool
	Exclusive   bool
	Arguments   []byte
	Prefetch    uint32

	// These fields are for the consumer of a stream's cursor.
	Next     uint64   // the highest offset received plus 1, or 0 before the first delivery
	Requeued []uint64 // offsets that the client has requeued and not received again
}

// HeldDelivery reports a delivery that is unsettled, or whose settlement is unanswered.
type HeldDelivery struct {
	Channel     uint32
	DeliveryTag uint64
	Consumer    uint32 // position in Resume.Consumers, from 1; 0 after a get or a cancellation
	Ticket      []byte // see Delivery
}

// FrameType returns TypeResume.
func (*Resume) FrameType() Type { return TypeResume }

func (f *Resume) fields(c *codec) {
	c.begin(6)
	f.Head.fields(c)
	c.bytes(&f.Secret)
	reportedRows(c, &f.Channels, 3, func(h *HeldChannel) {
		c.uint32(&h.Number)
		c.uint32(&h.Prefetch)
		c.uint64(&h.LastTag)
	})
	reportedRows(c, &f.Consumers, 9, func(h *HeldConsumer) {
		c.uint32(&h.Channel)
		c.string(&h.ConsumerTag)
		c.string(&h.Queue)
		c.bool(&h.AutoAck)
		c.bool(&h.Exclusive)
		c.bytes(&h.Arguments)
		c.uint32(&h.Prefetch)
		c.uint64(&h.Next)
		n, outer := c.list(len(h.Requeued), MaxRanges-c.ranges, 1) // bounded for the whole frame
		if !c.encoding && n > 0 {
			h.Requeued, c.ranges = make([]uint64, n), c.ranges+n
		}
		for i := range n {
			c.uint64(&h.Requeued[i])
		}
		c.endNested(outer)
	})
	reportedRows(c, &f.Deliveries, 4, func(h *HeldDelivery) {
		c.uint32(&h.Channel)
		c.uint64(&h.DeliveryTag)
		c.uint32(&h.Consumer)
		c.bytes(&h.Ticket)
	})
	c.end()
}

// reportedRows encodes or decodes a list of arrays that have width elements each.
func reportedRows[T HeldChannel | HeldConsumer | HeldDelivery](c *codec, rows *[]T, width int, fields func(*T)) {
	n, outer := c.list(len(*rows), MaxReported, 1+width)
	if !c.encoding && n > 0 {
		*rows = make([]T, n)
	}
	for i := range n {
		inner, ok := c.beginNested(width)
		if !ok {
			c.fail("missing element of a report")
			return
		}
		fields(&(*rows)[i])
		c.endNested(inner)
	}
	c.endNested(outer)
}

// What has become of a reported consumer or delivery.
const (
	HeldLost byte = 0 // the session no longer has it
	HeldKept byte = 1 // it continues under its tag
	HeldGone byte = 2 // the message has left its queue, so a settlement needs no repetition
)

// ResumeOK is the response to Resume.
type ResumeOK struct {
	Reply
	Resumed    bool   // the reported channels are open
	Reason     string // why something is lost, if the node knows
	Consumers  []byte // if Resumed, HeldLost or HeldKept for each reported consumer
	Deliveries []byte // if Resumed, one of the three values for each reported delivery
}

// FrameType returns the response type for TypeResume.
func (*ResumeOK) FrameType() Type { return TypeResume.Response() }

func (f *ResumeOK) fields(c *codec) {
	c.begin(8)
	f.reply(c)
	c.bool(&f.Resumed)
	c.string(&f.Reason)
	c.bytes(&f.Consumers)
	c.bytes(&f.Deliveries)
	c.end()
}
