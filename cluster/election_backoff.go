package cluster

import "time"

// maxElectionDoublings limits how many times the election timeout is doubled.
const maxElectionDoublings = 3

// electionBackoff doubles the election timeout after each election without a winner. A voter needs
// four sequential fsyncs to grant a vote, and the candidate needs as many while its timer is
// already running. On slow disks, a fixed timeout would end every election before the votes arrive.
type electionBackoff struct {
	base        time.Duration // the configured election timeout
	lastLedTerm uint64        // the last term that had a leader
}

// timeout returns the election timeout for the current leadership.
func (b *electionBackoff) timeout(now Leadership) time.Duration {
	if now.Server != "" || b.lastLedTerm == 0 {
		b.lastLedTerm = now.Term
	}
	return b.base << min(now.Term-b.lastLedTerm, maxElectionDoublings)
}
