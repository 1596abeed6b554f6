package dispatch

import "time"

// Probe lets tests of the whole broker hold a dispatcher's lock, as a slow disk read does, and
// inspect its state. The server does not use it.
type Probe struct{ d *Dispatcher }

// Probe returns the dispatcher's Probe.
func (d *Dispatcher) Probe() Probe { return Probe{d} }

// Lock acquires the dispatcher's lock. All other methods except RetryDelay require it.
func (p Probe) Lock() { p.d.mu.Lock() }

// Unlock releases the dispatcher's lock.
func (p Probe) Unlock() { p.d.mu.Unlock() }

// DeliverAndUnlock delivers one batch and releases the lock.
func (p Probe) DeliverAndUnlock() { p.d.deliverBatch() }

// ExpireZeroTTL expires the messages with a TTL of zero that no consumer can take, as happens when
// a consumer joins or a get begins.
func (p Probe) ExpireZeroTTL() { p.d.expireZeroTTL() }

// HasReadyConsumer reports whether any consumer can take a message.
func (p Probe) HasReadyConsumer() bool { return p.d.pick() != nil }

// RetryDelay returns when the delivery loop would run without a wake-up, or 0 for never.
func (p Probe) RetryDelay() time.Duration { return p.d.retryDelay() }

// ProbeState is a snapshot of a dispatcher's internal state.
type ProbeState struct {
	Cursor       uint64 // next sequence to read at the default priority
	ReadAhead    int    // read but undelivered messages at the default priority
	Unacked      int
	ClaimsAdding int  // commands in flight that add claims
	OverBudget   bool // the next message is waiting for the output budget
}

// State returns the dispatcher's current state.
func (p Probe) State() ProbeState {
	d := p.d
	s := ProbeState{Cursor: d.cursor, ReadAhead: len(d.ahead), Unacked: d.unacked.n, OverBudget: d.overBudget}
	if d.claims != nil {
		s.ClaimsAdding = d.claims.adding
	}
	return s
}
