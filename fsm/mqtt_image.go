package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/tables/retained"
	"github.com/warrenmq/warren/fsm/store"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

// mqttSection is the state that image version 15 adds.
type mqttSection struct {
	Sessions []mqttsession.Session
	Retained []retained.Message
}

// restoreMQTT adds the section to a state that has its queues.
func (s *state) restoreMQTT(i *mqttSection, former []mqttsession.Former, held []int64) error {
	for n, m := range i.Sessions {
		if n < len(former) {
			m.SetFormer(former[n])
		}
		if n < len(held) {
			m.Hold(held[n])
		}
		v, q := s.vhosts[m.Vhost], s.queues[m.Queue]
		if v == nil || !m.Valid() || m.Queue > s.lastNumber || s.mqttSessions.Get(m.Vhost, m.Client) != nil ||
			q != nil && (q != v.queues[mqtt.SessionQueue(m.Client)] || q.stream != nil || q.forQoS0) {
			return fmt.Errorf("%w: MQTT session %.255q is invalid", store.ErrManifest, m.Client)
		}
		s.mqttSessions.Put(m.Row())
	}
	for _, m := range i.Retained {
		if s.vhosts[m.Vhost] == nil || !isRetainable(m.Topic, m.Properties) || m.Expires < 0 ||
			s.retained.Get(m.Vhost, m.Topic) != nil {
			return fmt.Errorf("%w: the retained message of %.255q is invalid", store.ErrManifest, m.Topic)
		}
		s.retained.Put(m)
	}
	return nil
}

func (i *mqttSection) renumber(base uint64) {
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

// mqttQueuesSection is the state that image version 19 adds.
type mqttQueuesSection struct {
	Queues []mqttsession.Queue  // by number
	Former []mqttsession.Former // one for each of mqttSection.Sessions
}

// queues returns copies of the records by queue number.
func (i *mqttQueuesSection) queues() map[uint64]*mqttsession.Queue {
	records := make(map[uint64]*mqttsession.Queue, len(i.Queues))
	for _, q := range i.Queues {
		records[q.Number] = &q
	}
	return records
}

// pairQueues links the restored queues for QoS 0 to their parents.
func (s *state) pairQueues(i *mqttQueuesSection) error {
	for _, record := range i.Queues {
		q := s.queues[record.Number]
		if q == nil {
			continue // it is draining
		}
		valid := q.stream == nil && q.durable && !q.exclusive && !q.isDelayQueue()
		if parent := s.queues[q.mqtt.Parent]; q.forQoS0 {
			valid = valid && parent != nil && parent.mqtt != nil && !parent.forQoS0 && parent.qos0 == nil && parent.vhost == q.vhost
			if valid {
				parent.qos0 = q
			}
		}
		if !valid {
			return fmt.Errorf("%w: MQTT queue %d is invalid", store.ErrManifest, q.number)
		}
	}
	return nil
}

func (i *mqttQueuesSection) renumber(base uint64) {
	for n := range i.Queues {
		q := &i.Queues[n]
		q.Number += base
		if q.Parent != 0 {
			q.Parent += base
		}
	}
}
