package native

// Values of Move.Target.
const (
	MoveToQueue         uint8 = 0 // move to the queue named in Move.To
	MoveToExchange      uint8 = 1 // publish to the exchange named in Move.To, with Move.RoutingKey
	MoveToFirstQueue    uint8 = 2 // move to the queue named in the x-first-death-queue header
	MoveToFirstExchange uint8 = 3 // publish to the exchange and key used before the first dead-lettering
	MoveToNowhere       uint8 = 4 // delete the messages
	// MoveCorruptToNowhere deletes only the messages that no node can read, also from a stream. An
	// empty Move.Queue selects the whole vhost. It takes no filter and no guard, and Move.From and
	// Move.Upto must be 0 in the first request.
	MoveCorruptToNowhere uint8 = 5
)

// Move moves one bounded batch of messages out of a queue. To move the rest, the client repeats the
// request with From set to MoveOK.Next and Upto set to MoveOK.Upto, until MoveOK.Next is 0.
// Retrying a request is safe if a Guard precedes it.
type Move struct {
	Head
	Queue      string
	Target     uint8
	To         string
	RoutingKey string
	Restore    bool // give dead letters their original exchange and routing key
	Filter
	From   uint64 // first sequence number to consider; 0 means the first message
	Upto   uint64 // last sequence number to consider; 0 means the queue's newest message
	Limit  uint64 // maximum number of messages to move; 0 means no limit
	DryRun bool   // only count the matching messages
	Evict  bool   // let a full destination drop messages, instead of stopping at its limit
}

// FrameType returns TypeMove.
func (*Move) FrameType() Type { return TypeMove }

func (f *Move) fields(c *codec) {
	c.begin(14)
	f.Head.fields(c)
	c.string(&f.Queue)
	c.uint8(&f.Target)
	c.string(&f.To)
	c.string(&f.RoutingKey)
	c.bool(&f.Restore)
	f.Filter.fields(c)
	c.uint64(&f.From)
	c.uint64(&f.Upto)
	c.uint64(&f.Limit)
	c.bool(&f.DryRun)
	c.bool(&f.Evict)
	c.end()
}

// MoveOK is the response to Move. Matched messages that are not counted in Moved, Occupied or Kept
// had already left the queue.
type MoveOK struct {
	Reply
	Matched  uint64
	Moved    uint64
	Occupied uint64 // messages not moved because they are delivered and unacknowledged
	Kept     uint64 // messages not moved because they would have reached no queue
	Reason   string // a full destination, or else why the first message in Kept was not moved
	Next     uint64 // value of Move.From for the next request; 0 when the move is complete
	Upto     uint64 // value of Move.Upto for the next request
	// KnowsEvict is false from older nodes, which act as if Move.Evict were always set.
	KnowsEvict bool
	Scheduled  uint64 // scheduled messages of the queue, which a Move does not select
}

// FrameType returns the response type for TypeMove.
func (*MoveOK) FrameType() Type { return TypeMove.Response() }

func (f *MoveOK) fields(c *codec) {
	c.begin(13)
	f.reply(c)
	c.uint64(&f.Matched)
	c.uint64(&f.Moved)
	c.uint64(&f.Occupied)
	c.uint64(&f.Kept)
	c.string(&f.Reason)
	c.uint64(&f.Next)
	c.uint64(&f.Upto)
	c.bool(&f.KnowsEvict)
	c.uint64(&f.Scheduled)
	c.end()
}
