package link

import (
	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
	"github.com/warrenmq/warren/fsm"
)

// StreamKind is the cluster.StreamKind of links.
const StreamKind = 24

// InitialCredit is how many bytes of deliveries the leader may send to a session that has just been
// opened. See Delivery.Cost and SessionState.Spent.
const InitialCredit = 64 << 10

// Leader is the leader's end of a link. Its methods do not wait for the log. The calls for one lane
// are not concurrent.
type Leader interface {
	Report(r *Report)
	// Publish retains the slices of the messages until it has answered them, but not p.
	Publish(lane uint64, p *Publishes)
	// Settle does not retain s.
	Settle(lane uint64, s *Settlement)
	// Credit allows further bytes of deliveries, or fewer if bytes is negative.
	Credit(lane uint64, bytes int)
	Request(lane uint64, r *Request)
	Notify(lane uint64, n *Notice)
}

// Holder is the holder's end of a link. Its methods are called with the leader's locks held, so they
// must not block or call the Leader. They are safe for concurrent use.
type Holder interface {
	// Result answers one message of a Publish.
	Result(lane, op uint64, o Outcome)
	// Applied answers all settlements and awaited notices up to op.
	Applied(lane, op uint64)
	// Deliver must not retain d.Message or its slices.
	Deliver(lane uint64, d Delivery)
	Answer(lane uint64, a *Answer)
	Event(lane uint64, e *Event)
}

// Local is the holder on a broker's own node.
type Local interface {
	// Attach starts a link to this node's leadership. ended is closed if the holder gives the link up.
	// The leadership calls detach when it does.
	Attach(id stream.ID, l Leader) (h Holder, ended <-chan struct{}, detach func())
	// NoteApplied is called with the index of each log entry that this node applies.
	NoteApplied(index uint64)
	Stats() Stats
}

// Outcome is the result of an operation, with the error text if it failed.
type Outcome struct {
	Code    fsm.Code `msgpack:",omitempty"`
	Routed  uint32   `msgpack:",omitempty"`
	Message string   `msgpack:",omitempty"`
}

// Discarded is the code of an operation that had no effect because its channel had failed or closed.
const Discarded fsm.Code = 620

// FullQueuePrefix and a queue's name are the Message of an AMQP 1.0 publish that this queue has refused.
// Earlier releases neither send nor read it.
const FullQueuePrefix = "QUEUE_FULL - refused by queue: "

// PartSkipped is the Routed of a body part that the leader has not stored, because it will refuse the
// publish.
const PartSkipped = 1

// OutcomeOf returns the outcome of a command.
func OutcomeOf(r *fsm.Result) Outcome { return Outcome{r.Code, r.Routed, r.Message} }

// Publication is a message or, if Total is not zero, one part of a large body.
type Publication struct {
	Exchange, RoutingKey  string
	Properties, Body      []byte
	Upload, Offset, Total uint64
	// Append, unless nil, takes the place of the message, and RoutingKey names its stream. A session has
	// either only appends or none.
	Append *fsm.AppendToStream `msgpack:"-"`
}

// Publishes holds consecutive operations of one channel, from number First on.
type Publishes struct {
	First   uint64
	Channel uint32
	List    []Publication
	buffer  []byte
}

// BufferOf returns the memory that holds the slices of p.List, or nil. The leader owns it, and may pass
// it to bodypool.Put.
func BufferOf(p *Publishes) []byte { return p.buffer }

// Settlement settles deliveries. It needs no receipt; see Holding.
type Settlement struct {
	Op      uint64
	Channel uint32
	Kind    fsm.SettleKind
	Auto    bool      // the holder acknowledges for a client that does not
	Tags    []fsm.Run // of Delivery.Tag
}

// Delivery is a message for a consumer, the answer to a get, or a direct reply.
type Delivery struct {
	Channel  uint32
	Quorum   bool   // the queue was declared with x-queue-type quorum
	Tag      uint64 // the leader's tag, which is valid on this link only; 0 for a direct reply
	Queue    uint64 // the queue's number
	Consumer uint64 // the operation that started the consumer; 0 for a get or a direct reply
	// Op is the get that the delivery answers, or the operation of Origin that published the reply.
	Op     uint64
	Ready  uint64      // for a get, the number of messages that are still ready
	Origin fsm.Session // the sender of a direct reply, if it awaits ReplyTaken

	// Lifetime is the ms until the message expires, or negative for a TTL of 0. It is 0 unless the
	// session is an MQTT client's, because older nodes cannot decode it.
	Lifetime int64

	Message *fsm.Message
}

// Cost returns the credit that the delivery uses, in bytes. Replies that await ReplyTaken use none,
// because their senders bound them.
func (d *Delivery) Cost() int {
	const overhead = 128
	if d.Tag == 0 && d.Op != 0 {
		return 0
	}
	return overhead + len(d.Message.Properties) + len(d.Message.Body)
}

// Nobody is the Holder of a node that holds no sessions. It ignores all messages.
type Nobody struct{}

func (Nobody) Result(uint64, uint64, Outcome) {}
func (Nobody) Applied(uint64, uint64)         {}
func (Nobody) Deliver(uint64, Delivery)       {}
func (Nobody) Answer(uint64, *Answer)         {}
func (Nobody) Event(uint64, *Event)           {}

// SubscriptionArgument marks a consumer whose queue stands for an exchange. It ends if its user may no
// longer read that exchange with the key of the queue's binding.
const SubscriptionArgument = "x-warren-subscription"
