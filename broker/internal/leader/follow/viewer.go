package follow

import (
	"cmp"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/fsm"
)

// recheckInterval bounds how long a trace outlasts a login that ends without a log entry, such as a token.
const recheckInterval = time.Second

// replyPrefix starts the routing key of a direct reply.
const replyPrefix = "amq.rabbitmq.reply-to"

// Viewer decides what the user of one trace may see.
type Viewer struct {
	*permit.Checker
	Login     *auth.Identity
	Version   func() uint64 // changes with any user or permission
	Resolve   func(*auth.Identity) (*auth.Principal, error)
	Available func() error // fails during a restore, which replaces the vhosts and the users

	version uint64
	checked time.Time
}

// refresh loads the user's permissions if they may have changed, and fails if the trace must end.
func (v *Viewer) refresh() error {
	if err := v.Available(); err != nil {
		return err
	}
	version := v.Version()
	if version == v.version && time.Since(v.checked) < recheckInterval {
		return nil
	}
	v.version, v.checked = version, time.Now()
	if auth.ServiceUser(v.Login) != nil {
		return failure.Errorf(fsm.AccessRefused, "ACCESS_REFUSED - a trace checks every message, so users of the "+
			"authentication service cannot start one; log in as a stored user")
	}
	user, err := v.Resolve(v.Login)
	if err != nil {
		return err
	}
	if _, found := v.FindExchange(""); !found {
		return failure.Errorf(fsm.NotFound, "NOT_FOUND - vhost '%s' is deleted", v.Vhost.Name)
	}
	if err := v.Grant(v.Login, user); err != nil {
		return failure.Errorf(fsm.AccessRefused, "ACCESS_REFUSED - %v", err)
	}
	return permit.Require(user, auth.Monitoring)
}

// permitQuery also refuses the trace of a queue that the user may not read, which would stay silent.
func (v *Viewer) permitQuery(q *Query) error {
	if err := v.refresh(); err != nil || q.Queue == "" {
		return err
	}
	return v.Queue(auth.Read, q.Queue)
}

// mayRead reports whether the user may see a step of m at a place or, without one, at m's exchange.
func (v *Viewer) mayRead(p fsm.MessagePlace, m *message) bool {
	if queue := queueOf(p); queue != "" {
		return v.Access().Allows(auth.Read, queue)
	}
	// No client can bind to the default exchange, so reading it does not extend to other users' queues.
	exchange := cmp.Or(p.Name, m.exchange)
	return v.BindingSource(exchange, m.key) == nil && (exchange != "" || v.Access().Allows(auth.Read, m.key))
}

// mayReadContent reports whether the user may see the properties and the body of a step's message. Only
// administrators may for a direct reply, or if no readable queue shares it with an exclusive one. A
// delayed message counts as private until its release, because its queues are not known before.
func (v *Viewer) mayReadContent(s *step) bool {
	private := s.Place.Exclusive || s.Omitted > 0 || s.Message.Exchange == "" && strings.HasPrefix(s.Message.RoutingKey, replyPrefix)
	for _, o := range s.Outcomes {
		if o.Place.Exclusive || o.Event == fsm.MessageDelayed {
			private = true
		} else if queue := queueOf(o.Place); queue != "" && o.Place.Queue != 0 && v.Access().Allows(auth.Read, queue) {
			return true
		}
	}
	return !private || v.Require(auth.Administrator) == nil
}

// queueOf returns the name of a place that is a queue, and otherwise "".
func queueOf(p fsm.MessagePlace) string {
	if p.Exchange {
		return ""
	}
	return p.Name
}
