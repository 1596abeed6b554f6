// Package feature lists the feature levels at which the behaviour of a cluster changes. The level of
// each command is in package command. Packages client, cluster and protocol cannot import this one,
// and repeat the numbers that they need.
package feature

// Max is the highest level that this release supports.
const Max = 28

// A released level never changes.
const (
	// ClaimsExempt is the level from which a requeued message is reserved for a waiting consumer, like
	// a new one. From this level on, a transaction's messages that are reserved for waiting consumers
	// also do not count towards x-max-length-bytes.
	ClaimsExempt = 1
	// DeclareRenews is the level from which redeclaring a quorum queue restarts its x-expires period,
	// as it does for other queues.
	DeclareRenews = 1
	// TypedPolicies is the level from which a classic queue ignores policy keys that are meant for
	// quorum queues.
	TypedPolicies = 1

	// Lookaround is the level from which a policy's pattern may contain look-around.
	Lookaround = 2
	// Users is the level from which the state, and therefore its hash, includes users.
	Users = 2

	// DelayType is the level from which a negated x-delay header is a 32-bit integer if it fits, as
	// with RabbitMQ's plugin. Below it, the header always has 64 bits.
	DelayType = 3
	// Events is the feature level from which EventVhost has the event exchange.
	Events = 3
	// ExchangeDelays is the level from which delayed messages belong to their exchange.
	ExchangeDelays = 3
	// LenientDeclare is the level from which a queue declaration succeeds if RabbitMQ 3.10 or 4.2 would
	// accept it, and gets its vhost's default type.
	LenientDeclare = 3
	// Parameters is the level from which runtime parameters are stored.
	Parameters = 3
	// PluginExchanges is the level from which the exchange types of RabbitMQ's plugins, other than
	// x-delayed-message, can be declared.
	PluginExchanges = 3
	// PluginKeys is the level from which a policy may have every key of RabbitMQ and its bundled
	// plugins, and periods longer than the longest TTL, which act as that TTL.
	PluginKeys = 3
	// QueueDeduplication is the level from which x-message-deduplication acts on a queue. Below it, the
	// queue's window stays empty, and an empty window is not part of the replicated state.
	QueueDeduplication = 3
	// WideBindings is the level from which a binding whose numbers have 64 bits, as after an import
	// from JSON, is also found by a client that sends them in fewer bits.
	WideBindings = 3

	// Restore is the level from which the state hash covers restores.
	Restore = 4

	// Sessions is the level from which sessions can outlive a leadership: see SessionRecord. From this
	// level on, a Return always changes the delivery count of a message that it requeues.
	Sessions = 5

	// Budgets is the level from which every node can read reports with a memory budget.
	Budgets = 6
	// SharedFiles is the level from which small queues share message files.
	SharedFiles = 6

	// Streams is the feature level from which a queue can be a stream.
	Streams = 7

	// Once is the level from which Once may be proposed.
	Once = 8
	// RestoredNames is the level from which a restore refuses a message whose exchange or routing key
	// is longer than MaxNameBytes.
	RestoredNames = 8
	// StreamPolicies is the level from which a stream passes over a policy that has a key for queues,
	// and takes the next match, as in RabbitMQ.
	StreamPolicies = 8
	// Tombstones is the level from which every leader knows the records that keep a session from resuming.
	Tombstones = 8

	// Matched is the level from which log entries and snapshots carry the matches of policies.
	Matched = 9
	// OversizedUploads is the level from which the declared size of an upload suffices to refuse it.
	OversizedUploads = 9
	// ParameterShares is the level from which each vhost has a reserved number of parameters.
	ParameterShares = 9
	// ScopedProducers is the level from which each vhost has its own producer IDs, and Once.Vhost may
	// be set.
	ScopedProducers = 9
	// ShovelTies is the level from which each shovel's parameter has a record of its setter and its
	// ties.
	ShovelTies = 9
	// SpareDisks is the level from which nodes report their disk space, and may refuse entries.
	SpareDisks = 9
	// VhostAlarms is the level from which an alarm names a vhost. An older release would show the name
	// to every client that asks for the cluster's status.
	VhostAlarms = 9
	// VhostLimits is the level from which a vhost has more limits than those on connections, queues,
	// bytes and the publish rate.
	VhostLimits = 9

	// ArgumentValues is the level from which a redeclaration may spell a value differently, and an
	// empty x-queue-type counts as none.
	ArgumentValues = 10
	// LargePolicies is the level from which a vhost may have more than MaxPolicies, and policies and
	// permissions may have large patterns.
	LargePolicies = 10

	// LinkedSegments is the level from which message files may refer to bodies in log segments.
	LinkedSegments = 11

	// AMQP10 is the level from which nodes serve AMQP 1.0, and messages can be annotated.
	AMQP10 = 12

	// MQTT is the level from which nodes serve MQTT.
	MQTT = 13

	// Federation is the level from which there are upstreams and x-federation-upstream exchanges.
	Federation = 14

	// ClockOffset is the level from which the cluster clock may differ from real time: see ClockOffset.
	ClockOffset = 15
	// MarkRuns is the level from which a leader can withdraw delivery marks: see MarkRuns.
	MarkRuns = 15
	// RestoredClusterName is the level from which a restore keeps the default name of a federated
	// cluster.
	RestoredClusterName = 15

	// Deferral is the level from which a PublishOrDefer can be proposed.
	Deferral = 16

	// Aliases is the level from which every node can decode an identity with an alias.
	Aliases = 17
	// MQTTQueues is the level from which MQTT has separate queues for QoS 0, ChangeSubscriptions and
	// large retained messages.
	MQTTQueues = 17
	// Requeue is the level from which a message can be requeued without counting a failed delivery.
	Requeue = 17
	// SessionInfo is the highest level of the first release that describes its sessions to other nodes.
	SessionInfo = 17
	// SeveralChannels is the level from which a commit may settle deliveries of several channels.
	SeveralChannels = 17

	// LinkHold is the level from which a restore can hold shovels and federation links.
	LinkHold = 18
	// SharedBodies is the level from which snapshots and backups copy a body once for all its queues.
	SharedBodies = 18

	// RandomExchange is the level from which x-random exchanges can be declared.
	RandomExchange = 19
	// STOMP is the level from which nodes serve STOMP.
	STOMP = 19

	// Clients is the level from which native clients resume their sessions, and a delivery that no
	// application saw can be requeued without a trace in the retry rules.
	Clients = 20

	// Hold is the level from which a restore or a recovery holds messages for their consumers, and a
	// restore can continue the backup's clock or replace a cluster without messages.
	Hold = 21
	// MoveLimits is the level from which a move can stop at every length limit.
	MoveLimits = 21

	// EarlierTTL is the level from which a policy does not shorten the TTL of queued messages.
	EarlierTTL = 22
	// RabbitMQDefaults is the level from which the parameter for them does not prevent a restore.
	RabbitMQDefaults = 22

	// VhostSetup is the level from which one command creates a vhost with its defaults.
	VhostSetup = 23

	// WorkQueues is the level from which a queue can be paused, policies can limit and schedule its
	// deliveries, and delayed messages can have IDs.
	WorkQueues = 24

	// HistorySync is the highest level of the first release that copies traffic histories between nodes.
	HistorySync = 25
	// ScheduledCount is the level from which a queue with deliver-at-header is not empty while messages
	// may be due for it.
	ScheduledCount = 25

	// ScaledLimits is the level from which the leader can raise the limits on MQTT sessions, retained
	// messages and users.
	ScaledLimits = 26

	// HTTPAuth is the level from which a web service can decide logins: every node can decode its users.
	HTTPAuth = 27

	// DefaultDeliveryLimit is the level from which a parameter can give quorum queues a delivery limit,
	// and if-empty keeps a queue whose messages wait to be dead-lettered.
	DefaultDeliveryLimit = 28
	// ScheduledJobs is the level from which a queue keeps its own scheduled messages, a copied
	// x-delay-id replaces no other job, and the leader limits the number of IDs.
	ScheduledJobs = 28
	// CombinedPolicies is the level from which a policy that has only the keys of work queues is merged
	// with a queue's ordinary policy.
	CombinedPolicies = 28
	// Guards is the level from which a pause or a hold keeps an auto-delete queue's messages, a
	// deletion or a purge can spare the messages that are newer than its preview, and a full table of
	// counts turns no requeue into a failure.
	Guards = 28
	// CopyOrigins is the level from which the cursor of a stream's copy identifies the source stream.
	CopyOrigins = 28
	// Trash is the level from which purged and deleted messages, and those over a delivery limit, can be
	// restored.
	Trash = 28
	// StreamProtocol is the level from which nodes serve RabbitMQ's stream protocol, and streams keep the
	// IDs of its publishers and the offsets of its consumers. A stream that replaces one with such
	// consumers continues its offsets.
	StreamProtocol = 28
)
