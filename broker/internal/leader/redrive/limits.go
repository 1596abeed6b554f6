package redrive

import "github.com/warrenmq/warren/fsm"

// route is where a moved message is sent: to a queue, or to an exchange with a key.
type route struct {
	queue         uint64
	exchange, key string
}

func routeOf(m *fsm.Moved) route {
	if m.To != 0 {
		return route{queue: m.To}
	}
	return route{exchange: m.Message.Exchange, key: m.Message.RoutingKey}
}

// checkLimits reports whether the move must respect a limit of the message's destinations, and
// returns the reason if the message has to stay.
func (m *Step) checkLimits(moved *fsm.Moved) (limited bool, reason string) {
	if m.Evict {
		return false, ""
	}
	if reason, full := m.full[routeOf(moved)]; full {
		return true, reason
	}
	estimator := m.Machine.Estimator(0)
	defer estimator.Close()
	limited, refusal := estimator.MoveLimits(m.number, moved)
	m.noteFull(moved, refusal)
	return limited, refusal.Message
}

// noteFull keeps later messages from overtaking one that a full destination has refused.
func (m *Step) noteFull(moved *fsm.Moved, r fsm.Result) {
	if r.Code == fsm.QueueFull && !m.Evict {
		m.full[routeOf(moved)] = r.Message
	}
}
