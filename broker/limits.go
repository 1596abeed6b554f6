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

	bootsRetry          = 10 * time.Millisecond
	leadRetry           = 50 * time.Millisecond // after a leadership failed within its term
	verifyTimeout       = 5 * time.Second
	idleInterval        = 10 * time.Second // after which a queue that hands out nothing lets go of what it has read
	maintenanceInterval = time.Second
)
