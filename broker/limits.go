package broker

import "time"

// Defaults of Config.
const (
	defaultEntryBytes = 1000 << 10
	defaultInFlight   = 256 << 20
	defaultSockets    = 131_072 // see fairshare.Scale
)

// Base values of the limits that follow the memory budget: see fairshare.Scale.
const (
	maxSessions     = 65_536
	maxPreHandshake = 16_384 // connections that have not completed their handshake
)

// Limits on what clients can allocate.
const (
	maxChannels        = 2047   // per session
	maxConsumers       = 65_536 // per session
	maxExchangesCached = 256    // per session
	maxListedArguments = 1024   // bytes of a consumer's arguments that are kept for listings
	maxAckTimeout      = 365 * 24 * time.Hour
)

// Intervals of a leadership.
const (
	leadRetry           = 50 * time.Millisecond // delay before a failed leadership restarts in the same term
	verifyTimeout       = 5 * time.Second       // time allowed for a majority to confirm the leadership
	idleInterval        = 10 * time.Second      // interval at which idle dispatchers free their read-ahead buffers
	maintenanceInterval = time.Second
)

// After it has visited all sessions, maintenance omits that for one interval per sessionsPerInterval of
// them, so that its share of the CPU does not grow with their number.
const (
	sessionsPerInterval = 10_000
	maxSkippedIntervals = 29
)
