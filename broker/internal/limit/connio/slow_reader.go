package connio

import "time"

// AllowSlowReader lets a write of o outlast writeTimeout while no other client needs its memory. The
// caller must close the connection when its client falls silent. It is not a method, because those of
// Outgoing are public.
func AllowSlowReader(o *Outgoing) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.slowCheck = time.AfterFunc(writeTimeout, o.checkSlowWrite)
	o.slowCheck.Stop()
}

// beginChunk starts the time limit of one write to the socket.
func (o *Outgoing) beginChunk() {
	now := time.Now()
	deadline := now.Add(writeTimeout)
	o.mu.Lock()
	o.writeBegan, o.lastWrite = now, now
	if o.slowCheck != nil { // a deadline that has passed cannot be extended under TLS
		deadline = time.Time{}
		o.slowCheck.Reset(writeTimeout)
	}
	o.mu.Unlock()
	_ = o.conn.SetWriteDeadline(deadline)
}

// checkSlowWrite fails a write that has taken writeTimeout, once its memory is needed: slow readers leave
// half of the budget to the others. A full buffer also keeps the connection from reading heartbeats.
func (o *Outgoing) checkSlowWrite() {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch b := o.budget; {
	case o.writeBegan.IsZero() || time.Since(o.writeBegan) < writeTimeout:
	case o.waiting() >= MaxBuffered, b != nil && b.Used() >= b.limit/2,
		len(o.large) > 0 && b.pool().Contended(int64(o.large[0].body)):
		_ = o.conn.SetWriteDeadline(o.writeBegan)
	default:
		o.slowCheck.Reset(time.Second)
	}
}
