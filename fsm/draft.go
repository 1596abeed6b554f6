package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// Draft is a private copy of a machine's users, vhosts, parameters, policies and topology at one
// index. It has no messages. Changing it affects nothing else, so it can tell what a series of
// commands would do. Its Machine is only for lookups.
type Draft struct{ *Machine }

// Draft returns a copy of the current state. It blocks Apply no longer than a snapshot does.
func (m *Machine) Draft() (Draft, error) {
	m.mu.Lock() // taking a view modifies the lists
	full := m.state.view()
	m.mu.Unlock()
	v := stateView{image: full.image, exchanges: full.exchanges, bindings: full.bindings}
	v.access = full.access
	v.Uploads, v.v6, v.v7 = nil, sectionV6{}, sectionV7{}
	v.queues = slices.DeleteFunc(full.queues, func(q queueView) bool { return q.draining })
	empty := make(map[uint64]*msgstore.Queue, len(v.queues))
	for n := range v.queues {
		q := &v.queues[n]
		q.arrivals, empty[q.fixed.number] = msgstore.Arrivals{}, new(msgstore.Queue)
	}
	i := v.complete() // shares only immutable data, such as arguments
	i.sort()
	s, err := i.state(empty)
	if err != nil {
		return Draft{}, err
	}
	copied := &Machine{state: s}
	copied.featureLevel.Store(uint32(s.featureLevel))
	return Draft{copied}, nil
}

// Try applies a command to the draft as Apply would, and reports whether that changed anything.
// Restarting the x-expires period of a queue that is declared again does not count as a change.
func (d Draft) Try(c Command) (r Result, changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.state
	s.entry, s.events.entry = applyContext{bodies: &d.bodies}, Events{}
	before := s.objectSum()
	encoded := command.NewDecoder(command.Append(nil, c))
	r, err := s.applyNext(&encoded, &d.hashes)
	if err != nil {
		return refuse(PreconditionFailed, "a value is out of range"), false
	}
	s.flushDirty()
	d.featureLevel.Store(uint32(s.featureLevel))
	return r, r.Created || s.objectSum() != before && OpcodeOf(c) != OpPutQueue
}
