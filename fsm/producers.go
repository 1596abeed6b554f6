package fsm

import (
	"fmt"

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

// producerVhost returns the vhost of i.Producers[n].
func (i *image) producerVhost(n int) uint64 {
	if n < len(i.v11.ProducerVhosts) {
		return i.v11.ProducerVhosts[n]
	}
	return producer.Unscoped
}

func (s *state) restoreProducer(vhost uint64, p producer.Image) error {
	if vhost != producer.Unscoped && s.vhosts[vhost] == nil {
		return fmt.Errorf("%w: producer %q has no vhost %d", store.ErrManifest, p.ID, vhost)
	}
	s.producers.Load(vhost, p)
	return nil
}
