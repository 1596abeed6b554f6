package permit

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/format/failure"
)

// The checks for a user of the web service can wait for it. The caller must therefore hold no lock, and
// must not run on a goroutine that serves other clients.

// errUndecided has the code of broker.NoLeader, after which a client retries.
var errUndecided = failure.Errorf(601, "NO_LEADER - %s", auth.ServiceUnavailable)

// AskVhosts lets Principal.HasVhost answer for the named vhosts, if the web service decides for the
// user. It fails if the service does not.
func AskVhosts(ctx context.Context, user *auth.Principal, names ...string) error {
	if service, u := auth.ServiceOf(user); u != nil && service.AskVhosts(ctx, u, names...) != nil {
		return errUndecided
	}
	return nil
}

// AskAllVhosts is AskVhosts for a list. An administrator sees every vhost anyway.
func AskAllVhosts(ctx context.Context, user *auth.Principal) error {
	if _, u := auth.ServiceOf(user); u == nil || user.Is(auth.Administrator) {
		return nil
	}
	return AskVhosts(ctx, user, auth.VhostNames(user)...)
}

// UsesService reports whether the web service decides the user's permissions.
func (c *Checker) UsesService() bool {
	_, u := auth.ServiceOf(c.Access().Principal)
	return u != nil
}

// Undecided returns an error if the web service has left a question unanswered. A caller that treats
// refusals as a filter must return it. Every later question fails too, so that a publish cannot overtake
// one that its client will repeat.
func (c *Checker) Undecided() error {
	if c.undecided.Load() {
		return errUndecided
	}
	return nil
}

// ask returns the answer to a question for the web service, or the error of Undecided.
func (c *Checker) ask(a *auth.Access, question func(*webservice.Client, *webservice.User) error) (allowed bool, err error) {
	if err := c.Undecided(); err != nil || !a.Connects {
		return false, err
	}
	err = question(auth.ServiceOf(a.Principal))
	if err == nil || errors.Is(err, webservice.ErrDenied) {
		return err == nil, c.Undecided()
	}
	if !c.undecided.Swap(true) && c.End != nil && c.env.Context.Err() == nil {
		c.End(auth.ServiceUnavailable)
	}
	return false, errUndecided
}

// HeldPublisher checks the publishes of a user of the web service on the node that holds its
// connection. The leader relies on it, because it receives them on a link that all clients share.
type HeldPublisher struct {
	Service *webservice.Client
	User    *webservice.User
	Vhost   string
}

// ErrHeldUndecided closes the connection in every protocol.
var ErrHeldUndecided = failure.Errorf(320, "CONNECTION_FORCED - %s", auth.ServiceUnavailable)

// Exchange checks the permission to publish to an exchange.
func (h HeldPublisher) Exchange(ctx context.Context, name string) error {
	name = auth.ExchangeName(name)
	switch err := h.Service.Resource(ctx, h.User, h.Vhost, "exchange", name, auth.Write.String()); {
	case err == nil:
		return nil
	case errors.Is(err, webservice.ErrDenied):
		return refuseResource(h.User.Name, h.Vhost, auth.Write, "exchange", name)
	}
	return ErrHeldUndecided
}

// Keys checks a routing key, and those in the CC and BCC headers.
func (h HeldPublisher) Keys(ctx context.Context, exchange, key string, properties []byte) error {
	return eachKey(key, properties, func(key string) error {
		switch err := h.Service.Topic(ctx, h.User, h.Vhost, exchange, auth.Write.String(), key); {
		case err == nil:
			return nil
		case errors.Is(err, webservice.ErrDenied):
			return refuseTopic(h.User.Name, h.Vhost, auth.Write, exchange, key)
		}
		return ErrHeldUndecided
	})
}
