package broker

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// A local end of a shovel whose URI names no user runs with full access. The user who sets the
// shovel must therefore be permitted to do everything that such an end may do.

// permitValue checks a parameter's value. passwordsFrom is the stored definition if value has
// taken passwords from it, and otherwise "". An administrator, who can obtain any permission, may
// set any value.
func (s *Session) permitValue(component, value, passwordsFrom string) error {
	switch {
	case s.access().Is(auth.Administrator):
		return nil
	case component == spec.Component:
		return s.permitShovel(value, passwordsFrom)
	}
	return s.permitUpstream(component, value, passwordsFrom)
}

func (s *Session) permitShovel(value, passwordsFrom string) error {
	d, err := spec.Parse(value)
	if err != nil {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - %v", err)
	}
	if passwordsFrom != "" {
		if stored, err := spec.Parse(passwordsFrom); err != nil || !d.SameEnds(stored) {
			return s.refuseShovel("a stored password is kept only for the same source and destination; " +
				"give the password again")
		}
	}
	return firstError(
		s.permitEnd(spec.Component, &d.Source.End, func(in *Session) error { return in.permitSource(&d.Source) }),
		s.permitEnd(spec.Component, &d.Destination.End, func(in *Session) error { return in.permitDestination(&d.Destination) }))
}

func (s *Session) permitEnd(component string, e *spec.End, permit func(in *Session) error) error {
	for _, u := range e.URIs {
		switch {
		case u.NamesFiles():
			return s.refuseParameter(component, "only an administrator may name cacertfile, certfile or keyfile")
		case !u.Local || u.HasPassword: // the shovel logs in
			// Any host name may lead to the leader's loopback address.
			if user, _ := u.Login(); !s.isUser(user) && slices.Contains(s.control.settings.LoopbackUsers, user) {
				return s.refuseParameter(component, fmt.Sprintf("only an administrator may use the login '%s', which is "+
					"restricted to loopback addresses; put another user into the URI", user))
			}
			continue
		case u.User != "" && u.User == s.Client.User && !s.isUser(u.User):
			return s.refuseParameter(component, "a URI that names a user who is not stored needs that user's password; or omit the name")
		case u.User != "" && !s.isUser(u.User):
			return s.refuseParameter(component, "a URI that names another user needs that user's password")
		}
		in, err := s.permissionsIn(u.Vhost)
		if err != nil {
			return err
		}
		if u.User != "" { // the user's own permissions apply to each operation
			continue
		}
		if e.Queue != "" && !e.Predeclared {
			err = in.permitQueueDeclaration(&Queue{Name: e.Queue, Arguments: e.QueueArguments})
		}
		if err := firstError(permit(in), err); err != nil {
			return err
		}
	}
	return nil
}

// isUser reports whether the session belongs to the named user, and not to a token with that name.
func (s *Session) isUser(name string) bool {
	return name == s.Client.User && !s.rights.identity.Load().IsToken()
}

// permissionsIn returns the user's permissions in any vhost, as a Session that is not open and
// serves only for permission checks.
func (s *Session) permissionsIn(vhost string) (*Session, error) {
	v, _ := s.machine.Vhost(vhost)
	access := s.access().Principal.Access(v)
	if !access.Connects {
		return nil, errorf(fsm.AccessRefused, "ACCESS_REFUSED - access to vhost '%s' refused for user '%s'",
			vhost, s.Client.User)
	}
	in := s.leadership.unopenedSession(s.Client, v)
	in.rights.identity.Store(s.rights.identity.Load())
	in.rights.access.Store(access)
	return in, nil
}

func (s *Session) permitSource(from *spec.Source) error {
	if from.Queue != "" {
		return s.permitQueue(auth.Read, from.Queue)
	}
	private := generateName("amq.gen-")
	return firstError(s.permitBinding(&Binding{Destination: private, Source: from.Exchange, Key: from.Key}),
		s.permitQueue(auth.Configure, private), s.permitQueue(auth.Read, private))
}

func (s *Session) permitDestination(to *spec.Destination) error {
	const remedy = "; put your user name into dest-uri, as in amqp://USER@/VHOST"
	var sample Publication
	for _, o := range to.Properties {
		sample.Properties = amqp091.PropertyBytes(sample.Properties).AppendWith(nil, o.Property, o.Value)
	}
	switch {
	case to.StreamCursor != "":
		return firstError(s.permitQueue(auth.Write, to.Queue), s.permitQueue(auth.Read, to.Queue), s.PermitPublish(&sample))
	case to.KeepRoute:
		return firstError(s.permitQueue(auth.Write, to.Queue), s.PermitPublish(&sample))
	case to.Queue != "":
	case to.Exchange == nil && !s.publishesAnywhere():
		return s.refuseShovel("without dest-queue or dest-exchange it can publish to any exchange" + remedy)
	case to.Exchange == nil:
	case s.access().LimitsTopics(*to.Exchange): // the messages supply routing keys, also in CC headers
		return s.refuseShovel("topic permissions restrict the routing keys of dest-exchange" + remedy)
	default:
		sample.Exchange = *to.Exchange
	}
	return s.PermitPublish(&sample)
}

// publishesAnywhere reports whether the user's stored permissions allow every publish in the vhost.
func (s *Session) publishesAnywhere() bool {
	p, _ := s.machine.Permission(s.Vhost.Number, s.Client.User)
	return s.access().IsStored() && p.Write == auth.MatchAll &&
		len(s.machine.UserTopicPermissions(s.Vhost.Number, s.Client.User)) == 0
}

func (s *Session) refuseShovel(reason string) error { return s.refuseParameter(spec.Component, reason) }

func (s *Session) refuseParameter(component, reason string) error {
	return errorf(fsm.AccessRefused, "ACCESS_REFUSED - user '%s' may not set this %s: %s", s.Client.User, component, reason)
}

// RestartShovel calls restart if the user may change the shovels of the session's vhost. It fails
// with NotFound if restart returns false.
func (s *Session) RestartShovel(name string, restart func() bool) (err error) {
	defer s.audit("shovel.restart", &err, slog.String("vhost", s.Vhost.Name), slog.String("name", name))
	return s.restart("shovel", name, restart)
}

func (s *Session) restart(kind, name string, restart func() bool) error {
	if _, err := s.permitParameter(spec.Component); err != nil {
		return err
	}
	if !restart() {
		return errorf(fsm.NotFound, "NOT_FOUND - no %s '%s' in vhost '%s'", kind, name, s.Vhost.Name)
	}
	return nil
}
