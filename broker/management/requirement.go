package management

import (
	"cmp"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
)

// requirement is what a route demands of the user. It is checked before the handler reads the body
// or looks anything up. The broker session then checks what depends on the body, such as a
// dead-letter exchange or a binding key. The zero value admits no user.
type requirement struct {
	role           auth.Role
	onPath         func(*call) error // checks the objects that the path names; may be nil
	leaderless     bool              // any node serves the route; its default timeout is healthTimeout
	localOnAnyNode bool              // any node serves the route to its local administrators, also without a leader
	text           string            // the permission in docs/reference/routes.md, if role does not say it all

	// These replace the defaults if they are not zero, once the user has met the requirement.
	maxBody int64         // bytes in the request body, a whole number of MiB
	timeout time.Duration // for reading the body and running the handler
}

var (
	// anyTag is for routes whose response holds only what the user's Inspection shows.
	anyTag        = requirement{role: auth.Management}
	healthCheck   = requirement{role: auth.Management, leaderless: true}
	monitoring    = requirement{role: auth.Monitoring}
	seeNodes      = requirement{role: auth.Monitoring, localOnAnyNode: true}
	administrator = requirement{role: auth.Administrator}
	policymaker   = requirement{role: auth.Policymaker, text: "tag policymaker and vhost access", onPath: (*call).permitContents}
	// ownerOrAdministrator leaves the check to the session, which knows who owns a connection.
	ownerOrAdministrator = requirement{role: auth.Management, text: "own connections, or tag administrator"}

	seeContents = requirement{role: auth.Management, text: "vhost access", onPath: (*call).permitContents}
	seeVhost    = requirement{role: auth.Management, text: "vhost access or tag monitoring",
		onPath: func(c *call) error { return c.inspection.PermitVhost(c.args[0]) }}
	seeUser = requirement{role: auth.Management, text: "own connections, or tag monitoring",
		onPath: func(c *call) error { return c.inspection.PermitConnectionsOf(c.args[0]) }}

	configureQueue = inVhost("configure on the queue", func(c *call, s *broker.Session) error {
		return s.PermitQueue(auth.Configure, c.args[1])
	})
	readQueue = inVhost("read on the queue", func(c *call, s *broker.Session) error {
		return s.PermitQueue(auth.Read, c.args[1])
	})
	configureExchange = inVhost("configure on the exchange", func(c *call, s *broker.Session) error {
		return s.PermitExchange(auth.Configure, c.args[1])
	})
	changeBinding = inVhost("read on the source, write on the destination", func(c *call, s *broker.Session) error {
		permitDestination := s.PermitQueue
		if c.bindsExchange() {
			permitDestination = s.PermitExchange
		}
		if err := permitDestination(auth.Write, c.args[2]); err != nil {
			return err
		}
		return s.PermitExchange(auth.Read, c.args[1])
	})
	publishToExchange = inVhost("write on the exchange", func(c *call, s *broker.Session) error {
		c.unpublished = []string{exchangeName(c.args[1])}
		return s.PermitExchange(auth.Write, c.args[1])
	}).allowing(maxPublishRequest, publishTimeout)
	useAlivenessQueue = inVhost("configure and read on aliveness-test, write on amq.default", func(_ *call, s *broker.Session) error {
		return cmp.Or(s.PermitQueue(auth.Configure, alivenessQueue), s.PermitExchange(auth.Write, ""),
			s.PermitQueue(auth.Read, alivenessQueue))
	})
)

// allowing returns r with its own body limit and timeout.
func (r requirement) allowing(maxBody int64, timeout time.Duration) requirement {
	r.maxBody, r.timeout = maxBody, timeout
	return r
}

// and documents a further permission, which the handler's session checks.
func (r requirement) and(text string) requirement {
	r.text += ", " + text
	return r
}

// inVhost requires permissions in the vhost that the path names first.
func inVhost(text string, check func(*call, *broker.Session) error) requirement {
	return requirement{role: auth.Management, text: text, onPath: func(c *call) error {
		_, visible := c.inspection.Vhost(c.args[0])
		if err := c.permitContents(); err != nil || !visible {
			return err // the handler reports a missing vhost
		}
		return c.withSession(c.args[0], func(s *broker.Session) error { return check(c, s) })
	}}
}

func (c *call) permitContents() error { return c.inspection.PermitContents(c.args[0]) }

// askAboutVhosts lets the Inspection of a user of the web service show the vhost in the path, or else
// all that the service allows.
func (c *call) askAboutVhosts(r *route) error {
	switch {
	case !c.user.Is(r.needs.role) || c.user.Is(auth.Administrator) || r.pattern == "whoami":
		return nil
	case c.pathVhost != "":
		return permit.AskVhosts(c.ctx, c.user, c.pathVhost)
	}
	return permit.AskAllVhosts(c.ctx, c.user)
}

// The reasons are RabbitMQ's, which has none for the policymaker tag.
var (
	errNoTag    = notAuthorised("Not management user")
	missingRole = map[auth.Role]*httpError{
		auth.Policymaker:   notAuthorised("Not policymaker user"),
		auth.Monitoring:    notAuthorised("Not monitor user"),
		auth.Administrator: notAuthorised("Not administrator user"),
	}
)

// check returns an error unless the request's user meets the requirement.
func (r *requirement) check(c *call) error {
	if !c.user.Is(r.role) {
		return cmp.Or(missingRole[r.role], errNoTag)
	}
	if r.onPath == nil {
		return nil
	}
	return r.onPath(c)
}
