package route

// The exchange types.
const (
	Direct         = "direct"
	Fanout         = "fanout"
	Topic          = "topic"
	Headers        = "headers"
	DelayedMessage = "x-delayed-message"       // routes like the type named by x-delayed-type
	ConsistentHash = "x-consistent-hash"       // routes to one destination; binding keys are weights
	ModulusHash    = "x-modulus-hash"          // routes to one destination; binding keys are ignored
	LocalRandom    = "x-local-random"          // like ModulusHash, but the time and the properties count too
	Random         = "x-random"                // like LocalRandom, but the place in the log counts too
	Deduplicating  = "x-message-deduplication" // routes like fanout, except duplicates
	Federating     = "x-federation-upstream"   // routes like fanout, within the limit of hops
)
