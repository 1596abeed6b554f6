package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// maxElectionDoublings limits how many times the election timeout is doubled.
const maxElectionDoublings = 3

// electionBackoff doubles the election timeout after each election without a winner. A voter needs
// four sequential fsyncs to grant a vote, and the candidate needs as many while its timer is
// already running. On slow disks, a fixed timeout would end every election before the votes arrive.
type electionBackoff struct {
	raft        *raft.Raft
	base        time.Duration // the configured election timeout
	lastLedTerm uint64        // the last term that had a leader
}

// update adjusts the election timeout to the current leadership.
func (b *electionBackoff) update(now Leadership) {
	if now.Server != "" || b.lastLedTerm == 0 {
		b.lastLedTerm = now.Term
	}
	// A running election keeps its timeout; the new value applies to the next election.
	timeout := b.base << min(now.Term-b.lastLedTerm, maxElectionDoublings)
	config := b.raft.ReloadableConfig()
	if config.ElectionTimeout != timeout {
		config.ElectionTimeout = timeout
		_ = b.raft.ReloadConfig(config) // cannot fail: the timeout is never below the configured one
	}
}
