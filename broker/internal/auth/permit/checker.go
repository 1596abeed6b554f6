// Package permit maps each operation to the permissions and tags that it needs, for all protocols,
// and audits administrative ones. A caller runs the check before it looks anything up, so a refusal
// does not reveal whether an object exists. docs/secure/security.md lists the same rules.
package permit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/fsm"
)

// Env holds what the Checkers of one leadership share.
type Env struct {
	Context          context.Context // interrupts the waits for the web service
	Machine          *fsm.Machine
	Users            *auth.Directory
	Audit            *auth.Audit
	LoopbackUsers    []string
	EventsWithoutTag bool // binding to the event exchange needs no monitoring tag
}

// Client says whose requests a Checker checks, and where.
type Client struct {
	auth.Actor
	Vhost        fsm.VhostInfo                              // zero for requests that need none
	MQTTID       string                                     // "" unless the client speaks MQTT
	Operator     bool                                       // the client only manages the vhost
	FindExchange func(name string) (fsm.ExchangeInfo, bool) // nil reads Env.Machine
	Held         bool                                       // the client's node checks its publishes with HeldPublisher
	End          func(reason string)                        // ends the session after Undecided; may be nil
}

// Checker holds a client's login and its current permissions. Safe for concurrent use.
type Checker struct {
	Client   // read-only
	env      *Env
	identity atomic.Pointer[auth.Identity]
	access   atomic.Pointer[auth.Access] // written with mu held, after Grant

	undecided atomic.Bool

	mu        sync.Mutex
	answering int    // pending responses; guarded by mu
	lost      string // why the session must end; "" while it may stay; guarded by mu
}

// New returns a Checker that can be used once Grant has succeeded.
func New(env *Env, c Client) *Checker {
	if c.FindExchange == nil {
		c.FindExchange = func(name string) (fsm.ExchangeInfo, bool) { return env.Machine.Exchange(c.Vhost.Number, name) }
	}
	return &Checker{Client: c, env: env}
}

// Grant sets the login and its user's permissions. It fails if the user may not have the session.
func (c *Checker) Grant(id *auth.Identity, user *auth.Principal) error {
	access := auth.ClientAccess(user, c.Vhost, c.MQTTID)
	if !c.mayStay(access) {
		return errors.New(c.vhostRefusal())
	}
	c.identity.Store(id)
	c.access.Store(access)
	return nil
}

// Identity returns the current login.
func (c *Checker) Identity() *auth.Identity { return c.identity.Load() }

// Access returns the current permissions.
func (c *Checker) Access() *auth.Access { return c.access.Load() }

// Renew replaces the login with another of the same user. Refresh then applies its permissions.
func (c *Checker) Renew(id *auth.Identity) { c.identity.Store(id) }

// Refresh loads the user's permissions again, and reports whether the user may keep the session.
// If not, the Checker refuses everything from then on.
func (c *Checker) Refresh() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	access := auth.Revoked(c.User)
	if user, err := c.env.Users.Resolve(c.identity.Load()); err != nil {
		c.lost = cmp.Or(c.lost, err.Error())
	} else if current := auth.ClientAccess(user, c.Vhost, c.MQTTID); c.mayStay(current) && c.lost == "" {
		access = current
	} else if _, exists := c.env.Machine.Vhost(c.Vhost.Name); !exists && c.Vhost.Number != 0 {
		c.lost = cmp.Or(c.lost, fmt.Sprintf("vhost '%s' is deleted", c.Vhost.Name))
	} else {
		c.lost = cmp.Or(c.lost, c.vhostRefusal())
	}
	c.access.Store(access)
	return c.lost == ""
}

// CountAnswers adds n, which may be negative, to the number of pending responses.
func (c *Checker) CountAnswers(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answering += n
}

// Lost returns why the session must end, or "" if it may stay or a response is pending.
func (c *Checker) Lost() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answering > 0 {
		return ""
	}
	return c.lost
}

// mayStay reports whether a user with the given access may have this session. An administrator may
// manage a vhost without having permissions in it.
func (c *Checker) mayStay(a *auth.Access) bool {
	if c.Vhost.Number == 0 {
		return a.Is(auth.Management)
	}
	return a.Connects || c.Operator && a.Is(auth.Administrator)
}

// vhostRefusal's start and end are protocol: client, migrate and frontend.VhostRefusal match them.
func (c *Checker) vhostRefusal() string {
	return fmt.Sprintf("access to vhost '%s' refused for user '%s'", c.Vhost.Name, c.User)
}

// Audit logs an administrative action of the user. It takes the error by reference so that
// it can be deferred.
func (c *Checker) Audit(action string, err *error, details ...slog.Attr) {
	if auth.IsAudited(c.Identity()) {
		c.env.Audit.Action(action, c.Actor, *err, details...)
	}
}

// AuditRemoval logs the deletion of a queue, an exchange or a queue's messages, unless the
// clients of the protocol do that routinely.
func (c *Checker) AuditRemoval(action, name string, err *error) {
	if protocols.Named(c.Protocol).AuditsDeletions() {
		c.Audit(action, err, slog.String("vhost", c.Vhost.Name), slog.String("name", name))
	}
}

// AuditPolicy logs a change of a policy.
func (c *Checker) AuditPolicy(verb string, operator bool, name string, err *error) {
	kind := "policy."
	if operator {
		kind = "operator-policy."
	}
	c.Audit(kind+verb, err, slog.String("vhost", c.Vhost.Name), slog.String("name", name))
}

// AuditParameter logs a change of a parameter.
func (c *Checker) AuditParameter(verb, component, name string, err *error) {
	if component == "" {
		c.Audit("global-parameter."+verb, err, slog.String("name", name))
		return
	}
	c.Audit("parameter."+verb, err, slog.String("vhost", c.Vhost.Name), slog.String("component", component),
		slog.String("name", name))
}
