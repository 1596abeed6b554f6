package dispatch

// StreamReader returns the consumer's reader, or nil if its queue is not a stream or it has not
// joined yet. Unlike the field Reader, it is safe to use while the consumer joins.
func (c *Consumer) StreamReader() *StreamReader {
	if !c.Dispatcher.IsStream() {
		return nil
	}
	c.window.mu.Lock()
	defer c.window.mu.Unlock()
	return c.Reader
}
