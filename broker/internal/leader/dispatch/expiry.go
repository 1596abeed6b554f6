package dispatch

import (
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// PrepareExpiry selects the expired, undelivered messages up to sequence last. It returns a
// function that builds their Expire command when the proposer assembles the log entry. The
// selection is made now because it needs the dispatcher's lock, for which the proposer must not
// wait.
//
// Messages that are not due yet are scheduled instead. The selected messages are never delivered
// (rule 3), unless a policy extends their TTL first, in which case the command is empty. now is the
// time on the log's clock. thaws is the value that Thaws returned before the caller called Flush.
func (d *Dispatcher) PrepareExpiry(now int64, last uint64, thaws int) func() fsm.Command {
	machine, number := d.env.Machine, d.queue.Number
	mayExpire := d.spareEarly(now)
	d.mu.Lock()
	defer d.mu.Unlock()
	lifetimes := machine.LifetimesVersion()
	var due []uint64
	if d.frozen == 0 && d.thaws == thaws { // if deliveries were suspended, consumers may still take the messages
		for _, sequence := range machine.ExpiredIn(number, now, ExpireStep+d.unacked.n) {
			if sequence <= last && !d.unacked.has(sequence) && mayExpire(sequence) {
				due = append(due, sequence)
				d.zeroTTLMark = max(d.zeroTTLMark, sequence)
			}
		}
	}
	if d.claims != nil {
		d.expireClaimed(due)
	}
	return func() fsm.Command {
		if machine.LifetimesVersion() != lifetimes {
			due = nil
		}
		return &fsm.Expire{Queue: number, Runs: ToRuns(due)}
	}
}

// isExpired reports whether a message's TTL forbids delivering it. A message with a TTL of zero can
// only go to a consumer that is already waiting. It therefore expires if it was requeued, or if
// aside says that it had to wait for its group's consumer. The caller holds mu.
func (d *Dispatcher) isExpired(m *fsm.Message, aside bool) bool {
	switch {
	case m.Expires == 0:
		return false
	case m.Expires < 0:
		return aside || m.DeliveryCount+m.Uncounted > 0 || m.Sequence <= d.zeroTTLMark
	}
	return m.ExpiredAt(d.env.Clock.Now())
}

// skipIfUntimely reports whether a message is expired or its retry delay has not ended. If so, it
// records the message so that it can be reconsidered later. The caller holds mu.
func (d *Dispatcher) skipIfUntimely(m *fsm.Message) bool {
	if d.isExpired(m, false) {
		d.skipped.add(m.Sequence, d)
		return true
	}
	return d.deferIfEarly(m)
}

// skippedExpired lists the messages that were skipped because they had expired. They are removed
// from the queue soon, unless a policy extends their TTL. Guarded by the dispatcher's mu.
type skippedExpired struct {
	sequences []uint64
	limit     int // length at which removed messages are pruned
}

func (p *skippedExpired) add(sequence uint64, d *Dispatcher) {
	if p.sequences = append(p.sequences, sequence); len(p.sequences) > p.limit {
		p.sequences = slices.DeleteFunc(p.sequences, d.isGone)
		p.limit = 2*len(p.sequences) + skippedSpare
	}
}

// refreshTTLs discards the read-ahead and reconsiders skipped messages after a policy has changed
// TTLs. The caller holds mu.
func (d *Dispatcher) refreshTTLs() {
	machine := d.env.Machine
	version := machine.LifetimesVersion()
	if version == d.ttlVersion {
		return
	}
	d.ttlVersion = version
	d.dropAllReadAhead()
	for _, sequence := range d.skipped.sequences { // the policy may have extended these messages' TTL
		d.putBack(sequence)
	}
	d.skipped = skippedExpired{}
}

// expireZeroTTL marks the queue's current messages with a TTL of zero as expired, unless a consumer
// is about to receive them. The caller holds mu.
func (d *Dispatcher) expireZeroTTL() {
	if d.frozen == 0 && d.pick() == nil {
		d.zeroTTLMark = max(d.zeroTTLMark, d.env.Machine.LastSequence(d.queue.Number))
	}
}
