package cluster

import "time"

// CountAsPaused sleeps for d and makes the node count that time as a pause of its process. Its
// goroutines keep running, so the caller must also disconnect it. Raft's timers then fire before
// any message arrives, which is the worst order after a real pause.
func (n *Node) CountAsPaused(d time.Duration) {
	const step = 10 * time.Millisecond
	for range d / step {
		<-time.After(step)
		n.transport.Clock.Expect(time.Now().Add(-step))
		n.transport.Clock.Expect(time.Now().Add(n.pauseTolerance()))
	}
}

// Disconnect closes the node's port and connections, as the exit of its process does. Close then
// does not transfer the leadership.
func (n *Node) Disconnect() { n.fail(ErrClosed) }
