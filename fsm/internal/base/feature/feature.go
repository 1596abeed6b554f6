// Package feature lists the feature levels at which the behaviour of a cluster changes. The level of
// each command is in package command. Packages client, cluster and protocol cannot import this one,
// and repeat the numbers that they need.
//
// docs/upgrading.md#feature-levels says which levels belong to each release.
package feature

// Max is the highest level that this release supports.
const Max = 29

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
	// quorum queues. A queue that still has undelivered dead letters keeps its dead-letter-strategy.
	TypedPolicies = 1

	// Lookaround is the level from which a policy's pattern may use PCRE's syntax, such as look-around.
	Lookaround = 2
	// Users is the level from which the state, and therefore its hash, includes users. Below it, only
	// the default user has a password.
	Users = 2

	// DelayType is the level from which a negated x-delay header is a 32-bit integer if it fits, as
	// with RabbitMQ's plugin. Below it, the header always has 64 bits.
	DelayType = 3
	// Events is the feature level from which EventVhost has the event exchange.
	Events = 3
	// ExchangeDelays is the level from which delayed messages belong to their exchange. Below it,
	// deleting the exchange keeps them.
	ExchangeDelays = 3
	// LenientDeclare is the level from which a queue declaration succeeds if RabbitMQ 3.10 or 4.2
	// would accept it, and gets its vhost's default type. Below it, a classic queue refuses
	// x-delayed-retry-* and x-consumer-timeout, and a redeclaration of another queue compares them.
	LenientDeclare = 3
	// Parameters is the level from which runtime parameters are stored. Vhost settings, shovels and
	// migrations need them.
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

	// Restore is the level from which a backup can be restored, also one of a lower level, and
	// the state hash covers restores.
	Restore = 4

	// Sessions is the level from which sessions can outlive a leadership: see SessionRecord. From this
	// level on, a Return always changes the delivery count of a message that it requeues. Below it,
	// followers relay AMQP connections to the leader, and a leader change closes them all with 320.
	Sessions = 5

	// Budgets is the level from which every node can read reports with a memory budget. The smallest
	// budget among the voters then limits the size of messages, instead of each node's own.
	Budgets = 6
	// SharedFiles is the level from which small queues share message files. The next two snapshots
	// move the existing queues of up to 32 KiB into them.
	SharedFiles = 6

	// Streams is the feature level from which a queue can be a stream. Below it, a policy may have an
	// invalid max-age. From it, an import omits such a key with a warning, unless the stored policy
	// has it. /api/feature-flags lists streams at every level.
	Streams = 7

	// Once is the level from which Once may be proposed. Clients can then safely repeat a purge, a
	// deletion or a change of settings; below it, they report an unknown outcome. Below it, closing a
	// connection by force also deletes all its exclusive queues in one step.
	Once = 8
	// RestoredNames is the level from which a restore refuses a message whose exchange or routing key
	// is longer than MaxNameBytes.
	RestoredNames = 8
	// StreamPolicies is the level from which a stream passes over a policy that has a key for queues,
	// and takes the next match, as in RabbitMQ. An existing stream keeps its policy if the change
	// would shorten its retention.
	StreamPolicies = 8
	// Tombstones is the level from which every leader knows the records that keep a session from resuming.
	Tombstones = 8

	// Matched is the level from which log entries and snapshots carry the matches of policies. Below
	// it, a change of policies delays clients for longer.
	Matched = 9
	// OversizedUploads is the level from which the declared size of an upload suffices to refuse it.
	OversizedUploads = 9
	// ParameterShares is the level from which each vhost has a reserved number of parameters. Below
	// it, all vhosts share one limit of 4,096.
	ParameterShares = 9
	// ScopedProducers is the level from which each vhost has its own producer IDs, and Once.Vhost may
	// be set.
	ScopedProducers = 9
	// ShovelTies is the level from which each shovel's parameter has a record of its setter and its
	// ties. Below it, a shovel regains access when a deleted vhost or user is created again.
	ShovelTies = 9
	// SpareDisks is the level from which nodes report their disk space, and may refuse entries.
	// Publishing then continues while a minority has a full disk; below it, one full disk blocks all
	// publishers.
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
	// permissions may have large patterns. The limits rise from 256 policies to 16,384, and from 1,024
	// bytes in a pattern to 40,000. Below it, a{100} counts as 100 characters towards the limit of a
	// pattern.
	LargePolicies = 10

	// LinkedSegments is the level from which message files may refer to bodies in log segments. A new
	// body of 1 KiB to 1 MiB is then stored once. Below it, a body stays in memory until a snapshot
	// writes a copy for each queue.
	LinkedSegments = 11

	// AMQP10 is the level from which nodes serve AMQP 1.0, messages can be annotated, and
	// x-local-random exchanges can be declared.
	AMQP10 = 12

	// MQTT is the level from which nodes serve MQTT. Below it, clients are refused with "server
	// unavailable".
	MQTT = 13

	// Federation is the level from which there are upstreams and x-federation-upstream exchanges.
	Federation = 14

	// ClockOffset is the level from which the cluster clock may differ from real time: see
	// ClockOffset. Below it, a restart of all nodes can expire messages early, and a corrected clock
	// makes TTLs and delays run up to 10% fast or slow.
	ClockOffset = 15
	// MarkRuns is the level from which a leader can withdraw delivery marks: see MarkRuns. Below it,
	// even a planned leader change can mark undelivered messages as redelivered.
	MarkRuns = 15
	// RestoredClusterName is the level from which a restore keeps the default name of a federated
	// cluster.
	RestoredClusterName = 15

	// Deferral is the level from which a PublishOrDefer can be proposed. A shovel or link then stores
	// the messages for a full queue, and keeps serving the exchange's other queues. Below it, one full
	// queue pauses the whole shovel or link.
	Deferral = 16

	// Aliases is the level from which every node can decode an identity with an alias. An LDAP user's
	// user_id may then be the login name.
	Aliases = 17
	// MQTTQueues is the level from which MQTT has separate queues for QoS 0, ChangeSubscriptions and
	// large retained messages. Below it, a session has one queue and at most 1,024 subscriptions, and
	// an unsubscribe can lose waiting messages.
	MQTTQueues = 17
	// Requeue is the level from which a message can be requeued without counting a failed delivery.
	// AMQP 1.0's outcome released uses that.
	Requeue = 17
	// SessionInfo is the highest level of the first release that describes its sessions to other nodes.
	SessionInfo = 17
	// SeveralChannels is the level from which a commit may settle deliveries of several channels.
	SeveralChannels = 17

	// LinkHold is the level from which a restore can hold shovels and federation links. Below it, a
	// restore that asks for that is refused.
	LinkHold = 18
	// SharedBodies is the level from which snapshots and backups copy a body once for all its queues.
	// Below it, a backup has a copy for each queue, and so has a node for a body above 1 MiB.
	SharedBodies = 18

	// RandomExchange is the level from which x-random exchanges can be declared.
	RandomExchange = 19
	// STOMP is the level from which nodes serve STOMP.
	STOMP = 19

	// Clients is the level from which native clients resume their sessions, and a delivery that no
	// application saw can be requeued without a trace in the retry rules. Below it, a leader change
	// deletes a native client's exclusive queues and redelivers its messages, and a prefetched message
	// uses an attempt when its consumer stops.
	Clients = 20

	// Hold is the level from which a restore or a recovery holds messages for their consumers, and a
	// restore can continue the backup's clock or replace a cluster without messages.
	Hold = 21
	// MoveLimits is the level from which a move can stop at every length limit. Below it, a move into
	// a queue with a limit is slower, and can cause a drop if another message arrives at the same
	// moment.
	MoveLimits = 21

	// EarlierTTL is the level from which a policy does not shorten the TTL of queued messages.
	EarlierTTL = 22
	// RabbitMQDefaults is the level from which the parameter for them does not prevent a restore.
	RabbitMQDefaults = 22

	// VhostSetup is the level from which one command creates a vhost with its defaults. These are its
	// limits, its policies and its creator's permission, which a leader change could otherwise leave
	// unset.
	VhostSetup = 23

	// WorkQueues is the level from which a queue can be paused, policies can limit and schedule its
	// deliveries, and delayed messages can have IDs. Below it, pauses, those policy keys,
	// cancellations and delayed messages with x-delay-id are refused.
	WorkQueues = 24

	// HistorySync is the highest level of the first release that copies traffic histories between nodes.
	HistorySync = 25
	// ScheduledCount is the level from which a queue with deliver-at-header is not empty while messages
	// may be due for it.
	ScheduledCount = 25

	// ScaledLimits is the level from which the leader can raise the limits on MQTT sessions, retained
	// messages and users. Below it, they keep their values for a budget of 4 GiB. The limit on
	// connections needs no level.
	ScaledLimits = 26

	// HTTPAuth is the level from which a web service can decide logins: every node can decode its
	// users. Below it, those users are told to try again later.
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

	// DefaultLogin is the level from which the cluster stores the default user's name and password hash.
	// Below it, each node takes them from its own settings.
	DefaultLogin = 29
	// Logouts is the level from which a logout ends a session of the console on every node, and the
	// session of a user whose password Warren checks does not contain that password.
	Logouts = 29
	// TokenSetters is the level from which a shovel is also tied to a stored user who has set it with
	// the tag of a token.
	TokenSetters = 29
	// StreamEntries is the level from which a message of the stream protocol may exceed 1 MiB, and may
	// have the filter value "".
	StreamEntries = 29
	// StreamSegments is the level from which streams keep a segment beyond their retention, if the cluster
	// has RabbitMQ's defaults.
	StreamSegments = 29
	// PendingRetained is the level from which an MQTT session remembers which of its subscriptions have yet
	// to get their retained messages.
	PendingRetained = 29
	// FullTrash is the level from which the trash also takes the messages that are removed although no
	// client has asked for that, and those of streams and MQTT sessions.
	FullTrash = 29
	// RoutedDelays is the level from which an ordinary exchange routes a message with x-delay at once, and
	// new vhosts of a cluster with RabbitMQ's defaults leave that header to delayed exchanges.
	RoutedDelays = 29
	// DueTimes is the level from which deliver-at-header reads more forms of a time, and a job that is
	// due at once replaces the waiting one with its x-delay-id.
	DueTimes = 29
	// PolicyBatches is the level from which one command sets several policies of a vhost.
	PolicyBatches = 29
)
