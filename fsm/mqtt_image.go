package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/retained"
	"github.com/warrenmq/warren/fsm/store"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

// sectionV15 is the state that image version 15 adds.
type sectionV15 struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Sessions []mqttsession.Session
	Retained []retained.Message
}

// restoreSectionV15 adds the section to a state that has its queues.
func (s *state) restoreSectionV15(i *sectionV15) error {
	for _, m := range i.Sessions {
		v, q := s.vhosts[m.Vhost], s.queues[m.Queue]
		if v == nil || !m.Valid() || m.Queue > s.lastNumber || s.mqttSessions.Get(m.Vhost, m.Client) != nil ||
			q != nil && (q != v.queues[mqtt.SessionQueue(m.Client)] || q.stream != nil) {
			return fmt.Errorf("%w: MQTT session %.255q is invalid", store.ErrManifest, m.Client)
		}
		s.mqttSessions.Put(m.Row())
	}
	for _, m := range i.Retained {
		if s.vhosts[m.Vhost] == nil || !isRetainable(m.Topic, m.Properties, m.Body) || m.Expires < 0 ||
			s.retained.Get(m.Vhost, m.Topic) != nil {
			return fmt.Errorf("%w: the retained message of %.255q is invalid", store.ErrManifest, m.Topic)
		}
		s.retained.Put(m)
	}
	return nil
}

func (i *sectionV15) renumber(base uint64) {
	for n := range i.Sessions {
		m := &i.Sessions[n]
		m.Vhost += base
		if m.Queue != 0 {
			m.Queue += base
		}
	}
	for n := range i.Retained {
		i.Retained[n].Vhost += base
	}
}
