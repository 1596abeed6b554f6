package broker

import (
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// permitUpstream is permitShovel for a federation upstream or a set. Policies decide which objects its
// links use, so the user needs access to all that they may select.
func (s *Session) permitUpstream(component, value, passwordsFrom string) error {
	if !s.publishesAnywhere() {
		return s.refuseParameter(component, "its links can publish to any exchange or queue of the vhost, which needs "+
			"the administrator tag, or the stored write permission .* without topic permissions")
	}
	if component == spec.SetComponent {
		return nil
	}
	u, err := spec.ParseUpstream(value, s.Vhost.Name)
	if err != nil {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - %v", err)
	}
	if passwordsFrom != "" {
		if stored, err := spec.ParseUpstream(passwordsFrom, s.Vhost.Name); err != nil || !u.SameSource(stored) {
			return s.refuseParameter(component, "a stored password is kept only for the same uri, exchange and queue; "+
				"give the password again")
		}
	}
	return s.permitEnd(component, &spec.End{URIs: u.URIs}, func(in *Session) error {
		p, _ := in.machine.Permission(in.Vhost.Number, in.Client.User)
		if !in.publishesAnywhere() || p.Configure != auth.MatchAll || p.Read != auth.MatchAll ||
			in.permitEvents(fsm.EventExchange) != nil {
			return s.refuseParameter(component, "a URI without a host and a user has full access to its vhost; "+
				"put your user name into it, as in amqp://USER@/VHOST")
		}
		return nil
	})
}

// RestartFederationLink is RestartShovel for a federation link.
func (s *Session) RestartFederationLink(id string, restart func() bool) (err error) {
	defer s.audit("federation-link.restart", &err, slog.String("vhost", s.Vhost.Name), slog.String("id", id))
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
