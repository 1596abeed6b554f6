package client

// ReportLostQueue lets the tests with a real broker call queueLost.
func (c *Connection) ReportLostQueue(name string) { c.requests.queueLost(name) }

// PendingRequests returns the number of requests that wait for a reply.
func (c *Connection) PendingRequests() int {
	c.requests.mu.Lock()
	defer c.requests.mu.Unlock()
	return len(c.requests.queue.pending)
}
