package term

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Auditor writes the leader's state hash to the log. Not safe for concurrent use.
type Auditor struct {
	Machine *fsm.Machine
	System  *proposer.Queue
	Every   time.Duration
	Suspect func(fsm.Audit) // compares a hash with those of the other nodes

	auditedAt time.Time
	audited   uint64    // the expected index of the last audit's entry
	pending   fsm.Audit // posted, but not compared yet
}

// Start begins the first interval.
func (a *Auditor) Start() { a.auditedAt = time.Now() }

// Tick posts an audit if one is due, and otherwise has the previous one compared.
func (a *Auditor) Tick() {
	if time.Since(a.auditedAt) >= a.Every {
		a.auditedAt = time.Now()
		index, hash := a.Machine.Hash()
		if index > a.audited+1 { // skip the audit if the previous audit is the only new entry
			a.audited = index + 1
			a.pending = fsm.Audit{Index: index, Version: a.Machine.HashVersion(), Hash: hash}
			a.System.Post(a.pending)
		}
	} else if a.pending.Index > 0 {
		// An audit carries the leader's own hash, so it cannot reveal that the leader has diverged.
		a.Suspect(a.pending)
		a.pending = fsm.Audit{}
	}
}
