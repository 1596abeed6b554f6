package fsm

// DeathHandling is what a queue does with a message that is rejected, expires or exceeds a limit.
type DeathHandling uint8

// The values of DeathHandling.
const (
	Discard     DeathHandling = iota // the queue has no dead-letter exchange
	AtMostOnce                       // the dead letter is dropped if no queue accepts it
	AtLeastOnce                      // the dead letter is retained until it is accepted
)

// Deaths counts the messages that left delivery without an acknowledgement. The counts are neither
// hashed nor part of snapshots.
type Deaths struct {
	Messages [DeliveryLimit + 1][AtLeastOnce + 1]uint64 // by Reason and DeathHandling
	// Confirmed counts the dead letters of AtLeastOnce queues that another queue accepted.
	Confirmed uint64
}

// deadLetters reports whether q passes on the messages that die for a reason. The backlog of a queue for
// QoS 0 must not fill other queues.
func (q *queue) deadLetters(reason Reason) bool {
	return q.rules.DeadLetter && (!q.forQoS0 || reason == Rejected)
}

// countDeaths counts n messages of q for the current entry.
func (s *state) countDeaths(q *queue, reason Reason, n uint64) {
	handling := AtMostOnce
	if !q.deadLetters(reason) {
		handling = Discard
	} else if q.rules.RetainDeadLetters {
		handling = AtLeastOnce
	}
	s.entry.deaths.Messages[reason][handling] += n
}

// Add adds other to d.
func (d *Deaths) Add(other *Deaths) {
	for reason := range d.Messages {
		for handling := range d.Messages[reason] {
			d.Messages[reason][handling] += other.Messages[reason][handling]
		}
	}
	d.Confirmed += other.Confirmed
}
