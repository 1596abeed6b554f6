package fsm

// A vhost with max-bytes refuses publishes that would take the total size of its bodies over the
// limit, like a queue with reject-publish overflow. The message is then refused for all queues.
// Messages already in the vhost can still be dead-lettered, released after a delay, or moved.

// checkVhostBytes refuses a publish that would exceed its vhost's max-bytes limit. It skips routing
// in the common case that a copy for every queue would fit.
func (s *state) checkVhostBytes(e *exchange, p *Publish) Result {
	v := e.vhost
	if v.limits.bytes == 0 || s.entry.capacityChecked {
		return Result{}
	}
	body := s.bodyBytes(p)
	if v.hasCapacity(body*uint64(len(v.queues)+1)) || v.hasCapacity(s.growth(e, p, body)) {
		return Result{}
	}
	s.counters.refusedMaxBytes++
	return refuse(QueueFull, "the message would exceed the limit of vhost '%s': its queues hold %d of at most %d bytes (max-bytes)", v.name, v.bytes, v.limits.bytes-1)
}

// hasCapacity reports whether the vhost can store that many more bytes. Zero bytes always fit.
func (v *vhost) hasCapacity(bytes uint64) bool {
	return bytes == 0 || v.limits.bytes == 0 || v.bytes+bytes < v.limits.bytes
}

// bodyBytes returns the body size of a publish. Its upload, if any, must exist.
func (s *state) bodyBytes(p *Publish) uint64 {
	if p.Upload != 0 {
		return s.upload(p.Session, p.Upload).total
	}
	return uint64(len(p.Body))
}

// growth returns the bytes that a publish would add to its vhost: one body for each destination
// queue that has not seen the message.
func (s *state) growth(e *exchange, p *Publish, body uint64) (bytes uint64) {
	if delayOf(p.Properties) > 0 {
		return body
	}
	for _, q := range s.router.route(e, p.RoutingKey, p.Properties) {
		if !q.window.has(p.Properties, s.clock) {
			bytes += body
		}
	}
	return bytes
}

// has reports whether w has already seen a message with these properties. Unlike checkDuplicate, it
// does not count the duplicate.
func (w *dedupWindow) has(properties []byte, now int64) bool {
	if w == nil {
		return false
	}
	k, ok := w.rules.keyOf(properties)
	if !ok {
		return false
	}
	at, ok := w.positions[k]
	return ok && !w.isExpired(at, now)
}

// findFullVhostForTx returns a vhost whose max-bytes limit the transaction's publishes would
// exceed, or nil. The transaction's settles free no capacity.
func (s *state) findFullVhostForTx(c *Transaction) *vhost {
	var grown map[*vhost]uint64
	for _, o := range c.Operations {
		p, ok := o.(*Publish)
		if !ok || s.vhosts[p.Vhost].limits.bytes == 0 || s.hasTakenEffect(p) {
			continue
		}
		if grown == nil {
			grown = make(map[*vhost]uint64)
		}
		v := s.vhosts[p.Vhost]
		e := v.exchanges[p.Exchange]
		if e.window.has(p.Properties, s.clock) {
			continue
		}
		if grown[v] += s.growth(e, p, s.bodyBytes(p)); !v.hasCapacity(grown[v]) {
			return v
		}
	}
	return nil
}
