package fsm

import (
	"slices"
	"strings"
)

// createVhost creates a vhost with the default and amq.* exchanges.
func (s *state) createVhost(name string) *vhost {
	v := s.insertVhost(s.nextNumber(), name, resourceLimits{})
	for _, e := range []struct {
		name, kind string
		internal   bool
	}{{"", direct, false}, {"amq.direct", direct, false}, {"amq.fanout", fanout, false}, {"amq.headers", headers, false},
		{"amq.match", headers, false}, {"amq.rabbitmq.trace", topic, true}, {"amq.topic", topic, false}} {
		s.insertExchange(&exchange{number: s.nextNumber(), vhost: v, name: e.name, kind: e.kind, durable: true, internal: e.internal})
	}
	return v
}

func (s *state) insertVhost(number uint64, name string, limits resourceLimits) *vhost {
	v := &vhost{number: number, name: name, limits: limits, exchanges: make(map[string]*exchange), queues: make(map[string]*queue),
		bindings: make(map[bindingKey]*binding), delayedByExchange: make(map[string]uint64),
		grants: make(map[string]*grant), delayQueues: make(map[*exchange]*queue),
		effective: make(map[policyPair]*effectivePolicy)}
	s.vhosts[number], s.vhostNames[name] = v, v
	v.hash = v.digest()
	s.sum += v.hash
	return v
}

func (s *state) applyPutVhost(c *PutVhost) Result {
	if s.vhostNames[c.Name] != nil {
		return Result{}
	}
	if r := checkNames(nil, c.Name); r.Code != OK {
		return r
	}
	if c.Name == "" {
		return refuse(PreconditionFailed, "a virtual host needs a name")
	}
	s.recordVhost(EventVhostCreated, s.createVhost(strings.Clone(c.Name)))
	s.addEventExchange()
	return Result{Created: true}
}

func (s *state) applyDeleteVhost(c *DeleteVhost) Result {
	v := s.vhostNames[c.Name]
	if v == nil {
		return refuse(NotFound, "no virtual host '%s'", c.Name)
	}
	if v.settings.Protected {
		return refuse(PreconditionFailed, "virtual host '%s' is protected from deletion", c.Name)
	}
	v.catalog = catalog{} // rather than object by object
	for _, q := range sortedQueues(v.queues) {
		s.deleteQueue(q)
	}
	for _, q := range s.dying {
		if q.vhost == v { // without the vhost, the queue's dead letters can no longer be routed
			s.removeQueue(q)
		}
	}
	if v.delayed != nil {
		s.deleteQueue(v.delayed)
	}
	for exchange, n := range v.delayedByExchange {
		s.countDelayed(v, exchange, -int(n))
	}
	for _, e := range v.exchanges {
		s.deleteExchange(e)
	}
	for _, p := range slices.Concat(v.policies, v.operatorPolicies) {
		s.sum -= p.hash
	}
	s.removeVhostPermissions(v)
	s.removeVhostParameters(v)
	s.setVhostSettings(v, VhostSettings{})
	s.entry.accessChanged = true
	s.recordVhostDeleted(v)
	delete(s.vhosts, v.number)
	delete(s.vhostNames, v.name)
	s.sum -= v.hash
	return Result{}
}

// A vhost with max-bytes refuses publishes that would take the total size of its bodies over the
// limit, like a queue with reject-publish overflow. The message is then refused for all queues.
// Messages already in the vhost can still be dead-lettered, released after a delay, or moved.

// checkVhostBytes refuses a publish that would exceed its vhost's max-bytes limit. It skips routing
// in the common case that a copy for every queue and delaying exchange would fit.
func (s *state) checkVhostBytes(e *exchange, p *Publish) Result {
	v := e.vhost
	if v.limits[limitBytes] == 0 || s.entry.capacityChecked {
		return Result{}
	}
	body := s.bodyBytes(p)
	if v.hasCapacity(body*uint64(len(v.queues)+len(v.exchanges))) || v.hasCapacity(s.growth(e, p, body, false)) {
		return Result{}
	}
	s.counters.refusedMaxBytes++
	return refuse(QueueFull, "the message would exceed the limit of vhost '%s': its queues hold %d of at most %d bytes (max-bytes)", v.name, v.bytes, v.limits[limitBytes]-1)
}

// hasCapacity reports whether the vhost can store that many more bytes. Zero bytes always fit.
func (v *vhost) hasCapacity(bytes uint64) bool {
	return bytes == 0 || v.limits[limitBytes] == 0 || v.bytes+bytes < v.limits[limitBytes]
}

// bodyBytes returns the body size of a publish. Its upload, if any, must exist.
func (s *state) bodyBytes(p *Publish) uint64 {
	if p.Upload != 0 {
		return s.upload(p.Session, p.Upload).total
	}
	return uint64(len(p.Body))
}

// growth returns the bytes that a publish would add to its vhost: one body for each exchange that
// delays it and each destination queue that has not seen it. See queue.wouldDeduplicate for
// settles.
func (s *state) growth(e *exchange, p *Publish, body uint64, settles bool) (bytes uint64) {
	for _, q := range s.route(e, p.RoutingKey, p.Properties, fromPublisher) {
		if !q.wouldDeduplicate(p.Properties, s.clock, settles) {
			bytes += body
		}
	}
	return bytes + body*uint64(len(s.router.delays))
}

// findFullVhostForTx returns a vhost whose max-bytes limit the transaction's publishes would
// exceed, or nil. Bytes that the transaction's acks and rejects would free are not taken into
// account.
func (s *state) findFullVhostForTx(c *Transaction) *vhost {
	var grown map[*vhost]uint64
	settles := hasSettles(c)
	for _, o := range c.Operations {
		p, ok := o.(*Publish)
		if !ok || s.vhosts[p.Vhost].limits[limitBytes] == 0 || s.hasTakenEffect(p) {
			continue
		}
		if grown == nil {
			grown = make(map[*vhost]uint64)
		}
		v := s.vhosts[p.Vhost]
		e := v.exchanges[p.Exchange]
		if e.publishWindow().has(p.Properties, s.clock) {
			continue
		}
		if grown[v] += s.growth(e, p, s.bodyBytes(p), settles); !v.hasCapacity(grown[v]) {
			return v
		}
	}
	return nil
}
