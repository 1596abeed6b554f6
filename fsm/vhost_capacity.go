package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
)

// amounts has a value for each limit of a vhost.
type amounts [limitKinds]uint64

// additions is what a list of declarations would add to a vhost.
type additions struct {
	amounts amounts
	memory  uint64
}

func (a *additions) add(kind limitKind, size footprint.Size) {
	a.amounts[kind]++
	a.amounts[limitTopologyBytes] += size.Bytes()
	a.memory += size.Memory()
}

// CheckDeclarations reports whether a vhost would now accept all parts of a super stream, and returns
// their Growth. The parts are distinct PutQueue, PutExchange and PutBinding values. name is for errors.
func (m *Machine) CheckDeclarations(vhost uint64, name string, parts []Command) (growth uint64, r Result) {
	// Parts that another client creates meanwhile must not count twice, so the usage is read first.
	m.mu.RLock()
	v := stateOf(m).vhosts[vhost]
	if v == nil {
		m.mu.RUnlock()
		return 0, command.NoVhost(vhost)
	}
	used := amounts{limitQueues: uint64(len(v.queues) - v.usage.qos0Queues), limitExchanges: uint64(v.usage.exchanges),
		limitBindings: uint64(len(v.bindings)), limitTopologyBytes: v.usage.topology.Bytes}
	m.mu.RUnlock()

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
	for k := range limitKinds {
		if a.amounts[k] > 0 && !v.limits.allows(k, used[k]+a.amounts[k]) {
			return 0, v.exceeds(k, "create super stream", name)
		}
	}
	return a.memory, Result{}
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
