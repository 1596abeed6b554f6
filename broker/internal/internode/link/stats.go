package link

import "time"

// Loss is why a session could not resume. The values are sent between nodes and never change.
type Loss uint8

// The causes of a loss. An End event for any other reason has none.
const (
	LostNoLeader Loss = iota + 1 // no leader served the holder in time
	LostLate                     // the holder reported after the leader had stopped waiting
	LostReceipts                 // the leader does not know which operations took effect
	LostRefused                  // the session was ended meanwhile, or its user or vhost is gone

	losses
)

// Stats holds the metrics of a holder. Counters are cumulative since the process started.
type Stats struct {
	Held      int
	Resumed   uint64
	Lost      [losses]uint64 // by Loss
	LastPause time.Duration  // from the last contact with a leader until the next one was ready
	Linked    bool           // a leader is serving the holder
}

// Socket holds a connection's traffic since its previous Socket.
type Socket struct {
	Reads, Received int64 // calls and bytes
	Writes, Sent    int64
	Pending         int64 // current bytes that wait to be written
}
