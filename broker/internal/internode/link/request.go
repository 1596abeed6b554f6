package link

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/fsm"
)

// RequestKind selects what a Request does. The values are sent between nodes and never change.
type RequestKind uint8

// The kinds of requests, with the fields of Request that each uses.
const (
	Login           RequestKind = iota + 1 // Login, Name (an MQTT user name, answered with its vhost); needs no open session
	Open                                   // Identity, Client, Name (the vhost)
	UpdateSecret                           // Name (the secret)
	OpenChannel                            // Channel
	CheckPublish                           // Publication, without a body
	Admit                                  // Count, Spare: waits for alarms and rate limits; or Publication, Count (copies kept): for memory
	ExchangeExists                         // Channel, Name
	QueueExists                            // Channel, Name
	CountQueue                             // Channel, Number, Count (its messages when it was declared)
	Get                                    // Channel, Name, AutoAck; a message comes as a Delivery
	Consume                                // Channel, Consumer
	ConsumeReplies                         // Channel, Name (the tag)
	Cancel                                 // Channel, Name (the tag)
	DeclareExchange                        // Channel, Exchange
	DeleteExchange                         // Channel, Name, IfUnused
	DeclareQueue                           // Channel, Queue
	DeleteQueue                            // Channel, Name, IfUnused, IfEmpty, Number (unless 0, the only one that the queue may have)
	Purge                                  // Channel, Name
	Bind                                   // Channel, Binding
	Unbind                                 // Channel, Binding
	Commit                                 // Channel, Operations

	// From fsm.LevelAMQP10:

	DescribeQueue // Channel, Name
	FindBindings  // Channel, Binding (without arguments)
	Annotate      // Channel, Annotation

	// From fsm.LevelMQTT:
	ChangeMQTT    // MQTT, with a command that can be repeated
	SubscribeMQTT // MQTT

	// From fsm.LevelStreamProtocol:
	QueryStreams    // Query
	QueryPartitions // Name, Query
	StoreOffsets    // Offsets; answered with Parts
	CheckCreation   // Creation
)

// HasReceipt reports whether the request writes a command that must not be repeated. Other requests
// are sent again if their answer is lost.
func (k RequestKind) HasReceipt() bool {
	return k >= DeclareExchange && k <= Commit || k == SubscribeMQTT
}

// ChangesTopology reports whether the request declares, deletes, purges, binds or unbinds.
func (k RequestKind) ChangesTopology() bool { return k.HasReceipt() && k != Commit }

// Request is an operation that gets one Answer. The requests of a session may run concurrently, but
// each starts after the earlier publishes and settlements have been submitted.
type Request struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Op      uint64
	Kind    RequestKind
	Channel uint32
	Name    string

	IfUnused, IfEmpty, AutoAck bool
	Number, Count, Spare       uint64

	Identity    []byte // an auth.Identity
	Login       *auth.Login
	Client      *Client
	Exchange    *Exchange
	Queue       *Queue
	Binding     *Binding
	Consumer    *Consumer
	Publication *Publication
	Operations  []Operation
	Annotation  *Annotation
	MQTT        *MQTTCommand
	Query       *StreamQuery
	Offsets     []StoredOffset
	Creation    *streamarg.Creation

	// These fields help to select the vhost of an MQTT login. Older nodes send neither.
	DefaultVhost string   // of the client's node
	Certificate  []string // the spellings of the user in the client's certificate, if it has one
}

// Annotation mirrors fsm.Annotate. It identifies a delivery as a Holding does, so it stays valid
// under a later leader.
type Annotation struct {
	Queue, Sequence uint64
	DeliveryCount   uint64
	Fields          []byte
}

// Answer answers a Request. Only the fields that apply to its kind are set.
type Answer struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Op      uint64
	Code    fsm.Code
	Message string

	Name      string // of a queue, or the tag of a consumer
	Address   string // of a reply consumer
	Count     uint64 // messages that are ready, were removed, or may be published beyond those requested
	Consumers uint32
	Parts     []Outcome // one for each operation of a commit

	Identity   []byte
	LoginError *auth.LoginError
	Session    fsm.Session
	Vhost      fsm.VhostInfo
	Connected  time.Time

	RabbitMQDefaults bool // for a login; see fsm.RabbitMQDefaultsParameter

	Target       Target
	Subscription *Subscription
	Details      *QueueDetails
	MQTT         *fsm.MQTTSessionInfo
	Bindings     [][]byte // the arguments of each
	Streams      []StreamInfo
	SuperStream  *streamarg.SuperStream
}

// QueueDetails answers DescribeQueue, together with Answer.Count and Answer.Consumers.
type QueueDetails struct {
	Queue    Queue
	Type     string
	Leader   string
	Replicas []string
}

// Target answers CheckPublish. It holds until the leader sends Invalidate with another Version.
type Target struct {
	Found, Internal bool // of the exchange
	Impersonates    bool // the user may set any user_id
	LimitsKeys      bool // a topic permission applies; see auth.Access.KeyPattern
	KeyPattern      string
	Version         uint64
}

// Operation is a publish or a settlement in a transaction.
type Operation struct {
	Publication *Publication // nil for a settlement
	Kind        fsm.SettleKind
	Tags        []fsm.Run
	Channel     uint32 `msgpack:",omitempty"` // of Tags, unless that is the request's; from fsm.LevelSeveralChannels
}

// Client mirrors broker.Client.
type Client struct {
	Name, Peer, Local, User, Protocol, Mechanism       string
	TLS, Cipher, CertSubject, CertIssuer, CertValidity string

	Properties []byte
	ChannelMax uint16
	FrameMax   uint32
	Heartbeat  time.Duration
	Node       string
}

// Exchange mirrors broker.Exchange.
type Exchange struct {
	Name, Kind                    string
	Durable, AutoDelete, Internal bool
	Arguments                     []byte
}

// Queue mirrors broker.Queue.
type Queue struct {
	Name                           string
	Durable, Exclusive, AutoDelete bool
	Arguments                      []byte
}

// Binding mirrors broker.Binding.
type Binding struct {
	Kind                     fsm.DestinationKind
	Destination, Source, Key string
	Arguments                []byte
}

// Consumer mirrors broker.Consumer.
type Consumer struct {
	Queue, Tag         string
	AutoAck, Exclusive bool
	Priority           int64
	Timeout            time.Duration
	Arguments          []byte
}
