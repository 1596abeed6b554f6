package fsm

import "github.com/warrenmq/warren/fsm/internal/msgstore"

// Opcode identifies a command in a log entry. Opcodes are assigned explicitly and never reused.
type Opcode uint8

// The opcodes of all commands. Values from 64 on are reserved for access control, policies and
// limits.
const (
	OpPutVhost         Opcode = 1
	OpDeleteVhost      Opcode = 2
	OpPutExchange      Opcode = 3
	OpDeleteExchange   Opcode = 4
	OpPutQueue         Opcode = 5
	OpDeleteQueue      Opcode = 6
	OpPutBinding       Opcode = 7
	OpDeleteBinding    Opcode = 8
	OpPurge            Opcode = 9
	OpPublish          Opcode = 16
	OpSettle           Opcode = 17
	OpExpire           Opcode = 18
	OpTransaction      Opcode = 19
	OpClaim            Opcode = 20
	OpDeadLetter       Opcode = 21
	OpTrim             Opcode = 22
	OpMove             Opcode = 23
	OpDeleteMessages   Opcode = 24
	OpRelease          Opcode = 26
	OpClientGone       Opcode = 32
	OpLeaderStarted    Opcode = 33
	OpDropExclusive    Opcode = 34
	OpDropTransient    Opcode = 35
	OpConsumerPresence Opcode = 36
	OpDeleteUnused     Opcode = 37
	OpUseQueue         Opcode = 38
	OpBodyPart         Opcode = 48
	OpDropUpload       Opcode = 49
	OpMark             Opcode = 56
	OpAudit            Opcode = 57
	OpMemberBoots      Opcode = 58
	OpFoundCluster     Opcode = 59
	OpPutPolicy        Opcode = 64
	OpDeletePolicy     Opcode = 65
	OpPutLimit         Opcode = 66

	OpRaiseFeatureLevel Opcode = 60

	OpPutUser               Opcode = 67
	OpDeleteUser            Opcode = 68
	OpPutPermission         Opcode = 69
	OpDeletePermission      Opcode = 70
	OpPutTopicPermission    Opcode = 71
	OpDeleteTopicPermission Opcode = 72
	OpAdoptDefaultUser      Opcode = 73
	OpMarkNewCluster        Opcode = 74

	OpPutVhostSettings Opcode = 75
	OpPutParameter     Opcode = 76
	OpDeleteParameter  Opcode = 77
	OpEnqueue          Opcode = 78
	OpPublishEvent     Opcode = 79

	OpBeginRestore    Opcode = 80
	OpRestorePart     Opcode = 81
	OpRestoreImage    Opcode = 82
	OpRestoreMessages Opcode = 83
	OpFinishRestore   Opcode = 84

	OpOpenSession   Opcode = 85
	OpMarkLate      Opcode = 86
	OpLeaderResumed Opcode = 87
	OpSteps         Opcode = 88

	OpPutCursor     Opcode = 89
	OpAdvanceCursor Opcode = 90
	OpDeleteCursor  Opcode = 91

	OpCopyToStream      Opcode = 92
	OpPutShovelPosition Opcode = 93

	OpOnce Opcode = 94
)

// Command is one state change, implemented by the command structs of this package. A Batch carries
// commands. Every node applies each command exactly once, in order, and produces a Result for it.
type Command interface {
	opcode() Opcode
	appendTo(b []byte) []byte
}

// Session identifies a client connection for the lifetime of the cluster, by the term of the
// leadership that accepted the connection and its number within that term.
type Session struct {
	Term   uint64
	Number uint64
}

// Run is an inclusive range of sequence numbers.
type Run = msgstore.Run

// PutVhost creates a virtual host. It also succeeds if the virtual host already exists.
type PutVhost struct{ Name string }

// DeleteVhost removes a virtual host and everything in it. It fails with NotFound if the virtual
// host does not exist.
type DeleteVhost struct{ Name string }

// PutExchange declares an exchange (AMQP exchange.declare). It creates a missing exchange, succeeds
// if an equivalent one exists, and otherwise fails with PreconditionFailed. Arguments is an AMQP
// field table without its length prefix. Declaring the default exchange, or a new exchange whose
// name starts with "amq.", fails with AccessRefused.
type PutExchange struct {
	Vhost      uint64
	Name       string
	Type       string
	Durable    bool
	AutoDelete bool
	Internal   bool
	Arguments  []byte
}

// DeleteExchange removes an exchange and its bindings. As in RabbitMQ, deleting a missing exchange
// succeeds. With IfUnused it fails with PreconditionFailed if the exchange is the source of a
// binding.
type DeleteExchange struct {
	Vhost    uint64
	Name     string
	IfUnused bool
}

// PutQueue declares a queue. Name must not be empty; the broker generates the names of server-named
// queues. The result carries Queue, Messages and Created. Redeclaring a queue renews its x-expires
// lease (for a quorum queue, only from feature level 1). An exclusive queue belongs to Owner, and
// other sessions get ResourceLocked.
type PutQueue struct {
	Vhost      uint64
	Name       string
	Durable    bool
	Exclusive  bool
	AutoDelete bool
	Arguments  []byte
	Owner      Session
}

// DeleteQueue removes a queue with its bindings and messages. Result.Messages is the number of
// ready messages removed. Deleting a missing queue succeeds. Held lists the messages that were
// unacknowledged when the batch was built; IfEmpty ignores them (rule 3). If Number is neither zero
// nor the queue's number, the intended queue is already gone and the command has no effect.
type DeleteQueue struct {
	Vhost   uint64
	Name    string
	Number  uint64
	IfEmpty bool
	Held    []Run
	Session Session
}

// DestinationKind tells whether a binding's destination is a queue or an exchange.
type DestinationKind uint8

// The destination kinds, numbered as in the native protocol.
const (
	ToQueue    DestinationKind = 0
	ToExchange DestinationKind = 1
)

// PutBinding binds a queue or an exchange to a source exchange. It fails with NotFound unless both
// exist, and with AccessRefused for the default exchange. Bindings with the same ends, key and
// arguments are identical, regardless of the order of the arguments.
type PutBinding struct {
	Vhost       uint64
	Source      string
	Kind        DestinationKind
	Destination string
	Key         string
	Arguments   []byte
	Session     Session
}

// DeleteBinding removes the binding with exactly these fields. As in RabbitMQ, deleting a missing
// binding succeeds. Removing the last binding of an auto-delete exchange deletes the exchange.
type DeleteBinding struct {
	Vhost       uint64
	Source      string
	Kind        DestinationKind
	Destination string
	Key         string
	Arguments   []byte
	Session     Session
}

// Purge removes all messages of a queue except those that are reserved for delivery, await
// dead-lettering, or are listed in Held as unacknowledged. Result.Messages is the number removed.
type Purge struct {
	Queue uint64
	Held  []Run
}

// Publish routes one message by RoutingKey and by the keys in its CC and BCC headers. Properties
// holds the encoded AMQP 0-9-1 properties, starting with the flags word, and must pass
// CheckProperties. The body is Body or, if Upload is not zero, the parts previously sent under that
// upload number. If Producer is set, the publish takes effect at most once per Sequence (rule 5).
//
// Result.Routed is the number of queues reached. An unroutable message is dropped with code OK and
// Routed 0; the broker is responsible for returning mandatory messages. A message with a positive
// x-delay header (in ms) is stored with Routed 1 and routed later by a Release.
type Publish struct {
	Vhost      uint64
	Exchange   string
	RoutingKey string
	Properties []byte
	Body       []byte
	Upload     uint64
	Session    Session // the session that owns Upload
	Producer   []byte  // at most MaxProducerBytes
	Sequence   uint64
}

// SettleKind selects what a Settle does to its messages.
type SettleKind uint8

// The kinds of settlement.
const (
	Acknowledge SettleKind = 0 // remove the message
	Reject      SettleKind = 1 // remove the message, dead-lettering it if the queue is so configured
	Return      SettleKind = 2 // requeue the message and count the delivery against the delivery limit
	Unclaim     SettleKind = 3 // make a message that was reserved but not delivered available again
)

// Settle ends the delivery of messages of one queue. Messages that are already gone or await
// dead-lettering are skipped (rule 2). Result.Messages is the number of messages affected.
type Settle struct {
	Queue uint64
	Kind  SettleKind
	Runs  []Run // ascending and disjoint
}

// Expire removes the messages in Runs that have expired by the log entry's timestamp and skips the
// others. Result.Messages is the number removed. The broker must not list unacknowledged messages,
// nor deliver a listed message before the command is applied (rule 3).
type Expire struct {
	Queue uint64
	Runs  []Run
}

// DeadLetter atomically removes a dying message from its queue and routes it to the queue's
// dead-letter exchange. It has no effect if the message is not dying.
//
// Message is the message as it was published: Exchange, RoutingKey, Properties including BCC, and
// Body or Upload. Apply derives the destinations and the new headers. Deaths is the number of
// leading x-death entries that the broker wrote. A client may have written the others, so their
// counts are continued but cycle detection ignores them.
//
// Result.Routed is the number of queues reached. An unroutable message is dropped, unless the queue
// has x-dead-letter-strategy at-least-once: then it stays, and the result is NotFound.
type DeadLetter struct {
	Queue, Sequence uint64
	Deaths          uint8
	Message         Publish
}

// Release atomically removes a due message from one of the delay queues and routes it, with its
// x-delay header negated. It has no effect if the message is missing or not yet due at the batch
// clock.
//
// Message is the message as it was published: Exchange, RoutingKey, Properties including BCC, and
// Body or Upload. Result.Messages is 1 if the message was due, and Result.Routed is the number of
// queues reached. The message is dropped if its exchange is gone or no binding matches.
type Release struct {
	Queue, Sequence uint64
	Message         Publish
}

// Transaction applies publishes and settles atomically. If any publish would be refused, nothing
// takes effect and the result is that refusal. Otherwise Result.Parts holds the result of each
// operation, in order.
type Transaction struct {
	Operations []Command // *Publish and *Settle only, at most MaxTransactionOperations
}

// ClientGone ends a session and deletes its exclusive queues, its uploads and its record.
type ClientGone struct{ Session Session }

// LeaderStarted is the first command of a new leader that resumes no sessions. It flags the
// messages that earlier leaders may have delivered as redelivered (rule 11), drops all claims,
// uploads and session records, and records the boot IDs. Queues that had consumers count as unused
// from now on. It aborts a restore in progress.
//
// Cold means that the whole cluster was down (rule 13). In that case all queues count as unused
// from now on, the entry's timestamp is the wall clock, and DropTransient follows.
type LeaderStarted struct {
	Leader string
	Cold   bool
	Boots  []MemberBoot
}

// LeaderResumed is the first command of a new leader that resumes sessions. It is like a
// LeaderStarted without Cold, but keeps the session records, the uploads of recorded sessions, and
// the claims on messages. Pending claims are cancelled.
type LeaderResumed struct {
	Leader string
	Boots  []MemberBoot
}

// MemberBoot identifies one run of a member's process by its boot ID, which the member sends when
// it opens a Raft connection.
type MemberBoot struct {
	Server string
	Boot   [16]byte
}

// MemberBoots records boot IDs observed after the start of the term.
type MemberBoots struct{ Boots []MemberBoot }

// DropExclusive deletes up to Limit exclusive queues from earlier terms, except those of recorded
// sessions. Result.Messages is the number left to delete. The broker repeats the command until none
// are left before it serves clients.
type DropExclusive struct{ Limit uint32 }

// DropTransient deletes up to Limit transient objects after a cold start: non-durable exchanges and
// queues with their bindings, and transient messages in durable queues. Result.Messages is non-zero
// until none remain.
type DropTransient struct{ Limit uint32 }

// ConsumerPresence records that a queue got its first consumer (Present) or lost its last one. An
// auto-delete queue is deleted when it loses its last consumer.
type ConsumerPresence struct {
	Queue   uint64
	Present bool
}

// DeleteUnused deletes a queue if it was last used at or before Since, in Unix ms.
type DeleteUnused struct {
	Queue uint64
	Since int64
}

// UseQueue renews the x-expires lease of a queue without consumers after a get or a passive
// declare.
type UseQueue struct{ Queue uint64 }

// BodyPart carries part of a body larger than 1 MiB (rule 7). The parts of an upload must arrive in
// order of Offset.
type BodyPart struct {
	Session Session
	Upload  uint64
	Offset  uint64
	Total   uint64
	Bytes   []byte
}

// DropUpload discards the parts of an upload.
type DropUpload struct {
	Session Session
	Upload  uint64
}

// Mark allows the leader to deliver a queue's messages up to sequence Upto in this term. The next
// leader flags those messages as redelivered (rule 11).
type Mark struct {
	Queue uint64
	Upto  uint64
}

// Audit publishes the leader's state hash at an index so that every node can compare it with its
// own (rule 15).
type Audit struct {
	Index   uint64
	Version uint16 // hash version
	Hash    uint64
}

// FoundCluster sets the cluster ID. It has no effect once the ID is set.
type FoundCluster struct{ ID string }

// PutPolicy creates or replaces a policy. The settings in Definition apply to all existing and
// future queues and exchanges of the vhost whose names match Pattern. If several policies match,
// the highest priority wins, then the first name. One operator policy applies in addition and caps
// the user policy. Definition is a field table of argument names without the "x-" prefix.
//
// An invalid policy fails with PreconditionFailed. Result.Created is true if the name was new.
type PutPolicy struct {
	Vhost      uint64
	Operator   bool
	Name       string
	Pattern    string
	ApplyTo    string
	Priority   int64
	Definition []byte
}

// DeletePolicy removes a policy. It fails with NotFound if the policy does not exist.
type DeletePolicy struct {
	Vhost    uint64
	Operator bool
	Name     string
}

// Size limits of commands.
const (
	MaxNameBytes             = 255
	MaxProducerBytes         = 64
	MaxTransactionOperations = 65_536
	MaxTransactionBytes      = 128 << 20
	MaxInlineBody            = 1 << 20   // a larger body is sent as BodyPart commands
	MaxBody                  = 512 << 20 // sum of a body's parts
	MaxUploadBytes           = 1 << 30   // sum of all unfinished uploads
	MaxProducers             = 1_000_000
	ProducerWindow           = 65_536
)
