package permit

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// A local end of a shovel whose URI names no user runs with full access. The user who sets the
// shovel must therefore be permitted to do everything that such an end may do.

// Parameter checks that the user may change the parameters of a component, and returns the
// number of their vhost: 0 for global ones.
func (c *Checker) Parameter(component string) (vhost uint64, err error) {
	if component == "" {
		return 0, c.Require(auth.Administrator)
	}
	if err := c.Require(auth.Policymaker); err != nil {
		return 0, err
	}
	if c.Vhost.Number == 0 {
		return 0, failure.Errorf(fsm.NotFound, "NOT_FOUND - the connection has no vhost for the parameter; connect to one")
	}
	return c.Vhost.Number, nil
}

// ParameterValue checks a parameter's value. passwordsFrom is the stored definition if value has
// taken passwords from it, and otherwise "". An administrator, who can obtain any permission, may
// set any value.
func (c *Checker) ParameterValue(component, value, passwordsFrom string) error {
	switch {
	case c.Access().Is(auth.Administrator):
		return nil
	case component == spec.Component:
		return c.permitShovel(value, passwordsFrom)
	}
	return c.permitUpstream(component, value, passwordsFrom)
}

func (c *Checker) permitShovel(value, passwordsFrom string) error {
	d, err := spec.Parse(value)
	if err != nil {
		return failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - %v", err)
	}
	if passwordsFrom != "" {
		if stored, err := spec.Parse(passwordsFrom); err != nil || !d.SameEnds(stored) {
			return c.refuseShovel("a stored password is kept only for the same source and destination; " +
				"give the password again")
		}
	}
	return cmp.Or(
		c.permitEnd(spec.Component, &d.Source.End, func(in *Checker) error { return in.permitSource(&d.Source) }),
		c.permitEnd(spec.Component, &d.Destination.End, func(in *Checker) error { return in.permitDestination(&d.Destination) }))
}

func (c *Checker) permitEnd(component string, e *spec.End, permit func(in *Checker) error) error {
	for _, u := range e.URIs {
		switch {
		case u.NamesFiles():
			return c.refuseParameter(component, "only an administrator may name cacertfile, certfile or keyfile")
		case !u.Local || u.HasPassword: // the shovel logs in
			// Any host name may lead to the leader's loopback address.
			if user, _ := u.Login(); !c.isUser(user) && slices.Contains(c.env.LoopbackUsers, user) {
				return c.refuseParameter(component, fmt.Sprintf("only an administrator may use the login '%s', which is "+
					"restricted to loopback addresses; put another user into the URI", user))
			}
			continue
		case c.UsesService():
			return c.refuseParameter(component, "it outlasts the login of a user of the authentication service, so each "+
				"URI needs a user and a password")
		case u.User != "" && u.User == c.User && !c.isUser(u.User):
			return c.refuseParameter(component, "a URI that names a user who is not stored needs that user's password; or omit the name")
		case u.User != "" && !c.isUser(u.User):
			return c.refuseParameter(component, "a URI that names another user needs that user's password")
		}
		in, err := c.permissionsIn(u.Vhost)
		if err != nil {
			return err
		}
		if u.User != "" { // the user's own permissions apply to each operation
			continue
		}
		if e.Queue != "" && !e.Predeclared {
			err = in.QueueDeclaration(e.Queue, e.QueueArguments)
		}
		if err := cmp.Or(permit(in), err); err != nil {
			return err
		}
	}
	return nil
}

// isUser reports whether the client is the named user, and not a token with that name.
func (c *Checker) isUser(name string) bool {
	return name == c.User && !c.Identity().IsToken()
}

// permissionsIn returns the user's permissions in any vhost.
func (c *Checker) permissionsIn(vhost string) (*Checker, error) {
	v, _ := c.env.Machine.Vhost(vhost)
	access := c.Access().Principal.Access(v)
	if !access.Connects {
		return nil, failure.Errorf(fsm.AccessRefused, "ACCESS_REFUSED - access to vhost '%s' refused for user '%s'",
			vhost, c.User)
	}
	in := New(c.env, Client{Actor: c.Actor, Vhost: v})
	in.identity.Store(c.Identity())
	in.access.Store(access)
	return in, nil
}

func (c *Checker) permitSource(from *spec.Source) error {
	if from.Queue != "" {
		return c.Queue(auth.Read, from.Queue)
	}
	private := reserved.NewName("amq.gen-")
	return cmp.Or(c.Binding(fsm.ToQueue, private, from.Exchange, from.Key),
		c.Queue(auth.Configure, private), c.Queue(auth.Read, private))
}

func (c *Checker) permitDestination(to *spec.Destination) error {
	const remedy = "; put your user name into dest-uri, as in amqp://USER@/VHOST"
	var properties []byte
	for _, o := range to.Properties {
		properties = amqp091.PropertyBytes(properties).AppendWith(nil, o.Property, o.Value)
	}
	switch {
	case to.StreamCursor != "":
		return cmp.Or(c.Queue(auth.Write, to.Queue), c.Queue(auth.Read, to.Queue), c.Publish("", "", properties))
	case to.KeepRoute:
		return cmp.Or(c.Queue(auth.Write, to.Queue), c.Publish("", "", properties))
	case to.Queue != "":
	case to.Exchange == nil && !c.publishesAnywhere():
		return c.refuseShovel("without dest-queue or dest-exchange it can publish to any exchange" + remedy)
	case to.Exchange == nil:
	case c.Access().LimitsTopics(*to.Exchange): // the messages supply routing keys, also in CC headers
		return c.refuseShovel("topic permissions restrict the routing keys of dest-exchange" + remedy)
	default:
		return c.Publish(*to.Exchange, "", properties)
	}
	return c.Publish("", "", properties)
}

// publishesAnywhere reports whether the user's stored permissions allow every publish in the vhost.
func (c *Checker) publishesAnywhere() bool {
	p, _ := c.env.Machine.Permission(c.Vhost.Number, c.User)
	return c.Access().IsStored() && p.Write == auth.MatchAll &&
		len(c.env.Machine.UserTopicPermissions(c.Vhost.Number, c.User)) == 0
}

func (c *Checker) refuseShovel(reason string) error { return c.refuseParameter(spec.Component, reason) }

func (c *Checker) refuseParameter(component, reason string) error {
	return failure.Errorf(fsm.AccessRefused, "ACCESS_REFUSED - user '%s' may not set this %s: %s", c.User, component, reason)
}

// permitUpstream is permitShovel for a federation upstream or a set. Policies decide which objects
// its links use, so the user needs access to all that they may select.
func (c *Checker) permitUpstream(component, value, passwordsFrom string) error {
	if !c.publishesAnywhere() {
		return c.refuseParameter(component, "its links can publish to any exchange or queue of the vhost, which needs "+
			"the administrator tag, or the stored write permission .* without topic permissions")
	}
	if component == spec.SetComponent {
		return nil
	}
	u, err := spec.ParseUpstream(value, c.Vhost.Name)
	if err != nil {
		return failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - %v", err)
	}
	if passwordsFrom != "" {
		if stored, err := spec.ParseUpstream(passwordsFrom, c.Vhost.Name); err != nil || !u.SameSource(stored) {
			return c.refuseParameter(component, "a stored password is kept only for the same uri, exchange and queue; "+
				"give the password again")
		}
	}
	return c.permitEnd(component, &spec.End{URIs: u.URIs}, func(in *Checker) error {
		p, _ := in.env.Machine.Permission(in.Vhost.Number, in.User)
		if !in.publishesAnywhere() || p.Configure != auth.MatchAll || p.Read != auth.MatchAll ||
			in.permitEvents(fsm.EventExchange) != nil {
			return c.refuseParameter(component, "a URI without a host and a user has full access to its vhost; "+
				"put your user name into it, as in amqp://USER@/VHOST")
		}
		return nil
	})
}

// CheckedVhosts returns the numbers of the vhosts that ParameterValue is about to check. That of a
// missing one is 0, which fsm.PutShovel refuses.
func (c *Checker) CheckedVhosts(value string) (numbers []uint64) {
	if c.Access().Is(auth.Administrator) {
		return nil
	}
	var uris []spec.URI
	if d, err := spec.Parse(value); err == nil {
		uris = slices.Concat(d.Source.URIs, d.Destination.URIs)
	} else if u, err := spec.ParseUpstream(value, c.Vhost.Name); err == nil {
		uris = u.URIs
	}
	for _, u := range uris {
		if u.Local && !u.HasPassword {
			v, _ := c.env.Machine.Vhost(u.Vhost)
			numbers = append(numbers, v.Number)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}
