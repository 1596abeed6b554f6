package term

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// idleIntervals is the number of intervals, 12 hours by default, after which an idle leader audits
// again. A node keeps the log segment with its last command, so only a new one lets that segment expire.
const idleIntervals = 4320

// Auditor writes the leader's state hash to the log. Not safe for concurrent use.
type Auditor struct {
	Machine *fsm.Machine
	System  *proposer.Queue
	Every   time.Duration
	Suspect func(fsm.Audit) // compares a hash with those of the other nodes

	auditedAt time.Time
	postedAt  time.Time // of the last audit
	audited   uint64    // the expected index of the last audit's entry
	pending   fsm.Audit // posted, but not compared yet
}

// Start begins the first interval.
func (a *Auditor) Start() { a.auditedAt, a.postedAt = time.Now(), time.Now() }

// Tick posts an audit if one is due, and otherwise has the previous one compared.
func (a *Auditor) Tick() {
	if time.Since(a.auditedAt) >= a.Every {
		a.auditedAt = time.Now()
		index, hash := a.Machine.Hash()
		// Skip the audit if the previous audit is the only new entry.
		if index > a.audited+1 || time.Since(a.postedAt) >= idleIntervals*a.Every {
			a.audited, a.postedAt = index+1, a.auditedAt
			a.pending = fsm.Audit{Index: index, Version: a.Machine.HashVersion(), Hash: hash}
			a.System.Post(a.pending)
		}
	} else if a.pending.Index > 0 {
		// An audit carries the leader's own hash, so it cannot reveal that the leader has diverged.
		a.Suspect(a.pending)
		a.pending = fsm.Audit{}
	}
}
