package connio

import "time"

// Start has o write its data, on a goroutine that exists only while there is some. That calls ended
// when a write has failed, or when Close has been called and the buffer is empty. Start is not a
// method, because those of Outgoing are public.
func Start(o *Outgoing, ended func(error)) {
	o.ended.Store(&ended)
	o.wake()
}

// Run writes buffered data until a write fails, or until Close has been called and the buffer is
// empty.
func (o *Outgoing) Run() error {
	result := make(chan error, 1)
	Start(o, func(err error) { result <- err })
	return <-result
}

func (o *Outgoing) wake() {
	if o.ended.Load() != nil && o.writer.Wake() {
		go o.runWriter()
	}
}

func (o *Outgoing) runWriter() {
	for {
		closed, large, err := o.writeAll()
		if closed || err != nil {
			(*o.ended.Load())(err)
			return
		}
		if large && o.writer.Sleep(bufferRetention, nil) {
			continue
		}
		if large {
			o.releaseBuffers()
		}
		if !o.writer.Wait(nil) {
			o.releaseBuffers()
			return
		}
	}
}

// writeAll writes until the buffer is empty. It reports whether o was closed by then, and whether
// it keeps a large buffer.
func (o *Outgoing) writeAll() (closed, large bool, err error) {
	for err == nil {
		o.mu.Lock()
		o.collect() // even before a large message, since more of them may follow without a gap
		switch b := o.buf; {
		case len(o.large) > 0:
			o.mu.Unlock()
			err = o.writeLarge()
		case len(b) > 0:
			o.buf, o.spare, o.writing = o.spare[:0], nil, len(b)
			o.mu.Unlock()
			err = o.write(b)
			o.finishWrite(b, err)
		default:
			if o.buf, o.spare = o.spare[:0], nil; o.shouldKeep(b) {
				o.spare = b
			}
			closed, large = o.closed, max(cap(o.buf), cap(o.spare)) > smallBuffer
			o.mu.Unlock()
			return closed, large, nil
		}
	}
	return true, false, err
}

// releaseBuffers frees the buffers that hold no data.
func (o *Outgoing) releaseBuffers() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.spare = nil; len(o.buf) == 0 {
		o.buf = nil
	}
}

// write writes all of b. The timeout applies to each chunk, so a slow client only needs to make
// progress.
func (o *Outgoing) write(b []byte) error {
	for len(b) > 0 {
		o.beginChunk()
		n, err := o.conn.Write(b[:min(len(b), writeChunk)])
		if err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

func (o *Outgoing) finishWrite(b []byte, err error) {
	o.mu.Lock()
	o.writing, o.writeBegan = 0, time.Time{}
	if o.slowCheck != nil {
		o.slowCheck.Stop()
	}
	if o.shouldKeep(b) {
		o.spare = b[:0]
	}
	if err != nil {
		o.closed, o.buf, o.pending = true, nil, nil
		o.dropLarge(len(o.large))
		o.stopHeartbeats()
	}
	o.account()
	drained := o.throttled && o.waiting() < highWater
	if drained {
		o.throttled = false
	}
	o.wakeWaiters()
	o.mu.Unlock()
	if drained && o.drained != nil {
		o.drained()
	}
}

// shouldKeep reports whether a buffer is worth reusing. Large buffers are kept only while they are
// needed, or every connection that once had a backlog would retain megabytes. The caller holds mu.
func (o *Outgoing) shouldKeep(b []byte) bool {
	switch {
	case cap(b) <= smallBuffer:
		return true
	case cap(b) > maxSpareBuffer:
		return false
	case len(b) >= cap(b)/8:
		o.lastFilled = time.Now()
		return true
	}
	return time.Since(o.lastFilled) < bufferRetention
}

// Beat arranges for heartbeat to be called whenever nothing has been written for the duration idle.
// A duration of zero disables heartbeats.
func (o *Outgoing) Beat(idle time.Duration, heartbeat func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stopHeartbeats()
	if idle > 0 && heartbeat != nil && !o.closed {
		o.idle, o.heartbeat, o.lastWrite = idle, heartbeat, time.Now()
		o.beats = time.AfterFunc(idle, o.beatIfIdle)
	}
}

func (o *Outgoing) beatIfIdle() {
	o.mu.Lock()
	if o.beats == nil {
		o.mu.Unlock()
		return
	}
	left, heartbeat := o.idle-time.Since(o.lastWrite), o.heartbeat
	due := left <= 0 && o.waiting() == 0
	if left <= 0 {
		left = o.idle
	}
	o.beats.Reset(left)
	o.mu.Unlock()
	if due {
		heartbeat()
	}
}

// stopHeartbeats requires mu.
func (o *Outgoing) stopHeartbeats() {
	if o.beats != nil {
		o.beats.Stop()
		o.beats = nil
	}
}
