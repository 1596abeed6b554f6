package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
)

// additions is what a list of declarations would add to a vhost.
type additions struct {
	count [limitKinds]uint64 // of queues, exchanges and bindings
	size  footprint.Total
}

func (a *additions) add(kind limitKind, size footprint.Size) {
	a.count[kind]++
	a.size.Add(size, 1)
}

// CheckDeclarations reports whether a vhost would now accept all parts of a super stream, and returns
// their Growth. The parts are distinct PutQueue, PutExchange and PutBinding values. name is for errors.
func (m *Machine) CheckDeclarations(vhost uint64, name string, parts []Command) (growth uint64, r Result) {
	var a additions
	for _, c := range parts {
		m.mu.RLock() // not for the whole list, which would delay Apply
		r = stateOf(m).countDeclaration(c, &a)
		m.mu.RUnlock()
		if r.Code != OK {
			return 0, r
		}
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := stateOf(m).vhosts[vhost]
	if v == nil {
		return 0, command.NoVhost(vhost)
	}
	const action = "create super stream"
	existing := [limitKinds]int{limitQueues: len(v.queues) - v.usage.qos0Queues, limitExchanges: v.usage.exchanges,
		limitBindings: len(v.bindings)}
	for k := range limitKinds {
		if a.count[k] > 0 && !v.limits.allows(k, uint64(existing[k])+a.count[k]) {
			return 0, v.exceeds(k, action, name)
		}
	}
	if a.size.Bytes == 0 {
		return 0, Result{}
	}
	return a.size.Memory, v.checkTopologyBytes(action, name, a.size.Bytes)
}

// countDeclaration checks a declaration by itself, and adds its object to a unless that exists.
func (s *state) countDeclaration(c Command, a *additions) Result {
	switch c := c.(type) {
	case PutQueue:
		_, q, r := s.checkPutQueue(&c)
		if q == nil {
			a.add(limitQueues, footprint.Queue(c.Name, c.Arguments))
		}
		return r
	case PutExchange:
		_, e, r := s.checkPutExchange(&c)
		if e == nil {
			a.add(limitExchanges, footprint.Exchange(c.Name, c.Arguments))
		}
		return r
	case PutBinding: // whose ends may be other parts
		if b, r := s.resolveBinding(&c); r.Code != OK || s.findBinding(b) == nil {
			a.add(limitBindings, footprint.Binding(c.Key, c.Arguments))
		}
	}
	return Result{}
}
