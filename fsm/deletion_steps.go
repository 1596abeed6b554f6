package fsm

import "strings"

// Sizes of a deletion, in queues, exchanges and bindings.
const (
	maxDeletedAtOnce = 20_000 // by DeleteVhost or DeleteExchange
	deletedPerStep   = 2000   // by the commands of one step
)

// VhostDeletionStep returns commands that delete some of a vhost's queues or exchanges, and the number
// of its objects. It returns no commands if the vhost is small enough for DeleteVhost to be quick,
// or if DeleteVhost would be refused.
func (m *Machine) VhostDeletionStep(vhost uint64) (commands []Command, objects int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := stateOf(m).vhosts[vhost]
	if v == nil || v.settings.Protected {
		return nil, 0
	}
	if objects = len(v.queues) + len(v.exchanges) + len(v.bindings); objects <= maxDeletedAtOnce {
		return nil, objects
	}
	if s := stateOf(m); s.featureLevel >= LevelTrash && s.trash.Time(vhost) > 0 {
		// The vhost's trash ends with it, and must not displace the entries of others meanwhile.
		commands = append(commands, PutTrashTime{Vhost: vhost})
	}
	budget := deletedPerStep
	for _, q := range v.queues {
		commands = append(commands, q.deletion())
		budget -= 1 + len(q.into)
		if budget <= 0 {
			return commands, objects
		}
	}
	if len(v.queues) > 0 {
		return commands, objects
	}
	for _, e := range v.exchanges {
		if e.name == "" || strings.HasPrefix(e.name, "amq.") {
			continue
		}
		commands = append(commands, DeleteExchange{Vhost: vhost, Name: e.name})
		budget -= 1 + len(e.from) + len(e.into)
		if budget <= 0 {
			break
		}
	}
	return commands, objects
}

// ExchangeDeletionStep returns commands that delete some of an exchange's bindings, and the number of
// its bindings. It returns no commands if they are few enough for c to be quick, or if c can be
// refused.
func (m *Machine) ExchangeDeletionStep(c DeleteExchange) (commands []Command, objects int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	e, _ := stateOf(m).checkDeleteExchange(&c)
	if e == nil || c.IfUnused {
		return nil, 0
	}
	if objects = len(e.from) + len(e.into); objects <= maxDeletedAtOnce {
		return nil, objects
	}
	list := e.from
	if len(e.into) > len(list) {
		list = e.into
	}
	for _, b := range list[len(list)-deletedPerStep:] {
		commands = append(commands, b.deletion())
	}
	return commands, objects
}

// deletion returns the command that deletes b.
func (b *binding) deletion() Command {
	c := DeleteBinding{Vhost: b.source.vhost.number, Source: b.source.name, Key: b.key, Arguments: b.arguments}
	if c.Kind, c.Destination = b.target(); b.queue != nil {
		c.Session = b.queue.owner
	}
	return c
}

// maxDeletedWithSession is the number of exclusive queues that ExclusiveDeletions leaves to
// ClientGone. It is small because thousands of sessions may end in one entry.
const maxDeletedWithSession = 4

// ExclusiveDeletions returns the commands that delete a session's exclusive queues, unless it has
// only a few. Unlike a ClientGone, they can be spread over several entries.
func (m *Machine) ExclusiveDeletions(id Session) (commands []Command) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if owned := stateOf(m).drop.owned[id]; len(owned) > maxDeletedWithSession {
		commands = make([]Command, 0, len(owned))
		for _, q := range owned {
			commands = append(commands, q.deletion())
		}
	}
	return commands
}
