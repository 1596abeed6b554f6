package dispatch

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/replay"
)

const (
	// ReadAheadCount and ReadAheadBytes bound one read of messages from the replicated state.
	ReadAheadCount = 256
	ReadAheadBytes = 1 << 20
	// MaxStreamUnacked bounds a client's unacknowledged deliveries from streams, apart from one batch
	// per consumer. Prefetch counts do not, because each new consumer may get the same messages again.
	MaxStreamUnacked = 1 << 20
	// ExpireStep is the number of messages that one Expire command removes.
	ExpireStep = 4096

	scatteredBytes = 2 << 20 // bodies and messages in a scatteredReader

	maxFlushBatches = 16   // delivery batches per Flush
	maxMarked       = 8192 // messages that are marked ahead of their delivery (rule 11)
	lightCredit     = 256  // prefetch counts of all consumers of a queue, up to which they are light traffic
	// maxScatteredMarks replaces maxMarked for a fair-key. The replicated state keeps 4,096 runs, and
	// beyond that also marks the messages between them.
	maxScatteredMarks = 2048
	releaseStep       = 4096 // claims that one command releases
	maxEarly          = 1024 // early messages that wait to be scheduled
	scanCount         = 1024 // messages that one batch lists by key or group without delivering them
	knownKeysCount    = 16   // earlier deliveries whose keys are read together

	// The lists of expired and of delayed messages are pruned when they grow to twice their length
	// after the last pruning, plus this many entries.
	skippedSpare  = 1024
	deferredSpare = 1024

	streamBatchBytes  = 256 << 10 // bodies in one read of a stream
	maxKeptBatchBytes = 16 << 20  // undelivered batches of all streams' waiting consumers
	messageBytes      = 256       // estimated memory of a message in a batch, without properties and body

	// A replay's read costs its properties and bodies, plus a charge per message.
	deliveredCost = 1024 // for one that is delivered
	skippedCost   = 128  // for one that a filter skips

	markHorizon    = 20 * time.Millisecond  // added to the commit latency when predicting deliveries
	maxMarkLatency = 100 * time.Millisecond // a slower commit is a stall, and predicts nothing
	markIdleTime   = 250 * time.Millisecond // time without a delivery after which marks are withdrawn

	keptBatchTime = time.Second // how long a stream's consumer may wait before its batch is dropped
	saveInterval  = time.Second // least interval between saves of a position after skipped messages

	unackedRetry    = 250 * time.Millisecond // interval between checks of MaxStreamUnacked
	leaseRetry      = 5 * time.Millisecond   // interval between checks of an expired leader lease
	corruptionRetry = 5 * time.Second        // interval between reads of a corrupt queue
	maxDeferredWait = 200 * time.Millisecond // longest interval between checks for ended retry delays
	pruneInterval   = time.Second            // interval between searches for removed messages in an index
	minRateWait     = time.Millisecond       // shortest wait for a delivery rate
)

var replaySizes = replay.Sizes{Count: ReadAheadCount, Bytes: streamBatchBytes, PacedCount: 64, PacedBytes: 64 << 10,
	MessageBytes: messageBytes, MaxExempt: 16384}
