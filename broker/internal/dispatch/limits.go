package dispatch

import "time"

const (
	// ReadAheadCount and ReadAheadBytes bound one read of messages from the replicated state.
	ReadAheadCount = 256
	ReadAheadBytes = 1 << 20
	// MaxAside is the number of set-aside group messages at which a dispatcher stops reading.
	MaxAside = 16384
	// ExpireStep is the number of messages that one Expire command removes.
	ExpireStep = 4096

	maxFlushBatches = 16   // delivery batches per Flush
	markStep        = 8192 // sequences that one delivery mark covers (rule 11)
	releaseStep     = 4096 // claims that one command releases

	// The lists of skipped and deferred messages are pruned when they exceed twice their live
	// length by this many entries.
	skippedSpare  = 1024
	deferredSpare = 1024

	leaseRetry      = 5 * time.Millisecond   // between checks of an expired leader lease
	corruptionRetry = 5 * time.Second        // between reads of a corrupt queue
	maxDeferredWait = 200 * time.Millisecond // between checks for due deferred messages
	asideInterval   = time.Second            // between scans for removed set-aside messages
)
