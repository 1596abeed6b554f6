package fsm

// Watch asks Apply to report what happens to messages. The reports are not replicated state: they
// never affect a result or the hash, and their order within one command may differ between nodes.
type Watch struct {
	Term uint64 // only entries of this term are reported
	// Vhosts has the vhosts in which all messages are reported, by number, each with the names of
	// the queues and exchanges that a report must not omit.
	Vhosts map[uint64][]string
	// Selects, unless nil, chooses the messages whose routing is reported in the other vhosts. Steps
	// without a Message are then reported in all vhosts, possibly without a Reason.
	Selects func(properties []byte) bool
	// Report receives steps of the entry with the given Header.Number. It runs with the state locked,
	// and so before any reader sees the entry. It must not block or call the Machine. It may keep all
	// but steps itself and the fields of the messages.
	Report func(batch uint64, steps []MessageStep)
}

// SetWatch replaces the Watch from the next entry on. w may be nil, and must not change afterwards.
func (m *Machine) SetWatch(w *Watch) { m.watch.Store(w) }

// MessageEvent names what happened to a message.
type MessageEvent string

// The events of a MessageStep that has a Message.
const (
	MessagePublished    MessageEvent = "published"
	MessageReleased     MessageEvent = "released"
	MessageDeadLettered MessageEvent = "dead-lettered"
	MessageMoved        MessageEvent = "moved"
)

// The events of a MessageOutcome.
const (
	MessageStored     MessageEvent = "stored"
	MessageDelayed    MessageEvent = "delayed"
	MessageUnroutable MessageEvent = "unroutable"
	MessageRefused    MessageEvent = "refused"
	MessageDuplicate  MessageEvent = "duplicate"
)

// The events of a MessageStep without a Message.
const (
	MessageAcknowledged MessageEvent = "acknowledged"
	MessageRejected     MessageEvent = "rejected"
	MessageRequeued     MessageEvent = "requeued"
	MessageExpired      MessageEvent = "expired"
	MessageDropped      MessageEvent = "dropped"
	MessageDeleted      MessageEvent = "deleted"
)

// MessagePlace is a queue, or an exchange that delays messages. The zero value is no place.
type MessagePlace struct {
	Queue     uint64 // for a delay, the number of an internal queue
	Name      string
	Exchange  bool // Name is that of an exchange
	Stream    bool
	Exclusive bool
}

// MessageStep describes the routing of one message, or an event of stored messages, whose contents
// Apply does not know.
type MessageStep struct {
	Event   MessageEvent
	Reason  string
	Command int // index in Applied.Results
	Vhost   VhostInfo

	// The step concerns the Count messages of Place that are in Runs but not in Kept.
	Place        MessagePlace
	Runs, Kept   []Run
	Count        uint64
	Dying        bool // they now await dead-lettering
	PlaceDeleted bool

	Message   *Message // as routed; its properties include BCC
	Original  *Message // of a dead letter
	Exchanges []string // those that the message passed and the Watch names
	Outcomes  []MessageOutcome
	Omitted   int // further outcomes
}

// MessageOutcome is the result of routing a message, for one destination or for all.
type MessageOutcome struct {
	Event    MessageEvent
	Reason   string
	Place    MessagePlace
	Sequence uint64 // 0 if no copy was stored
	ID       [2]uint64
}
