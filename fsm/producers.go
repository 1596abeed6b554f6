package fsm

import (
	"fmt"
	"math"

	"github.com/warrenmq/warren/fsm/internal/tables/producer"
	"github.com/warrenmq/warren/fsm/store"
)

// producerScope returns the number under which a vhost's producers are recorded.
func (s *state) producerScope(vhost uint64) uint64 {
	if s.featureLevel < LevelScopedProducers {
		return producer.Unscoped
	}
	return vhost
}

func (s *state) findProducer(vhost uint64, id []byte) producer.History {
	return s.producers.Find(s.producerScope(vhost), id)
}

// recordPublish records that p took effect in v.
func (s *state) recordPublish(known producer.History, v *vhost, p *Publish, routed uint32) {
	s.producers.Record(known, s.producerScope(v.number), p.Producer, p.Sequence, routed, s.clock)
	s.enforceProducerLimit(v)
}

// enforceProducerLimit makes the producers of v fit max-topology-bytes. Like deduplication values,
// they do not share the limit with the topology.
func (s *state) enforceProducerLimit(v *vhost) {
	if v.limits[limitTopologyBytes] != 0 {
		s.producers.Shrink(v.number, uint64(v.limits.value(limitTopologyBytes)))
	}
}

func (s *state) applyOnce(c *Once) Result {
	known := s.findProducer(c.Vhost, c.Client)
	if producer.TooOld(known.Highest(), c.Number) {
		return refuse(SequenceTooOld, "the outcome of request %d is no longer known", c.Number)
	}
	if _, ok := known.Outcome(c.Number); ok {
		return refuse(PreconditionFailed, "the request has already taken effect")
	}
	r := s.dispatch(c.Command)
	if r.Code != OK {
		return r
	}
	// The command may have deleted the vhost or dropped producers, so both are looked up now.
	scope := uint64(producer.Unscoped)
	if v := s.vhosts[c.Vhost]; v != nil {
		scope = v.number
		defer s.enforceProducerLimit(v)
	}
	s.producers.Record(s.producers.Find(scope, c.Client), scope, c.Client, c.Number,
		uint32(min(r.Messages, math.MaxInt32)), s.clock)
	return r
}

// Outcome is OutcomeIn for a Once without a vhost.
func (m *Machine) Outcome(client []byte, number uint64) (messages uint64, ok bool) {
	return m.OutcomeIn(producer.Unscoped, client, number)
}

// OutcomeIn reports whether a Once with this client and number, and this vhost or none, has
// succeeded, and its Result.Messages.
func (m *Machine) OutcomeIn(vhost uint64, client []byte, number uint64) (messages uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n, ok := stateOf(m).findProducer(vhost, client).Outcome(number)
	return uint64(n), ok
}

// producerVhost returns the vhost of i.Producers[n].
func (i *image) producerVhost(n int) uint64 {
	if n < len(i.v11.ProducerVhosts) {
		return i.v11.ProducerVhosts[n]
	}
	return producer.Unscoped
}

func (i *image) loadProducers(l *loader) error {
	l.producers.LastStamp = i.LastStamp
	for n, p := range i.Producers {
		vhost := i.producerVhost(n)
		if vhost != producer.Unscoped && l.vhosts[vhost] == nil {
			return fmt.Errorf("%w: producer %q has no vhost %d", store.ErrManifest, p.ID, vhost)
		}
		l.producers.Load(vhost, p)
	}
	return nil
}

func (c *imageCheck) checkProducers() {
	for n, p := range c.Producers {
		c.Unique("producer", c.producerVhost(n), p.ID)
		valid := p.Stamp <= c.LastStamp && (n == 0 || c.Producers[n-1].Stamp < p.Stamp) && p.Valid()
		c.Require(valid, "producer", p.ID, "is inconsistent")
	}
}
