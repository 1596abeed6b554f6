package fsm

import "maps"

type modelProducerKey struct {
	vhost uint64 // 0 if recorded below LevelScopedProducers
	id    string
}

func (m *model) producerKey(p *Publish) modelProducerKey {
	if m.featureLevel < LevelScopedProducers {
		return modelProducerKey{0, string(p.Producer)}
	}
	return modelProducerKey{p.Vhost, string(p.Producer)}
}

// history returns the record that has seen p, or nil, and the highest sequence of p's producer.
func (m *model) history(p *Publish) (first *modelProducer, highest uint64) {
	for _, key := range []modelProducerKey{{0, string(p.Producer)}, m.producerKey(p)} {
		if known := m.producers[key]; known != nil {
			highest = max(highest, known.highest)
			if _, ok := known.seen[p.Sequence]; ok {
				first = known
			}
		}
	}
	return first, highest
}

func (m *model) dropProducers(v *modelVhost) {
	maps.DeleteFunc(m.producers, func(key modelProducerKey, _ *modelProducer) bool { return key.vhost == v.number })
}
