package fsm

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// createVhost creates a vhost with the default and amq.* exchanges.
func (s *state) createVhost(name string) *vhost {
	v := s.insertVhost(s.nextNumber(), name, resourceLimits{})
	for _, e := range []struct {
		name, kind string
		internal   bool
	}{{"", route.Direct, false}, {"amq.direct", route.Direct, false}, {"amq.fanout", route.Fanout, false}, {"amq.headers", route.Headers, false},
		{"amq.match", route.Headers, false}, {"amq.rabbitmq.trace", route.Topic, true}, {"amq.topic", route.Topic, false}} {
		s.insertExchange(&exchange{number: s.nextNumber(), vhost: v, name: e.name, kind: e.kind, durable: true, internal: e.internal})
	}
	return v
}

func (s *state) insertVhost(number uint64, name string, limits resourceLimits) *vhost {
	v := &vhost{number: number, name: name, limits: limits, exchanges: make(map[string]*exchange), queues: make(map[string]*queue),
		bindings: make(map[bindingKey]*binding), delayedByExchange: make(map[string]uint64),
		delayQueues: make(map[*exchange]*queue),
		policies:    s.policies.AddVhost(number, name)}
	s.vhosts[number], s.vhostNames[name] = v, v
	v.hash = v.digest()
	s.sum += v.hash
	return v
}

func (s *state) applyPutVhost(c *PutVhost) Result {
	if s.vhostNames[c.Name] != nil {
		return Result{}
	}
	if r := command.CheckNames(nil, c.Name); r.Code != OK {
		return r
	}
	if c.Name == "" {
		return refuse(PreconditionFailed, "a virtual host needs a name")
	}
	s.events.recordVhost(EventVhostCreated, s.createVhost(strings.Clone(c.Name)))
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
		if !q.forQoS0 { // its parent deletes it
			s.deleteQueue(q)
		}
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
	for _, p := range v.policies.All() {
		s.charge(v, p.Size(), -1)
	}
	s.tables.deleteVhost(v.number, v.name)
	s.setVhostSettings(v, VhostSettings{})
	s.entry.accessChanged = true
	s.events.recordVhostDeleted(v)
	delete(s.vhosts, v.number)
	delete(s.vhostNames, v.name)
	s.sum -= v.hash
	return Result{}
}

func (s *state) vhostName(number uint64) (name string, exists bool) {
	if v := s.vhosts[number]; v != nil {
		return v.name, true
	}
	return "", false
}
