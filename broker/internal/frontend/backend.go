package frontend

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// backend authenticates a connection, opens its session and reports the alarms that apply to it.
// The exported methods of the interfaces in this file behave as those of broker.Broker,
// broker.Session and broker.Channel.
//
// Methods on the publish and delivery paths take no pointer to a local variable, which an interface
// call would move to the heap.
type backend interface {
	alarms
	Authenticate(ctx context.Context, l auth.Login) (*auth.Identity, *auth.LoginError)
	// open starts a session. Cancelling ctx interrupts the session's calls that take no context.
	open(ctx context.Context, id *auth.Identity, c broker.Client, vhost string, r broker.Receiver) (backendSession, error)
}

type alarms interface {
	Flow() (reason string, changed <-chan struct{})
	Blocked() bool
	ShortOf() string
}

// sizeLimits are the limits that follow from the nodes' memory budgets.
type sizeLimits interface {
	CheckBodySize(size uint64) error
	CheckTransactionSize(size uint64) error
	InlineTransactionBytes() int64
}

type backendSession interface {
	Meter
	VhostName() string
	openChannel(id uint32) (backendChannel, error)
	UpdateSecret(ctx context.Context, secret string) error
	sendSettlements()
	Settled(ctx context.Context) error
	Ended() <-chan struct{}
	// watch has changed called, with any locks, after the alarm changes and when the session ends.
	watch(c *Conn, changed func())
	Reason() string
	Close()
	Interrupt()

	// permitPublish checks the user's permission to publish a message. It may block.
	permitPublish(exchange, routingKey string, properties []byte) error
	// LookupExchange reports whether an exchange exists and is internal. It may block.
	LookupExchange(name string) (found, internal bool, err error)
	reportDiscard(event fsm.MessageEvent, reason string, address ...string)
	HeldUp() bool
	LetIn(n int) bool
	HoldPublish() (release func())
	DropUpload(upload uint64)
}

// Topology declares, checks and deletes exchanges, queues and bindings on behalf of one channel.
type Topology interface {
	DeclareExchange(ctx context.Context, e broker.Exchange) error
	ExchangeExists(ctx context.Context, name string) error
	DeleteExchange(ctx context.Context, name string, ifUnused bool) error
	DeclareQueue(ctx context.Context, q broker.Queue) (broker.QueueState, error)
	QueueExists(ctx context.Context, name string) (broker.QueueState, error)
	DeleteQueue(ctx context.Context, name string, ifUnused, ifEmpty bool) (uint64, error)
	Purge(ctx context.Context, name string) (uint64, error)
	Bind(ctx context.Context, b broker.Binding) error
	Unbind(ctx context.Context, b broker.Binding) error
}

// Consumers starts and stops the deliveries of one channel, as broker.Channel does.
type Consumers interface {
	Qos(count uint32, perChannel bool)
	Get(ctx context.Context, queue string, autoAck bool, answer func(*broker.Delivery, uint64)) (found bool, err error)
	Consume(ctx context.Context, want broker.Consumer, started func(tag string)) error
	ConsumeReplies(tag string, started func(tag string)) (address string, err error)
	Cancel(ctx context.Context, tag string) error
}

type backendChannel interface {
	Consumers
	topology() Topology

	Publish(ctx context.Context, messages []broker.Publication, done broker.Completer) error
	Submit(ctx context.Context, messages []broker.Publication, done broker.Completer) error
	SendPart(ctx context.Context, upload, offset, total uint64, bytes []byte, kept bool,
		token uint64, done broker.Completer) error

	ReplyAddress() string
	SettleTag(kind fsm.SettleKind, tag uint64, multiple bool) error
	// batchSettlement is SettleTag, but may take effect only at the session's sendSettlements.
	batchSettlement(kind fsm.SettleKind, tag uint64, multiple bool) error
	Recover(ctx context.Context) error

	// take removes outstanding deliveries for a transaction and returns an operation that names
	// them. ok is false if there were none.
	take(tag uint64, multiple bool) (o broker.Operation, ok bool, err error)
	// putBack makes the deliveries of an operation from take outstanding again.
	putBack(o broker.Operation)
	Commit(ctx context.Context, operations []broker.Operation) (fsm.Result, error)

	SetMode(m broker.Mode)
	SetUncommitted(publishes int)
	CountPublishes(n int, needConfirms bool)
	CountConfirms(confirmed, refused int)
	CountUnroutable(returned bool)
	Close()
	Interrupt()
}
