package broker

import (
	"log/slog"

	"github.com/warrenmq/warren/fsm"
)

// RestartFederationLink is RestartShovel for a federation link.
func (s *Session) RestartFederationLink(id string, restart func() bool) (err error) {
	defer s.permit.Audit("federation-link.restart", &err, slog.String("vhost", s.Vhost.Name), slog.String("id", id))
	return s.restart("federation link", id, restart)
}

// State returns the replicated state, for reading. It is nil for the zero value.
func (w ParameterWatch) State() *fsm.Machine { return w.machine }

// Demand returns how many more messages, up to limit, the consumers of an empty queue could take at
// once, and whether it has consumers. Those with a negative priority do not count.
func (w ParameterWatch) Demand(queue uint64, limit int) (credit int, present bool) {
	if d := w.leadership.existingDispatcher(queue); d != nil {
		return d.Demand(limit)
	}
	return 0, false
}

// WatchDemand sends to changed, without blocking, when consumers affect the result of Demand.
func (w ParameterWatch) WatchDemand(queue uint64, changed chan<- struct{}) (stop func()) {
	return w.leadership.dispatchEnv.WatchDemand(queue, changed)
}

// PolicyWarnings returns one sentence for each key of a vhost's policy that has no effect.
func (i *Inspection) PolicyWarnings(vhost string, definition []byte) []string {
	return i.machine.PolicyWarnings(vhost, definition)
}
