package broker

import "time"

// Bounds of what clients can make grow.
const (
	defaultEntryBytes  = 1000 << 10 // Config.EntryBytes
	defaultInFlight    = 256 << 20  // Config.MaxInFlight
	maxSessions        = 65_536
	defaultSockets     = 131_072 // Config.MaxSockets
	maxPreHandshake    = 16_384  // connections that have not said yet who they are
	maxChannels        = 2047    // of a session
	maxConsumers       = 65_536  // of a session
	maxListedArguments = 1024    // bytes of a consumer's arguments that lists can show; more are not kept
	maxExchangesCached = 256     // of a session
	maxAckTimeout      = 365 * 24 * time.Hour
	dropStep           = 1000 // objects that one command of a leadership's start deletes

	maxConcurrentQueues = 32      // queues whose dead letters are routed at once
	throttledRate       = 1 << 20 // a second of dead letters, and of delayed messages, while publishes are held up

	trimStep    = 4096 // messages that one command drops of a queue whose limit was lowered
	expireBytes = 4096 // what such a command takes in an entry, about

	corruptionRetry     = 5 * time.Second
	bootsRetry          = 10 * time.Millisecond
	leadRetry           = 50 * time.Millisecond // after a leadership failed within its term
	verifyTimeout       = 5 * time.Second
	idleInterval        = 10 * time.Second // after which a queue that hands out nothing lets go of what it has read
	maintenanceInterval = time.Second
	expiryInterval      = 100 * time.Millisecond
	releaseInterval     = 50 * time.Millisecond
	releaseStep         = 1024            // delayed messages that are on their way to their queues at once
	expiryIdle          = time.Second     // a queue in which all that is due is held is left alone
	deadRetry           = 5 * time.Second // dead letters that reached no queue and are kept; doubles up to the next
	maxDeadRetry        = time.Minute
)
