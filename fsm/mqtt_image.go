package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/tables/retained"
	"github.com/warrenmq/warren/fsm/store"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

type mqttSection struct {
	Sessions []mqttsession.Session
	Retained []retained.Message
}

func (i *mqttSection) capture(v *saver) {
	i.Sessions, i.Retained = v.mqttSessions.Values(), v.retained.Values()
}

func (i *mqttSection) load(l *loader) error {
	former, held := l.image.mqttQueues.Former, l.image.holds.Sessions
	for n, m := range i.Sessions {
		if n < len(former) {
			m.SetFormer(former[n])
		}
		if n < len(held) {
			m.Hold(held[n])
		}
		v, q := l.vhosts[m.Vhost], l.queues[m.Queue]
		if v == nil || !m.Valid() || m.Queue > l.lastNumber || l.mqttSessions.Get(m.Vhost, m.Client) != nil ||
			q != nil && (q != v.queues[mqtt.SessionQueue(m.Client)] || q.stream != nil || q.forQoS0) {
			return fmt.Errorf("%w: MQTT session %.255q is invalid", store.ErrManifest, m.Client)
		}
		l.mqttSessions.Put(m.Row())
	}
	for _, m := range i.Retained {
		if l.vhosts[m.Vhost] == nil || !isRetainable(m.Topic, m.Properties) || m.Expires < 0 ||
			l.retained.Get(m.Vhost, m.Topic) != nil {
			return fmt.Errorf("%w: the retained message of %.255q is invalid", store.ErrManifest, m.Topic)
		}
		l.retained.Put(m)
	}
	return nil
}

func (i *mqttSection) renumber(by offsets) {
	for n := range i.Sessions {
		m := &i.Sessions[n]
		m.Vhost += by.object
		if m.Queue != 0 {
			m.Queue += by.object
		}
	}
	for n := range i.Retained {
		i.Retained[n].Vhost += by.object
	}
}

type mqttQueuesSection struct {
	Queues []mqttsession.Queue  // by number
	Former []mqttsession.Former // one for each of mqttSection.Sessions
}

func (i *mqttQueuesSection) capture(v *saver) {
	for _, q := range v.queues {
		if q.mqtt != nil {
			i.Queues = append(i.Queues, *q.mqtt)
		}
	}
	for n := range v.image.mqtt.Sessions {
		i.Former = append(i.Former, v.image.mqtt.Sessions[n].Former())
	}
}

func (i *mqttQueuesSection) load(l *loader) error {
	for _, record := range i.Queues {
		if q := l.newQueues.find(record.Number); q != nil {
			q.mqtt = &record
		}
	}
	return nil
}

// pair links the queues for QoS 0 to their parents.
func (i *mqttQueuesSection) pair(l *loader) error {
	for _, record := range i.Queues {
		q := l.queues[record.Number]
		if q == nil {
			continue // it is draining
		}
		valid := q.stream == nil && q.durable && !q.exclusive && !q.isDelayQueue()
		if parent := l.queues[q.mqtt.Parent]; q.forQoS0 {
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

func (i *mqttQueuesSection) renumber(by offsets) {
	for n := range i.Queues {
		q := &i.Queues[n]
		q.Number += by.object
		if q.Parent != 0 {
			q.Parent += by.object
		}
	}
}
